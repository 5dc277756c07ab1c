"""Leaves sanlock's lockspaces on the cluster's file systems, whose unmount would reset the node."""

from __future__ import annotations

import re
from pathlib import PurePosixPath

from backends.aio.threads import run_in_thread
from backends.model.commands import power_commands
from backends.model.findings import NO_ANSWER
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.workflows.power.shutdown.node_survey import list_mounts_without_sanlock

_LOCKSPACE = re.compile(r"^s ([^:]*:\d+:(/.*):\d+)", re.MULTILINE)


async def leave_lockspaces(run: Run, node: str) -> None:
    """Leave the node's sanlock lockspaces on the cluster's file systems. Call it only for a node
    without guests: sanlock kills those that hold a lease."""
    # Imported here, so that the board appears before the doctor is loaded.
    from backends.doctor.checks.storage.sanlock import STATUS

    facts = await run.backend.collect(node, (STATUS,))
    for lockspace, path in _LOCKSPACE.findall(facts.outputs.get(STATUS.name, NO_ANSWER).stdout):
        mounts = await run_in_thread(list_mounts_without_sanlock, await run.backend.configuration())
        if any(map(PurePosixPath(path).is_relative_to, mounts.values())):
            await run.on_node(power_commands.leave_lockspace(lockspace, node), Stage.CHANGING)
