"""The one way by which operations change a cluster, and wait for it."""

from __future__ import annotations

import asyncio
import time
from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Collection,
    Iterable,
    Iterator,
    Sequence,
)
from contextlib import AbstractContextManager, asynccontextmanager, contextmanager
from functools import partial
from typing import Protocol

from backends.analysis.moves.exclusions import Exclusion
from backends.analysis.surprises import GuestLedger
from backends.backend import Backend
from backends.journal.store import Intent, Journal
from backends.model.cluster import Cluster
from backends.model.commands import edit_marks
from backends.model.consent import DEFAULT_TERMS, MigrationTerms
from backends.model.effects import begins_maintenance, meta_changed_by, moved_by
from backends.model.errors import CommandFailed, Refused
from backends.model.meaning import REPEATABLE
from backends.model.migration import Estimate
from backends.model.plan import Action, ActionKind, Command
from backends.model.record import Record
from backends.model.replace import replace
from backends.model.text import with_reason
from backends.operations.checks.ends import confirm_streams
from backends.operations.checks.hold_release import list_held
from backends.operations.checks.migration_risks import require_known_risks
from backends.operations.checks.removals import list_harmless_removals
from backends.operations.checks.restarts import drop_unfinished
from backends.operations.checks.safeguards import (
    Safeguards,
    choose_safeguards,
    derive_safeguards,
    drop_needed,
    forecast_migrations,
)
from backends.operations.outcome import Claim, Outcome, Setback
from backends.operations.progress import ProgressCallback, Stage
from backends.operations.sending.baseline import take_baseline
from backends.operations.sending.consent import ConsentChecker
from backends.operations.sending.expectations import Expectations
from backends.operations.sending.heartbeat import SignOfLife
from backends.operations.sending.old_histories import HistoryCleaner
from backends.operations.sending.sender import Write, read_only_error
from backends.operations.sending.waiter import has_fragile_copy, is_fragile
from backends.operations.states import WAITING, has_no_migration

_ATTEMPTS = 40
"""How often the checks of one write are made, if the cluster keeps changing."""
_RETRIES = 2
"""How often a write is repeated after an error of one of Pacemaker's tools."""
_RETRY_AFTER_S = 0.25
"""Short, because a guard has to be in place before its copy ends."""

Commands = Command | Callable[[Cluster], Iterable[Command]]
"""A function is asked again whenever the cluster has changed. Of several commands, all but the
last have to be edits."""
Check = Callable[[], Awaitable[Sequence[Action] | None]]
"""Raises if the write may not be made in the present state. It may return what Pacemaker will do
after it."""
TakenBack = Callable[[Cluster], Iterable[Record]]
"""Selects the records that a write reverts."""


class Supervision(Protocol):
    """What the parts of an operation may ask of the loop that watches its migrations."""

    edited: set[str]
    """The resources that the operation's writes have named."""
    caused: set[Action]
    """What the scheduler has foreseen for those writes."""
    expectations: Expectations
    """What it has foreseen, and is still to come."""
    exclusions: dict[str, Exclusion]
    """By VM, what has happened to the target of its migration."""
    crashed: set[str]
    """The VMs whose QEMU has crashed when the connections of its migration were closed."""
    probed: set[str]
    """The VMs that a cleanup or a refresh holds. Unlike a guard, such a hold may end early."""
    ledger: GuestLedger | None
    """That of the operation's own closing check."""

    @property
    def safeguards(self) -> Safeguards:
        """The temporary settings, such as `on-fail=block`, of this run's migrations so far."""

    @property
    def run(self) -> Run:
        """The `Run` through which the supervisor journals and sends its own commands."""

    def steering(self, run: Run, recalled: Safeguards) -> AbstractContextManager[None]:
        """Supervise only this run's migrations within the context. `recalled`: the temporary
        migration settings that it had made before an interruption."""

    def add_safeguards(self, safeguards: Safeguards) -> None:
        """Remember and journal which VMs are about to get `on-fail=block`, and their downtime
        limits."""

    def observing(self, observer: Callable[[Cluster], None]) -> AbstractContextManager[None]:
        """Call the observer with each cluster state."""

    def watch(self, vms: Iterable[str], part: Run | None = None) -> None:
        """Supervise the migrations of these VMs too. `part`: the run whose journal entry gets the
        commands for them, if the supervision has none."""

    async def follow(self, run: Run, claim: Claim) -> Outcome:
        """Report a migration's progress, and return its outcome. Raises `WorkflowFailed`."""

    async def wait_for_rescues(self) -> bool:
        """Wait for running aborts, recoveries and arrival checks. Return whether any was a rescue,
        which puts a VM into maintenance mode."""

    async def recover_blocked(self) -> bool:
        """Recover this operation's VMs that are blocked by a failed migration. Return whether any
        VM was rescued meanwhile."""

    def list_setbacks(self, ignored: Collection[str] = ()) -> list[Setback]:
        """Return the migration failures that `follow` has not returned to a caller, except those of
        the `ignored` VMs."""

    def was_aborted(self, name: str) -> bool:
        """Return whether this operator's vmferry has aborted the VM's latest migration."""

    def forget_abort(self, vm: str) -> None:
        """Leave this VM's failed migration out of the result, since its move is repeated."""

    def revise_forecasts(
        self, revise: Callable[[Estimate], Estimate], planned: Iterable[Estimate] = ()
    ) -> None:
        """Change the forecasts to which later writes are tuned. `planned`: those of the plan."""


