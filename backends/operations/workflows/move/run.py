"""A move as a transaction: prepare, journal, move, follow, verify, remove the constraint.

It is the same for every backend: progress is read from the cluster state, and the plan's commands
go through the `Writer`. Constraints are not changed while a migration is running.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from functools import partial

from msgspec import Struct

from backends.aio.limits import stretch
from backends.analysis.constraints import clearing_own, lifting_move_bans, restoring_bans
from backends.analysis.health.lifting import advise_on_move_constraint
from backends.analysis.moves.outcome import (
    GUARDED,
    SETTLED_S,
    MoveOutcome,
    called_off,
    is_preferred_on,
    judge_move,
)
from backends.analysis.states import standing_text
from backends.journal.format import End
from backends.journal.intents import MoveIntent
from backends.model.cluster import VM, Cluster, VMState
from backends.model.commands.constraint_commands import keep_move
from backends.model.errors import MigrationAborted, Refused, WorkflowFailed, join_errors
from backends.model.plan import ActionKind, Command
from backends.model.record import Record
from backends.model.replace import replace
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.outcome import Claim, Outcome
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import require_vm
from backends.operations.supervising.rescue.recovery import blocking_migration
from backends.operations.workflows.move.failure import explain_failed_move

IDLE_S = 60.0
"""If the cluster does nothing at all about a move for this long, it will not do it."""
_NOT_MOVED = (MoveOutcome.FAILED, MoveOutcome.CALLED_OFF, MoveOutcome.IGNORED)


class EndedMove(Struct, frozen=True):
    """A move whose migration is over. Its constraint may still be set."""

    run: Run
    intent: MoveIntent
    outcome: Outcome
    before: Cluster
    """The state when the move had been sent."""
    vm: VM
    """The VM at the end of the migration."""

    @property
    def is_as_planned(self) -> bool:
        """Return whether the VM has migrated live to its target, as planned and without a
        failure."""
        has_moved = self.outcome.end is MoveOutcome.MOVED and self.vm.node == self.intent.target
        return has_moved and self.outcome.failure is None and not self.intent.reboot

    @property
    def has_failed(self) -> bool:
        """Return whether the VM's own migration has gone wrong."""
        if self.outcome.end in GUARDED:
            return self.outcome.failure is not None or self.vm.node != self.intent.target
        return self.outcome.end in (MoveOutcome.BLOCKED, MoveOutcome.FAILED)

    @property
    def needs_clearing(self) -> bool:
        """Return whether the removal of its constraint is left to the move, and not to a rescue."""
        if self.outcome.end is MoveOutcome.BLOCKED:
            return self.vm.state is not VMState.BLOCKED and not self.vm.maintenance
        return self.outcome.end not in (*GUARDED, MoveOutcome.IGNORED)

    def without_blame(self) -> EndedMove:
        """Return this move with the outcome `ENDANGERED` instead of `DISTURBED`, which would blame
        a colleague for what vmferry's own withdrawal of the move has caused."""
        if self.outcome.end is not MoveOutcome.DISTURBED:
            return self
        return replace(self, outcome=replace(self.outcome, end=MoveOutcome.ENDANGERED))


def has_stayed(cluster: Cluster, move: MoveIntent) -> bool:
    """Return whether the VM is on its source, and no constraint of this move is left."""
    vm = cluster.vm(move.vm)
    return vm is not None and vm.node == move.source and called_off(vm, move.target)


def _has_arrived(cluster: Cluster, move: MoveIntent) -> bool:
    """Return whether the VM is on its target, and no VM that it must run with is elsewhere."""
    vms = filter(None, map(cluster.vm, (move.vm, *cluster.tied_to(move.vm))))
    nodes = {vm.id: vm.node for vm in vms if vm.node is not None}
    return move.vm in nodes and {*nodes.values()} == {move.target}


async def complete_migration(run: Run, intent: MoveIntent) -> None:
    """Wait for the end of a move that was sent, verify its result, remove its location constraint,
    and close its journal entry.

    The removal may stop the guests that `run` allows. A later run stops none, since whoever
    confirmed it may be gone. Raises `WorkflowFailed` with the state of the VM.
    """
    ended = await follow_move(run, intent)
    await finish_move(ended)
    announce_arrival(ended)


async def follow_move(
    run: Run,
    intent: MoveIntent,
    is_waiting: Callable[[Cluster], bool] = lambda _: False,
    *,
    may_retry: bool = False,
) -> EndedMove:
    """Supervise a sent move until it ends, and return its outcome. It counts as under way while
    `is_waiting` says that it is queued behind other migrations. Raises `WorkflowFailed`."""
    before = run.cluster
    claim = replace(_make_claim(run, intent, is_waiting), may_retry=may_retry)
    outcome = await run.supervisor.follow(run, claim)
    vm = require_vm(run.cluster, intent.vm)
    if outcome.end not in (*GUARDED, MoveOutcome.BLOCKED):
        run.say(Stage.PROVING, f"{standing_text(vm)}: {outcome.end.value}", is_detail=True)
    return EndedMove(run, intent, outcome, before, vm)


