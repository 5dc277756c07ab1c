"""A move as a transaction: prepare, journal, move, follow, verify, remove the constraint.

It is the same for every backend: progress is read from the cluster state, and the plan's commands
go through the `Writer`. Constraints are not changed while a migration is running.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial

from backends.aio.limits import stretch
from backends.analysis.constraints import clearing_own, removed_by_move
from backends.analysis.moves.outcome import (
    GUARDED,
    SETTLED_S,
    MoveOutcome,
    is_preferred_on,
    judge_move,
)
from backends.analysis.states import standing_text
from backends.journal.format import End
from backends.journal.intents import MoveIntent
from backends.model.cluster import VM, Cluster
from backends.model.errors import Refused, WorkflowFailed, join_errors
from backends.model.plan import ActionKind, Command
from backends.model.record import Record
from backends.operations.core.outcome import Claim
from backends.operations.core.run import Run
from backends.operations.core.simulation import predict_side_effects
from backends.operations.core.steps import (
    Stage,
    require_vm,
)
from backends.operations.move.failure import failed_move
from backends.operations.rescue.recovery import blocking_migration

IDLE_S = 60.0
"""If the cluster does nothing at all about a move for this long, it will not do it."""
_NOT_MOVED = (MoveOutcome.FAILED, MoveOutcome.CALLED_OFF, MoveOutcome.IGNORED)


async def complete_migration(run: Run, intent: MoveIntent) -> None:
    """Follow a move that was sent, verify its result, remove its constraint, and close its journal
    entry.

    The removal may stop the guests that `run` allows. A later run stops none, since whoever
    confirmed it may be gone. Raises `WorkflowFailed` with the state of the VM.
    """
    entry, target, before = run.entry, intent.target, run.cluster
    outcome = await run.supervisor.follow(run, _make_claim(run, intent))
    end, vm = outcome.end, require_vm(run.cluster, intent.vm)
    if end is MoveOutcome.IGNORED and run.cluster.migration(vm.id) is not None:
        what = f"Pacemaker did nothing for {stretch(IDLE_S):.0f} s: {standing_text(vm)}"
        raise WorkflowFailed(what, fix=_why_idle(vm, target))
    if end in GUARDED:  # the guard has removed the constraint, and closed the entry
        if outcome.failure is None and vm.node == target:
            return
        beside = outcome.failed_beside
        raise outcome.failure or failed_move(before, run.cluster, intent, end, beside)
    entry.note(Stage.PROVING, end.value)
    if end is MoveOutcome.BLOCKED:
        # The entry stays open until the VM is recovered, which removes its constraint.
        if outcome.failure is not None and blocking_migration(vm) is None:
            entry.close(MoveOutcome.FAILED.value, End.NOT_MOVED)
        raise outcome.failure or failed_move(before, run.cluster, intent, end)
    run.say(Stage.PROVING, f"{standing_text(vm)}: {end.value}")
    expected = MoveOutcome.REBOOTED if intent.reboot else MoveOutcome.MOVED
    closed = End.NOT_MOVED if end in _NOT_MOVED else End.DONE
    errors, ahead = [*filter(None, [outcome.failure])], _list_failed_ahead(run, run.cluster, vm)
    try:
        await _clear(run, intent, has_failed=end is not expected)
    except Refused as error:
        entry.close(f"{end.value}; its constraint stays", closed)
        now = standing_text(require_vm(run.cluster, intent.vm))
        what = f"{now} after the move ({end.value}), and its constraint remains: {error.what}"
        fix = f"vmferry clear {vm.id} shows what would happen without it"
        raise join_errors([*errors, WorkflowFailed(what, fix=fix)]) from error
    entry.close(end.value, closed)
    if end is not expected or vm.node != target:
        errors.append(failed_move(before, run.cluster, intent, end, ahead))
    if errors:
        raise join_errors(errors)
    how = "restarted, as confirmed" if intent.reboot else "live, nothing was restarted"
    text = str(outcome.result or f"{vm.id} is on {target} ({how})")
    run.say(Stage.DONE, text, result=outcome.result, node=target)


def _make_claim(run: Run, intent: MoveIntent) -> Claim:
    def judge(cluster: Cluster, vm: VM, quiet_s: float) -> MoveOutcome:
        end = judge_move(cluster, vm, intent.target, intent.calls, quiet_s)
        if end is not MoveOutcome.UNDERWAY:
            return end
        if quiet_s >= SETTLED_S and _list_failed_ahead(run, cluster, vm):
            return MoveOutcome.CALLED_OFF
        return MoveOutcome.IGNORED if quiet_s > stretch(IDLE_S) else end

    return Claim(
        vm=intent.vm,
        source=intent.source,
        target=intent.target,
        calls=intent.calls,
        removed=intent.removed if run.entry.intent.run else None,
        confirmed=intent.confirmed,
        judge=judge,
        is_move=True,
        reboots=intent.reboot,
    )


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
        """Refuse another migration after a failed one: it may restart the guest again."""
        edits = list_edits(run.cluster) if has_failed else []
        for action in await predict_side_effects(run.backend, edits) if edits else ():
            if action.resource == intent.vm and action.kind is ActionKind.MIGRATE:
                what = f"without it Pacemaker would {action}, and a migration has just failed"
                raise Refused(what)

    if not (list_edits(run.cluster) or list_spent(run.cluster)):
        return
    clear = partial(
        run.change, list_edits, Stage.CLEARING, check=require_to_stay, taken_back=list_spent
    )
    if intent.vm in run.safeguards.tied:  # a companion may have to be rescued first
        await run.wait_for_migrations(Stage.CLEARING)
        await run.supervisor.wait_for_rescues()
        with suppress(Refused):
            await clear()
            return
        await run.supervisor.recover_blocked()
    await clear()


def _list_failed_ahead(run: Run, cluster: Cluster, vm: VM) -> list[str]:
    """Return the companions whose copies have failed before the turn of this VM."""
    ahead = filter(None, map(cluster.vm, run.safeguards.ahead_of(vm.id)))
    return [each.id for each in ahead if blocking_migration(each)]


def _why_idle(vm: VM, target: str) -> str | None:
    advice = ["it is in maintenance mode: Pacemaker continues when that ends"] * vm.maintenance
    if is_preferred_on(vm, target):
        advice.append(f"the constraint cli-prefer-{vm.id} is still set: vmferry clear {vm.id}")
    return "; ".join(advice) or None
