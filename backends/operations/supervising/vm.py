"""Remember what the supervisor has seen of one VM, and carry out the steps chosen for it."""

from __future__ import annotations

import asyncio
import shlex
import time
from collections.abc import Collection, Coroutine
from typing import Any

from msgspec import Struct

from backends.analysis.moves.convergence import (
    CopyMeter,
    allowed_pause_ms,
    explain_abort,
    first_pause_ms,
)
from backends.analysis.moves.exclusions import Exclusion, Reason
from backends.analysis.moves.link import list_rivals
from backends.analysis.moves.outcome import MoveOutcome, outcome_so_far
from backends.analysis.op_history import calls, failed_migration, runs_on_after_failure
from backends.model.cluster import VM, Cluster, Migration, Obstacle, Operation, Phase, VMState
from backends.model.commands import guest_commands
from backends.model.errors import CommandFailed, Refused, VmferryError, WorkflowFailed
from backends.model.migration import AUTO_CONVERGE, DEFAULT_MAX_PAUSE_MS, Estimate
from backends.model.plan import Action
from backends.model.record import Life
from backends.model.replace import replace
from backends.model.text import some_of, with_reason
from backends.operations.checks.measurements import read_pause_ms, record_result
from backends.operations.checks.safeguards import Safeguard
from backends.operations.outcome import Abort, AbortCause, Claim, Outcome, Setback, note_setbacks
from backends.operations.progress import Stage, note
from backends.operations.sending.run import Run
from backends.operations.states import is_busy, require_vm
from backends.operations.supervising.policy import (
    RESCUES,
    Copy,
    Situation,
    Step,
    WatchState,
    find_exclusion,
    why_abort,
    why_guard,
)
from backends.operations.supervising.replicas import ReplicaWatch, is_disconnected_anyway
from backends.operations.supervising.rescue.absence import has_died
from backends.operations.supervising.rescue.connections import ask_connections
from backends.operations.supervising.rescue.guard import guard_and_abort, guard_copy
from backends.operations.supervising.rescue.jobs import NO_DOMAIN, end_copy
from backends.operations.supervising.rescue.location import skip_waiting_stops
from backends.operations.supervising.rescue.recovery import blocking_migration, recover
from backends.operations.supervising.rescue.storage import hold_storage

StepWork = Coroutine[Any, Any, None]
"""What a step does in its own task."""
_KEEPS_NO_STORAGE = (Reason.LOST, Reason.SHUTDOWN)
"""A node that leaves the cluster must not do so with its cluster file system still mounted."""


class _Claimant(Struct, frozen=True):
    """The part of the operation that awaits the outcome of a migration."""

    run: Run
    claim: Claim
    outcome: asyncio.Future[Outcome]


class _QuietTime:
    """Measures for how long a VM has not changed in a cluster that answers and is idle."""

    def __init__(self) -> None:
        self._status: object = None
        self._since = time.monotonic()

    def reset(self) -> None:
        """Count from the next cluster state."""
        self._status = None

    def measure_s(self, cluster: Cluster, vm: VM) -> float:
        """Return for how many seconds the VM has been unchanged in an idle cluster that answers."""
        status = (vm.state, vm.nodes, vm.history)
        if status != self._status or cluster.stale_pacemaker() or is_busy(cluster):
            self._status = status
            self._since = time.monotonic()
        return time.monotonic() - self._since


