"""The steps by which a guest survives the end of its migration.

Each step looks at the cluster state first, so that an interrupted rescue can go on from any step.

If a VM was moved with its whole group, the constraint belongs to the group.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from enum import StrEnum
from functools import partial
from weakref import WeakKeyDictionary

from backends.aio.limits import stretch
from backends.analysis.constraints import clearing_only, clearing_own, removed_by_move
from backends.analysis.moves.outcome import is_wanted_elsewhere
from backends.analysis.op_history import calls, runs_on_after_failure, was_started
from backends.analysis.preconditions import unprotected
from backends.analysis.states import standing_text
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.journal.intents import RescueIntent
from backends.model.change import Hold
from backends.model.cluster import VM, Cluster, Constraint, ConstraintKind, Fencing, VMState
from backends.model.commands import resource_commands
from backends.model.errors import (
    ClusterStopped,
    Outdated,
    TimedOut,
    Unreachable,
    WorkflowFailed,
)
from backends.model.plan import Action, Command
from backends.model.record import TURN, Record
from backends.model.replace import replace
from backends.operations.checks.hold_release import Go, Guard, Release, examine_release, list_held
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.sending.waiter import SHOWN_WITHIN_S
from backends.operations.states import TimeLimit, require_vm, settled
from backends.operations.supervising.rescue.absence import fenced_nodes, has_died
from backends.operations.supervising.rescue.holds import (
    advise_recovery,
    begin_holds,
    end_holds,
    find_arrived,
    hold_bystanders,
    locate_bystanders,
    record_holds,
    recorded_holds,
    remaining_holds,
    require_no_holds,
)
from backends.operations.supervising.rescue.jobs import end_copy
from backends.operations.supervising.rescue.location import (
    ENDED_WITHIN_S,
    MaintenanceEnded,
    finish_arrivals,
    is_pending,
    locate_guest,
    require_maintenance,
)

LOOK_AGAIN_S = 1.0
RELEASED_WITHIN_S = 60.0
SILENT_FOR_S = 60.0
"""If the queried node dies, another one has replaced it by then."""
STARTS_WITHIN_S = 30.0
"""How long a release waits to become harmless: for a failover to end, a node to join, or for
systemd to start libvirtd, which may crash (9.0) if a guest ends during its copy."""
GIVEN_BACK_WITHIN_S = 60.0
"""Whoever put the VM into maintenance has ended that by then, or is gone."""

_PROBING: WeakKeyDictionary[Backend, asyncio.Lock] = WeakKeyDictionary()
"""No rescue may end a maintenance on which the probe of another one relies."""


class RescueMode(StrEnum):
    """What a rescue does about the VM's migration. Journals store these values."""

    ABORT = "abort"
    """End the memory copy now."""
    GUARD = "guard"
    """Let the memory copy go on, but prevent a restart when it times out."""
    RECOVER = "recover"
    """The migration has failed already, and the VM is blocked."""
    CUT = "cut"
    """End the memory copy of a guarded VM. Its guard does the rest."""


async def finish_rescue(
    run: Run, intent: RescueIntent, on_held: Callable[[], None] = lambda: None
) -> None:
    """Carry out the steps that are still to do. If the queried node stops answering, or the guest
    ends after its probe, start again from the first step. `on_held` is called as soon as a failure
    of the copy would stop no guest.

    Raises `WorkflowFailed`; `Unreachable`, `TimedOut` or `ClusterStopped` if no other node takes
    over.
    """
    end, fenced_before = 0.0, fenced_nodes(run.cluster)
    while True:
        began = time.monotonic()
        try:
            await _take_steps(run, intent, fenced_before, on_held)
            return
        except (Unreachable, TimedOut, ClusterStopped, Outdated) as error:
            now = time.monotonic()
            if not end or now - began > stretch(SILENT_FOR_S):
                end = now + stretch(SILENT_FOR_S)  # it had worked for a while: count from now
            elif now > end:
                raise
            run.say(Stage.FOLLOWING, f"trying again: {error}")
        await asyncio.sleep(LOOK_AGAIN_S)
        await run.backend.wait_for_answer()


def find_guard(cluster: Cluster, vm: str) -> Record | None:
    """Return the record of the VM's temporary maintenance mode, if it has one."""
    known = cluster.vm(vm)
    if known is None or not known.maintenance:
        return None
    return next(
        (each for each in cluster.records if each.resource == vm and each.maintenance), None
    )


