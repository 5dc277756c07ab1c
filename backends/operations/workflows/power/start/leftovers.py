"""Reverts the temporary settings of operations that a power cut has ended."""

from __future__ import annotations

from backends.analysis.constraints import clearing_recorded
from backends.model.cluster import Cluster
from backends.model.errors import Refused
from backends.model.plan import Command
from backends.model.record import Record
from backends.model.replace import replace
from backends.operations.checks.hold_release import list_held
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.workflows.power.edits import list_disabled


async def revert_leftovers(run: Run) -> None:
    """Revert the temporary settings of abandoned operations while their resources are still
    disabled. A maintenance mode would keep its VM down, and a move's location constraint would
    start it on another node."""
    await run.backend.with_domains()  # It also waits until the heartbeats have been read.
    records = _list_leftovers(run.cluster)
    if not records:
        return
    run = replace(run, adopted=frozenset(each.key for each in records))
    try:
        await run.revert(_list_leftovers, _list_edits)
    except Refused as error:
        text = f"the settings of an interrupted operation remain ({error.what})"
        run.say(Stage.CLEARING, text, is_note=True)


def _list_leftovers(cluster: Cluster) -> list[Record]:
    """Return the CIB records of temporary settings that abandoned operations have left on the
    resources which the shutdown keeps stopped."""
    stopped = list_disabled(cluster).keys() - {vm.id for vm in cluster.vms if vm.nodes}
    abandoned = (each for each in cluster.records if each.is_abandoned and not each.unreadable)
    return [each for each in abandoned if each.resource in stopped]


def _list_edits(cluster: Cluster) -> list[Command]:
    """Return the edits that end the maintenance modes, and remove the location constraints, that
    abandoned operations have left on their stopped VMs."""
    records = _list_leftovers(cluster)
    holds = list_held(each for each in records if each.cause == each.resource)
    return [*(hold.end for hold in holds), *clearing_recorded(cluster, records)]