async def finish_move(ended: EndedMove) -> None:
    """Remove an ended move's location constraint and close its journal entry, unless the VM is
    blocked. Raises `WorkflowFailed` unless the move has ended as it was confirmed."""
    run, intent, outcome = ended.run, ended.intent, ended.outcome
    end, vm = outcome.end, ended.vm
    if end is MoveOutcome.IGNORED and run.cluster.migration(vm.id) is not None:
        what = f"Pacemaker did nothing for {stretch(IDLE_S):.0f} s: {standing_text(vm)}"
        raise WorkflowFailed(what, fix=_advise_on_ignored_move(vm, intent.target))
    if end in GUARDED:  # the guard has removed the constraint, and closed the entry
        if outcome.failure is None and vm.node == intent.target:
            return
        beside = outcome.failed_beside
        raise outcome.failure or _explain_end(ended, beside)
    run.entry.note(Stage.PROVING, end.value)
    if end is MoveOutcome.BLOCKED:
        # The entry stays open until the VM is recovered, which removes its constraint.
        if outcome.failure is not None and blocking_migration(vm) is None:
            run.entry.close(MoveOutcome.FAILED.value, End.NOT_MOVED)
        raise outcome.failure or explain_failed_move(ended.before, run.cluster, intent, end)
    await _clear_and_close(ended)


async def _clear_and_close(ended: EndedMove) -> None:
    """Remove a move's location constraint and close its journal entry, for a VM that needs no
    recovery. Raises like `finish_move`."""
    run, intent, outcome = ended.run, ended.intent, ended.outcome
    end, vm = outcome.end, ended.vm
    expected = MoveOutcome.REBOOTED if intent.reboot else MoveOutcome.MOVED
    closed = End.NOT_MOVED if end in _NOT_MOVED else End.DONE
    errors = [outcome.failure] if outcome.failure else []
    ahead = _list_failed_ahead(run, run.cluster, vm)
    try:
        await clear_moves(run, [intent], has_failed=end is not expected)
    except Refused as error:
        run.entry.close(f"{end.value}; its constraint stays", closed)
        now = standing_text(require_vm(run.cluster, intent.vm))
        what = f"{now} after the move ({end.value}), and its constraint remains: {error.what}"
        removal = advise_on_move_constraint(run.cluster, vm.id)
        fix = f"`{removal}` shows what would happen without it"
        raise join_errors([*errors, WorkflowFailed(what, fix=fix)]) from error
    run.entry.close(end.value, closed)
    if end is not expected or vm.node != intent.target:
        errors.append(_explain_end(ended, ahead))
    if errors:
        raise join_errors(errors)


def _explain_end(ended: EndedMove, beside: Sequence[str]) -> WorkflowFailed:
    """Return the error for a move that has not ended as confirmed. `beside`: other VMs whose
    migrations have failed."""
    cluster, intent, outcome = ended.run.cluster, ended.intent, ended.outcome
    vm, abort = cluster.vm(intent.vm), outcome.abort
    is_unharmed = outcome.end in (*GUARDED, MoveOutcome.CALLED_OFF)
    if abort is not None and is_unharmed and vm is not None and vm.node == intent.source:
        why = abort.explanation
        return MigrationAborted(f"{standing_text(vm)}; {why.what}", fix=why.fix).quoting(why)
    return explain_failed_move(ended.before, cluster, intent, outcome.end, beside)


def announce_arrival(ended: EndedMove) -> None:
    """Report that the VM is on its target, and whether its guest was restarted."""
    intent, result = ended.intent, ended.outcome.result
    if ended.outcome.end in GUARDED:
        return  # The guard has said where the VM is.
    how = "restarted, as confirmed" if intent.reboot else "migrated live, without a restart"
    vm = ended.run.cluster.vm(intent.vm)
    is_paused = vm is not None and vm.state is VMState.PAUSED
    text = f"{intent.vm} is now {'paused' if is_paused else 'running'} on {intent.target} ({how})"
    if result is not None:
        text = result.describe(is_paused=is_paused)
    ended.run.say(Stage.DONE, text, result=result, node=intent.target)