class SupervisedVM:
    """One VM under supervision. `observe` and the steps move it to its next `WatchState`."""

    def __init__(self, run: Run, vm: VM, replicas: ReplicaWatch) -> None:
        self.id = vm.id
        self.run = run.about(vm.id)
        self.is_recovery_due = False
        """Whether the VM, if it is blocked, must no longer wait for the other copies."""
        self.recoveries = 0
        """How often a recovery was tried that no move has awaited."""
        self.is_resumed = False
        """See `Situation.is_resumed`."""
        self._state = WatchState.AT_REST
        self._replicas = replicas
        self._quiet = _QuietTime()

        # The migration: where the VM has last rested, its history then, and the copy since.
        self.source = vm.node
        self._calls = calls(vm)
        self._copy: Copy | None = None
        self._meter: CopyMeter | None = None
        self._has_sent_memory = False
        self._obstacles: tuple[Obstacle, ...] = ()
        """Those that the VM had before its copy."""

        # What there is to report. A failure goes into the outcome of a move, or is a setback.
        self._claimant: _Claimant | None = None
        self._outcome = Outcome(vm.id, MoveOutcome.UNDERWAY)
        self._setbacks: list[Setback] = []
        self._last_abort: Abort | None = None

    @property
    def _safeguard(self) -> Safeguard | None:
        """The temporary settings, such as `on-fail=block`, of the VM's migration."""
        return self.run.safeguards.of(self.id)

    @property
    def _forecast(self) -> Estimate | None:
        """The forecast to which the VM's migration is tuned."""
        return next((each for each in self.run.safeguards.forecasts if each.vm == self.id), None)

    # Claims

    @property
    def claim(self) -> Claim | None:
        """The migration that a move or an evacuation awaits, if any."""
        return self._claimant.claim if self._claimant else None

    @property
    def claiming_run(self) -> Run:
        """The `Run` that awaits this VM's migration, or else that of the whole operation."""
        return self._claimant.run if self._claimant else self.run

    def accept_claim(self, run: Run, claim: Claim) -> asyncio.Future[Outcome]:
        """Return the future outcome of this migration. `run`: the part that awaits it."""
        self._claimant = _Claimant(run, claim, asyncio.get_running_loop().create_future())
        self._outcome = Outcome(self.id, MoveOutcome.UNDERWAY)
        self._quiet.reset()
        self._has_sent_memory = False
        if claim.is_move:
            self.source = claim.source
            self._calls = claim.calls
        return self._claimant.outcome

    def end_claim(self, end: MoveOutcome | BaseException) -> None:
        """Pass the migration's outcome, or an error, to the move or evacuation that awaits it."""
        claimant = self._claimant
        self._claimant = None
        if claimant is None or claimant.outcome.done():
            return
        if isinstance(end, MoveOutcome):
            claimant.outcome.set_result(replace(self._outcome, end=end, abort=self._find_abort()))
        else:
            claimant.outcome.set_exception(end)

    def list_setbacks(self) -> list[Setback]:
        """Return why the migration was aborted, and the VM's failures that no move has received."""
        abort = self._last_abort
        if abort is None:
            return [*self._setbacks]
        vm = self.run.cluster.vm(self.id)
        if vm is not None and vm.nodes == (abort.target,):
            return [*self._setbacks]  # It has arrived in spite of the abort.
        return [Setback(abort.explanation, {}, is_cause=True), *self._setbacks]

    def forget_abort(self) -> AbortCause | None:
        """Count the last abort as no setback, since the move is repeated. Return its cause."""
        abort, self._last_abort = self._last_abort, None
        return abort.cause if abort else None

    def note_prediction(self, actions: tuple[Action, ...]) -> None:
        """Keep what the scheduler plans instead of this VM's arrival."""
        self._update_copy(predicted=actions)

    @property
    def is_being_aborted(self) -> bool:
        """Whether its copy runs, but is about to end."""
        return self._copy is not None and self._copy.is_being_aborted

    def _find_abort(self) -> Abort | None:
        """Return why the supervisor has aborted the VM's latest migration, if it has."""
        is_current = self._last_abort is not None and self.run.supervisor.was_aborted(self.id)
        return self._last_abort if is_current else None

    def _record_failure(self, error: VmferryError, *, is_claimed: bool) -> None:
        """Keep an error for the move that awaits this VM (`is_claimed`), or else for the
        operation's final message."""
        if is_claimed:
            self._outcome = replace(self._outcome, failure=error)
        else:
            self._setbacks += note_setbacks(error, self.run.cluster, self.id)

    # Observing

    def observe(
        self, cluster: Cluster, vm: VM, running: Collection[Step], ending: Collection[str]
    ) -> Situation:
        """Update the VM's state from that of the cluster, and return its situation. `running`: the
        steps that have begun for it, and not ended. `ending`: the VMs that are being aborted."""
        quiet_s = self._quiet.measure_s(cluster, vm)
        migration = cluster.migration(vm.id)
        if migration is None or (self._copy and self._copy.source != migration.source):
            self._copy = None  # It has ended, and the next one needs a guard of its own.
        if self._copy is None:
            self._state = self._judge_state(vm, migration, running)
        if migration is not None and migration.phase is Phase.COPYING:
            lasting = (each for each in cluster.migrations if each.vm not in ending)
            self._measure_copy(vm, migration, list_rivals(vm, migration, lasting))
        else:
            self._obstacles = vm.obstacles
        others = (r for r in cluster.records if r.resource == vm.id and r.run != self.run.life.run)
        return Situation(
            cluster=cluster,
            vm=vm,
            state=self._state,
            safeguard=self._safeguard,
            forecast=self._forecast,
            claim=self.claim,
            copy=self._copy,
            quiet_s=quiet_s,
            is_recovery_due=self.is_recovery_due,
            is_resumed=self.is_resumed,
            may_throttle=self._may_throttle(vm),
            belongs_to_another_operation=any(each.life is not Life.ABANDONED for each in others),
            running=running,
        )

    def _may_throttle(self, vm: VM) -> bool:
        """Return whether the VM's move can be repeated with auto-converge, which it now lacks."""
        claim, safeguards = self.claim, self.run.safeguards
        if claim is None or not claim.is_move or not self.claiming_run.terms.policy.tune:
            return False
        if vm.id in safeguards.denied or AUTO_CONVERGE in vm.settings.options_of_virsh:
            return False
        return bool(self._forecast and self._forecast.can_throttle)

    def _judge_state(
        self, vm: VM, migration: Migration | None, running: Collection[Step]
    ) -> WatchState:
        """Derive the VM's supervision state from the cluster, while no memory transfer is
        tracked."""
        if migration is not None:
            return WatchState.MIGRATING
        if not RESCUES.isdisjoint(running):
            return WatchState.PROBING
        if blocking_migration(vm):
            return WatchState.BLOCKED
        if self._judge_arrival(vm) is not None:
            return WatchState.ARRIVED
        return WatchState.AT_REST

    def _enter_state(self, state: WatchState) -> None:
        """Set the VM's supervision state, unless its memory transfer has ended meanwhile."""
        if self._copy is not None:
            self._state = state

    def _measure_copy(self, vm: VM, migration: Migration, rivals: tuple[Migration, ...]) -> None:
        """Sample the migration's progress, and note whether it has stalled or is too slow."""
        if self._copy is None or self._meter is None:
            resident_bytes = self._safeguard.resident_bytes if self._safeguard else None
            self._copy = Copy(migration.source, first_pause_ms(vm), tolerated=self._obstacles)
            self._meter = CopyMeter(vm, resident_bytes)
        self._has_sent_memory |= bool(migration.sent_bytes)
        if len(rivals) < len(self._copy.rivals):
            self._meter.restart()
        self._meter.take(migration, self._copy.pause_ms)
        shared_with = self._copy.shared_with.union(each.vm for each in rivals)
        tolerated = tuple(each for each in self._copy.tolerated if each in vm.obstacles)
        self._update_copy(rivals=rivals, shared_with=shared_with, tolerated=tolerated)
        self._update_copy(idle_s=self._meter.measure_idle_s(migration, time.monotonic()))
        self._update_copy(stalled_s=self._meter.stalled_s, is_too_slow=self._meter.is_too_slow)

    def _update_copy(self, **facts: Any) -> None:
        """Update what is known of the VM's memory transfer, unless that has ended."""
        if self._copy is not None:
            self._copy = replace(self._copy, **facts)

    def _judge_arrival(self, vm: VM) -> MoveOutcome | None:
        """Return how the VM has come to another node; `None` unless it rests on one."""
        if vm.node is None or self.source in (None, vm.node):
            return None
        end = outcome_so_far(self._calls, vm, vm.node, in_flight=False)
        return None if end in (MoveOutcome.UNDERWAY, MoveOutcome.BLOCKED) else end

    # Acting

    def begin_step(self, step: Step, now: Situation) -> StepWork | None:
        """Note that the step has begun, and return the work that it takes."""
        vm, migration = now.vm, now.migration
        match step:
            case Step.GUARD:
                claim = None if now.is_being_rescued else now.claim  # The first rescue has it.
                return self.begin_guard(vm, claim, why_guard(now) or MoveOutcome.ENDANGERED)
            case Step.ABORT | Step.GUARD_AND_ABORT if migration and now.copy:
                return self._begin_abort(step, now, now.copy, migration)
            case Step.RAISE_PAUSE if migration and now.copy:
                return self._raise_pause(vm, migration, now.copy.pause_ms)
            case Step.CHECK_REPLICA if migration:
                return self._check_replicas(migration)
            case Step.CHECK_CONNECTIONS if migration:
                return self._check_connections(vm, migration.source)
            case Step.CHECK_GUEST:
                return self._check_guest(vm)
            case Step.RECOVER:
                self.is_recovery_due = False
                return self._recover(vm, is_move=now.is_move)
            case Step.SKIP_STOP:
                return skip_waiting_stops(self.run)
            case Step.CHECK_ARRIVAL:
                return self._check_arrival(vm, is_move=now.is_move)
            case Step.DONE if now.claim:
                self.end_claim(now.claim.judge(now.cluster, vm, now.quiet_s))
        return None

    def begin_guard(self, vm: VM, claim: Claim | None, hazard: MoveOutcome) -> StepWork:
        """Note that the migrating VM is entering maintenance mode, and return the coroutine that
        keeps it there until the migration has ended."""
        if not self._state.has_guard:
            self._enter_state(WatchState.GUARDING)
        beside = (each.id for each in self.run.cluster.vms if each != vm and failed_migration(each))
        self._outcome = replace(self._outcome, failed_beside=tuple(beside))
        return self._guard(vm, claim, hazard)

    async def _guard(self, vm: VM, claim: Claim | None, hazard: MoveOutcome) -> None:
        """Keep the VM in maintenance mode until its migration has ended and it is reprobed. A move
        that awaits the VM gets `hazard` as its outcome."""
        is_move = claim is not None and claim.is_move
        run = self.claiming_run if claim else self.run
        try:
            await guard_copy(run, vm, claim, on_held=lambda: self._enter_state(WatchState.GUARDED))
        except VmferryError as error:
            self._record_failure(error, is_claimed=is_move)
        if is_move:
            self.end_claim(hazard)

    def _begin_abort(
        self, step: Step, now: Situation, copy: Copy, migration: Migration
    ) -> StepWork:
        """Note why the migration is given up, and return the coroutine that aborts it."""
        cause = why_abort(now, copy, migration) or AbortCause.HOPELESS
        if cause is AbortCause.SHARED_LINK and now.claim and now.claim.may_retry:
            beside = some_of(sorted(copy.shared_with))
            text = f"{self.id} is too slow beside {beside}, and will migrate alone afterwards"
            self.claiming_run.report(note(self.id, text))
        exclusion = find_exclusion(now, copy, migration)
        if exclusion is not None:
            self.run.supervisor.exclusions[self.id] = exclusion
        self._update_copy(is_being_aborted=True)
        # The failure makes Pacemaker plan anew, which may endanger any other copy.
        self.run.supervisor.watch(each.vm for each in self.run.cluster.migrations)
        explanation = self._word_abort(migration, copy, cause, exclusion)
        self._last_abort = Abort(migration.target, cause, explanation)
        if step is Step.ABORT:
            return self._abort(now.vm, migration.source, exclusion)
        self._enter_state(WatchState.GUARDING)
        protection = now.safeguard if now.is_protected else None
        return self._guard_and_abort(now.vm, migration.source, protection, exclusion)

    async def _hold_storage(self, exclusion: Exclusion | None) -> None:
        """Keep the abort from killing the guests of a target whose storage is about to stop. If
        that fails, the abort still saves this guest."""
        if exclusion is None or exclusion.reason in _KEEPS_NO_STORAGE:
            return
        try:
            await hold_storage(self.run, self.id, exclusion.node)
        except VmferryError as error:
            what = f"the storage on {exclusion.node} may stop under its guests"
            self.run.report(note(self.id, with_reason(what, error.what)))

    async def _abort(self, vm: VM, source: str, exclusion: Exclusion | None) -> None:
        """Abort libvirt's migration job on the source, without putting the VM into maintenance
        mode."""
        await self._hold_storage(exclusion)
        try:
            await end_copy(self.run, vm, source)
        except VmferryError:
            self._update_copy(is_being_aborted=False)  # If it goes on, it is aborted again.
            raise

    async def _guard_and_abort(
        self, vm: VM, source: str, protection: Safeguard | None, exclusion: Exclusion | None
    ) -> None:
        """Abort the migration under temporary maintenance mode. After an error, allow a retry."""
        await self._hold_storage(exclusion)
        try:
            await guard_and_abort(self.run, vm, source, protection)
        except VmferryError as error:
            if isinstance(error, Refused) and self._copy is not None:
                self._note_refused_abort(error)
            is_held = require_vm(self.run.cluster, vm.id).maintenance
            self._enter_state(WatchState.GUARDED if is_held else WatchState.MIGRATING)
            self._update_copy(is_being_aborted=False)
            raise

    def _note_refused_abort(self, refusal: Refused) -> None:
        """Keep the last line from saying that a migration was aborted which has gone on."""
        if self._last_abort is not None:
            what = with_reason(f"the migration of {self.id} could not be aborted", refusal.what)
            self._last_abort = replace(self._last_abort, explanation=WorkflowFailed(what))

    def _word_abort(
        self, migration: Migration, copy: Copy, cause: AbortCause, exclusion: Exclusion | None
    ) -> WorkflowFailed:
        """Return the error that tells the operator why the migration was aborted."""
        aborted = f"the migration of {self.id} was aborted, because"
        if cause is AbortCause.STALE_REPLICA:
            return WorkflowFailed(
                f"{aborted} {copy.stale_replica}", fix="repair DRBD: see `vmferry doctor`"
            )
        if exclusion is not None:
            why = exclusion.describe(is_past=True)
            return WorkflowFailed(f"{why}, so the migration of {self.id} was aborted")
        if cause is AbortCause.SHARED_LINK:
            beside = some_of(sorted(copy.shared_with))
            move = shlex.join(("vmferry", "move", self.id, migration.target or "NODE"))
            return WorkflowFailed(
                f"{aborted} it was too slow beside that of {beside}", fix=f"move it alone: `{move}`"
            )
        what, fix = explain_abort(migration, self._budget_ms)
        return WorkflowFailed(what, fix=fix)

    @property
    def _budget_ms(self) -> int:
        """The longest pause of the guest that the operator has allowed."""
        return self._safeguard.max_pause_ms if self._safeguard else DEFAULT_MAX_PAUSE_MS

    async def _raise_pause(self, vm: VM, migration: Migration, present_ms: int) -> None:
        """Set the migration's maximum downtime to what its progress calls for, unless an operator
        has set a higher one meanwhile."""
        source, due_ms = migration.source, allowed_pause_ms(vm, migration, self._budget_ms)
        self._update_copy(pause_ms=due_ms)

        def is_copying() -> bool:  # the end of the copy takes the domain on the source with it
            now = self.run.cluster.migration(vm.id)
            return now is not None and now.phase is Phase.COPYING

        if present_ms <= self._budget_ms:
            in_force_ms = await read_pause_ms(self.run.backend, vm, source) or 0
            if in_force_ms >= due_ms:
                return
        if not is_copying():
            return
        try:
            command = guest_commands.set_downtime(vm.domain or vm.id, source, due_ms)
            await self.run.on_node(command, Stage.FOLLOWING)
        except CommandFailed as error:
            # libvirt knows that the guest has left before the cluster's state shows it.
            if is_copying() and NO_DOMAIN not in error.said:
                raise

    async def _check_replicas(self, migration: Migration) -> None:
        """Ask DRBD about the targets of this migration, and of the primaries that wait for it."""
        checks = map(self._check_replica, (migration, *self._list_waiting_primaries()))
        for error in await asyncio.gather(*checks, return_exceptions=True):
            if error is not None:
                raise error

    async def _check_replica(self, migration: Migration) -> None:
        """Ask DRBD about the target's replica, and note if that is stale."""
        if migration.target is None:
            return
        why = await self._replicas.find_stale(migration.vm, migration.source, migration.target)
        if why is not None:
            self._update_copy(stale_replica=why)

    def _list_waiting_primaries(self) -> list[Migration]:
        """Return the migrations of the colocation primaries that wait for this VM's. Only its abort
        calls them off safely: without their constraints, its copy would end in a restart."""
        safeguards = self.run.safeguards
        group = next((each for each in safeguards.serialized if self.id in each.vms), None)
        if group is None:
            return []
        if group.parallel or group.losses or self.id not in safeguards.protected:
            return []  # The abort could stop a guest.
        waiting = (each for each in self.run.cluster.migrations if each.phase is Phase.WAITING)
        return [each for each in waiting if each.vm in group.primaries]

    async def _check_connections(self, vm: VM, source: str) -> None:
        """Note for how long the target has not answered the migration."""
        stuck = await ask_connections(self.run.backend, vm, source)
        self._update_copy(silent_s=stuck.silent_s if stuck else 0.0)

    async def _check_guest(self, vm: VM) -> None:
        """Mark the blocked VM for immediate recovery if its guest has died."""
        if not self.recoveries and await has_died(self.run.backend, vm):
            self.is_recovery_due = True

    async def _recover(self, vm: VM, *, is_move: bool) -> None:
        """Clear the blocked VM's failed migration, and keep the error for the final message."""
        if (failed := blocking_migration(vm)) is None:
            return
        run = self.claiming_run if is_move else self.run
        # If the copy has succeeded in spite of the abort, something else has failed.
        abort = None if failed.succeeded else self._find_abort()
        try:
            error: VmferryError = await recover(
                run, vm, failed, abort.explanation if abort else None
            )
        except VmferryError as raised:
            error = raised
        now = self.run.cluster.vm(vm.id)
        has_retried = runs_on_after_failure(vm) == failed.node and vm.id in self.run.safeguards.tied
        if has_retried and now and _has_migrated(vm, now, failed.target):
            self.run.say(
                Stage.FOLLOWING, f"{vm.id} has reached {failed.target} on the second attempt"
            )
        elif is_move:
            self._record_failure(error, is_claimed=True)
            if self._was_compression_refused(failed):
                self._outcome = replace(self._outcome, is_compression_refused=True)
            self.end_claim(MoveOutcome.BLOCKED)
        else:
            self.recoveries += 1
            self._setbacks = [replace(each, is_past=True) for each in self._setbacks]
            self._record_failure(error, is_claimed=False)

    def _was_compression_refused(self, failed: Operation) -> bool:
        """Return whether vmferry's compression may be why this migration has not begun. The agent
        does not pass on libvirt's reason."""
        if failed.succeeded or self._has_sent_memory or self.run.supervisor.was_aborted(self.id):
            return False
        return bool(self._forecast and self._forecast.streams)

    async def _check_arrival(self, vm: VM, *, is_move: bool) -> None:
        """Record what the migration took, and check that the guest has its newest data."""
        run, end = self.run, self._judge_arrival(vm)
        source, target = self.source or "", vm.node or ""
        self.source, self._calls = target, calls(vm)
        if end is MoveOutcome.REBOOTED:
            return
        try:
            why = await self._replicas.find_stale(vm.id, source, target)
        except VmferryError as error:
            why = f"DRBD could not be checked ({error.text})"
        if why is not None and not is_disconnected_anyway(run.cluster, source):
            what = f"{vm.id} has migrated to {target}, and may have stale data there: {why}"
            fix = "check DRBD on both nodes before you reconnect them: see `vmferry doctor`"
            self._record_failure(WorkflowFailed(what, fix=fix), is_claimed=is_move)
        if end is MoveOutcome.MOVED:
            result = await record_result(run.backend, run.journal, vm, source, target)
            self._outcome = replace(self._outcome, result=result)
            if result is not None and not is_move:
                now = run.cluster.vm(vm.id)
                is_paused = now is not None and now.state is VMState.PAUSED
                run.say(Stage.DONE, result.describe(is_paused=is_paused), result=result)


def _has_migrated(before: VM, now: VM, target: str | None) -> bool:
    """Return whether the history proves that the guest has come to the target live since `before`,
    and Pacemaker manages it there."""
    if now.maintenance or target is None:
        return False
    return outcome_so_far(calls(before), now, target, in_flight=False) is MoveOutcome.MOVED
