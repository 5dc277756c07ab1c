"""The one loop that watches all migrations of an operation.

With each cluster state, `next_step` chooses what each VM needs. Steps and questions run as workers,
so the loop never waits for a node.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Iterator, Sequence
from contextlib import ExitStack, aclosing, asynccontextmanager, contextmanager, suppress

from backends.aio.race import cancel
from backends.aio.tasks import start_later
from backends.analysis.moves.estimate import after_stall
from backends.analysis.moves.exclusions import Exclusion
from backends.analysis.moves.outcome import MoveOutcome
from backends.analysis.moves.progress import progress_text
from backends.analysis.op_history import calls, failed_migration
from backends.analysis.states import is_guarded_after_migration, standing_text
from backends.analysis.surprises import GuestLedger
from backends.backend import Backend, ticking
from backends.journal.intents import Evacuee, SupervisionIntent
from backends.journal.store import Journal
from backends.model.cluster import VM, Cluster, Phase, VMState
from backends.model.errors import VmferryError, WorkflowFailed
from backends.model.migration import Estimate
from backends.model.plan import Action
from backends.model.replace import replace
from backends.model.text import some_of
from backends.operations.checks.safeguards import Safeguard, Safeguards
from backends.operations.outcome import AbortCause, Claim, Outcome, Setback
from backends.operations.progress import Progress, ProgressCallback, Stage
from backends.operations.sending.expectations import Expectations
from backends.operations.sending.renewal import tend_dates
from backends.operations.sending.run import Run, start_run
from backends.operations.states import Silence, is_busy, require_vm
from backends.operations.supervising.aborts import Aborts
from backends.operations.supervising.hazards import EndangeredCopies, NewDependents, UntrackedCopies
from backends.operations.supervising.holds import HoldWatch, list_holds
from backends.operations.supervising.lifecycle import has_supervision_entry
from backends.operations.supervising.policy import BEFORE_OUTCOME, RESCUES, Step, next_step
from backends.operations.supervising.replicas import ReplicaWatch
from backends.operations.supervising.rescue.recovery import blocking_migration
from backends.operations.supervising.vm import StepWork, SupervisedVM

REPORTS_EVERY_S = 30.0
"""After this long without a report, the operator is told what Pacemaker is doing."""
_RESTS_S = {
    Step.ABORT: 1.0,
    Step.GUARD_AND_ABORT: 2.0,
    Step.CHECK_REPLICA: 0.5,
    Step.CHECK_CONNECTIONS: 3.0,
    Step.CHECK_GUEST: 5.0,
    Step.SKIP_STOP: 1.0,
}
"""The pauses between the repetitions of a step."""
_AWAITED = BEFORE_OUTCOME | {Step.SKIP_STOP}
"""The steps that `wait_for_rescues` waits for."""
_RECOVERIES = 2
"""A recovery may send VMs back, and these migrations can fail too."""


@asynccontextmanager
async def start_operation(
    backend: Backend, journal: Journal, report: ProgressCallback, earlier: str | None = None
) -> AsyncIterator[Run]:
    """Start a `Run` with its supervisor. `earlier`: the id of an operation that goes on."""
    async with start_run(backend, journal, report, earlier) as run:
        supervisor = Supervisor(run)
        renewing = asyncio.create_task(tend_dates(supervisor.run))
        try:
            yield supervisor.run
        finally:
            await cancel(renewing)
            await supervisor.stop()


class Supervisor:
    """Watches the migrations of one operation. Its parts know it as a `Supervision`."""

    def __init__(self, run: Run) -> None:
        self.run = replace(run, supervision=self, report=self._report)
        self.safeguards = Safeguards()
        self.edited: set[str] = set()
        self.caused: set[Action] = set()
        self.expectations = Expectations()
        self.exclusions: dict[str, Exclusion] = {}
        self.crashed: set[str] = set()
        self.probed: set[str] = set()
        self._aborts = Aborts(run.journal)
        self.ledger: GuestLedger | None = None
        self._entries = ExitStack()
        """Keeps the journal entry of the supervision open."""
        self._vms: dict[str, SupervisedVM] = {}
        self._observers: list[Callable[[Cluster], None]] = [
            self.expectations.observe,
            self._aborts.observe,
        ]

        self._untracked = UntrackedCopies()
        self._endangered = EndangeredCopies(run.backend)
        self._dependents = NewDependents(run.backend)
        self._holds = HoldWatch()
        self._replicas = ReplicaWatch(run.backend)
        self._silence = Silence()

        self._tell = run.report
        self._reported_at = time.monotonic()
        self._said: dict[tuple[str, Step | None], Progress] = {}
        """The last report for each VM and step."""

        self._workers: dict[asyncio.Task[None], tuple[SupervisedVM, Step]] = {}
        self._rests_until: dict[tuple[str, Step], float] = {}
        """When each step may be repeated for a VM."""
        self._question: asyncio.Task[None] | None = None
        """The task that asks the scheduler about the running copies."""
        self._tending: asyncio.Task[None] | None = None
        """The task that looks after the holds."""
        self._crash: BaseException | None = None
        self._is_stopped = False
        self._loop = self._start_task(self._follow_states())

    # For the parts of the operation

    @contextmanager
    def steering(self, run: Run, recalled: Safeguards) -> Iterator[None]:
        """Supervise only this run's migrations within the context. `recalled`: the temporary
        migration settings that it had made before an interruption."""
        outer = self.run, self.safeguards, self._vms, self._entries
        self.run, self.safeguards, self._vms = run, recalled, {}
        try:
            with ExitStack() as self._entries:
                self.watch(each.vm for each in recalled.vms)
                for supervised in self._vms.values():
                    supervised.is_resumed = supervised.id not in recalled.tied
                yield
        finally:
            self.run, self.safeguards, self._vms, self._entries = outer

    def add_safeguards(self, safeguards: Safeguards) -> None:
        """Remember and journal which VMs are about to get `on-fail=block`, and their downtime
        limits."""
        known = {(each.vm, each.protect) for each in self.safeguards.vms}
        if new := [each for each in safeguards.vms if (each.vm, each.protect) not in known]:
            self._journal_safeguards(new)
        self.safeguards = self.safeguards.updated(safeguards)

    def _journal_safeguards(self, safeguards: Sequence[Safeguard]) -> None:
        """Record which migrations a later run has to steer and recover, if this one is killed."""
        vms = [require_vm(self.run.cluster, each.vm) for each in safeguards if each.protect]
        protected = tuple(Evacuee(vm.id, None, False, calls(vm)) for vm in vms)
        pauses_ms = {each.vm: each.max_pause_ms for each in safeguards}
        if has_supervision_entry(self.run):
            text, pauses = f"supervising {some_of([*pauses_ms])}", tuple(pauses_ms.items())
            self.run.entry.note(Stage.PREPARING, text, evacuees=protected, pauses_ms=pauses)
            return
        intent = SupervisionIntent(protected=protected, pauses_ms=pauses_ms)
        self.run = self._entries.enter_context(self.run.begin(intent))
        for supervised in self._vms.values():
            supervised.run = self.run.about(supervised.id)

    @contextmanager
    def observing(self, observer: Callable[[Cluster], None]) -> Iterator[None]:
        """Call the observer with each cluster state within the context."""
        self._observers.append(observer)
        try:
            yield
        finally:
            self._observers.remove(observer)

    def watch(self, vms: Iterable[str], part: Run | None = None) -> None:
        """Supervise the migrations of these VMs too. `part`: the run whose journal entry gets the
        commands for them, if the supervision has none."""
        run = part if part is not None and not self.run.entries else self.run
        self._require_alive()
        for vm in filter(None, map(self.run.cluster.vm, vms)):
            if vm.id not in self._vms:
                self._vms[vm.id] = SupervisedVM(run, vm, self._replicas)
        self._ask_scheduler()  # it has to know the state before a copy begins

    async def follow(self, run: Run, claim: Claim) -> Outcome:
        """Report a migration's progress, and return its outcome. Raises `WorkflowFailed`."""
        vm = require_vm(run.cluster, claim.vm)
        self.watch([vm.id])
        supervised = self._vms[vm.id]
        outcome = supervised.accept_claim(run, claim)
        if claim.is_move and any(note.stage == Stage.GUARDING for note in run.entry.notes):
            # The move was interrupted during its guard.
            guard = supervised.begin_guard(vm, claim, MoveOutcome.DISTURBED)
            self._start_worker(supervised, Step.GUARD, guard)
        try:
            self._begin_due_steps()
            return await outcome
        finally:
            supervised.end_claim(MoveOutcome.UNDERWAY)

    async def wait_for_rescues(self) -> bool:
        """Wait for running aborts, recoveries and arrival checks. Return whether any was a rescue,
        which puts a VM into maintenance mode."""
        self._begin_due_steps()
        had_rescue = False
        while due := {t: step for t, (_, step) in self._workers.items() if step in _AWAITED}:
            had_rescue |= not RESCUES.isdisjoint(due.values())
            await asyncio.wait(due)
        self._tend_holds()
        if self._tending is not None:
            await asyncio.wait([self._tending])
        self._require_alive()
        return had_rescue

    async def recover_blocked(self) -> bool:
        """Recover this operation's VMs that are blocked by a failed migration. Return whether any
        VM was rescued meanwhile."""
        had_rescue = await self.wait_for_rescues()
        if not self.run.entries:
            return had_rescue
        for supervised in [*self._vms.values()]:
            vm = self.run.cluster.vm(supervised.id)
            if vm is not None and blocking_migration(vm) and supervised.recoveries < _RECOVERIES:
                supervised.is_recovery_due = True
                had_rescue |= await self.wait_for_rescues()
                supervised.is_recovery_due = False
        return had_rescue

    def list_setbacks(self, ignored: Collection[str] = ()) -> list[Setback]:
        """Return the migration failures that `follow` has not returned to a caller, except those of
        the `ignored` VMs."""
        vms = (vm for vm in self._vms.values() if vm.id not in ignored)
        return [setback for vm in vms for setback in vm.list_setbacks()]

    def was_aborted(self, name: str) -> bool:
        """Return whether this operator's vmferry has aborted the VM's latest migration."""
        return self._aborts.has_hit(self.run.cluster, name)

    def forget_abort(self, vm: str) -> None:
        """Leave this VM's failed migration out of the result, since its move is repeated. If its
        guest was too busy, the next one gets auto-converge."""
        if self._vms[vm].forget_abort() is AbortCause.UNTHROTTLED:
            self.revise_forecasts(lambda each: after_stall(each) if each.vm == vm else each)
        if self.ledger is not None:
            self.ledger.forget_failures(vm)

    def revise_forecasts(
        self, revise: Callable[[Estimate], Estimate], planned: Iterable[Estimate] = ()
    ) -> None:
        """Change the forecasts to which later writes are tuned. `planned`: those of the plan."""
        known = {each.vm: each for each in (*planned, *self.safeguards.forecasts)}
        self.safeguards = replace(self.safeguards, forecasts=tuple(map(revise, known.values())))

    async def stop(self) -> None:
        """Cancel the loop and its workers. Migrations go on in the cluster."""
        self._is_stopped = True
        await cancel(self._loop, *self._workers, *filter(None, [self._question, self._tending]))
        self._entries.close()

    # The loop

    async def _follow_states(self) -> None:
        """Pass each cluster state to the observers, and begin the steps that it calls for."""
        async with aclosing(ticking(self.run.backend)) as states:
            async for cluster in states:
                for observer in self._observers:
                    observer(cluster)
                try:
                    self._silence.take(cluster)
                except WorkflowFailed as error:
                    self._end_claims(error)
                self._tend_holds()
                self._ask_scheduler()
                self._begin_due_steps()
                if time.monotonic() > self._reported_at + REPORTS_EVERY_S:
                    self._report_wait(self.run.cluster)

    def _begin_due_steps(self, endangered: Collection[str] = ()) -> None:
        """Report each supervised VM's progress, and begin the steps it needs now, such as an abort.
        `endangered`: the migrating VMs that need maintenance mode so that no guest stops."""
        if self._is_stopped:
            return
        cluster = self.run.cluster
        for supervised in [*self._vms.values()]:
            if (vm := cluster.vm(supervised.id)) is None:
                supervised.end_claim(
                    WorkflowFailed(f"{supervised.id} is no longer in the configuration")
                )
                continue
            running = self._list_running(supervised)
            if supervised.claim is not None and RESCUES.isdisjoint(running):
                ahead = self.safeguards.ahead_of(vm.id)
                progress = _describe_progress(cluster, vm, supervised.claim.target, ahead)
                self._report_news(supervised, None, progress)
            if cluster.stale_pacemaker() is not None:
                supervised.observe(cluster, vm, running, self._list_ending())
                continue  # No step rests on an old state.
            hazard = None
            if self._untracked.is_untracked(cluster, vm):
                hazard = MoveOutcome.FORGOTTEN
            elif vm.id in endangered:
                hazard = MoveOutcome.ENDANGERED
            self._begin_steps_of(supervised, cluster, vm, hazard)

    def _begin_steps_of(
        self, supervised: SupervisedVM, cluster: Cluster, vm: VM, hazard: MoveOutcome | None
    ) -> None:
        """Begin steps for one VM until the policy has no further one."""
        while True:
            resting = self._list_resting(vm.id)
            seen = supervised.observe(
                cluster, vm, self._list_running(supervised), self._list_ending()
            )
            now = replace(seen, hazard=hazard, resting=resting)
            step = next_step(now)
            if step is None:
                return
            work = supervised.begin_step(step, now)
            if work is None:
                return
            self._start_worker(supervised, step, work)
            if step is Step.GUARD:
                hazard = None  # One hazard gets one guard.

    def _ask_scheduler(self) -> None:
        """Check in the background which migrating VMs need maintenance mode so that no guest stops,
        and act on the answer. Do nothing if such a check is running."""

        async def ask() -> None:
            asked = None
            while asked is not self.run.cluster and not self.run.cluster.stale_pacemaker():
                asked = self.run.cluster
                if endangered := await self._endangered.find([*self._vms]):
                    for supervised in filter(None, map(self._vms.get, endangered)):
                        supervised.note_prediction(self._endangered.predicted)
                    self._begin_due_steps(endangered)
                if exposed := await self._dependents.find(self.safeguards):
                    self._begin_due_steps(exposed)

        if self._vms and (self._question is None or self._question.done()):
            self._question = self._start_task(ask())

    def _tend_holds(self) -> None:
        """End the holds that have become harmful, in the background. Do nothing if that is under
        way."""

        async def tend() -> None:
            sources = {name: each.source for name, each in self._vms.items()}
            with suppress(VmferryError):  # It is tried again, and the last line names what is left.
                await self._holds.tend(self.run, sources, self._list_ending())

        is_idle = self._tending is None or self._tending.done()
        is_current = not (self._is_stopped or self.run.cluster.stale_pacemaker())
        if is_idle and is_current and list_holds(self.run):
            self._tending = self._start_task(tend())

    # Workers

    def _list_running(self, supervised: SupervisedVM) -> list[Step]:
        """Return the steps that have begun for this VM, and not ended."""
        return [step for owner, step in self._workers.values() if owner is supervised]

    def _list_ending(self) -> list[str]:
        """Return the VMs whose copies are being aborted."""
        return [each.id for each in self._vms.values() if each.is_being_aborted]

    def _list_resting(self, vm: str) -> list[Step]:
        """Return the steps that have ended too recently to be repeated for this VM."""
        now = time.monotonic()
        return [step for step in _RESTS_S if self._rests_until.get((vm, step), 0) > now]

    def _start_worker(self, supervised: SupervisedVM, step: Step, work: StepWork) -> None:
        """Run a step as a task, which reports its error and then begins the next steps."""

        async def carry_out() -> None:
            try:
                await work
            except VmferryError as error:
                text = f"{supervised.id}: {error.text}"
                failure = Progress(supervised.id, Stage.FOLLOWING, text, is_note=True)
                self._report_news(supervised, step, failure)
            del self._workers[task]
            self._rests_until[supervised.id, step] = time.monotonic() + _RESTS_S.get(step, 0)
            self._begin_due_steps()

        task = self._start_task(carry_out())
        task.add_done_callback(lambda _: work.close())  # in case it never began
        self._workers[task] = supervised, step

    def _start_task(self, work: StepWork) -> asyncio.Task[None]:
        """Start a task whose crash ends the operation."""
        task = start_later(work)
        task.add_done_callback(self._notice_crash)
        return task

    def _notice_crash(self, task: asyncio.Task[None]) -> None:
        """Pass an unexpected error on to the operation, which must not go on unsupervised."""
        self._workers.pop(task, None)
        error = asyncio.CancelledError() if task.cancelled() else task.exception()
        if error is not None and not self._is_stopped:
            self._crash, self._is_stopped = error, True
            self._end_claims(error)

    def _require_alive(self) -> None:
        """Raise the error with which the loop or a worker has crashed, if any."""
        if self._crash is not None:
            raise self._crash

    def _end_claims(self, error: BaseException) -> None:
        """Raise this error in each part of the operation that awaits a migration."""
        for supervised in self._vms.values():
            supervised.end_claim(error)

    # Reports

    def _report(self, progress: Progress) -> None:
        """Pass a report on to the operator, and remember when."""
        self._reported_at = time.monotonic()
        self._tell(progress)

    def _report_news(self, supervised: SupervisedVM, step: Step | None, progress: Progress) -> None:
        """Report this, unless it repeats the last report for the VM and the step."""
        if self._said.get((supervised.id, step)) != progress:
            self._said[supervised.id, step] = progress
            supervised.claiming_run.report(progress)

    def _report_wait(self, cluster: Cluster) -> None:
        """Tell the operator what Pacemaker is busy with, if anything."""
        if is_busy(cluster) and cluster.stale_pacemaker() is None:
            copies = [f"{each.vm} ({progress_text(each)})" for each in cluster.migrations]
            what = some_of(copies or sorted(cluster.busy_resources) or ["a fencing"])
            self._report(Progress("", Stage.FOLLOWING, f"Pacemaker is busy with {what}"))


