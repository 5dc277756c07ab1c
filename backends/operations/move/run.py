"""A move as a transaction: prepare, journal, move, follow, verify, remove the constraint.

It is the same for every backend: progress is read from the cluster state, and the plan's commands
go through the `Writer`. Constraints are not changed while a migration is running.
"""

from __future__ import annotations

import time
from collections.abc import Collection
from contextlib import aclosing

from backends.aio.limits import stretch
from backends.analysis.constraints import clearing_own, removed_by_move
from backends.analysis.moves.outcome import (
    SETTLED_S,
    MoveOutcome,
    Observation,
    is_preferred_on,
    judge_move,
)
from backends.analysis.moves.progress import progress_text
from backends.analysis.op_history import failed_migration
from backends.analysis.states import standing_text
from backends.journal.format import End
from backends.journal.intents import MoveIntent, RescueIntent
from backends.model.cluster import VM, Cluster, Phase
from backends.model.errors import Refused, WorkflowFailed
from backends.model.plan import ActionKind, Command
from backends.model.record import Record
from backends.operations.core.measurements import record_result
from backends.operations.core.run import Run
from backends.operations.core.simulation import predict_side_effects
from backends.operations.core.steps import (
    Progress,
    Stage,
    follow_states,
    is_busy,
    require_vm,
)
from backends.operations.move.failure import failed_move
from backends.operations.rescue.hazards import EndangeredCopies, UntrackedCopies
from backends.operations.rescue.recovery import blocking_migration, recover
from backends.operations.rescue.steps import RescueMode, finish_rescue

IDLE_S = 60.0
"""If the cluster does nothing at all about a move for this long, it will not do it."""


async def complete_migration(run: Run, intent: MoveIntent) -> None:
    """Follow a move that was sent, verify its result, remove its constraint, and close its journal
    entry.

    The removal may stop the guests that `run` allows. A later run stops none, since whoever
    confirmed it may be gone. Raises `WorkflowFailed` with the state of the VM.
    """
    entry, target, before = run.entry, intent.target, run.cluster
    with run.following([intent.vm]):
        if any(note.stage == Stage.GUARDING for note in entry.notes):
            outcome = MoveOutcome.DISTURBED
        else:
            outcome = await _follow_move(run, intent)
        if outcome in (MoveOutcome.DISTURBED, MoveOutcome.FORGOTTEN, MoveOutcome.ENDANGERED):
            await _guard(run, intent, outcome, before)
            return
    entry.note(Stage.PROVING, outcome.value)
    vm = require_vm(run.cluster, intent.vm)
    run.say(Stage.PROVING, f"{standing_text(vm)}: {outcome.value}")
    if outcome is MoveOutcome.BLOCKED:
        # The entry stays open until the VM is recovered. Its constraint is removed then, not
        # before.
        failed = blocking_migration(vm)
        if failed is None or vm.id not in run.safeguards.protected:
            raise failed_move(before, run.cluster, intent, outcome)
        failure = await recover(run, vm, failed)
        if blocking_migration(require_vm(run.cluster, vm.id)) is None:
            entry.close(MoveOutcome.FAILED.value, End.NOT_MOVED)
        raise failure
    result = None
    if outcome is MoveOutcome.MOVED:
        result = await record_result(run.backend, run.journal, vm, intent.source or "", target)
    expected = MoveOutcome.REBOOTED if intent.reboot else MoveOutcome.MOVED
    end = End.NOT_MOVED if outcome in (MoveOutcome.FAILED, MoveOutcome.CALLED_OFF) else End.DONE
    try:
        await _clear(run, intent, has_failed=outcome is not expected)
    except Refused as error:
        entry.close(f"{outcome.value}; its constraint stays", end)
        vm = require_vm(run.cluster, intent.vm)
        raise WorkflowFailed(
            f"{standing_text(vm)} after the move ({outcome.value}), and its constraint "
            f"remains: {error.what}",
            fix=f"vmferry clear {vm.id} shows what would happen without it",
        ) from error
    entry.close(outcome.value, end)
    if outcome is not expected or vm.node != target:
        raise failed_move(before, run.cluster, intent, outcome, _list_failed_ahead(run, vm))
    how = "restarted, as confirmed" if intent.reboot else "live, nothing was restarted"
    text = str(result) if result else f"{vm.id} is on {target} ({how})"
    run.say(Stage.DONE, text, result=result, node=target)


