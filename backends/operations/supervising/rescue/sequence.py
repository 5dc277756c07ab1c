"""The steps by which a guest survives the end of its migration.

Each step looks at the cluster state first, so that an interrupted rescue can go on from any step.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Collection
from functools import partial
from weakref import WeakKeyDictionary

from backends.aio.limits import stretch
from backends.analysis.constraints import restoring_bans
from backends.analysis.moves.exclusions import is_vacated
from backends.analysis.moves.outcome import is_preferred_on
from backends.analysis.op_history import runs_on_after_failure, was_started
from backends.analysis.preconditions import unprotected
from backends.backend import Backend
from backends.journal.intents import MoveIntent, RescueIntent
from backends.model.cluster import VM, Cluster, Constraint, Fencing
from backends.model.commands import resource_commands
from backends.model.errors import (
    ClusterStopped,
    CommandFailed,
    Outdated,
    TimedOut,
    Unreachable,
    WorkflowFailed,
)
from backends.model.plan import Command
from backends.model.replace import replace
from backends.operations.progress import Stage, note
from backends.operations.sending.run import Run
from backends.operations.sending.waiter import SHOWN_WITHIN_S
from backends.operations.states import require_vm
from backends.operations.supervising.rescue.absence import list_past_fencings
from backends.operations.supervising.rescue.constraints import (
    describe_removed,
    list_clearing,
    list_late_clearing,
    list_site_constraints,
)
from backends.operations.supervising.rescue.hand_back import (
    find_guard,
    find_own_hold,
    is_own_maintenance,
    release_vm,
    report_ended_maintenance,
    report_result,
    wait_until_stable,
)
from backends.operations.supervising.rescue.holds import (
    begin_holds,
    end_holds,
    find_arrived,
    hold_bystanders,
    list_recorded_holds,
    list_remaining_holds,
    locate_bystanders,
    record_holds,
    require_no_holds,
)
from backends.operations.supervising.rescue.jobs import abort_forgotten_job, end_copy
from backends.operations.supervising.rescue.location import (
    ENDED_WITHIN_S,
    MaintenanceEnded,
    finish_arrivals,
    is_pending,
    locate_guest,
    require_maintenance,
)
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.supervising.rescue.plan import plan_block

LOOK_AGAIN_S = 1.0
SILENT_FOR_S = 60.0
"""If the queried node dies, another one has replaced it by then."""
GIVEN_BACK_WITHIN_S = 60.0
"""Whoever put the VM into maintenance has ended that by then, or is gone."""

_PROBING: WeakKeyDictionary[Backend, asyncio.Lock] = WeakKeyDictionary()
"""No rescue may end a maintenance on which the probe of another one relies."""


async def finish_rescue(
    run: Run, intent: RescueIntent, on_held: Callable[[], None] = lambda: None
) -> None:
    """Carry out the remaining steps of a rescue, from setting the VM's maintenance mode to ending
    it. Start over if the queried node stops answering, or the guest ends after its probe, and once
    if a tool fails. `on_held` is called as soon as a failed migration would stop no guest.

    Raises `WorkflowFailed` and `CommandFailed`; `Unreachable`, `TimedOut` or `ClusterStopped` if no
    other node takes over.
    """
    end, fenced_before = 0.0, list_past_fencings(run.cluster)
    has_tool_failed = False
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
        except CommandFailed as error:
            if has_tool_failed:
                raise
            has_tool_failed = True
            run.say(Stage.FOLLOWING, f"trying again: {error}")
        await asyncio.sleep(LOOK_AGAIN_S)
        await run.backend.wait_for_answer()


async def _take_steps(
    run: Run, intent: RescueIntent, fenced_before: Collection[Fencing], on_held: Callable[[], None]
) -> None:
    """Put the VM into maintenance mode, let its migration end, remove the move's location
    constraint, reprobe the VM, and end maintenance mode."""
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
    constraints = list_site_constraints(run.cluster, name)
    try:
        await finish_arrivals(run)
        require_guard = partial(require_maintenance, run.backend, name)
        await run.after_copy(partial(list_clearing, intent), Stage.CLEARING, check=require_guard)
        await _probe_and_release(run, intent, fenced_before, ended, constraints)
    except MaintenanceEnded:
        await report_ended_maintenance(run, intent)


async def _hold_vm_and_bystanders(
    run: Run, intent: RescueIntent, *, is_own_guard: bool
) -> RescueIntent:
    """Put the VM and what depends on it into maintenance mode. Return the intent, with the value of
    `maintenance` that the VM is to have afterwards."""
    name = intent.vm
    has_planned_holds = bool(list_recorded_holds(run.entry))
    if is_own_guard:
        arrived = [*find_arrived(run, intent)] if intent.kind != RescueMode.RECOVER else []
        record_holds(run.entry, arrived)
        unguarded = require_vm(run.cluster, name)
        holds = (resource_commands.hold(name, name), *(hold.begin(name) for hold in arrived))
        await run.during_copy(lambda _: holds, Stage.GUARDING)
        if block := await plan_block(run.backend, unguarded, RescueMode(intent.kind)):
            await run.during_copy(lambda _: block, Stage.GUARDING)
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
    """Wait for the migration to end, and return the VM then. Abort it first if that was
    requested."""
    # On a source that has just gone into standby or shuts down, the guest would lose its storage.
    if intent.kind == RescueMode.ABORT and not is_vacated(run.cluster, intent.source):
        await end_copy(run, vm, intent.source or "")
    elif intent.kind == RescueMode.GUARD and run.supervision is not None:
        run.supervision.watch([vm.id], run)  # It aborts if the target cannot keep the VM.
    run.say(Stage.FOLLOWING, "waiting for the migration to end")
    ended = await run.until_vm(
        intent.vm,
        lambda vm: not is_pending(vm),
        "the end of the migration",
        within_s=ENDED_WITHIN_S,
        meanwhile=partial(abort_forgotten_job, run, intent),
    )
    if was_started(intent.calls, ended):
        # The probe will delete the history that shows this.
        text = "it had been restarted before it was guarded"
        run.entry.note(Stage.FOLLOWING, text, was_restarted=True)
    return ended


async def _probe_and_release(
    run: Run,
    intent: RescueIntent,
    fenced_before: Collection[Fencing],
    ended: VM,
    constraints: Collection[Constraint],
) -> None:
    """Reprobe the VM, take it and its dependents out of maintenance mode, and report the result.

    `ended`: the VM at the end of its migration. `constraints`: those that the site had for it then.
    Raises `WorkflowFailed` and `MaintenanceEnded`.
    """
    probing = _PROBING.setdefault(run.backend, asyncio.Lock())
    async with probing:
        await hold_bystanders(run, intent)
        aborts_job = intent.kind in (RescueMode.ABORT, RescueMode.RECOVER)
        await locate_guest(run, intent, fenced_before, aborts_job=aborts_job)
        found = require_vm(run.cluster, intent.vm)
        await locate_bystanders(run, intent, fenced_before)
        await _clear_after_probe(run, intent)
        # What must run with the VM follows it first: while held, it would attract the VM.
        await end_holds(run, intent)
        is_holding = bool(list_remaining_holds(run))  # later holds are for the next migration
        own = find_own_hold(run.cluster, intent)
        last_node = runs_on_after_failure(ended) or ended.node
        planned = await release_vm(run, intent, own, found, last_node)
    now = await wait_until_stable(run, intent, own, found, planned)
    if is_holding:
        async with probing:
            await end_holds(run, intent)
        require_no_holds(run, intent)
    report_result(run, intent, found, now, describe_removed(constraints, run.cluster, intent.vm))


async def _clear_after_probe(run: Run, intent: RescueIntent) -> None:
    """Change the location constraints that depend on where the guest runs."""
    unfinished = (each for _, each in run.journal.unfinished(run.cluster))
    moves = [each for each in unfinished if isinstance(each, MoveIntent) and each.vm == intent.vm]

    def list_edits(cluster: Cluster) -> list[Command]:
        """Return the late clearing, and the bans to restore if the VM's move ends here."""
        vm, edits = require_vm(cluster, intent.vm), list_late_clearing(intent, cluster)
        ended = [each for each in moves if edits or not is_preferred_on(vm, each.target)]
        removed = (constraint for each in ended for constraint in each.removed)
        return [*edits, *restoring_bans(cluster, vm, removed)]

    late = list_late_clearing(intent, run.cluster)
    if not list_edits(run.cluster):
        return
    require_guard = partial(require_maintenance, run.backend, intent.vm)
    await run.after_copy(list_edits, Stage.CLEARING, check=require_guard)
    if late and intent.kind != RescueMode.GUARD:
        node = require_vm(run.cluster, intent.vm).node
        kept = f"to keep {intent.vm} on {node}, vmferry had to {late[0].purpose}"
        run.report(note(intent.vm, kept))