def is_own_maintenance(run: Run, vm: str) -> bool:
    """Return whether this operation has set the VM's maintenance mode, or may take it over. An
    earlier version, or a login that may write no record, leaves only a note in the journal."""
    if (guard := find_guard(run.cluster, vm)) is not None:
        return guard.run == run.life.run or guard.is_abandoned
    notes = [note for note in run.entry.notes if note.stage == Stage.GUARDING]
    return bool(notes) and not notes[-1].edits


async def _take_steps(
    run: Run, intent: RescueIntent, fenced_before: Collection[Fencing], on_held: Callable[[], None]
) -> None:
    """Hold the VM, let its migration end, remove its constraint, probe it, and release it."""
    name = intent.vm
    vm = require_vm(run.cluster, name)
    is_own_guard = not vm.maintenance or is_own_maintenance(run, name)
    if not vm.maintenance and (reason := unprotected(run.cluster, vm)):
        run.entry.close("an option stands in the way")
        raise WorkflowFailed(f"{name} was left unchanged: {reason.reason}", fix=reason.fix)

    intent = await _hold_vm_and_bystanders(run, intent, is_own_guard=is_own_guard)
    on_held()
    ended = await _let_migration_end(run, intent, vm)
    if not is_own_guard:
        run.say(Stage.FOLLOWING, f"waiting until {name} is out of maintenance mode")
        await run.until(
            lambda now: not require_vm(now, name).maintenance, within_s=GIVEN_BACK_WITHIN_S
        )
    try:
        await finish_arrivals(run)
        require_guard = partial(require_maintenance, run.backend, name)
        await run.after_copy(partial(list_clearing, intent), Stage.CLEARING, check=require_guard)
        await _probe_and_release(run, intent, fenced_before, ended)
    except MaintenanceEnded:
        await _report_ended_maintenance(run, intent)


async def _hold_vm_and_bystanders(
    run: Run, intent: RescueIntent, *, is_own_guard: bool
) -> RescueIntent:
    """Put the VM and what depends on it into maintenance mode. Return the intent, with the value of
    `maintenance` that the VM is to have afterwards."""
    name = intent.vm
    has_planned_holds = bool(recorded_holds(run.entry))
    if is_own_guard:
        arrived = [*find_arrived(run, intent)] if intent.kind == RescueMode.GUARD else []
        record_holds(run.entry, arrived)
        holds = (resource_commands.hold(name, name), *(hold.begin(name) for hold in arrived))
        await run.during_copy(lambda _: holds, Stage.GUARDING)
        await run.until_vm(name, lambda vm: vm.maintenance, "maintenance", within_s=SHOWN_WITHIN_S)
    if find_guard(run.cluster, name) is None and not is_own_maintenance(run, name):
        # A colleague has set it by hand, perhaps only just now.
        intent = replace(intent, maintenance=require_vm(run.cluster, name).own_maintenance)
    if has_planned_holds:
        await begin_holds(run, name)
    elif intent.kind != RescueMode.ABORT:  # an abort has just found that it needs none
        await hold_bystanders(run, intent)
    return intent


async def _let_migration_end(run: Run, intent: RescueIntent, vm: VM) -> VM:
    """Abort the copy if that is due, wait for the end of the migration, and return the VM then."""
    if intent.kind == RescueMode.ABORT or _is_target_leaving(run.cluster, intent.vm):
        await end_copy(run, vm, intent.source or "")
    run.say(Stage.FOLLOWING, "waiting until the migration has ended")
    ended = await run.until_vm(
        intent.vm,
        lambda vm: not is_pending(vm),
        "the end of the migration",
        within_s=ENDED_WITHIN_S,
    )
    if was_started(intent.calls, ended):
        # The probe will delete the history that shows this.
        text = "it had been restarted before it was guarded"
        run.entry.note(Stage.FOLLOWING, text, was_restarted=True)
    return ended