async def _guard(run: Run, intent: MoveIntent, outcome: MoveOutcome, before: Cluster) -> None:
    """When the memory copy ends, Pacemaker would plan again, stop the guest on both nodes, and
    start it where it should run now. If it finds the guest at rest, it migrates it there live."""
    beside = [vm.id for vm in run.cluster.vms if vm.id != intent.vm and failed_migration(vm)]
    guard = RescueIntent(
        kind=RescueMode.GUARD.value,
        at=run.entry.intent.at,
        vm=intent.vm,
        source=intent.source,
        target=intent.target,
        calls=intent.calls,
        earlier=intent.removed if run.entry.intent.run else None,
        confirmed=tuple(vm for vm in intent.confirmed if vm != intent.vm),
    )
    await finish_rescue(run, guard)
    if require_vm(run.cluster, intent.vm).node != intent.target:
        raise failed_move(before, run.cluster, intent, outcome, beside)


async def _clear(run: Run, intent: MoveIntent, *, has_failed: bool) -> None:
    """Remove the constraint, the holds and the protection in one write. If the constraint is to
    stay, only the holds end now. Raises `Refused`."""

    def list_edits(cluster: Cluster) -> list[Command]:
        vm = require_vm(cluster, intent.vm)
        earlier = intent.removed if run.entry.intent.run else removed_by_move(vm, intent.target)
        return [] if intent.keep else clearing_own(vm, intent.target, earlier)

    def list_spent(_: Cluster) -> list[Record]:
        own = (record for record in run.records if record.cause == intent.vm)
        return [record for record in own if not intent.keep or record.resource != intent.vm]

    async def require_to_stay() -> None:
        """The next migration may fail too, and restart the guest again."""
        edits = list_edits(run.cluster) if has_failed else []
        for action in await predict_side_effects(run.backend, edits) if edits else ():
            if action.resource == intent.vm and action.kind is ActionKind.MIGRATE:
                what = f"without it Pacemaker would {action}, and a migration has just failed"
                raise Refused(what)

    if list_edits(run.cluster) or list_spent(run.cluster):
        await run.change(list_edits, Stage.CLEARING, check=require_to_stay, taken_back=list_spent)


async def _follow_move(run: Run, intent: MoveIntent) -> MoveOutcome:
    """Follow the VM until the move has ended in one way or another. Raises `WorkflowFailed`."""
    backend, target = run.backend, intent.target
    untracked, endangered = UntrackedCopies(), EndangeredCopies(backend)
    last_progress: Progress | None = None
    ahead = run.safeguards.ahead_of(intent.vm)
    last_status: object = None
    quiet_since = time.monotonic()
    async with aclosing(follow_states(backend)) as states:
        async for cluster in states:
            vm = cluster.vm(intent.vm)
            if vm is None:
                raise WorkflowFailed(f"{intent.vm} is no longer in the configuration")
            if (progress := _describe_move(cluster, vm, target, ahead)) != last_progress:
                run.report(last_progress := progress)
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
            if observation.quiet_s >= SETTLED_S and _list_failed_ahead(run, vm):
                return MoveOutcome.CALLED_OFF
            if observation.quiet_s > stretch(IDLE_S):
                raise WorkflowFailed(
                    f"Pacemaker did nothing for {stretch(IDLE_S):.0f} s: {standing_text(vm)}",
                    fix=_why_idle(vm, target),
                )
    return outcome


def _list_failed_ahead(run: Run, vm: VM) -> list[str]:
    """The companions whose copies have failed before its turn."""
    ahead = filter(None, map(run.cluster.vm, run.safeguards.ahead_of(vm.id)))
    return [each.id for each in ahead if blocking_migration(each)]


def _why_idle(vm: VM, target: str) -> str | None:
    advice = ["it is in maintenance mode: Pacemaker continues when that ends"] * vm.maintenance
    if is_preferred_on(vm, target):
        advice.append(f"the constraint cli-prefer-{vm.id} is still set: vmferry clear {vm.id}")
    return "; ".join(advice) or None


def _describe_move(cluster: Cluster, vm: VM, target: str, ahead: Collection[str]) -> Progress:
    migration = cluster.migration(vm.id)
    copies = [
        each for each in cluster.migrations if each.vm in ahead and each.phase is Phase.COPYING
    ]
    if silence := cluster.stale_pacemaker():
        text = f"no node answers: {silence.reason}"
    elif copies and (migration is None or migration.phase is Phase.WAITING):
        text = f"{vm.id} waits for {copies[0].vm}: {progress_text(copies[0])}"
        return Progress(copies[0].vm, Stage.FOLLOWING, text, copies[0])
    elif migration is None:
        text = standing_text(vm)
    else:
        trip = f"{migration.source} → {migration.target or target}"
        text = f"{vm.id} {trip}: {progress_text(migration)}"
    return Progress(vm.id, Stage.FOLLOWING, text, migration)
