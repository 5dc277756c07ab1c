"""The mark by which a rolling reboot tells other operators that it is working on a node."""

from __future__ import annotations

import getpass
import socket
import time

from backends.model.cluster import Node
from backends.model.commands import unmark_for_reboot


def new_mark() -> str:
    """Who reboots from where, and since when."""
    return f"{_operator()}{time.strftime('%Y-%m-%d %H:%M:%S %z')}"


def why_reserved(node: Node) -> str | None:
    """A message if somebody else's rolling reboot has marked this node."""
    if node.rolling_reboot is None or node.rolling_reboot.startswith(_operator()):
        return None
    return (
        f"{node.name} is part of the rolling reboot of {node.rolling_reboot}. If that is over, "
        f"remove its mark: {unmark_for_reboot(node.name)}"
    )


def _operator() -> str:
    return f"{getpass.getuser()}@{socket.gethostname()} since "