class Run(ConsentChecker, frozen=True, kw_only=True):
    """One confirmed operation. Its parts get copies, with their own journal entries and consent."""

    write_lock: asyncio.Lock
    """Lets its parts make their changes one by one, so that they do not outdate each other."""
    supervision: Supervision | None = None
    """Set by `start_operation`. Read it through `supervisor`."""
    adopted: frozenset[tuple[str, str]] = frozenset()
    """The keys of the abandoned records that it takes back."""
    constraints: Collection[str] = ()
    """The ids of the bans and preferences that its plan has known. Its moves remove no other."""
    terms: MigrationTerms = DEFAULT_TERMS
    """The migration policy and the risks that the operator has confirmed."""
    forecasts: tuple[Estimate, ...] = ()
    """The plan's measurements, so that a migration gets the tuning that the plan has shown."""
    is_on_board: bool = False
    """Whether its result names the board's keys, in place of commands."""

    @property
    def safeguards(self) -> Safeguards:
        """The temporary settings, such as `on-fail=block`, of this run's migrations so far."""
        return self.supervisor.safeguards

    @property
    def supervisor(self) -> Supervision:
        """The loop that watches the migrations of this operation."""
        assert self.supervision is not None, "only start_operation() gives a Run a supervisor"
        return self.supervision

    @property
    def records(self) -> list[Record]:
        """The CIB records of the temporary settings that this run must revert."""
        return [
            each
            for each in self.cluster.records
            if each.run == self.life.run or (each.is_abandoned and each.key in self.adopted)
        ]

    def about(self, vm: str) -> Run:
        """Return a copy of this run whose progress reports name this VM."""
        return replace(self, subject=vm)

    @contextmanager
    def begin(self, intent: Intent) -> Iterator[Run]:
        """Open a journal entry, and yield a copy of this run that writes to it. Raises
        `BadConfiguration` without a journal."""
        intent = replace(intent, cluster=self.cluster.name, at=time.time(), run=self.life.run)
        intent = replace(intent, losses=tuple(self.losses), terms=self.terms)
        entry = self.journal.create_entry(intent, self.cluster)
        try:
            yield replace(self, entries=(entry,), subject="")
        finally:
            entry.release()

    async def require_permission(self, commands: Sequence[Command]) -> None:
        """Raise `NotPermitted` unless this login may send the commands. If that cannot be found
        out, tell the operator and go on."""
        if (unknown := await self.backend.require_permission(commands)) is not None:
            self.say(Stage.PREPARING, unknown, is_note=True)

    def has_sent(self, command: Command) -> bool:
        """Return whether this operator has sent such a command since the entry began."""
        for note in self.journal.notes(self.cluster):
            if note.at >= self.entry.intent.at and command.meaning in note.sent:
                return True
        return False

    async def change(
        self, commands: Commands, stage: Stage, *, check: Check | None = None
    ) -> tuple[Action, ...]:
        """Change the cluster safely: wait until nothing migrates, simulate, check guests and data,
        journal, and send. Begin again if the cluster changes in a relevant way meanwhile.

        Resulting migrations get their temporary settings, such as `on-fail=block`. Returns what
        Pacemaker will do, once that no longer depends on attributes that agents have yet to set.
        Raises `Refused` if it harms a guest without consent, and what `Writer.send` raises.
        """
        async with self.write_lock:
            write = partial(self._write_change, commands, stage, check, lambda _: ())
            return await self._retry_after_errors(write, commands, stage)

    async def revert(
        self, records: TakenBack, edits: Commands = lambda _: (), *, check: Check | None = None
    ) -> tuple[Action, ...]:
        """End these records, with their settings and constraints, in one `change`. Those of a VM
        that migrates again stay.

        `edits`: what the plan has shown for this write, which may move a VM. Any other constraint
        ends only if that has no effect. Otherwise it stays, and so does its record.
        """
        async with self.write_lock:
            write = partial(self._write_change, edits, Stage.CLEARING, check, records)
            return await self._retry_after_errors(write, edits, Stage.CLEARING)

    async def _retry_after_errors[T](
        self, write: Callable[[], Awaitable[T]], commands: Commands, stage: Stage
    ) -> T:
        """Call `write`, and retry if a Pacemaker tool fails and the commands are safe to repeat."""
        for _ in range(_RETRIES):
            try:
                return await write()
            except CommandFailed as error:
                if not all(map(_is_repeatable, _resolve_commands(commands, self.cluster))):
                    raise
                self.say(stage, with_reason("trying again", error.text))
            await asyncio.sleep(_RETRY_AFTER_S)
        return await write()

    async def _write_change(
        self, commands: Commands, stage: Stage, check: Check | None, taken_back: TakenBack
    ) -> tuple[Action, ...]:
        """Check and write a change. Begin again whenever the cluster has outdated the checks."""
        histories = HistoryCleaner(self, self._send_preparation)
        waiting_stage = Stage.PREPARING if stage is Stage.MOVING else stage
        for attempt in range(_ATTEMPTS):
            await self.wait_for_migrations(waiting_stage)
            async with take_baseline(self.backend) as baseline:
                wanted = _resolve_commands(commands, self.cluster)
                is_only_reverting = not wanted
                is_valid = partial(_may_still_write, self.cluster, has_no_migration)

                # Find out what Pacemaker will do.
                if check is not None:
                    await check()
                wanted, actions = await self._simulate_and_check(wanted)
                migrating = set(_list_migrating(actions))
                reverted = [r for r in taken_back(self.cluster) if r.cause not in migrating]
                reverted = await drop_unfinished(self.backend, reverted, wanted)
                holds = list_held(each for each in reverted if each.cause != each.resource)
                if holds:
                    wanted, actions = await self._add_releases(holds, wanted, actions)
                removals = await list_harmless_removals(self.backend, reverted, wanted)
                wanted = [*wanted, *edit_marks.together("revert", removals)]

                # Make that safe for the guests, or refuse it.
                safeguards = await self._derive_safeguards(wanted, actions)
                safeguard_edits = await choose_safeguards(self.backend, safeguards, wanted, actions)
                held = _find_newly_held((*wanted, *safeguard_edits))
                if not is_only_reverting:  # A refusal would leave the holds in place.
                    require_known_risks(self.cluster, safeguards, self.terms, held, self.stoppable)
                if await histories.clear_dangerous(wanted, actions, safeguards):
                    continue  # The probes have changed the state that was simulated.
                await self._require_accepted_losses(actions)

                # Let the state show any migration that has begun during the checks.
                if held:  # The migration of a held VM would never end.
                    await self.let_migrations_begin(partial(_is_among, held))
                if reverted and attempt > 0:  # A colleague's change may send these VMs on.
                    await self.let_migrations_begin(partial(_is_among, {r.cause for r in reverted}))
                if wanted:
                    await self.backend.catch_up()  # A migration begins without a new epoch.

                reverted = drop_needed(self.cluster, reverted, actions)
                self._hand_to_supervisor(wanted, actions, safeguards)
                write = Write(wanted, safeguard_edits, self.safeguards, reverted, stage)
                before = self.cluster
                if not await self._commit(write, baseline, is_valid):
                    continue
            await self.supervisor.expectations.follow(self, before, actions)
            return actions
        raise _make_contention_error()

    async def _send_preparation(self, command: Command, vm: str | None) -> None:
        """Send a command that prepares a write. `vm`: whom its report names, if it is one VM."""
        run = self if vm is None else self.about(vm)
        await run._send_tool_command(command, Stage.PREPARING)

    async def _derive_safeguards(
        self, wanted: Sequence[Command], actions: Sequence[Action]
    ) -> Safeguards:
        """Work out the temporary settings, such as `on-fail=block`, for each migration among these
        actions, planned or not."""
        known = (*self.forecasts, *self.safeguards.forecasts)
        forecasts = await forecast_migrations(
            self.backend, self.journal, actions, self.terms, known
        )
        forecasts = await confirm_streams(self.backend, forecasts)
        moved = self.safeguards.moved | moved_by(wanted)
        return await derive_safeguards(self.backend, self.terms, forecasts, moved)

    def _hand_to_supervisor(
        self, wanted: Sequence[Command], actions: Sequence[Action], safeguards: Safeguards
    ) -> None:
        """Hand the migrations of a write to the supervisor, before they can begin."""
        self.supervisor.edited.update(name for each in wanted for name in each.meaning.resources)
        self.supervisor.caused.update(actions)
        if safeguards.vms:
            self.supervisor.add_safeguards(safeguards)
        if vms := _list_migrating(actions):
            self.supervisor.watch(vms)

    async def during_copy(
        self,
        commands: Commands,
        stage: Stage,
        *,
        check: Check | None = None,
        taken_back: TakenBack = lambda _: (),
    ) -> None:
        """Journal and send commands at once, even while VMs migrate, after only the caller's
        `check`.

        Only for what cannot wait: setting maintenance mode, ending one that keeps a guest down, and
        a shutdown with a deadline. Raises what `Writer.send` raises.
        """
        write = partial(self._write_rescue_step, commands, stage, check, taken_back, is_urgent=True)
        await self._retry_after_errors(write, commands, stage)

    async def after_copy(
        self, commands: Commands, stage: Stage, *, check: Check | None = None
    ) -> None:
        """Journal and send commands once no migration runs that a CIB change would turn into a
        restart. The caller must check their effects, as in `check`.

        Migrations that `check` returns get their temporary settings, such as `on-fail=block`.
        Raises what `Writer.send` raises.
        """
        write = partial(
            self._write_rescue_step, commands, stage, check, lambda _: (), is_urgent=False
        )
        await self._retry_after_errors(write, commands, stage)

    async def _write_rescue_step(
        self,
        commands: Commands,
        stage: Stage,
        check: Check | None,
        taken_back: TakenBack,
        *,
        is_urgent: bool,
    ) -> None:
        """Write after only the caller's check. Unless the step is urgent, first wait for the
        migrations that a write would turn into a restart."""

        def may_write(cluster: Cluster) -> bool:
            return is_urgent or not has_fragile_copy(cluster)

        for _ in range(_ATTEMPTS):
            if not may_write(self.cluster):
                self.say(stage, WAITING)
                await self.until(may_write)
            async with take_baseline(self.backend) as baseline:
                wanted = _resolve_commands(commands, self.cluster)
                is_valid = partial(_may_still_write, self.cluster, may_write)
                actions: Sequence[Action] = ()
                if check is not None:
                    actions = await check() or ()
                safeguards = await self._derive_safeguards(wanted, actions)
                safeguard_edits = await choose_safeguards(self.backend, safeguards, wanted, actions)
                if wanted and not is_urgent:
                    await self.let_migrations_begin(partial(is_fragile, self.cluster))
                    await self.backend.refresh()
                self._hand_to_supervisor(wanted, actions, safeguards)
                reverted = list(taken_back(self.cluster))
                write = Write(wanted, safeguard_edits, self.safeguards, reverted, stage)
                if await self._commit(write, baseline, is_valid):
                    return
        raise _make_contention_error()

    async def on_node(self, command: Command, stage: Stage) -> None:
        """Journal and send a command for one node, which changes no configuration: to libvirt, for
        instance. Raises what `Writer.send` raises."""
        if command.node is None:
            raise ValueError(f"`{command}` is for Pacemaker")
        await self._send(command, stage)


