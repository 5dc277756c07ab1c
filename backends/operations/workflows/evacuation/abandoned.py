"""Revert what an abandoned evacuation of the same node has left on the VMs of other nodes."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from functools import partial

from backends.analysis.constraints import clearing_recorded
from backends.model.cluster import Cluster
from backends.model.commands import edit_marks
from backends.model.errors import Refused, WorkflowFailed
from backends.model.plan import Command
from backends.model.record import Record
from backends.model.text import all_of, with_reason
from backends.operations.checks.safeguards import list_releases
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.planning.completion import complete
from backends.operations.planning.proposal import (
    AnyProposal,
    Briefing,
    Context,
    Proposal,
    Work,
    describe_actions,
)
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.sending.waiter import why_unpredictable
from backends.operations.workflows.evacuation.result import list_unmet
from backends.operations.workflows.move.clear import needs_recovery

_PURPOSE = "remove the constraints of an abandoned evacuation"


def find_left_behind(cluster: Cluster, node: str) -> tuple[Record, ...]:
    """Return the CIB records of temporary settings that an abandoned evacuation of this node has
    left for VMs on other nodes. VMs that migrate or need a recovery are left out."""
    abandoned = [each for each in cluster.records if each.is_abandoned]
    runs = {each.run for each in abandoned if _is_of_evacuation(cluster, each, node)}
    found = []
    for record in abandoned:
        vm = cluster.vm(record.cause)
        if record.run not in runs or vm is None or node in vm.nodes:
            continue
        if cluster.migration(vm.id) is None and not needs_recovery(cluster, record):
            found.append(record)
    return tuple(found)


def _is_of_evacuation(cluster: Cluster, record: Record, node: str) -> bool:
    """Return whether the temporary settings in this CIB record come from an evacuation of this
    node."""
    if record.evacuates is not None:
        return record.evacuates == node
    # Earlier releases do not name the node, but the history shows where the VM came from.
    vm = cluster.vm(record.resource)
    if vm is None or record.prefers is None:
        return False
    return any(each.source == node and each.node == record.prefers for each in vm.history)


def list_removals(cluster: Cluster, records: Sequence[Record]) -> tuple[Command, ...]:
    """Return one CIB write that removes the `cli-prefer` constraints which an abandoned evacuation
    has listed in these records."""
    return edit_marks.together(_PURPOSE, clearing_recorded(cluster, records))


async def revert_left_behind(run: Run, node: str) -> str | None:
    """Remove the location constraints and temporary settings that an abandoned evacuation of the
    node has left, as far as the plan showed them. Return an explanation if the constraints have to
    stay."""

    def list_records(cluster: Cluster) -> list[Record]:
        """Return the abandoned CIB records of temporary settings that this run has taken over."""
        return [each for each in find_left_behind(cluster, node) if each.key in run.adopted]

    def list_edits(cluster: Cluster) -> tuple[Command, ...]:
        """Return the removals of the abandoned evacuation's location constraints."""
        return list_removals(cluster, list_records(cluster))

    async def require_to_stay_away() -> None:
        """Raise `Refused` if removing the location constraints would bring a resource to the
        evacuated node."""
        for action in await run.backend.simulate(list_edits(run.cluster)):
            if action.target == node:
                raise Refused(f"Pacemaker would {action}")

    vms = [each.resource for each in list_records(run.cluster) if each.prefers]
    if not vms:
        return None
    try:
        await run.revert(list_records, list_edits, check=require_to_stay_away)
    except Refused as error:
        return with_reason(f"the constraints of {all_of(vms)} remain", error.what)
    return None


async def propose_revert(context: Context, node: str) -> Proposal[None]:
    """Propose to end an evacuation that was abandoned after it had put the node into standby."""
    cluster = context.backend.cluster
    records = find_left_behind(cluster, node)
    edits = list_removals(cluster, records)
    write = (*list_releases(records), *edits)
    actions = await predict_side_effects(context.backend, write, at_once=True)
    draft = Proposal(
        context=context,
        plan=None,
        run=_run_revert,
        goal=partial(list_unmet, node),
        name=node,
        title=f"Finish the abandoned evacuation of {node}",
        label="Finish",
        doing=f"finishing the evacuation of {node}",
        work=Work(
            commands=edits,
            actions=actions,
            adopted=records,
            version=cluster.version,
        ),
        briefing=Briefing(effects=tuple(describe_actions(cluster, actions))),
        refusal=why_unpredictable(cluster, actions),
    )
    return await complete(draft)


async def _run_revert(proposal: AnyProposal, run: Run) -> None:
    """Remove the location constraints and temporary settings of an abandoned evacuation. Raises
    `WorkflowFailed` if the constraints have to stay."""
    node = proposal.name
    if kept := await revert_left_behind(run.allowing(proposal.stakes.stopped), node):
        vms = ",".join(e.resource for e in find_left_behind(run.cluster, node) if e.prefers)
        clear = shlex.join(("vmferry", "clear", vms))
        raise WorkflowFailed(kept, fix=f"`{clear}` shows what would happen without them")
    run.say(Stage.DONE, f"{node} is in standby and empty")
