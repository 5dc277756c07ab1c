"""The process that keeps a lab: it holds the network, switches nodes on and off, and ends with
its owner."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from threading import Thread

from lab import bmc, meminfo, network
from lab.cache import NODE_NAMES
from lab.cib import VM
from lab.fleet import read_fleet
from lab.node import Node
from lab.system import ENVIRONMENT, LabError, spawn, wait, write
from support.waiting import PATIENCE_S

PACKAGE_PARENT = Path(__file__).resolve().parents[1]


def start(base: Path, owner: int | None) -> None:
    """Start a keeper and wait until the network stands."""
    environment = {**ENVIRONMENT, "PYTHONPATH": str(PACKAGE_PARENT)}
    for name in ("VMFERRY_LAB_CACHE",):
        if name in os.environ:
            environment[name] = os.environ[name]
    words = (sys.executable, "-m", "lab", "keep", base, owner or 0)
    spawn("unshare", "--net", "--", *words, log=base / "keeper.log", environment=environment)
    wait(lambda: network.Network(base).keeper_pid, PATIENCE_S, "the keeper of the lab starts", 0.02)


def keep(base: Path, owner: int) -> bool:
    """Serve until the lab is gone (false) or its owner is (true)."""
    owner_start = _start_time(owner)
    network.build()
    bmc.start(base)
    if fleet := read_fleet(base):
        Thread(target=_follow_memory, args=(base, fleet), daemon=True).start()
    write(base / "keeper.pid", f"{os.getpid()}\n")
    while os.path.ismount(base):
        if owner and _start_time(owner) != owner_start:
            return True
        for request in (base / "shared/fence").glob("*.request"):
            Node(request.stem, base).kill()
            request.with_suffix(".off").touch()
            request.unlink()
        for request in (base / "shared/fence").glob("*.restart"):
            request.unlink()
            Thread(target=_restart, args=(Node(request.stem, base),), daemon=True).start()
        time.sleep(0.1)
    return False


def _follow_memory(base: Path, fleet: Sequence[VM]) -> None:
    while True:
        for name in NODE_NAMES:
            with suppress(LabError, OSError):  # The node has no power, or is booting.
                meminfo.update(Node(name, base).root, fleet)
        time.sleep(0.25)


def _restart(node: Node) -> None:
    """Cut the power of a node, and restore it: that takes seconds, in which others are served."""
    node.kill()
    (node.base / f"shared/fence/{node.name}.off").unlink(missing_ok=True)
    node.boot(network.Network(node.base))


def _start_time(pid: int) -> str | None:
    """When a process was started, in ticks since boot; tells it from a later one of that number."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return None
    after_name = stat[stat.rfind(")") + 2 :].split()
    return None if after_name[0] == "Z" else after_name[19]
