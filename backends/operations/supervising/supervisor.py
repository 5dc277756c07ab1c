"""The one loop that watches all migrations of an operation.

With each cluster state, `next_step` chooses what each VM needs. Steps and questions run as workers,
so the loop never waits for a node.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Iterator, Sequence
from contextlib import ExitStack, aclosing, asynccontextmanager, contextmanager

from backends.aio.race import cancel
from backends.analysis.moves.outcome import MoveOutcome
from backends.analysis.moves.progress import progress_text
from backends.analysis.op_history import calls
from backends.analysis.states import standing_text
from backends.analysis.surprises import GuestLedger
from backends.backend import Backend, ticking
from backends.journal.intents import Evacuee, SupervisionIntent
from backends.journal.store import Journal
from backends.model.cluster import VM, Cluster, Phase, VMState
from backends.model.errors import VmferryError, WorkflowFailed
from backends.model.plan import Action
from backends.model.replace import replace
from backends.model.text import some_of
from backends.operations.checks.safeguards import Safeguard, Safeguards
from backends.operations.outcome import Claim, Outcome, Setback
from backends.operations.progress import Progress, ProgressCallback, Stage
from backends.operations.sending.run import Run, start_run
from backends.operations.states import Silence, is_busy, require_vm
from backends.operations.supervising.hazards import EndangeredCopies, NewDependents, UntrackedCopies
from backends.operations.supervising.journal import has_supervision_entry
from backends.operations.supervising.policy import BEFORE_OUTCOME, RESCUES, Step, next_step
from backends.operations.supervising.replicas import ReplicaWatch
from backends.operations.supervising.rescue.recovery import blocking_migration
from backends.operations.supervising.vm import Pilot, Work

REPORTS_EVERY_S = 30.0
"""After this long without a report, the operator is told what Pacemaker is doing."""
_RESTS_S = {
    Step.ABORT: 1.0,
    Step.GUARD_AND_ABORT: 2.0,
    Step.CHECK_REPLICA: 0.5,
    Step.CHECK_GUEST: 5.0,
    Step.END_HOLDS: 2.0,
    Step.SKIP_STOP: 1.0,
}
"""The pauses between the repetitions of a step."""
_AWAITED = BEFORE_OUTCOME | {Step.END_HOLDS, Step.SKIP_STOP}
_RECOVERIES = 2
"""A recovery may send VMs back, and these migrations can fail too."""


@asynccontextmanager
async def start_operation(
    backend: Backend, journal: Journal, report: ProgressCallback, earlier: str | None = None
) -> AsyncIterator[Run]:
    """Start a `Run` with its supervisor. `earlier`: the id of an operation that goes on."""
    async with start_run(backend, journal, report, earlier) as run:
        supervisor = Supervisor(run)
        try:
            yield supervisor.run
        finally:
            await supervisor.stop()


class Supervisor:
    """Implements `core.run.Supervision`."""

    def __init__(self, run: Run) -> None:
        self.run = replace(run, supervision=self, report=self._report)
        self._tell, self._reported_at = run.report, time.monotonic()
        self.safeguards = Safeguards()
        self.edited: set[str] = set()
        self.caused: set[Action] = set()
        self.ledger: GuestLedger | None = None
        self._entries = ExitStack()
        self._pilots: dict[str, Pilot] = {}
        self._observers: list[Callable[[Cluster], None]] = []
        self._workers: dict[asyncio.Task[None], tuple[Pilot, Step]] = {}
        self._rests_until: dict[tuple[str, Step], float] = {}
        self._said: dict[tuple[str, Step | None], Progress] = {}
        self._untracked, self._endangered = UntrackedCopies(), EndangeredCopies(run.backend)
        self._dependents = NewDependents(run.backend)
        self._replicas, self._silence = ReplicaWatch(run.backend), Silence()
        self._question: asyncio.Task[None] | None = None
        self._crash: BaseException | None = None
        self._is_stopped = False
        self._loop = self._start(self._follow_states())

    # For the parts of the operation

    @contextmanager
    def steering(self, run: Run, recalled: Safeguards) -> Iterator[None]:
        outer = self.run, self.safeguards, self._pilots, self._entries
        self.run, self.safeguards, self._pilots = run, recalled, {}
        try:
            with ExitStack() as self._entries:
                self.watch(each.vm for each in recalled.vms)
                yield
        finally:
            self.run, self.safeguards, self._pilots, self._entries = outer

    def add_safeguards(self, safeguards: Safeguards) -> None:
        known = {(each.vm, each.protect) for each in self.safeguards.vms}
        if new := [each for each in safeguards.vms if (each.vm, each.protect) not in known]:
            self._journal(new)
        self.safeguards = self.safeguards.updated(safeguards)

    def _journal(self, safeguards: Sequence[Safeguard]) -> None:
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
        for pilot in self._pilots.values():
            pilot.run = self.run.about(pilot.vm)

    @contextmanager
    def observing(self, observer: Callable[[Cluster], None]) -> Iterator[None]:
        self._observers.append(observer)
        try:
            yield
        finally:
            self._observers.remove(observer)

    def watch(self, vms: Iterable[str]) -> None:
        self._require_alive()
        for vm in filter(None, map(self.run.cluster.vm, vms)):
            if vm.id not in self._pilots:
                self._pilots[vm.id] = Pilot(self.run, vm, self._replicas)
        self._ask_scheduler()  # it has to know the state before a copy begins

    async def follow(self, run: Run, claim: Claim) -> Outcome:
        vm = require_vm(run.cluster, claim.vm)
        self.watch([vm.id])
        pilot = self._pilots[vm.id]
        outcome = pilot.accept(run, claim)
        if claim.is_move and any(note.stage == Stage.GUARDING for note in run.entry.notes):
            self._work(pilot, Step.GUARD, pilot.begin_guard(vm, claim, MoveOutcome.DISTURBED))
        try:
            self._decide()
            return await outcome
        finally:
            pilot.answer(MoveOutcome.UNDERWAY)

    async def wait_for_rescues(self) -> bool:
        self._decide()
        had_rescue = False
        while due := {t: step for t, (_, step) in self._workers.items() if step in _AWAITED}:
            had_rescue |= not RESCUES.isdisjoint(due.values())
            await asyncio.wait(due)
        self._require_alive()
        return had_rescue

    async def recover_blocked(self) -> bool:
        had_rescue = await self.wait_for_rescues()
        for pilot in [*self._pilots.values()] if self.run.entries else ():
            vm = self.run.cluster.vm(pilot.vm)
            if vm is not None and blocking_migration(vm) and pilot.recoveries < _RECOVERIES:
                pilot.is_recovery_due = True
                had_rescue |= await self.wait_for_rescues()
                pilot.is_recovery_due = False
        return had_rescue

    def list_setbacks(self) -> list[Setback]:
        pilots = self._pilots.values()
        return [each for pilot in pilots for each in (*pilot.explain_abort(), *pilot.setbacks)]

    async def stop(self) -> None:
        """Cancel the loop and its workers. Migrations go on in the cluster."""
        self._is_stopped = True
        await cancel(self._loop, *self._workers, *filter(None, [self._question]))
        self._entries.close()

    # The loop

    async def _follow_states(self) -> None:
        async with aclosing(ticking(self.run.backend)) as states:
            async for cluster in states:
                for observer in self._observers:
                    observer(cluster)
                try:
                    self._silence.take(cluster)
                except WorkflowFailed as error:
                    self._end_claims(error)
                self._ask_scheduler()
                self._decide()
                if time.monotonic() > self._reported_at + REPORTS_EVERY_S:
                    self._report_wait(self.run.cluster)

    def _decide(self, endangered: Collection[str] = ()) -> None:
        """Begin each step that the newest state calls for."""
        cluster = self.run.cluster
        for pilot in () if self._is_stopped else [*self._pilots.values()]:
            if (vm := cluster.vm(pilot.vm)) is None:
                pilot.answer(WorkflowFailed(f"{pilot.vm} is no longer in the configuration"))
                continue
            if pilot.claim is not None and RESCUES.isdisjoint(self._list_running(pilot)):
                ahead = self.safeguards.ahead_of(vm.id)
                self._report_news(pilot, None, _describe(cluster, vm, pilot.claim.target, ahead))
            if cluster.stale_pacemaker() is not None:
                pilot.observe(cluster, vm)
                continue
            pilot.hazard = MoveOutcome.ENDANGERED if vm.id in endangered else None
            if self._untracked.is_untracked(cluster, vm):
                pilot.hazard = MoveOutcome.FORGOTTEN
            while self._take_step(pilot, cluster, vm):
                pass

    def _take_step(self, pilot: Pilot, cluster: Cluster, vm: VM) -> bool:
        resting = [s for s in _RESTS_S if self._rests_until.get((vm.id, s), 0) > time.monotonic()]
        seen = pilot.observe(cluster, vm)
        now = replace(seen, running=self._list_running(pilot), resting=resting)
        if (step := next_step(now)) is None or (work := pilot.begin(step, now)) is None:
            return False
        self._work(pilot, step, work)
        return True

    def _ask_scheduler(self) -> None:
        async def ask() -> None:
            asked = None
            while asked is not self.run.cluster and not self.run.cluster.stale_pacemaker():
                asked = self.run.cluster
                if endangered := await self._endangered.find([*self._pilots]):
                    self._decide(endangered)
                if exposed := await self._dependents.find(self.safeguards):
                    self._decide(exposed)

        if self._pilots and (self._question is None or self._question.done()):
            self._question = self._start(ask())

    # Workers

    def _list_running(self, pilot: Pilot) -> list[Step]:
        return [step for owner, step in self._workers.values() if owner is pilot]

    def _work(self, pilot: Pilot, step: Step, work: Work) -> None:
        async def carry_out() -> None:
            try:
                await work
            except VmferryError as error:
                text = f"{pilot.vm}: {error.text}"
                failure = Progress(pilot.vm, Stage.FOLLOWING, text, is_note=True)
                self._report_news(pilot, step, failure)
            del self._workers[task]
            self._rests_until[pilot.vm, step] = time.monotonic() + _RESTS_S.get(step, 0)
            self._decide()

        task = self._start(carry_out())
        task.add_done_callback(lambda _: work.close())  # in case it never began
        self._workers[task] = pilot, step

    def _start(self, work: Work) -> asyncio.Task[None]:
        task = asyncio.create_task(work)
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
        if self._crash is not None:
            raise self._crash

    def _end_claims(self, error: BaseException) -> None:
        for pilot in self._pilots.values():
            pilot.answer(error)

    # Reports

    def _report(self, progress: Progress) -> None:
        self._reported_at = time.monotonic()
        self._tell(progress)

    def _report_news(self, pilot: Pilot, step: Step | None, progress: Progress) -> None:
        if self._said.get((pilot.vm, step)) != progress:
            self._said[pilot.vm, step] = progress
            pilot.part.report(progress)

    def _report_wait(self, cluster: Cluster) -> None:
        if is_busy(cluster) and cluster.stale_pacemaker() is None:
            copies = [f"{each.vm} ({progress_text(each)})" for each in cluster.migrations]
            what = some_of(copies or sorted(cluster.busy_resources) or ["a fencing"])
            self._report(Progress("", Stage.FOLLOWING, f"Pacemaker is busy with {what}"))


def _describe(cluster: Cluster, vm: VM, target: str | None, ahead: Collection[str]) -> Progress:
    """Describe the migration of a VM, or that of the companion whose turn comes first."""
    migration = cluster.migration(vm.id)
    copies = [m for m in cluster.migrations if m.vm in ahead and m.phase is Phase.COPYING]
    if silence := cluster.stale_pacemaker():
        text = f"no node answers: {silence.reason}"
    elif copies and (migration is None or migration.phase is Phase.WAITING):
        text = f"{vm.id} waits for {copies[0].vm}: {progress_text(copies[0])}"
        return Progress(copies[0].vm, Stage.FOLLOWING, text, copies[0])
    elif migration is None:
        is_at_rest = vm.state is VMState.RUNNING
        return Progress(vm.id, Stage.FOLLOWING, standing_text(vm), is_detail=is_at_rest)
    else:
        trip = f"{migration.source} → {migration.target or target}"
        text = f"{vm.id} {trip}: {progress_text(migration)}"
    return Progress(vm.id, Stage.FOLLOWING, text, migration)