async def _probe_and_release(
    run: Run, intent: RescueIntent, fenced_before: Collection[Fencing], ended: VM
) -> None:
    """Find out where the guests run, end their holds, and report the result. `ended`: the VM at the
    end of its migration. Raises `WorkflowFailed` and `MaintenanceEnded`."""
    probing = _PROBING.setdefault(run.backend, asyncio.Lock())
    async with probing:
        await hold_bystanders(run, intent)
        aborts_job = intent.kind in (RescueMode.ABORT, RescueMode.RECOVER)
        await locate_guest(run, intent, fenced_before, aborts_job=aborts_job)
        found = require_vm(run.cluster, intent.vm)
        await locate_bystanders(run, intent, fenced_before)
        # What must run with the VM follows it first: while held, it would attract the VM.
        await end_holds(run, intent)
        is_holding = bool(remaining_holds(run))  # later holds are for the next migration
        own = _find_own_hold(run.cluster, intent)
        last_node = runs_on_after_failure(ended) or ended.node
        planned = await _release(run, intent, own, found, last_node)
    now = await _wait_until_stable(run, intent, own, found, planned)
    if is_holding:
        async with probing:
            await end_holds(run, intent)
        require_no_holds(run, intent)
    _report_result(run, intent, found, now)


def list_removable(intent: RescueIntent, cluster: Cluster) -> tuple[Constraint, ...]:
    """Return the constraints that a plan of this rescue proposes to remove."""
    vm = require_vm(cluster, intent.vm)
    if intent.keep or is_wanted_elsewhere(vm, intent.target):
        return vm.group_constraints
    removable = [*removed_by_move(vm, intent.target)]
    for leader, target in _list_leaders(cluster, vm.id):
        for each in leader.constraints:
            if each.kind is ConstraintKind.PREFER and each.node == target and each.expires is None:
                removable.append(each)
    return (*removable, *vm.group_constraints)


def list_clearing(intent: RescueIntent, cluster: Cluster) -> list[Command]:
    """Return the edits that remove the constraints of the VM, and of the VMs that it follows."""
    vm = require_vm(cluster, intent.vm)
    if intent.keep or is_wanted_elsewhere(vm, intent.target):
        return []
    edits = _list_clearing_of(intent, vm, intent.target)
    if intent.kind == RescueMode.ABORT:
        for leader, target in _list_leaders(cluster, vm.id):
            edits = [*edits, *_list_clearing_of(intent, leader, target)]
    return edits


def list_group_clearing(intent: RescueIntent, cluster: Cluster) -> list[Command]:
    """Return the edits that remove the constraints of the VM's group."""
    vm = require_vm(cluster, intent.vm)
    group = replace(vm, id=vm.group or "", constraints=vm.group_constraints)
    return _list_clearing_of(intent, group, intent.target)


def _list_clearing_of(intent: RescueIntent, vm: VM, target: str | None) -> list[Command]:
    """Return the edits that remove those of one VM's constraints that this rescue may remove."""
    if intent.shown is None:
        return clearing_own(vm, target, intent.earlier or ())
    return clearing_only(vm, intent.shown, target)


def _list_leaders(cluster: Cluster, name: str) -> Iterator[tuple[VM, str]]:
    """Yield the VMs whose move takes this one along, with their targets. Such a move is the only
    one of its operation that is under way."""
    own = [each for each in cluster.records if each.resource == name]
    if any(each.prefers for each in own):
        return  # It has a move of its own.
    runs = {each.run for each in own}
    settings = (setting for record in own for setting in record.settings)
    ahead = {each.value for each in settings if each.name == TURN}
    for record in cluster.records:
        if record.run not in runs or not record.prefers:
            continue
        vm = cluster.vm(record.resource)
        if vm and (vm.node != record.prefers or vm.id in ahead):
            yield vm, record.prefers


async def _report_ended_maintenance(run: Run, intent: RescueIntent) -> None:
    """Report the VM's state after somebody else has ended its maintenance. Raises `WorkflowFailed`
    if its guest was restarted."""
    vm = intent.vm
    now = await run.until_vm(vm, is_stable, "it to settle", within_s=RELEASED_WITHIN_S, idle=True)
    await end_holds(run, intent)
    require_no_holds(run, intent)
    run.entry.close("taken out of maintenance by somebody else")
    text = f"somebody else took {vm} out of maintenance mode: it is {now.state.value} on {now.node}"
    if was_started(intent.calls, now):
        raise WorkflowFailed(f"{text}, and was restarted")
    run.say(Stage.DONE, f"{text}, and was not restarted")


