"""A move as a transaction: prepare, journal, move, follow, verify, remove the constraint.

It is the same for every backend: progress is read from the cluster state, and the plan's commands
go through the `Writer`. Constraints are not changed while a migration is running.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Sequence
from contextlib import aclosing

from backends.aio.limits import stretch
from backends.analysis.constraints import clear_command, clearing_all, removed_by_move
from backends.analysis.moves.outcome import (
    MoveOutcome,
    Observation,
    is_preferred_on,
    judge_move,
)
from backends.analysis.moves.progress import progress_text
from backends.analysis.op_history import calls
from backends.analysis.states import standing_text
from backends.analysis.stops import stopped_guests
from backends.backend import Backend, ticking
from backends.journal.store import Intent, Journal, JournalEntry, Note
from backends.model import commands
from backends.model.cluster import VM, Cluster
from backends.model.errors import Refused, WorkflowFailed
from backends.model.plan import Action, ActionKind
from backends.operations.core.measurements import record_result
from backends.operations.core.preflight import wait_until_safe
from backends.operations.core.simulation import predict_side_effects
from backends.operations.core.steps import (
    CLEARED_WITHIN_S,
    Progress,
    ProgressCallback,
    Stage,
    is_busy,
    require_vm,
    require_writer,
    send,
    sending,
    wait_for,
)
from backends.operations.move.failure import failed_move
from backends.operations.rescue.hazards import EndangeredCopies, UntrackedCopies
from backends.operations.rescue.recovery import blocking_migration, is_protected, recover
from backends.operations.rescue.steps import finish_rescue

IDLE_S = 60.0
"""If the cluster does nothing at all about a move for this long, it will not do it."""


async def complete_migration(
    backend: Backend, entry: JournalEntry, report: ProgressCallback, confirmed: Collection[str] = ()
) -> None:
    """Follow a move that was sent, verify its result, remove its constraint, and close its journal
    entry.

    `confirmed`: the VMs whose guests the removal may stop. A later run stops none, since whoever
    confirmed it may be gone. Raises `WorkflowFailed` with the state of the VM.
    """
    intent, target = entry.intent, entry.intent.target or ""
    before, journal = backend.cluster, Journal(entry.path.parent)
    if any(isinstance(line, Note) and line.stage == Stage.GUARDING for line in entry.lines):
        outcome = MoveOutcome.DISTURBED
    else:
        outcome = await _follow_move(backend, entry, report)
    if outcome in (MoveOutcome.DISTURBED, MoveOutcome.FORGOTTEN, MoveOutcome.ENDANGERED):
        # When the memory copy ends, Pacemaker would plan again, stop the guest on both nodes, and
        # start it where it should run now. If it finds the guest at rest, it migrates it there
        # live.
        await finish_rescue(backend, entry, report)
        if require_vm(backend.cluster, intent.vm).node != target:
            raise failed_move(before, backend.cluster, intent, outcome)
        return
    entry.note(Stage.PROVING, outcome.value)
    vm = require_vm(backend.cluster, intent.vm)
    report(Progress(vm.id, Stage.PROVING, f"{standing_text(vm)}: {outcome.value}"))
    if outcome is MoveOutcome.BLOCKED:
        # The entry stays open until the VM is recovered. Its constraint is removed then, not
        # before.
        failed = blocking_migration(vm)
        if failed is None or not is_protected(journal, backend.cluster, vm.id):
            raise failed_move(before, backend.cluster, intent, outcome)
        failure = await recover(backend, entry, vm, failed, report)
        if blocking_migration(require_vm(backend.cluster, vm.id)) is None:
            entry.close(MoveOutcome.FAILED.value)
        raise failure
    result = None
    if outcome is MoveOutcome.MOVED:
        result = await record_result(backend, journal, vm, intent.source or "", target)
    expected = MoveOutcome.REBOOTED if intent.reboot else MoveOutcome.MOVED
    if not intent.keep:
        try:
            if outcome is not expected:
                await _check_stays(backend, vm.id, target)
            await _clear(backend, entry, confirmed, report)
        except Refused as error:
            entry.close(f"{outcome.value}; its constraint stays")
            raise WorkflowFailed(
                f"{standing_text(vm)} after the move ({outcome.value}), and its constraint "
                f"remains: {error.what}",
                fix=f"vmferry clear {vm.id} shows what would happen without it",
            ) from error
    entry.close(outcome.value)
    if outcome is not expected or vm.node != target:
        raise failed_move(before, backend.cluster, intent, outcome)
    how = "restarted, as confirmed" if intent.reboot else "live, nothing was restarted"
    text = str(result) if result else f"{vm.id} is on {target} ({how})"
    report(Progress(vm.id, Stage.DONE, text, result=result))


async def _check_stays(backend: Backend, vm: str, target: str) -> None:
    """Raises `Refused` if the VM would migrate again without the constraint of its move.

    One of its migrations has just failed. The next one may fail too, and restart the guest again.
    """
    known = require_vm(backend.cluster, vm)
    if not removed_by_move(known, target):
        return
    for action in await predict_side_effects(backend, [clear_command(known, target)]):
        if action.resource == vm and action.kind is ActionKind.MIGRATE:
            raise Refused(f"without it Pacemaker would {action}, and a migration has just failed")


async def clear(
    backend: Backend,
    vm: str,
    journal: Journal,
    report: ProgressCallback,
    *,
    shown: Sequence[Action] | None = None,
) -> None:
    """Remove the leftover constraints of a VM that is not being migrated.

    `shown`: the actions that were predicted when the operator confirmed, with the guests that they
    stop. Raises `Refused` if there are no such constraints, if a migration is running or about to
    begin, or if more would happen than was shown; `WorkflowFailed` if the constraints stay.
    """
    require_writer(backend)
    cluster = backend.cluster
    known = require_vm(cluster, vm)
    if cluster.migration(vm) is not None:
        raise Refused(f"{vm} is being migrated", fix="remove its constraints when that has ended")
    if cluster.migrations:
        others = ", ".join(migration.vm for migration in cluster.migrations)
        raise Refused(
            f"a migration is running ({others}), and a change now could restart its guest",
            fix="wait until it has ended",
        )
    if not known.constraints:
        raise Refused(f"{vm} has no leftover constraints")
    if move := await _begins(backend, known):
        raise Refused(
            f"somebody has just moved {vm}: Pacemaker is about to {move}",
            fix="wait until it has arrived; whoever moved it then removes the constraint",
        )
    if shown is not None:
        await _still_predicted(backend, vm, shown)
    entry = journal.create_entry(
        Intent("clear", cluster.name, vm, known.node, None, False, time.time(), calls(known)),
        cluster,
    )
    try:
        await finish_clear(backend, entry, report, stopped_guests(cluster, shown or ()))
    finally:
        entry.release()


async def _begins(backend: Backend, vm: VM) -> Action | None:
    """The move that a constraint of this VM is about to cause. Such a constraint is no leftover."""
    planned = [a for a in await backend.simulate(()) if a.resource == vm.id and not a.is_blocked]
    moves = (
        a
        for a in planned
        if a.target not in (None, vm.node) and is_preferred_on(vm, a.target or "")
    )
    return next(moves, None)


async def finish_clear(
    backend: Backend, entry: JournalEntry, report: ProgressCallback, confirmed: Collection[str] = ()
) -> None:
    """Remove the leftover constraints that still exist.

    A later run does not begin a restart that was confirmed, since whoever confirmed it may be gone.
    Raises `WorkflowFailed`.
    """
    vm = entry.intent.vm
    try:
        await _clear(backend, entry, confirmed, report)
    except Refused as error:
        entry.close("not cleared")
        raise WorkflowFailed(
            f"the constraints of {vm} remain: {error.what}",
            fix=f"vmferry clear {vm} shows what would happen without them",
        ) from error
    entry.close("cleared")
    report(Progress(vm, Stage.DONE, f"{vm} has no leftover constraints"))


async def _clear(
    backend: Backend, entry: JournalEntry, confirmed: Collection[str], report: ProgressCallback
) -> None:
    """Remove the constraints that this journal entry is about, if there are any: those of its move,
    or all of the VM's for a `clear`.

    Raises what `wait_until_safe` raises, and `WorkflowFailed`.
    """
    vm, target = require_vm(backend.cluster, entry.intent.vm), entry.intent.target
    every = entry.intent.kind == "clear"
    sent = clearing_all(vm) if every else (clear_command(vm, target),)
    if not (vm.constraints if every else removed_by_move(vm, target)):
        return
    for command in sent:
        await wait_until_safe(backend, entry, command, report, confirmed, Stage.CLEARING)
        report(sending(vm.id, Stage.CLEARING, command))
        await send(backend, entry, Stage.CLEARING, command)
    await wait_for(
        backend,
        vm.id,
        lambda vm: not (vm.constraints if every else removed_by_move(vm, target)),
        "its constraints to be removed",
        within_s=CLEARED_WITHIN_S,
    )


async def _still_predicted(backend: Backend, vm: str, shown: Sequence[Action]) -> None:
    """Raises `Refused` if more would happen than was shown."""
    known = {action.what for action in shown}
    predicted = await predict_side_effects(backend, [commands.clear(vm)])
    if new := [action for action in predicted if action.what not in known]:
        raise Refused(
            f"the cluster has changed since: Pacemaker would now {' and '.join(map(str, new))}",
            fix="review the new plan",
        )


async def _follow_move(
    backend: Backend, entry: JournalEntry, report: ProgressCallback
) -> MoveOutcome:
    """Follow the VM until the move has ended in one way or another. Raises `WorkflowFailed`."""
    intent, target = entry.intent, entry.intent.target or ""
    untracked, endangered = UntrackedCopies(), EndangeredCopies(backend)
    last_progress: Progress | None = None
    last_status: object = None
    quiet_since = time.monotonic()
    async with aclosing(ticking(backend)) as states:
        async for cluster in states:
            vm = cluster.vm(intent.vm)
            if vm is None:
                raise WorkflowFailed(f"{intent.vm} is no longer in the configuration")
            if (progress := _describe_move(cluster, vm, target)) != last_progress:
                report(last_progress := progress)
            status, is_silent = (vm.state, vm.nodes, vm.history), cluster.stale_pacemaker()
            if status != last_status or is_silent or is_busy(cluster):
                last_status, quiet_since = status, time.monotonic()
            if is_silent:
                continue
            observation = Observation(
                quiet_s=time.monotonic() - quiet_since,
                is_untracked=untracked.is_untracked(cluster, vm),
                is_endangered=not intent.reboot and bool(await endangered.find([vm.id])),
            )
            outcome = judge_move(cluster, vm, target, intent.calls, observation)
            if outcome is not MoveOutcome.UNDERWAY:
                break
            if observation.quiet_s > stretch(IDLE_S):
                raise WorkflowFailed(
                    f"Pacemaker did nothing for {stretch(IDLE_S):.0f} s: {standing_text(vm)}",
                    fix=_why_idle(vm, target),
                )
    return outcome


def _why_idle(vm: VM, target: str) -> str | None:
    if vm.maintenance:
        return "it is in maintenance mode: Pacemaker continues when that ends"
    if is_preferred_on(vm, target):
        return f"the constraint cli-prefer-{vm.id} is still set: vmferry clear {vm.id}"
    return None


def _describe_move(cluster: Cluster, vm: VM, target: str) -> Progress:
    migration = cluster.migration(vm.id)
    if silence := cluster.stale_pacemaker():
        text = f"no node answers: {silence.reason}"
    elif migration is None:
        text = standing_text(vm)
    else:
        trip = f"{migration.source} → {migration.target or target}"
        text = f"{vm.id} {trip}: {progress_text(migration)}"
    return Progress(vm.id, Stage.FOLLOWING, text, migration)
