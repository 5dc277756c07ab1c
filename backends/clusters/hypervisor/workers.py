"""Checks how many of libvirtd's workers are free. Pure.

A call on a locked domain keeps its worker busy even after its client has ended, so each start of
vmferry could cost one more. vmferry leaves the last half of the workers to others, so that healthy
guests can be shut down and migrated.
"""

from __future__ import annotations

import re

from backends.model.errors import Unreachable

SCRIPT = (
    "daemon=libvirtd; [ ! -S /run/libvirt/virtqemud-admin-sock ] || daemon=virtqemud\n"
    'exec virt-admin -c "$daemon:///system" srv-threadpool-info "$daemon"'
)
"""virt-admin comes with virsh and needs root. A worker of its own serves it, which no other call
keeps busy."""
_FIELD = re.compile(r"^(\w+) *: (\d{1,9})$", re.MULTILINE)


def check(answer: str, node: str) -> None:
    """Raises `Unreachable` if half of the workers are busy. Without an answer their number is
    unknown, and libvirt is asked anyway."""
    counts = {name: int(count) for name, count in _FIELD.findall(answer)}
    if not {"maxWorkers", "nWorkers", "freeWorkers"} <= counts.keys():
        return
    # Calls may wait although not all workers are started: the pool does not grow under a backlog.
    calls = counts["nWorkers"] - counts["freeWorkers"] + counts.get("jobQueueDepth", 0)
    busy, most = min(calls, counts["maxWorkers"]), counts["maxWorkers"]
    if 2 * busy >= most:
        raise Unreachable(
            f"{busy} of libvirt's {most} workers are busy, and vmferry leaves the others free",
            where=node,
            fix="check whether a guest's storage is hung",
        )
