"""Remember what the supervisor has seen of one VM, and carry out the steps chosen for it."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Coroutine, Sequence
from contextlib import suppress
from typing import Any

from backends.analysis.moves.convergence import (
    CopyMeter,
    allowed_pause_ms,
    explain_abort,
    first_pause_ms,
)
from backends.analysis.moves.outcome import MoveOutcome, outcome_so_far
from backends.analysis.op_history import calls, failed_migration, runs_on_after_failure
from backends.model import commands
from backends.model.change import Hold
from backends.model.cluster import VM, Cluster, Migration, Phase
from backends.model.errors import CommandFailed, Refused, VmferryError, WorkflowFailed
from backends.model.migration import DEFAULT_MAX_PAUSE_MS
from backends.model.plan import Action
from backends.model.record import Life
from backends.model.replace import replace
from backends.operations.checks.bystanders import is_active
from backends.operations.checks.hold_release import list_held, prevents_failover
from backends.operations.checks.measurements import read_pause_ms, record_result
from backends.operations.checks.safeguards import Safeguard
from backends.operations.outcome import Claim, Outcome, Setback, note_setbacks
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import is_busy, require_vm
from backends.operations.supervising.policy import (
    RESCUES,
    AbortCause,
    Copy,
    Situation,
    Step,
    why_abort,
    why_guard,
)
from backends.operations.supervising.replicas import ReplicaWatch, is_disconnected_anyway
from backends.operations.supervising.rescue.absence import has_died
from backends.operations.supervising.rescue.guard import guard_and_abort, guard_copy
from backends.operations.supervising.rescue.jobs import end_copy
from backends.operations.supervising.rescue.location import finish_arrivals
from backends.operations.supervising.rescue.recovery import blocking_migration, recover

Work = Coroutine[Any, Any, None]


class Pilot:
    def __init__(self, run: Run, vm: VM, replicas: ReplicaWatch) -> None:
        self.vm, self.run = vm.id, run.about(vm.id)
        self.claim: Claim | None = None
        self.hazard: MoveOutcome | None = None
        self.is_recovery_due = False
        self.recoveries = 0
        self.setbacks: list[Setback] = []
        """The failures that no claim has received."""
        self._replicas = replicas
        self._claimant: tuple[Run, asyncio.Future[Outcome]] | None = None
        self._outcome = Outcome(vm.id, MoveOutcome.UNDERWAY)
        self._source, self._calls = vm.node, calls(vm)
        self._copy: Copy | None = None
        self._meter: CopyMeter | None = None
        self._aborted: tuple[str | None, VmferryError] | None = None
        self._status: object = None
        self._quiet_since = time.monotonic()

    @property
    def _safeguard(self) -> Safeguard | None:
        return self.run.safeguards.of(self.vm)

    # Claims

    def accept(self, run: Run, claim: Claim) -> asyncio.Future[Outcome]:
        """Return the future outcome of this migration. `run`: the part that awaits it."""
        self.claim, self._claimant = claim, (run, asyncio.get_running_loop().create_future())
        self._outcome, self._status = Outcome(self.vm, MoveOutcome.UNDERWAY), None
        if claim.is_move:
            self._source, self._calls = claim.source, claim.calls
        return self._claimant[1]

    def answer(self, end: MoveOutcome | BaseException) -> None:
        """End the claim with its outcome, or with the error that prevents one."""
        claimant, self.claim, self._claimant = self._claimant, None, None
        if claimant is None or claimant[1].done():
            return
        if isinstance(end, MoveOutcome):
            claimant[1].set_result(replace(self._outcome, end=end))
        else:
            claimant[1].set_exception(end)

    @property
    def part(self) -> Run:
        """The part of the operation that has claimed the VM; otherwise the whole."""
        return self._claimant[0] if self._claimant else self.run

    def explain_abort(self) -> list[Setback]:
        """Return why the copy was aborted, unless the VM has arrived all the same."""
        vm = self.run.cluster.vm(self.vm)
        if self._aborted is None or (vm is not None and vm.nodes == (self._aborted[0],)):
            return []
        return [Setback(self._aborted[1], {}, is_cause=True)]

    def _fail(self, error: VmferryError, *, is_claimed: bool) -> None:
        if is_claimed:
            self._outcome = replace(self._outcome, failure=error)
        else:
            self.setbacks += note_setbacks(error, self.run.cluster, self.vm)

    # Observing

    def observe(self, cluster: Cluster, vm: VM) -> Situation:
        """Add this state to what is remembered, and return all that `next_step` depends on."""
        migration, status = cluster.migration(vm.id), (vm.state, vm.nodes, vm.history)
        if status != self._status or cluster.stale_pacemaker() or is_busy(cluster):
            self._status, self._quiet_since = status, time.monotonic()
        if migration is None or (self._copy and self._copy.source != migration.source):
            self._copy = None
        if migration is not None and migration.phase is Phase.COPYING:
            self._measure(vm, migration)
        others = (r for r in cluster.records if r.resource == vm.id and r.run != self.run.life.run)
        return Situation(
            cluster=cluster,
            vm=vm,
            safeguard=self._safeguard,
            claim=self.claim,
            copy=self._copy,
            hazard=self.hazard,
            quiet_s=time.monotonic() - self._quiet_since,
            has_futile_holds=bool(self._list_futile_holds(cluster)),
            has_arrived=migration is None and self._judge_arrival(vm) is not None,
            is_recovery_due=self.is_recovery_due,
            is_taken=any(record.life is not Life.ABANDONED for record in others),
        )

    def _measure(self, vm: VM, migration: Migration) -> None:
        if self._copy is None or self._meter is None:
            planned = self._safeguard
            sizes = (planned.resident_bytes, planned.dirty_rate) if planned else (None, None)
            self._copy = Copy(migration.source, first_pause_ms(vm))
            self._meter = CopyMeter(vm, *sizes)
        self._meter.take(migration, self._copy.pause_ms)
        self._note(stalled_s=self._meter.stalled_s, is_too_slow=self._meter.is_too_slow)

    def _note(self, **facts: Any) -> None:
        self._copy = self._copy and replace(self._copy, **facts)

    def _judge_arrival(self, vm: VM) -> MoveOutcome | None:
        """Return how the VM has come to another node; `None` unless it rests on one."""
        if vm.node is None or self._source in (None, vm.node):
            return None
        end = outcome_so_far(self._calls, vm, vm.node, in_flight=False)
        return None if end in (MoveOutcome.UNDERWAY, MoveOutcome.BLOCKED) else end

    def _list_futile_holds(self, cluster: Cluster) -> list[Hold]:
        """Return the holds for this VM's sake that keep something down. While the VM itself is in
        maintenance mode, its rescue needs them, and ends them."""
        holds = list_held(r for r in self.run.records if r.resource != r.cause == self.vm)
        if not holds or require_vm(cluster, self.vm).maintenance:
            return []
        return [
            hold
            for hold in holds
            if prevents_failover(cluster, hold.resource, self._source)
            or not is_active(cluster, hold.resource)
        ]

    # Acting

    def begin(self, step: Step, now: Situation) -> Work | None:
        """Note that the step has begun, and return the work that it takes."""
        vm, migration = now.vm, now.cluster.migration(self.vm)
        match step:
            case Step.GUARD:
                claim = now.claim if RESCUES.isdisjoint(now.running) else None
                return self.begin_guard(vm, claim, why_guard(now) or MoveOutcome.ENDANGERED)
            case Step.ABORT | Step.GUARD_AND_ABORT if migration and now.copy:
                self._give_up(migration, now.copy, why_abort(now, now.copy, migration))
                if step is Step.ABORT:
                    return self._abort(vm, migration.source)
                self._note(has_rescue=True)
                protection = now.safeguard if now.is_protected else None
                return self._guard_and_abort(vm, migration.source, protection)
            case Step.RAISE_PAUSE if migration and now.copy:
                return self._raise_pause(vm, migration, now.copy.pause_ms)
            case Step.CHECK_REPLICA if migration:
                return self._check_replica(migration)
            case Step.CHECK_GUEST:
                return self._check_guest(vm)
            case Step.RECOVER:
                self.is_recovery_due = False
                return self._recover(vm, is_move=now.is_move)
            case Step.END_HOLDS:
                return self._end_holds()
            case Step.SKIP_STOP:
                return finish_arrivals(self.run)
            case Step.CHECK_ARRIVAL:
                return self._check_arrival(vm, is_move=now.is_move)
            case Step.DONE if now.claim:
                self.answer(now.claim.judge(now.cluster, vm, now.quiet_s))
        return None

    def begin_guard(self, vm: VM, claim: Claim | None, hazard: MoveOutcome) -> Work:
        """Note that the copy is guarded, and return the work that this takes."""
        self.hazard = None
        self._note(has_rescue=True)
        beside = (each.id for each in self.run.cluster.vms if each != vm and failed_migration(each))
        self._outcome = replace(self._outcome, failed_beside=tuple(beside))
        return self._guard(vm, claim, hazard)

    async def _guard(self, vm: VM, claim: Claim | None, hazard: MoveOutcome) -> None:
        is_move, run = bool(claim and claim.is_move), self.part if claim else self.run
        try:
            await guard_copy(run, vm, claim, lambda: self._note(has_rescue=True, is_held=True))
        except VmferryError as error:
            self._fail(error, is_claimed=is_move)
        if is_move:
            self.answer(hazard)

    async def _abort(self, vm: VM, source: str) -> None:
        try:
            await end_copy(self.run, vm, source)
        except VmferryError:
            self._note(is_given_up=False)  # If the copy goes on, the step is chosen again.
            raise

    async def _guard_and_abort(self, vm: VM, source: str, protection: Safeguard | None) -> None:
        try:
            await guard_and_abort(self.run, vm, source, protection)
        except VmferryError:
            is_held = require_vm(self.run.cluster, vm.id).maintenance
            self._note(is_given_up=False, has_rescue=is_held, is_held=is_held)
            raise

    def _give_up(self, migration: Migration, copy: Copy, cause: AbortCause | None) -> None:
        self._note(is_given_up=True)
        # The failure makes Pacemaker plan anew, which may endanger any other copy.
        self.run.supervisor.watch(each.vm for each in self.run.cluster.migrations)
        what, fix = f"the migration of {self.vm} was aborted, since", None
        if cause is AbortCause.STALE_REPLICA:
            what, fix = f"{what} {copy.stale_replica}", "repair DRBD: see `vmferry doctor`"
        elif cause is AbortCause.TARGET_LOST:
            what = f"{what} {migration.target} had left the cluster"
        else:
            what, fix = explain_abort(migration, self._budget_ms)
        self._aborted = migration.target, WorkflowFailed(what, fix=fix)

    @property
    def _budget_ms(self) -> int:
        return self._safeguard.max_pause_ms if self._safeguard else DEFAULT_MAX_PAUSE_MS

    async def _raise_pause(self, vm: VM, migration: Migration, present_ms: int) -> None:
        """Allow the pause that is due, unless an operator has allowed a longer one meanwhile."""
        source, due_ms = migration.source, allowed_pause_ms(vm, migration, self._budget_ms)
        self._note(pause_ms=due_ms)

        def is_copying() -> bool:  # the end of the copy takes the domain on the source with it
            now = self.run.cluster.migration(vm.id)
            return now is not None and now.phase is Phase.COPYING

        is_too_long = present_ms > self._budget_ms
        if is_too_long or due_ms > (await read_pause_ms(self.run.backend, vm, source) or 0):
            try:
                if is_copying():
                    command = commands.set_downtime(vm.domain or vm.id, source, due_ms)
                    await self.run.on_node(command, Stage.FOLLOWING)
            except CommandFailed:
                if is_copying():
                    raise

    async def _check_replica(self, migration: Migration) -> None:
        if migration.target is not None:
            why = await self._replicas.find_stale(self.vm, migration.source, migration.target)
            self._note(stale_replica=why)

    async def _check_guest(self, vm: VM) -> None:
        """Have a dead guest recovered at once. A running one waits for the other migrations."""
        if not self.recoveries and await has_died(self.run.backend, vm):
            self.is_recovery_due = True

    async def _recover(self, vm: VM, *, is_move: bool) -> None:
        if (failed := blocking_migration(vm)) is None:
            return
        try:
            error: VmferryError = await recover(self.part if is_move else self.run, vm, failed)
        except VmferryError as raised:
            error = raised
        now = self.run.cluster.vm(vm.id)
        has_retried = runs_on_after_failure(vm) == failed.node and vm.id in self.run.safeguards.tied
        if is_move:
            self._fail(error, is_claimed=True)
            self.answer(MoveOutcome.BLOCKED)
        elif has_retried and now and now.nodes == (failed.target,) and not now.maintenance:
            self.run.say(Stage.FOLLOWING, f"{vm.id} has reached {failed.target} at the second try")
        else:
            self.recoveries += 1
            self.setbacks = [replace(each, is_past=True) for each in self.setbacks]
            self._fail(error, is_claimed=False)

    async def _end_holds(self) -> None:
        holds = self._list_futile_holds(self.run.cluster)

        async def check() -> Sequence[Action]:
            if holds != self._list_futile_holds(self.run.cluster):
                raise Refused("the resources in maintenance mode have changed meanwhile")
            return await self.run.require_release(holds, source=self._source)

        with suppress(Refused):  # it is tried again, and the last line names what is left
            ends = [hold.end for hold in holds]
            await self.run.during_copy(lambda _: ends, Stage.RELEASING, check=check)

    async def _check_arrival(self, vm: VM, *, is_move: bool) -> None:
        """Record what the migration took, and check that the guest has its newest data."""
        run, end = self.run, self._judge_arrival(vm)
        source, target = self._source or "", vm.node or ""
        self._source, self._calls = target, calls(vm)
        if end is MoveOutcome.REBOOTED:
            return
        try:
            why = await self._replicas.find_stale(vm.id, source, target)
        except VmferryError as error:
            why = f"DRBD could not be checked ({error.text})"
        if why is not None and not is_disconnected_anyway(run.cluster, source):
            what = f"{vm.id} has migrated to {target}, and may have old data there: {why}"
            fix = "check DRBD on both nodes before you reconnect them: see `vmferry doctor`"
            self._fail(WorkflowFailed(what, fix=fix), is_claimed=is_move)
        if end is MoveOutcome.MOVED:
            result = await record_result(run.backend, run.journal, vm, source, target)
            self._outcome = replace(self._outcome, result=result)
            if result is not None and not is_move:
                run.say(Stage.DONE, str(result), result=result)