def _find_own_hold(cluster: Cluster, intent: RescueIntent) -> Hold:
    """Return the hold of the rescued VM itself: from its record, or else from the journal."""
    recorded = list_held(filter(None, [find_guard(cluster, intent.vm)]))
    return recorded[0] if recorded else Hold(intent.vm, intent.maintenance)


async def _release(
    run: Run, intent: RescueIntent, own: Hold, found: VM, last_node: str | None
) -> list[Action]:
    """End the VM's maintenance mode, and return what Pacemaker then does to the VM. `found`: the VM
    after its probe. Raises `WorkflowFailed` if that would harm a guest."""
    vm, command = intent.vm, own.end
    planned: list[Action] = []
    await require_maintenance(run.backend, vm)
    if await _is_moved_by_group(run.backend, intent, found, command):
        await run.after_copy(partial(list_group_clearing, intent), Stage.CLEARING)

    async def simulate() -> Sequence[Action]:
        actions = await _require_harmless_release(run, intent, found, own, last_node)
        planned[:] = (action for action in actions if action.resource == vm)
        return actions

    await run.after_copy(command, Stage.RELEASING, check=simulate)
    return planned


async def _wait_until_stable(
    run: Run, intent: RescueIntent, own: Hold, found: VM, planned: Sequence[Action]
) -> VM:
    """Wait until Pacemaker has done what it planned for the released VM, and return the VM."""
    vm, before, too_late = intent.vm, own.before, _came_too_late(intent, found)
    if planned and (too_late or found.node is None or require_vm(run.cluster, vm).is_disabled):
        await settled(run.backend, [vm])  # until that begins, it seems to rest
    return await run.until_vm(
        vm,
        lambda vm: _is_handed_back(run.cluster, vm, before) and (is_stable(vm) or _is_blocked(vm)),
        "it to settle outside maintenance mode",
        within_s=ENDED_WITHIN_S if planned else RELEASED_WITHIN_S,
        idle=True,
    )


def _report_result(run: Run, intent: RescueIntent, found: VM, now: VM) -> None:
    """Close the entry, and say where the VM is. Raises `WorkflowFailed` if its guest stopped."""
    vm = intent.vm
    if _is_blocked(now):
        run.entry.close("blocked again")
        what = f"{vm} was recovered, but its next migration failed too"
        raise WorkflowFailed(what, fix=f"`vmferry why {vm}` shows the cause")
    if vm in intent.confirmed and found.node is None:
        text = f"the guest of {vm} had ended; Pacemaker manages it again: {standing_text(now)}"
    else:
        _require_guest_survived(run, intent, found, now)
        text = _describe_place(intent, found, now)
    if now.maintenance:
        why = "It was in maintenance mode before, and stays"
        if now.own_maintenance != intent.maintenance:
            why = "Somebody has put it into maintenance mode meanwhile, and that stays"
        text += f". {why}: `vmferry maintenance {vm} --end`"
    run.entry.close(f"on {now.node}")
    run.say(Stage.DONE, text)


def _require_guest_survived(run: Run, intent: RescueIntent, found: VM, now: VM) -> None:
    """Close the entry and raise `WorkflowFailed` if the guest was restarted or stopped."""
    was_restarted_before = any(note.was_restarted for note in run.entry.notes)
    was_restarted_since = was_started(calls(found), now)
    was_stopped = intent.source is not None and now.node is None
    if not (was_restarted_before or was_restarted_since or was_stopped):
        return
    run.entry.close("restarted")
    if now.node:
        raise WorkflowFailed(f"{intent.vm} was restarted; it is {now.state.value} on {now.node}")
    why = ", as somebody has set target-role=Stopped" if now.is_disabled else ""
    raise WorkflowFailed(f"the guest of {intent.vm} was stopped{why}; Pacemaker manages it again")


def _describe_place(intent: RescueIntent, found: VM, now: VM) -> str:
    """Say where a rescue has left a VM that came to no harm. `found`: the VM after its probe."""
    vm = intent.vm
    if now.node is None:
        return f"{vm} is stopped, and Pacemaker manages it again"
    if intent.kind == RescueMode.ABORT and now.node != intent.source:
        return f"too late to abort: {vm} has moved live to {now.node}, and was not restarted"
    if _came_too_late(intent, found):
        return f"too late to abort: {vm} moved live to {found.node} and back, without a restart"
    return f"{vm} is on {now.node}; its guest was not restarted"