def _make_claim(run: Run, intent: MoveIntent, is_waiting: Callable[[Cluster], bool]) -> Claim:
    """Return what the supervisor needs to watch this move: its nodes, the VM's operation history so
    far, and how to judge the outcome."""

    def judge(cluster: Cluster, vm: VM, quiet_s: float) -> MoveOutcome:
        """Return how far the move has come, after `quiet_s` in which Pacemaker did nothing."""
        if is_waiting(cluster):
            return MoveOutcome.UNDERWAY
        end = judge_move(cluster, vm, intent.target, intent.calls, quiet_s)
        if end is not MoveOutcome.UNDERWAY:
            return end
        if quiet_s >= SETTLED_S and _list_failed_ahead(run, cluster, vm):
            return MoveOutcome.CALLED_OFF
        if quiet_s > stretch(IDLE_S):
            return MoveOutcome.IGNORED
        return MoveOutcome.UNDERWAY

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


async def clear_moves(
    run: Run,
    moves: Sequence[MoveIntent],
    *,
    has_failed: bool = False,
    withdrawn: Collection[str] = (),
) -> None:
    """Remove the moves' location constraints and temporary settings, such as `on-fail=block` and
    the maintenance mode of dependent resources, in one CIB write. A move with `keep` leaves its
    constraint if its VM has arrived. `withdrawn`: the VMs whose constraints have been removed
    already, so that one which is there now is a colleague's. Raises `Refused`."""
    names = {each.vm for each in moves}
    kept = {each.vm for each in moves if _is_left_as_it_is(run, each)}

    def list_edits(cluster: Cluster) -> list[Command]:
        """Return the removals of the moves' location constraints, except those that are meant to
        stay."""
        edits = []
        for move in moves:
            vm = cluster.vm(move.vm)
            if vm is None or vm.id in withdrawn:
                continue
            if vm.id in kept:
                edits += lifting_move_bans(vm)
            elif move.keep and _has_arrived(cluster, move) and is_preferred_on(vm, move.target):
                records = _list_move_records(run, move)
                edits += [keep_move(each.resource, move.target) for each in records]
            elif _has_arrived(cluster, move):
                edits += clearing_own(cluster, vm, move.target, move.removed, move.preference)
            else:  # What stood in the way of the move stays.
                edits += clearing_own(cluster, vm, move.target, preference=move.preference)
                edits += restoring_bans(cluster, vm, move.removed)
        return edits

    def list_spent_records(_: Cluster) -> list[Record]:
        """Return the records of the temporary settings that these moves no longer need."""
        return [each for each in run.records if each.cause in names and each.resource not in kept]

    async def require_to_stay() -> None:
        """Raise `Refused` if removing a failed move's location constraint would cause another
        migration, which may restart the guest."""
        edits = list_edits(run.cluster) if has_failed else []
        if not edits:
            return
        for action in await predict_side_effects(run.backend, edits):
            if action.resource in names and action.kind is ActionKind.MIGRATE:
                what = f"without it Pacemaker would {action}, and a migration has just failed"
                raise Refused(what)

    if not (list_edits(run.cluster) or list_spent_records(run.cluster)):
        return
    clear = partial(run.revert, list_spent_records, list_edits, check=require_to_stay)
    if names & run.safeguards.tied:  # a companion may have to be rescued first
        await run.wait_for_migrations(Stage.CLEARING)
        await run.supervisor.wait_for_rescues()
        with suppress(Refused):
            await clear()
            return
        await run.supervisor.recover_blocked()
    await clear()


def _is_left_as_it_is(run: Run, move: MoveIntent) -> bool:
    """Return whether the end of this move changes neither its constraint nor its VM's record."""
    if not move.keep:
        return False
    records = _list_move_records(run, move)
    if not records:
        vm = run.cluster.vm(move.vm)
        return vm is not None and vm.node == move.target
    # An evacuation removes its constraints itself. Any other move has a record only to restore the
    # preference that it displaces.
    return all(each.evacuates is not None or each.displaced is None for each in records)


def _list_move_records(run: Run, move: MoveIntent) -> list[Record]:
    """Return the records of the constraints that this move has set on its VM and on its group."""
    vm = run.cluster.vm(move.vm)
    owners = (move.vm, vm.group if vm else None)
    return [each for each in run.records if each.resource in owners and each.prefers]


def _list_failed_ahead(run: Run, cluster: Cluster, vm: VM) -> list[str]:
    """Return the VMs that were ordered to migrate before this one, and are blocked by a failed
    migration."""
    ahead = filter(None, map(cluster.vm, run.safeguards.ahead_of(vm.id)))
    return [each.id for each in ahead if blocking_migration(each)]


def _advise_on_ignored_move(vm: VM, target: str) -> str | None:
    """Return advice on a move for which Pacemaker does nothing, if there is any."""
    advice = []
    if vm.maintenance:
        advice.append("Pacemaker will continue when the VM leaves maintenance mode")
    if is_preferred_on(vm, target):
        advice.append(f"the constraint cli-prefer-{vm.id} is still set: vmferry clear {vm.id}")
    return "; ".join(advice) or None