@asynccontextmanager
async def start_run(
    backend: Backend, journal: Journal, report: ProgressCallback, earlier: str | None = None
) -> AsyncIterator[Run]:
    """Yield a `Run` that has a heartbeat, but no supervisor yet.

    `earlier`: the id of the operation that it resumes. Raises `Refused` if vmferry is read-only.
    """
    if backend.writer is None:
        raise read_only_error()
    async with SignOfLife(backend, earlier) as life:
        yield Run(backend, journal, report, life, write_lock=asyncio.Lock())


def _resolve_commands(commands: Commands, cluster: Cluster) -> list[Command]:
    """Return the commands to send in this cluster state."""
    return [commands] if isinstance(commands, Command) else [*commands(cluster)]


def _list_migrating(actions: Iterable[Action]) -> list[str]:
    """Return the resources that these actions migrate live."""
    return [each.resource for each in actions if each.kind is ActionKind.MIGRATE]


def _is_repeatable(command: Command) -> bool:
    """Return whether it is harmless to send this command twice."""
    return command.edit is not None or command.meaning.verb in REPEATABLE


def _may_still_write(checked: Cluster, condition: Callable[[Cluster], bool], now: Cluster) -> bool:
    """Return whether the condition holds, no node has left or joined since the checks began, and
    no VM has failed. That changes no epoch, so the conditional write would not notice it."""
    before = [(node.state, node.shutting_down) for node in checked.nodes]
    after = [(node.state, node.shutting_down) for node in now.nodes]
    has_failed = {vm.id for vm in now.vms if vm.failed} - {vm.id for vm in checked.vms if vm.failed}
    return before == after and not has_failed and condition(now)


def _find_newly_held(commands: Iterable[Command]) -> set[str]:
    """Return the resources that these commands put into maintenance mode."""
    return {*meta_changed_by(filter(begins_maintenance, commands))}


def _is_among(vms: Collection[str], vm: str, _target: str | None) -> bool:
    """Return whether a migration is that of one of `vms`, whatever its target."""
    return vm in vms


def _make_contention_error() -> Refused:
    """Return the refusal of a write that other changes have overtaken at every attempt."""
    return Refused(
        f"the configuration keeps changing: {_ATTEMPTS} attempts to write it came too late",
        fix="run `vmferry watch` to find out what keeps changing it",
    )