def _is_handed_back(cluster: Cluster, vm: VM, before: str | None) -> bool:
    """Return whether the guard has ended. A colleague's maintenance may have taken its place."""
    is_held = vm.own_maintenance == resource_commands.HELD or find_guard(cluster, vm.id) is not None
    return vm.own_maintenance == before or not is_held


def _is_blocked(vm: VM) -> bool:
    """Return whether the VM rests in the blocked state, outside maintenance mode."""
    return vm.state is VMState.BLOCKED and not vm.maintenance and not is_pending(vm)


async def _is_moved_by_group(
    backend: Backend, intent: RescueIntent, vm: VM, release: Command
) -> bool:
    """Whether only a constraint of its group would move the VM again. `release`: the command that
    ends its maintenance."""
    if not (edits := list_group_clearing(intent, backend.cluster)):
        return False
    if all(action.resource != vm.id for action in await backend.simulate([release])):
        return False
    predicted = await backend.simulate([*edits, release])
    calm = all(action.resource != vm.id for action in predicted)
    return calm and not stopped_guests(backend.cluster, predicted)


async def _require_harmless_release(
    run: Run, intent: RescueIntent, found: VM, own: Hold, last_node: str | None
) -> Sequence[Action]:
    """Return what Pacemaker does after the release of the VM. Raises `WorkflowFailed`, and closes
    the entry, if the VM has to stay in maintenance; `Outdated` if it has to be probed again."""
    limit = TimeLimit(stretch(STARTS_WITHIN_S))
    said = None
    while True:
        guard = Guard(intent.vm, intent.source, last_node, _must_stay(run.cluster, intent))
        release = Release([own], intent.confirmed, run.unchecked, guard)
        answer = await examine_release(run.backend, release)
        vm = require_vm(run.cluster, intent.vm)
        is_gone = vm.missing and (not found.missing or await has_died(run.backend, vm))
        if found.node is not None and (vm.node is None or is_gone):
            raise Outdated(f"{vm.id} is in maintenance mode, and its guest has just ended")
        if isinstance(answer, Go):
            return answer.actions
        if not answer.may_pass or limit.is_over():
            problem = (
                f"{vm.id} runs on {vm.node or 'no node'} and stays in maintenance mode, because "
                f"Pacemaker would immediately {answer.why}"
            )
            require_no_holds(run, intent, problem)
            run.entry.close(f"left in maintenance: {answer.why}")
            raise WorkflowFailed(problem, fix=advise_recovery(vm.id))
        if answer.why != said:
            said = answer.why
            run.say(Stage.RELEASING, f"{vm.id} has to wait: Pacemaker would {said}")
        await asyncio.sleep(STARTS_WITHIN_S / 10)


def _came_too_late(intent: RescueIntent, vm: VM) -> bool:
    """Return whether this is an abort, and the VM has reached another node all the same."""
    return intent.kind == RescueMode.ABORT and vm.node not in (None, intent.source)


def _must_stay(cluster: Cluster, intent: RescueIntent) -> bool:
    """Return whether an abort came in time, and nobody has sent the VM elsewhere since."""
    vm = require_vm(cluster, intent.vm)
    is_in_time = intent.kind == RescueMode.ABORT and not _came_too_late(intent, vm)
    bans = (c for c in (*vm.constraints, *vm.group_constraints) if c.kind is ConstraintKind.BAN)
    is_sent_away = is_wanted_elsewhere(vm, intent.target) or any(c.node == vm.node for c in bans)
    return is_in_time and not is_sent_away


def is_stable(vm: VM) -> bool:
    """Whether the VM is stable on one node, or proven to be on none."""
    if vm.failed or is_pending(vm):
        return False
    if vm.state is VMState.STOPPED:
        return not vm.nodes
    return vm.state in (VMState.RUNNING, VMState.PAUSED) and len(vm.nodes) == 1


def _is_target_leaving(cluster: Cluster, vm: str) -> bool:
    """Whether the VM is being migrated to a node that is shutting down, where no probe would find
    it."""
    migration = cluster.migration(vm)
    target = cluster.node(migration.target or "") if migration is not None else None
    return target is not None and target.shutting_down
