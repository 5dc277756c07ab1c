"""The closing check: wait for the transitions of an operation, then look at every guest."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Collection, Iterable, Iterator
from contextlib import asynccontextmanager, suppress
from itertools import chain

from backends.aio.limits import stretch
from backends.analysis.blame import find_scope, widen_scope
from backends.analysis.moves.ending import BrokenMove, describe_ending, describe_exclusion
from backends.analysis.moves.exclusions import Exclusion, Reason, is_lost
from backends.analysis.states import node_state_text
from backends.analysis.surprises import GuestLedger
from backends.model.cluster import Cluster, Migration, Phase
from backends.model.errors import TimedOut, VmferryError, WorkflowFailed, join_errors
from backends.model.plan import Action, ActionKind
from backends.model.text import some_of
from backends.operations.checks.bystanders import find_dependents
from backends.operations.checks.companions import Companions
from backends.operations.checks.second_instances import find_copies
from backends.operations.outcome import Setback, conclude, note_setbacks
from backends.operations.progress import note
from backends.operations.sending.run import Run
from backends.operations.states import SETTLED_WITHIN_S, TimeLimit, is_busy, wait_for_pacemaker

IDLE_S = 30.0
"""What the scheduler plans, and an idle cluster has not begun after this long, will not happen."""
_MIGRATION_TASKS = ("migrate_to", "migrate_from")


class ClosingCheck:
    """Watches all guests while an operation runs inside `watching()`.

    `consented`: the guests that may stop. `actions`: what the plan expects the scheduler to do.
    `subject`: what the operation is about. Harm to another guest replaces the report of success,
    so the error also says how this VM has fared.

    What the operation cannot have caused is only a note. `is_interim`: the operation's own check
    surrounds this one, and reports the notes. `moved`: the VMs that it has migrated so far.
    `companions`: those of whose risks the plan has warned.
    """

    def __init__(
        self,
        run: Run,
        consented: Collection[str],
        actions: Collection[Action] = (),
        subject: str = "",
        *,
        is_interim: bool = False,
        moved: Collection[str] = (),
        companions: Iterable[Companions] = (),
    ) -> None:
        self._report, self._is_interim = run.report, is_interim
        self._backend = backend = run.backend
        self._journal, self._supervisor = run.journal, run.supervisor
        self._consented, self._subject = consented, subject
        self._expected = {_strip_instance(action.resource) for action in actions}
        self._began = time.time()
        self._migrating_before = {migration.vm for migration in backend.cluster.migrations}
        self._begun: dict[str, Migration] = {}
        """The last migration that each VM was seen to begin."""
        self._arrived: set[str] = set()
        """The VMs that have reached the target of that migration."""
        self._planned = [each for each in actions if each.kind is ActionKind.MIGRATE]
        risks = [pair for each in companions for pair in each.losses]
        scope = find_scope(backend.cluster, actions, subject)
        self._ledger = GuestLedger(backend.cluster, scope, subject, risks, moved)
        self._is_waived = False
        self._settled: set[Action] | None = None
        """What the operation had caused when it last waited for Pacemaker."""
        if not is_interim:
            self._supervisor.ledger = self._ledger
        elif (outer := self._supervisor.ledger) is not None:
            outer.take(backend.cluster)
            self._ledger.inherit_causes(outer)

    @asynccontextmanager
    async def watching(self) -> AsyncIterator[None]:
        """Watch the guests. Raises `WorkflowFailed` at the end if one came to harm, also together
        with another error."""
        with self._supervisor.observing(self._observe):
            try:
                yield
                if self._is_waived:
                    return
                await self.settle()
            except VmferryError as error:
                setbacks = note_setbacks(error, self._backend.cluster)
                has_acted = isinstance(error, WorkflowFailed)
                if has_acted and not self._backend.cluster.stale_pacemaker():
                    with suppress(VmferryError):
                        await self.settle()
                harms = await self._judge_guests()
                if not harms and not has_acted:
                    raise  # A refusal stays a refusal.
                for text in dict.fromkeys(harms.values()):
                    if not error.quotes(text):
                        setbacks.append(Setback(WorkflowFailed(text), {}))
                raise await self._conclude(setbacks) from error
        await self._require_no_surprise()

    async def _require_no_surprise(self) -> None:
        """Raise `WorkflowFailed` if a guest has come to harm, runs twice, or has not moved or
        started as predicted."""
        concerned = {*self._expected, self._subject}
        if not self._is_interim:
            concerned.update(self._supervisor.edited)
        surprises = await self._judge_guests() | await find_copies(self._backend, concerned)
        if not surprises and not self._is_interim:
            self._supervisor.expectations.observe(self._backend.cluster)
            surprises = self._supervisor.expectations.describe_missed()
        if surprises:
            fix = f"`vmferry why {next(iter(surprises))}` explains what happened"
            texts = [*surprises.values()]
            if self._subject not in surprises and (own := self._ledger.describe(self._subject)):
                texts.append(own)
            error = join_errors([WorkflowFailed(each, fix=fix) for each in texts])
            raise await self._conclude([Setback(error, {})])

    def waive(self) -> None:
        """Skip the check of the guests at the end of `watching`, when no further command
        follows."""
        self._is_waived = True

    def _observe(self, cluster: Cluster) -> None:
        """Note the guests' states, and add the resources that the operation has touched since its
        plan to those for which it is responsible."""
        safeguards = self._supervisor.safeguards.vms
        touched = [name for each in safeguards for name in (each.vm, *each.dependents)]
        touched += self._supervisor.edited
        caused = self._supervisor.caused
        self._ledger.scope = widen_scope(self._ledger.scope, cluster, touched, caused)
        self._ledger.take(cluster)
        for migration in cluster.migrations:
            if migration.phase not in (Phase.REQUESTED, Phase.WAITING):
                self._begun[migration.vm] = migration
                self._arrived.discard(migration.vm)
        self._note_lost_targets(cluster)

    def _note_lost_targets(self, cluster: Cluster) -> None:
        """Note the targets that are lost before their VMs have arrived. A migration can fail before
        Pacemaker has noticed that."""
        exclusions = self._supervisor.exclusions
        for name, migration in self._begun.items():
            vm, target = cluster.vm(name), migration.target
            if vm is None or target is None:
                continue
            if vm.nodes == (target,) and cluster.migration(name) is None:
                exclusions.pop(name, None)
                self._arrived.add(name)
            elif name not in self._arrived and is_lost(cluster, target):
                exclusions[name] = Exclusion(name, target, Reason.LOST)

    async def _conclude(self, setbacks: list[Setback]) -> VmferryError:
        """Combine these errors and their causes from the logs into the operation's final error.
        Report further causes as notes."""
        vms = self._ledger.scope.resources
        node = self._backend.cluster.node(self._subject)
        if node is not None and not self._is_interim and any(each.is_past for each in setbacks):
            state = f"{node.name} is {node_state_text(node.state)}"  # Its summary is outdated.
            setbacks.insert(0, Setback(WorkflowFailed(state), {}))
        for text in await self._explain_failures():
            if not any(each.error.quotes(text) for each in setbacks):
                setbacks.append(Setback(WorkflowFailed(text), {}, is_cause=True))
        moves = [] if self._is_interim else self._list_broken_moves()
        setbacks[:0] = self._list_unmentioned_targets(moves, setbacks)
        conclusion = conclude(setbacks, self._backend.cluster, vms)
        for text in conclusion.further_causes:
            self._report(note("", text))
        if not self._is_interim:
            conclusion.error.ending = describe_ending(self._backend.cluster, moves)
        return conclusion.error

    def _list_unmentioned_targets(
        self, moves: Iterable[BrokenMove], setbacks: Collection[Setback]
    ) -> list[Setback]:
        """Say what has happened to the targets of migrations that have failed by themselves. An
        abort names its own cause."""
        exclusions = (move.exclusion for move in moves if not move.was_aborted)
        texts = (describe_exclusion(self._backend.cluster, each) for each in exclusions if each)
        new = (t for t in dict.fromkeys(texts) if not any(s.error.quotes(t) for s in setbacks))
        return [Setback(WorkflowFailed(text), {}) for text in new]

    def _list_broken_moves(self) -> list[BrokenMove]:
        """Return the operation's migrations that have failed, or have not reached their target."""
        ledger, cluster = self._ledger, self._backend.cluster
        self._observe(cluster)
        failed = {each.resource for each in ledger.failures if each.task in _MIGRATION_TASKS}
        targets = {a.resource: a.target for a in self._planned if a.resource == self._subject}
        targets |= {name: migration.target for name, migration in self._begun.items()}
        moves = []
        for name in sorted({*failed, *targets} & {*ledger.scope.resources, self._subject}):
            vm = cluster.vm(name)
            if vm is None:
                continue
            has_arrived = vm.nodes == (targets.get(name),)
            if has_arrived and name not in failed:
                continue
            before = ledger.guests.get(name, vm)
            move = BrokenMove(
                name,
                source=self._begun[name].source if name in self._begun else before.node,
                has_failed=name in failed,
                was_aborted=self._supervisor.was_aborted(name) and not has_arrived,
                was_restarted=ledger.was_restarted(name),
                was_unharmed=ledger.has_run_on(name),
                exclusion=self._supervisor.exclusions.get(name),
                has_crashed=name in self._supervisor.crashed,
            )
            moves.append(move)
        return moves

    async def settle(self) -> None:
        """Wait until Pacemaker's transitions have ended. Raises `WorkflowFailed` after a timeout.
        Later calls return at once, unless a write, such as the end of a hold, has caused more."""
        if self._settled == self._supervisor.caused:
            return
        self._settled = {*self._supervisor.caused}
        await self._supervisor.expectations.wait(self._supervisor.run, for_stops=True)
        idle_limit = TimeLimit(stretch(IDLE_S))
        total_limit = TimeLimit(SETTLED_WITHIN_S)
        doubt = ""

        async def is_settled(cluster: Cluster) -> bool:
            nonlocal doubt
            try:
                pending = await self._find_pending()
            except VmferryError as error:
                doubt = error.text
                return False
            if not pending:
                return True
            are_unrelated = pending <= self._ledger.notes().keys()
            if are_unrelated and not is_busy(cluster):
                return True  # Their recovery may wait for ever, as for a fencing.
            doubt = f"the state of {some_of(sorted(pending))} has not settled"
            if is_busy(cluster) and cluster.stale_pacemaker() is None:
                idle_limit.restart()
            return False

        has_settled = await wait_for_pacemaker(
            self._backend,
            is_settled,
            is_overdue=lambda: idle_limit.is_over() or total_limit.is_over(),
            limits_silence=False,  # It counts as idle time.
        )
        if not has_settled:
            raise WorkflowFailed(
                f"cannot tell whether all guests are still running: {doubt}",
                fix="`vmferry status` shows their state",
            )

    async def _explain_failures(self) -> list[str]:
        """Return the errors behind the actions that have failed meanwhile, from the logs. Our own
        abort needs no explanation."""
        from backends.logs.failures import explain_failures

        unrelated = self._ledger.notes()
        failures = [
            (f, at) for f, at in self._ledger.failures.items() if f.resource not in unrelated
        ]
        aborted = [f.resource for f, _ in failures if self._supervisor.was_aborted(f.resource)]
        errors = await asyncio.gather(
            *(
                explain_failures(self._backend, [failure], cluster, aborted)
                for failure, cluster in failures
            )
        )
        texts = []
        for error in chain.from_iterable(errors):
            if not (error.is_own_abort and self._ledger.has_run_on(error.operation.resource)):
                texts.append(str(error))
        return texts

    async def _find_pending(self) -> set[str]:
        """Return the awaited resources that are busy, or that the scheduler would act on."""
        await self._backend.wait_for_answer(within_s=0)  # one that is only late
        if under_way := self._find_under_way():
            return under_way
        actions = await self._backend.simulate(())
        await self._backend.catch_up()  # it plans nothing for what has begun meanwhile
        planned = (action.resource for action in actions if not action.is_blocked)
        return self._select_awaited(planned) | self._find_under_way()

    def _find_under_way(self) -> set[str]:
        """Return the awaited resources that are busy, migrate, or are down without consent. Raises
        `TimedOut` if Pacemaker does not answer."""
        cluster = self._backend.cluster
        if silence := cluster.stale_pacemaker():
            raise TimedOut(f"Pacemaker is not responding on any node: {silence.reason}")
        self._observe(cluster)
        busy = (*cluster.busy_resources, *(each.vm for each in cluster.migrations))
        return self._select_awaited((*busy, *self._ledger.missing().difference(self._consented)))

    def _select_awaited(self, resources: Iterable[str]) -> set[str]:
        """Select the resources to wait for: those of the plan, and guests that nobody else
        moves."""
        return {
            name
            for name in map(_strip_instance, resources)
            if name in self._expected
            or (name in self._ledger.guests and not self._is_moved_by_another(name))
        }

    def _is_moved_by_another(self, name: str) -> bool:
        """Return whether the VM was already migrating at the start, or has a new constraint."""
        vm = self._backend.cluster.vm(name)
        constraints = set(vm.constraints if vm else ())
        return name in self._migrating_before or not constraints <= {
            *self._ledger.guests[name].constraints
        }

    async def _judge_guests(self) -> dict[str, str]:
        """Describe, by VM, the unconfirmed harm to guests that the operation may have caused.
        Report harm with another cause as a note."""
        ledger = self._ledger
        self._observe(self._backend.cluster)
        if not ledger.surprises(self._consented) and ledger.notes().keys() <= {*self._consented}:
            return {}
        consented = {*self._consented, *self._list_consented_elsewhere()}
        unrelated = [vm for vm in ledger.notes() if vm not in consented]
        unrelated += ledger.list_lost_before()
        if unrelated and ledger.surprises(consented):
            with suppress(VmferryError):  # Without an answer, nothing more is excused.
                for vm, dependents in (await find_dependents(self._backend, unrelated)).items():
                    ledger.excuse_dependents(vm, dependents)
        for vm, text in ledger.notes().items():
            if vm not in consented and not self._is_interim:
                self._report(note(vm, text))
        return ledger.surprises(consented)

    def _list_consented_elsewhere(self) -> Iterator[str]:
        """Yield the VMs whose stop this operator has confirmed for another operation meanwhile."""
        cluster = self._backend.cluster
        closed = self._journal.finished_entries(cluster)
        recent = (intent for intent, lines in closed if lines[-1].at >= self._began)
        for intent in (*self._journal.running(cluster), *recent):
            yield from intent.consented


def _strip_instance(instance: str) -> str:
    """Return the resource's id without the number that the scheduler gives a clone's instance."""
    return instance.partition(":")[0]
