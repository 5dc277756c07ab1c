"""Remove the constraints of an evacuation's moves, and its pins."""

from __future__ import annotations

from collections.abc import Collection

from backends.analysis.constraints import clearing_own
from backends.journal.format import Closed, End, Note
from backends.journal.intents import EvacuationIntent, Evacuee, MoveIntent
from backends.model.cluster import VM, Cluster, ConstraintKind, VMState
from backends.model.errors import Refused
from backends.model.plan import Command
from backends.model.record import Record
from backends.model.replace import replace
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import has_no_migration, require_vm, wait_until_settled
from backends.operations.workflows.evacuation.pins import (
    find_pins,
    list_pin_removals,
    remove_pins,
)
from backends.operations.workflows.evacuation.plan import (
    list_vms_on,
)


async def clear_constraints(
    run: Run, intent: EvacuationIntent, *, is_partial: bool = False
) -> None:
    """Remove the evacuation's location constraints, except where that would bring a VM back to the
    node or harm a guest. `is_partial`: also leave the pins without which a VM would migrate."""
    await wait_for_copies(run, Stage.CLEARING)
    await run.supervisor.wait_for_rescues()
    if find_pins(run):
        await _clear_pins(run, intent, is_partial=is_partial)
    vms = list_constrained_vms(run, intent)
    if vms:
        was_refused = await _remove_constraints(run, intent, vms)
        if was_refused and len(vms) > 1:
            for vm in vms:  # Perhaps only one of them has to keep its constraint.
                await _remove_constraints(run, intent, [vm])
    await wait_for_copies(run, Stage.CLEARING)
    if kept := list_constrained_vms(run, intent):
        await _clear_returned(run, intent, kept)


async def _clear_pins(run: Run, intent: EvacuationIntent, *, is_partial: bool) -> None:
    """Remove the location constraints that kept the VMs of other nodes in place, and those of the
    moves too if the node is in standby. Wait until the VMs have settled."""
    vms = [*list_constrained_vms(run, intent), *find_pins(run)]
    node = run.cluster.node(intent.node)
    if node is not None and node.standby:
        await _remove_constraints(run, intent, vms)  # All in one write, as the plan has it.
    await remove_pins(run, may_migrate=not is_partial)
    await wait_until_settled(run.backend, vms)  # Pacemaker may now spread them anew.


async def _clear_returned(run: Run, intent: EvacuationIntent, kept: Collection[str]) -> None:
    """Remove the moves' location constraints from the VMs that return to the evacuated node in
    spite of them. Left in place, they would cause an unsupervised migration later."""
    due = {each.resource for each in await run.backend.simulate(()) if each.target == intent.node}
    if returning := [vm for vm in kept if vm in due]:
        await wait_until_settled(run.backend, returning)
    if returned := [vm.id for vm in list_vms_on(run.cluster, intent.node) if vm.id in kept]:
        await _remove_constraints(run, intent, returned)


async def wait_for_copies(run: Run, stage: Stage) -> None:
    """Wait until the running migrations have ended, if the last known cluster state shows any."""
    if not has_no_migration(run.cluster):
        await run.wait_for_migrations(stage)


async def _remove_constraints(run: Run, intent: EvacuationIntent, vms: Collection[str]) -> bool:
    """Remove the evacuation's location constraints of these VMs in one CIB write. Return `True` if
    that was refused, as when a VM would move back."""

    def list_edits(cluster: Cluster) -> list[Command]:
        """Return the removals of the evacuation's location constraints of these VMs."""
        own = {*list_constrained_vms(run, intent)} & {*vms}
        edits = []
        for each in intent.evacuees:
            if each.vm in own:
                edits += _list_clearing(cluster, each)
        return [*edits, *list_pin_removals(run, vms)]

    async def require_to_stay_away() -> None:
        """Raise `Refused` if one of the VMs would move back without its location constraint."""
        for action in await run.backend.simulate(list_edits(run.cluster)):
            if action.target == intent.node and action.resource in vms:
                raise Refused(f"Pacemaker would {action}")

    def list_spent(_: Cluster) -> list[Record]:
        """Return the CIB records of temporary settings that were made for the moves of these
        VMs."""
        return [record for record in run.records if record.cause in vms]

    try:
        await run.revert(list_spent, list_edits, check=require_to_stay_away)
    except Refused as error:
        if len(vms) == 1:
            text = f"the constraint of {', '.join(vms)} was not removed: {error.what}"
            run.say(Stage.CLEARING, text, is_note=True)
        return True
    return False


def _list_clearing(cluster: Cluster, evacuee: Evacuee) -> list[Command]:
    """Return the edits that remove the constraint of a VM's move, and restore its preference."""
    vm = require_vm(cluster, evacuee.vm)
    return clearing_own(cluster, vm, evacuee.target, preference=evacuee.preference)


def list_constrained_vms(run: Run, intent: EvacuationIntent) -> list[str]:
    """Return the evacuated VMs that still have their move's location constraint, and are neither
    migrating nor blocked."""
    names = []
    for evacuee in intent.evacuees:
        vm = run.cluster.vm(evacuee.vm)
        if vm is None or not _list_clearing(run.cluster, evacuee):
            continue
        if vm.state is VMState.BLOCKED or run.cluster.migration(vm.id) is not None:
            continue
        with_removable = replace(vm, constraints=evacuee.removed)
        is_removal_planned = has_move_constraint(with_removable, evacuee.target)
        if is_removal_planned or _has_moved(run, vm.id):  # Otherwise it is a colleague's.
            names.append(evacuee.vm)
    return names


def _has_moved(run: Run, vm: str) -> bool:
    """Return whether this evacuation, rather than a colleague, has moved the VM.

    The journal is searched too, since the CIB does not tell who moved a VM after an earlier
    version, a restricted login, or a temporary maintenance mode.
    """
    if any(each.resource == vm and each.prefers for each in run.records):
        return True

    def is_own_move(intent: object) -> bool:
        """Return whether this journal entry is a move of the VM since the evacuation began."""
        if not isinstance(intent, MoveIntent):
            return False
        return intent.vm == vm and intent.at >= run.entry.intent.at

    finished = run.journal.finished_entries(run.cluster)
    if any(is_own_move(intent) for _, intent in run.journal.unfinished(run.cluster)):
        return True
    return any(_was_move_sent(lines) and is_own_move(intent) for intent, lines in finished)


def _was_move_sent(lines: Collection[object]) -> bool:
    """Return whether a journal entry has sent its move, and has not ended as "not moved"."""
    if any(isinstance(each, Closed) and each.end is End.NOT_MOVED for each in lines):
        return False
    return any(isinstance(each, Note) and each.stage == Stage.MOVING for each in lines)


def has_any_vm_left(run: Run, intent: EvacuationIntent) -> bool:
    """Return whether any VM has left the node since the evacuation began, or is kept away by a
    constraint."""
    vms = filter(None, (run.cluster.vm(evacuee.vm) for evacuee in intent.evacuees))
    if any(intent.node not in vm.nodes for vm in vms):
        return True
    return bool(list_constrained_vms(run, intent))


def has_move_constraint(vm: VM, target: str | None) -> bool:
    """Return whether the VM has a `cli-prefer` constraint for `target`, as a move sets it."""
    return any(c.kind is ConstraintKind.PREFER and c.node == target for c in vm.constraints)