def _describe_progress(
    cluster: Cluster, vm: VM, target: str | None, ahead: Collection[str]
) -> Progress:
    """Describe the progress of a VM's migration, or of the migration that it is queued behind."""
    migration = cluster.migration(vm.id)
    copies = [m for m in cluster.migrations if m.vm in ahead and m.phase is Phase.COPYING]
    if silence := cluster.stale_pacemaker():
        text = f"no node is responding: {silence.reason}"
    elif copies and (migration is None or migration.phase is Phase.WAITING):
        text = f"{vm.id} is waiting for {copies[0].vm}: {progress_text(copies[0])}"
        return Progress(copies[0].vm, Stage.FOLLOWING, text, copies[0])
    elif migration is None and (failed_migration(vm) or is_guarded_after_migration(vm)):
        text = f"the migration of {vm.id} has stopped"  # Pacemaker counts it on both nodes now.
    elif migration is None:
        is_at_rest = vm.state is VMState.RUNNING
        return Progress(vm.id, Stage.FOLLOWING, standing_text(vm), is_detail=is_at_rest)
    else:
        trip = f"{migration.source} → {migration.target or target}"
        text = f"{vm.id} {trip}: {progress_text(migration)}"
    return Progress(vm.id, Stage.FOLLOWING, text, migration)
