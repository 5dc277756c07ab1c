"""The steps by which a guest survives the end of its migration.

Each step looks at the cluster state first, so that an interrupted rescue can go on from any step.

If a VM was moved with its whole group, the constraint belongs to the group.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection
from contextlib import suppress
from enum import StrEnum
from functools import partial
from weakref import WeakKeyDictionary

from backends.aio.limits import stretch
from backends.analysis.op_history import calls, was_started
from backends.analysis.preconditions import unprotected
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.journal.store import JournalEntry, Note
from backends.model import commands
from backends.model.cluster import VM, Cluster, ConstraintKind, Fencing, VMState
from backends.model.errors import ClusterStopped, TimedOut, Unreachable, WorkflowFailed
from backends.model.plan import ActionKind, Command
from backends.operations.core.simulation import predict_side_effects
from backends.operations.core.steps import (
    CLEARED_WITHIN_S,
    Progress,
    ProgressCallback,
    Stage,
    clear_constraints,
    require_vm,
    send,
    sending,
    settled,
    wait_for,
)
from backends.operations.rescue.absence import fenced_nodes
from backends.operations.rescue.holds import (
    begin_holds,
    end_holds,
    hold_bystanders,
    locate_bystanders,
    recorded_holds,
    require_no_holds,
)
from backends.operations.rescue.jobs import end_copy
from backends.operations.rescue.location import (
    ENDED_WITHIN_S,
    MaintenanceEnded,
    is_pending,
    locate_guest,
    require_maintenance,
)


async def is_moved_by_group_constraint(backend: Backend, vm: VM, release: Command) -> bool:
    """Whether only a constraint of its group would move the VM again. `release`: the command that
    ends its maintenance."""
    if vm.group is None or not vm.group_constraints:
        return False
    predicted = await backend.simulate([commands.clear(vm.group), release])
    calm = all(action.resource != vm.id for action in predicted)
    return calm and not stopped_guests(backend.cluster, predicted)


async def clear_group(
    backend: Backend, entry: JournalEntry, group: str, report: ProgressCallback
) -> None:
    """Remove the constraints that moves of the whole group have left. Raises `WorkflowFailed`."""
    vm, command = entry.intent.vm, commands.clear(group)
    report(sending(vm, Stage.CLEARING, command))
    await send(backend, entry, Stage.CLEARING, command)
    await wait_for(
        backend,
        vm,
        lambda vm: not vm.group_constraints,
        f"the constraints of {group} to be removed",
        within_s=CLEARED_WITHIN_S,
    )


NOTICED_WITHIN_S = 15.0
LOOK_AGAIN_S = 1.0
RELEASED_WITHIN_S = 60.0
SILENT_FOR_S = 60.0
"""If the queried node dies, another one has replaced it by then."""
GIVEN_BACK_WITHIN_S = 60.0
"""Whoever put the VM into maintenance has ended that by then, or is gone."""

_PROBING: WeakKeyDictionary[Backend, asyncio.Lock] = WeakKeyDictionary()
"""No rescue may end a maintenance on which the probe of another one relies."""


class RescueMode(StrEnum):
    ABORT = "abort"
    """End the memory copy now."""
    GUARD = "guard"
    """Let the memory copy go on, but prevent a restart when it times out."""
    RECOVER = "recover"
    """The migration has failed already, and the VM is blocked."""
    CUT = "cut"
    """End the memory copy of a guarded VM. Its guard does the rest."""


async def finish_rescue(backend: Backend, entry: JournalEntry, report: ProgressCallback) -> None:
    """Carry out the steps that are still to do. If the queried node stops answering, start again
    from the first step.

    Raises `WorkflowFailed`; `Unreachable`, `TimedOut` or `ClusterStopped` if no other node takes
    over.
    """
    end, fenced_before = 0.0, fenced_nodes(backend.cluster)
    while True:
        began = time.monotonic()
        try:
            await _carry_out(backend, entry, fenced_before, report)
            return
        except (Unreachable, TimedOut, ClusterStopped) as error:
            now = time.monotonic()
            if not end or now - began > stretch(SILENT_FOR_S):
                end = now + stretch(SILENT_FOR_S)  # it had worked for a while: count from now
            elif now > end:
                raise
            report(Progress(entry.intent.vm, Stage.FOLLOWING, f"trying again: {error}"))
        await asyncio.sleep(LOOK_AGAIN_S)
        await backend.wait_for_answer()


async def _carry_out(
    backend: Backend,
    entry: JournalEntry,
    fenced_before: Collection[Fencing],
    report: ProgressCallback,
) -> None:
    intent = entry.intent
    vm_id, source = intent.vm, intent.source or ""
    vm = require_vm(backend.cluster, vm_id)
    somebody_elses = vm.maintenance and not _has_set_maintenance(entry)
    if not vm.maintenance:
        if reason := unprotected(backend.cluster, vm):
            entry.close("an option stands in the way")
            raise WorkflowFailed(f"{vm_id} was left unchanged: {reason.reason}", fix=reason.fix)
        command = commands.set_maintenance(vm_id)
        report(sending(vm_id, Stage.GUARDING, command))
        await send(backend, entry, Stage.GUARDING, command)
        vm = await wait_for(
            backend, vm_id, lambda vm: vm.maintenance, "maintenance", within_s=NOTICED_WITHIN_S
        )
    if recorded_holds(entry):
        await begin_holds(backend, entry, report)
    elif intent.kind != RescueMode.ABORT:  # an abort has just found that it needs none
        await hold_bystanders(backend, entry, report)
    ends = intent.kind == RescueMode.ABORT or _target_leaves(backend.cluster, vm_id)
    if ends:
        abort = partial(send, backend, entry, Stage.ABORTING)
        await end_copy(backend, vm, source, abort, report)
    report(Progress(vm_id, Stage.FOLLOWING, "waiting until the migration has ended"))
    ended = await wait_for(
        backend,
        vm_id,
        lambda vm: not is_pending(vm),
        "the end of the migration",
        within_s=ENDED_WITHIN_S,
    )
    if was_started(intent.calls, ended):
        entry.note(Stage.FOLLOWING, RESTARTED)
    if somebody_elses:
        report(
            Progress(vm_id, Stage.FOLLOWING, f"waiting until {vm_id} is out of maintenance mode")
        )
        with suppress(WorkflowFailed):  # if nobody does, this rescue ends it
            await wait_for(
                backend,
                vm_id,
                lambda vm: not vm.maintenance,
                "its maintenance mode to end",
                within_s=GIVEN_BACK_WITHIN_S,
            )
    try:
        await require_maintenance(backend, vm_id)
        keeps = intent.kind == RescueMode.GUARD and intent.keep
        if not keeps and not _wanted_elsewhere(require_vm(backend.cluster, vm_id), intent.target):
            await clear_constraints(backend, entry, report)
        async with _PROBING.setdefault(backend, asyncio.Lock()):
            await hold_bystanders(backend, entry, report)
            ends = intent.kind in (RescueMode.ABORT, RescueMode.RECOVER)
            await locate_guest(backend, entry, intent, fenced_before, report, ends=ends)
            await locate_bystanders(backend, entry, fenced_before, report)
            # What must run with the VM follows it first: while held, it would attract the VM.
            await end_holds(backend, entry, report)
            await _release(backend, entry, report)
    except MaintenanceEnded:
        await _report_ended_maintenance(backend, entry, report)


RESTARTED = "it had been restarted before it was guarded"


async def _report_ended_maintenance(
    backend: Backend, entry: JournalEntry, report: ProgressCallback
) -> None:
    """Report the VM's state after somebody else has ended its maintenance. Raises `WorkflowFailed`
    if its guest was restarted."""
    vm = entry.intent.vm
    now = await wait_for(
        backend, vm, rests, "it to settle", within_s=RELEASED_WITHIN_S, queued=True
    )
    await end_holds(backend, entry, report)
    require_no_holds(backend.cluster, entry)
    entry.close("taken out of maintenance by somebody else")
    text = f"somebody else took {vm} out of maintenance mode: it is {now.state.value} on {now.node}"
    if was_started(entry.intent.calls, now):
        raise WorkflowFailed(f"{text}, and was restarted")
    report(Progress(vm, Stage.DONE, f"{text}, and was not restarted"))


def _has_set_maintenance(entry: JournalEntry) -> bool:
    return any(isinstance(line, Note) and line.stage == Stage.GUARDING for line in entry.lines)


async def _release(backend: Backend, entry: JournalEntry, report: ProgressCallback) -> None:
    """End the maintenance, unless Pacemaker would then at once stop the guest. Raises
    `WorkflowFailed`."""
    intent = entry.intent
    vm, before = intent.vm, intent.maintenance
    await require_maintenance(backend, vm)
    found = require_vm(backend.cluster, vm)
    place = found.node
    command = commands.restore_maintenance(vm, before)
    predicted = await backend.simulate([command])
    planned = [action for action in predicted if action.resource == vm]
    if planned and await is_moved_by_group_constraint(backend, found, command):
        await clear_group(backend, entry, found.group or "", report)
        planned = []
    live = all(action.kind is ActionKind.MIGRATE for action in planned)
    # Only an abort that came in time must keep the VM from moving. All others may migrate live.
    too_late = intent.kind == RescueMode.ABORT and place not in (None, intent.source)
    goes_on = intent.kind != RescueMode.ABORT or too_late
    wished = live and (goes_on or _wanted_elsewhere(found, intent.target))
    # If the guest runs nowhere, a start is just what is wanted.
    if planned and place is not None and not wished:
        entry.note(Stage.RELEASING, "; ".join(map(str, planned)))
        require_no_holds(backend.cluster, entry, f"{vm} stays in maintenance mode")
        entry.close("left in maintenance")
        raise WorkflowFailed(
            (
                f"{vm} runs on {place} and stays in maintenance mode, because Pacemaker would "
                f"immediately {' and '.join(map(str, planned))}"
            ),
            fix=f"fix the cause, then run: {command}",
        )
    effects = await predict_side_effects(backend, [command]) if predicted else ()
    if others := {*stopped_guests(backend.cluster, effects)} - {vm, *intent.confirmed}:
        names = ", ".join(sorted(others))
        require_no_holds(backend.cluster, entry, f"{vm} stays in maintenance mode")
        entry.close("left in maintenance")
        raise WorkflowFailed(
            f"{vm} runs on {place or 'no node'} and stays in maintenance mode, because Pacemaker "
            f"would immediately stop {names}, which was not confirmed",
            fix=f"once it is safe to stop {names}, run: {command}",
        )
    report(sending(vm, Stage.RELEASING, command))
    known = calls(require_vm(backend.cluster, vm))
    await send(backend, entry, Stage.RELEASING, command)
    if too_late and planned:
        await wait_for(
            backend,
            vm,
            lambda vm: vm.own_maintenance == before,
            "maintenance to end",
            within_s=RELEASED_WITHIN_S,
        )
        await settled(backend, [vm])
    now = await wait_for(
        backend,
        vm,
        lambda vm: vm.own_maintenance == before and rests(vm),
        "it to settle outside maintenance mode",
        within_s=ENDED_WITHIN_S if planned else RELEASED_WITHIN_S,
        queued=True,
    )
    await end_holds(backend, entry, report)
    require_no_holds(backend.cluster, entry)
    restarted = any(isinstance(line, Note) and line.text == RESTARTED for line in entry.lines)
    if restarted or was_started(known, now) or now.node is None:
        entry.close("restarted")
        if now.node:
            what = f"{vm} was restarted; it is {now.state.value} on {now.node}"
        else:
            what = f"the guest of {vm} was stopped; Pacemaker manages it again"
        raise WorkflowFailed(what)
    entry.close(f"on {now.node}")
    if intent.kind == RescueMode.ABORT and now.node != intent.source:
        text = f"too late to abort: {vm} has moved live to {now.node}, and was not restarted"
    elif too_late:
        text = f"too late to abort: {vm} has moved live to {place} and back, and was not restarted"
    else:
        text = f"{vm} is on {now.node}; its guest was not restarted"
    report(Progress(vm, Stage.DONE, text))


def _wanted_elsewhere(vm: VM, target: str | None) -> bool:
    """Whether somebody has moved the VM to another node since. Whoever did removes that
    constraint."""
    prefers = [c.node for c in vm.constraints if c.kind is ConstraintKind.PREFER]
    return target is not None and any(node != target for node in prefers)


def rests(vm: VM) -> bool:
    """Whether the VM is stable on one node, or proven to be on none."""
    if vm.failed or is_pending(vm):
        return False
    if vm.state is VMState.STOPPED:
        return not vm.nodes
    return vm.state in (VMState.RUNNING, VMState.PAUSED) and len(vm.nodes) == 1


def _target_leaves(cluster: Cluster, vm: str) -> bool:
    """Whether the VM is being migrated to a node that is shutting down, where no probe would find
    it."""
    migration = cluster.migration(vm)
    target = cluster.node(migration.target or "") if migration is not None else None
    return target is not None and target.shutting_down
