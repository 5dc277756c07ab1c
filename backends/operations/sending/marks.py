"""Names the operator in an operation's records, and in the node attribute of a rolling reboot."""

from __future__ import annotations

import getpass
import os
import socket
import time
from datetime import UTC, datetime
from string import punctuation
from urllib.parse import quote

from backends.model.cluster import Node
from backends.model.commands.node_commands import MARK_TIME, unmark_for_reboot
from backends.model.record import Record


def new_mark() -> str:
    """Return the mark of a rolling reboot: user, host and start time."""
    return f"{_make_mark_prefix()}{time.strftime(MARK_TIME, time.localtime(time.time()))}"


def why_reserved(node: Node) -> str | None:
    """Return a message if another operator's rolling reboot has marked this node."""
    if node.rolling_reboot is None:
        return None
    if _to_ascii(node.rolling_reboot).startswith(_make_mark_prefix()):
        return None  # The mark is this operator's own.
    return (
        f"{node.name} is part of the rolling reboot of {node.rolling_reboot}. If that is over, "
        f"remove its mark with {unmark_for_reboot(node.name)}"
    )


def new_owner(run: str, since: str | None = None) -> Record:
    """Return an empty CIB record with the operation's id, operator and start time, as the template
    for the records of its temporary settings."""
    now = datetime.fromtimestamp(time.time(), UTC)
    return Record("", run, _read_login(), since or f"{now:%Y-%m-%dT%H:%M:%SZ}")


def _make_mark_prefix() -> str:
    """Return the text with which each reboot mark of this operator begins."""
    return f"{_read_login()} since "


def _read_login() -> str:
    """Return `user@host` of this process, in ASCII."""
    try:
        user = getpass.getuser()
    except OSError:  # a user id without a name, as in a container
        user = str(os.getuid())
    return _to_ascii(f"{user}@{socket.gethostname()}")


def _to_ascii(text: str) -> str:
    """Percent-encode all but printable ASCII. After any other letter, Pacemaker 2.1.3 to 2.1.7 stop
    escaping a value, and write broken XML."""
    return quote(text, safe=f"{punctuation} ", errors="surrogateescape")
