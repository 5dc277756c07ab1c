"""Finds the VMs that have come to a node since its evacuation was planned.

They get moves of their own. The standby would move them too, but it also stops the node's storage,
and Pacemaker does that even under a VM whose copy has failed.
"""

from __future__ import annotations

from backends.analysis.moves.outcome import is_preferred_on
from backends.analysis.op_history import calls
from backends.journal.intents import EvacuationIntent, Evacuee
from backends.model.cluster import VM
from backends.model.commands import constraint_commands, node_commands
from backends.model.errors import Refused
from backends.model.plan import Action, ActionKind
from backends.operations.checks.bystanders import warn_of_stopped_storage
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.sending.run import Run
from backends.operations.workflows.evacuation.plan import list_vms_on


async def find_latecomers(run: Run, intent: EvacuationIntent) -> list[Evacuee]:
    """Return the newly arrived VMs that can migrate live, each with the target that the scheduler
    would choose. Raises what `Backend.simulate` raises."""
    # A move would replace the constraint with which a colleague has sent the VM here.
    vms = [vm for vm in _list_unforeseen(run, intent) if not is_preferred_on(vm, intent.node)]
    if not vms:
        return []
    targets = await _predict_live_targets(run, intent.node)
    moves = {vm.id: targets[vm.id] for vm in vms if vm.id in targets}
    if not moves:
        return []
    effects = await predict_side_effects(run.backend, [constraint_commands.moves(moves)])
    if any(each.target == intent.node and run.cluster.vm(each.resource) for each in effects):
        return []  # Without stickiness, each VM that leaves would pull the next one here.
    return [Evacuee(vm.id, moves[vm.id], False, calls(vm)) for vm in vms if vm.id in moves]


async def require_safe_departure(run: Run, intent: EvacuationIntent) -> None:
    """Raise `Refused` if the standby would stop the storage of a VM that a colleague's `cli-prefer`
    constraint has brought to the node since the plan. A new plan offers to move that VM first."""
    pinned = {vm.id for vm in _list_unforeseen(run, intent) if is_preferred_on(vm, intent.node)}
    if not pinned:
        return
    others = {vm.id for vm in run.cluster.vms} - pinned
    actions = await _predict_standby(run, intent.node)
    if warnings := await warn_of_stopped_storage(run.backend, actions, others):
        raise Refused(warnings[0], fix="run the command again and review the new plan")


def _list_unforeseen(run: Run, intent: EvacuationIntent) -> list[VM]:
    """Return the VMs on the node that the plan did not expect there."""
    foreseen = {each.vm for each in intent.evacuees} | {each.vm for each in run.forecasts}
    return [vm for vm in list_vms_on(run.cluster, intent.node) if vm.id not in foreseen]


async def _predict_live_targets(run: Run, node: str) -> dict[str, str]:
    """Return the target of each VM that a standby of the node would migrate live."""
    targets = {}
    for action in await _predict_standby(run, node):
        if action.kind is ActionKind.MIGRATE and action.target:
            targets[action.resource] = action.target
    return targets


async def _predict_standby(run: Run, node: str) -> tuple[Action, ...]:
    """Return what Pacemaker would do if the node went into standby now."""
    return await predict_side_effects(run.backend, [node_commands.standby(node, on=True)])
