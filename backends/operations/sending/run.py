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
from contextlib import AbstractContextManager, asynccontextmanager, contextmanager, suppress
from functools import partial
from typing import Protocol, TypeVar

from backends.analysis.hosts import find_acting_nodes
from backends.analysis.moves.batches import earlier_stays
from backends.analysis.moves.histories import list_deletions
from backends.analysis.op_history import was_only_probed
from backends.analysis.stops import stopped_guests, why_fenced, why_start_fences
from backends.analysis.surprises import GuestLedger
from backends.backend import Backend
from backends.journal.store import Intent, Journal
from backends.model.change import Hold
from backends.model.cluster import VM, Cluster
from backends.model.commands import history_commands
from backends.model.consent import DEFAULT_TERMS, AcceptedLoss, MigrationTerms
from backends.model.effects import begins_maintenance, meta_changed_by, moved_by, probed_by
from backends.model.errors import (
    CommandFailed,
    NotPermitted,
    Outdated,
    Refused,
    Unreachable,
    WorkflowFailed,
)
from backends.model.meaning import REPEATABLE, Verb
from backends.model.migration import Estimate
from backends.model.plan import Action, ActionKind, Command
from backends.model.record import Record
from backends.model.replace import replace
from backends.model.text import all_of, with_reason
from backends.operations.checks.facts import require_checked, require_live, require_newest_data
from backends.operations.checks.hold_release import Keep, Release, examine_release, list_held
from backends.operations.checks.libvirt_down import why_target_is_fenced
from backends.operations.checks.losses import (
    find_losses,
    is_start_at_home,
    require_accepted,
)
from backends.operations.checks.risks import require_known_risks
from backends.operations.checks.safeguards import (
    Safeguards,
    choose_safeguards,
    derive_safeguards,
    drop_needed,
    forecast_migrations,
)
from backends.operations.checks.side_effects import predict_diverted_starts, predict_side_effects
from backends.operations.outcome import Claim, Outcome, Setback
from backends.operations.progress import ProgressCallback, Stage
from backends.operations.sending.baseline import take_baseline
from backends.operations.sending.heartbeat import SignOfLife
from backends.operations.sending.sender import Sender, read_only_error
from backends.operations.sending.waiter import (
    SHOWN_WITHIN_S,
    expects_migration,
    has_fragile_copy,
    is_fragile,
    require_progress,
)
from backends.operations.states import STUCK_AFTER_S, WAITING, has_no_migration

PROBED_WITHIN_S = 30.0
_ATTEMPTS = 40
"""How often the checks of one write are made, if the cluster keeps changing."""
_RETRIES = 2
_RETRY_AFTER_S = 0.25
"""Short, because a guard has to be in place before its copy ends."""
_T = TypeVar("_T")

Commands = Command | Callable[[Cluster], Iterable[Command]]
"""A function is asked again whenever the cluster has changed. Of several commands, all but the
last have to be edits."""
Check = Callable[[], Awaitable[Sequence[Action] | None]]
"""Raises if the write may not be made in the present state. It may return what Pacemaker will do
after it."""
TakenBack = Callable[[Cluster], Iterable[Record]]


class Supervision(Protocol):
    """What the parts of an operation may ask of the loop that watches its migrations."""

    edited: set[str]
    """The resources that the operation's writes have named."""
    caused: set[Action]
    """What the scheduler has foreseen for those writes."""
    ledger: GuestLedger | None
    """That of the operation's own closing check."""

    @property
    def safeguards(self) -> Safeguards:
        """What the writes within `steering` have given their migrations."""

    @property
    def run(self) -> Run:
        """The run with which it acts, and which has the journal entry of the supervision."""

    def steering(self, run: Run, recalled: Safeguards) -> AbstractContextManager[None]:
        """Steer the migrations of this run. `recalled`: those that an interrupted run began."""

    def add_safeguards(self, safeguards: Safeguards) -> None:
        """Journal the safeguards of the next write, and steer its migrations by them."""

    def observing(self, observer: Callable[[Cluster], None]) -> AbstractContextManager[None]:
        """Call the observer with each cluster state."""

    def watch(self, vms: Iterable[str]) -> None:
        """Supervise the migrations of these VMs too."""

    async def follow(self, run: Run, claim: Claim) -> Outcome:
        """Report a migration's progress, and return its outcome. Raises `WorkflowFailed`."""

    async def wait_for_rescues(self) -> bool:
        """Wait until no VM is being guarded or recovered, and return whether one was."""

    async def recover_blocked(self) -> bool:
        """Recover the protected VMs that are blocked, and return whether any was rescued."""

    def list_setbacks(self) -> list[Setback]:
        """Return the failures of migrations that no outcome has reported."""


class Run(Sender, frozen=True, kw_only=True):
    """One confirmed operation. Its parts get copies, with their own journal entries and consent."""

    turn: asyncio.Lock
    """Lets its parts make their changes one by one, so that they do not outdate each other."""
    supervision: Supervision | None = None
    adopted: frozenset[tuple[str, str]] = frozenset()
    """The keys of the abandoned records that it takes back."""
    bans: Collection[str] = ()
    """The ids of the bans that its plan has known. Its moves remove no other."""
    unchecked: Collection[str] = ()
    """The VMs that may move without an answer about their data."""
    stoppable: Collection[str] = ()
    """The guests that may stop."""
    expected_to_fail: Collection[str] = ()
    """Further VMs whose migration is tried even if it is expected to fail."""
    overcommitted: Collection[str] = ()
    """The VMs whose plan says that the target has too little memory."""
    losses: Collection[AcceptedLoss] = ()
    """The losses of state that the operator has accepted."""
    restarting: Collection[str] = ()
    """The VMs that are stopped by one write, and started again by a later one."""
    terms: MigrationTerms = DEFAULT_TERMS
    forecasts: tuple[Estimate, ...] = ()
    """The plan's measurements, so that a migration gets the tuning that the plan has shown."""

    @property
    def safeguards(self) -> Safeguards:
        """What the writes so far have given their migrations."""
        return self.supervisor.safeguards

    @property
    def supervisor(self) -> Supervision:
        assert self.supervision is not None, "only start_operation() gives a Run a supervisor"
        return self.supervision

    @property
    def records(self) -> list[Record]:
        """The records that this run must revert."""
        return [
            each
            for each in self.cluster.records
            if each.run == self.life.run or (each.is_abandoned and each.key in self.adopted)
        ]

    def allowing(self, stoppable: Collection[str]) -> Run:
        return replace(self, stoppable=stoppable)

    def about(self, vm: str) -> Run:
        return replace(self, subject=vm)

    @contextmanager
    def begin(self, intent: Intent) -> Iterator[Run]:
        """Yield a part with a new journal entry. Raises `BadConfiguration` without a journal."""
        intent = replace(intent, cluster=self.cluster.name, at=time.time(), run=self.life.run)
        intent = replace(intent, losses=tuple(self.losses), terms=self.terms)
        entry = self.journal.create_entry(intent, self.cluster)
        try:
            yield replace(self, entries=(entry,), subject="")
        finally:
            entry.release()

    async def require_permission(self, commands: Sequence[Command]) -> None:
        """Raises `NotPermitted` with what is missing. Reports it if that cannot be found out."""
        if (unknown := await self.backend.require_permission(commands)) is not None:
            self.say(Stage.PREPARING, unknown, is_note=True)

    def has_sent(self, command: Command) -> bool:
        """Return whether this operator has sent such a command since the entry began."""
        notes = (
            note for note in self.journal.notes(self.cluster) if note.at >= self.entry.intent.at
        )
        return any(command.meaning in note.sent for note in notes)

    # Changing

    async def change(
        self,
        commands: Commands,
        stage: Stage,
        *,
        check: Check | None = None,
        taken_back: TakenBack = lambda _: (),
    ) -> tuple[Action, ...]:
        """Wait until nothing migrates, simulate, check guests and data, journal, and send. The
        migrations that follow get their safeguards. A relevant change meanwhile restarts it all.

        `taken_back`: the records that end in the same write, unless their VM migrates again.
        Returns what Pacemaker will do. Raises `Refused` if that harms a guest without consent, and
        what `Writer.send` raises.
        """
        async with self.turn:
            write = partial(self._change, commands, stage, check, taken_back)
            return await self._retry_after_errors(write, commands, stage)

    async def _retry_after_errors(
        self, write: Callable[[], Awaitable[_T]], commands: Commands, stage: Stage
    ) -> _T:
        """Make a write, and again with all its checks if one of Pacemaker's tools returns an error.
        A single error would otherwise cost a guard, or leave a hold or a constraint behind."""
        for _ in range(_RETRIES):
            try:
                return await write()
            except CommandFailed as error:
                if not all(map(_is_repeatable, _list(commands, self.cluster))):
                    raise
                self.say(stage, with_reason("trying again", error.text))
            await asyncio.sleep(_RETRY_AFTER_S)
        return await write()

    async def _change(
        self, commands: Commands, stage: Stage, check: Check | None, taken_back: TakenBack
    ) -> tuple[Action, ...]:
        probed: set[tuple[str, str]] = set()
        for _ in range(_ATTEMPTS):
            await self.wait_for_migrations(Stage.PREPARING if stage is Stage.MOVING else stage)
            async with take_baseline(self.backend) as baseline:
                wanted = _list(commands, self.cluster)
                is_valid = partial(_has_same_nodes, self.cluster, has_no_migration)
                if check is not None:
                    await check()
                actions = await self._simulate(wanted)
                migrating = {each.resource for each in actions if each.kind is ActionKind.MIGRATE}
                spent = [each for each in taken_back(self.cluster) if each.cause not in migrating]
                is_only_reverting = not wanted
                if holds := list_held(each for each in spent if each.cause != each.resource):
                    wanted, actions = await self._add_releases(holds, wanted, actions)
                safeguards = await self._derive_safeguards(wanted, actions)
                guards = await choose_safeguards(self.backend, safeguards, wanted, actions)
                held = _list_held((*wanted, *guards))
                if not is_only_reverting:  # A refusal would leave the holds in place.
                    require_known_risks(self.cluster, safeguards, self.terms, held, self.stoppable)
                if await self._clear_histories(wanted, actions, safeguards, probed):
                    continue
                await self._require_accepted_losses(actions)
                if held:  # a migration would never end then
                    await self.let_migrations_begin(partial(_is_among, held))
                if wanted:
                    await self.backend.catch_up()  # a migration begins without a new epoch
                spent = drop_needed(self.cluster, spent, actions)
                self._supervise(wanted, actions, safeguards)
                if await self._commit(
                    baseline, is_valid, wanted, guards, self.safeguards, spent, stage
                ):
                    return actions
        raise _restless()

    async def _derive_safeguards(
        self, wanted: Sequence[Command], actions: Sequence[Action]
    ) -> Safeguards:
        """Return the safeguards for the migrations of a write, also those that no plan foresaw."""
        known = (*self.forecasts, *self.safeguards.forecasts)
        forecasts = await forecast_migrations(
            self.backend, self.journal, actions, self.terms, known
        )
        moved = self.safeguards.moved | moved_by(wanted)
        return await derive_safeguards(self.backend, self.terms, forecasts, moved)

    def _supervise(
        self, wanted: Sequence[Command], actions: Sequence[Action], safeguards: Safeguards
    ) -> None:
        """Hand the migrations of a write to the supervisor, before they can begin."""
        self.supervisor.edited.update(name for each in wanted for name in each.meaning.resources)
        self.supervisor.caused.update(actions)
        if safeguards.vms:
            self.supervisor.add_safeguards(safeguards)
        if vms := [each.resource for each in actions if each.kind is ActionKind.MIGRATE]:
            self.supervisor.watch(vms)

    async def _add_releases(
        self, holds: Sequence[Hold], wanted: list[Command], actions: tuple[Action, ...]
    ) -> tuple[list[Command], tuple[Action, ...]]:
        """Add the end of all holds, or else of each that may end. The others keep their records."""
        with suppress(Refused):
            actions = await self.require_release(holds, edits=wanted)
            return [*(hold.end for hold in holds), *wanted], actions
        for each in holds if holds[1:] else ():
            wanted, actions = await self._add_releases([each], wanted, actions)
        return wanted, actions

    async def require_release(
        self, holds: Sequence[Hold], *, source: str | None = None, edits: Sequence[Command] = ()
    ) -> tuple[Action, ...]:
        """Return what Pacemaker does when these holds end. Raises `Refused` if they may not."""
        release = Release(holds, self.stoppable, self.unchecked, source=source, edits=edits)
        if isinstance(verdict := await examine_release(self.backend, release), Keep):
            raise Refused(f"Pacemaker would {verdict.why}")
        return verdict.actions

    async def during_copy(
        self,
        commands: Commands,
        stage: Stage,
        *,
        check: Check | None = None,
        taken_back: TakenBack = lambda _: (),
    ) -> None:
        """Journal and send at once. Only for what cannot wait: a hold, the end of one that keeps
        a guest down, and a shutdown with a deadline. Raises what `Writer.send` raises."""
        write = partial(self._rescue, commands, stage, check, taken_back, is_urgent=True)
        await self._retry_after_errors(write, commands, stage)

    async def after_copy(
        self, commands: Commands, stage: Stage, *, check: Check | None = None
    ) -> None:
        """Send a later step of a rescue, which simulates it itself. Wait only for the
        copies that a change would turn into a restart. The migrations that `check` foresees get
        their safeguards. Raises what `Writer.send` raises."""
        write = partial(self._rescue, commands, stage, check, lambda _: (), is_urgent=False)
        await self._retry_after_errors(write, commands, stage)

    async def _rescue(
        self,
        commands: Commands,
        stage: Stage,
        check: Check | None,
        taken_back: TakenBack,
        *,
        is_urgent: bool,
    ) -> None:
        def may_write(cluster: Cluster) -> bool:
            return is_urgent or not has_fragile_copy(cluster)

        for _ in range(_ATTEMPTS):
            if not may_write(self.cluster):
                self.say(stage, WAITING)
                await self.until(may_write)
            async with take_baseline(self.backend) as baseline:
                wanted = _list(commands, self.cluster)
                is_valid = partial(_has_same_nodes, self.cluster, may_write)
                actions = (await check() if check is not None else None) or ()
                safeguards = await self._derive_safeguards(wanted, actions)
                guards = await choose_safeguards(self.backend, safeguards, wanted, actions)
                if wanted and not is_urgent:
                    await self.let_migrations_begin(partial(is_fragile, self.cluster))
                    await self.backend.refresh()
                self._supervise(wanted, actions, safeguards)
                spent = [*taken_back(self.cluster)]
                if await self._commit(
                    baseline, is_valid, wanted, guards, self.safeguards, spent, stage
                ):
                    return
        raise _restless()

    async def on_node(self, command: Command, stage: Stage) -> None:
        """Journal and send a command for one node, which changes no configuration: to libvirt, for
        instance. Raises what `Writer.send` raises."""
        if command.node is None:
            raise ValueError(f"`{command}` is for Pacemaker")
        await self._send(command, stage)

    async def _simulate(self, commands: Sequence[Command]) -> tuple[Action, ...]:
        if not commands:
            return ()
        holds = {hold.end: hold for hold in list_held(self.cluster.records)}
        if all(each in holds for each in commands):
            return await self.require_release([holds[each] for each in commands])
        actions = await predict_side_effects(self.backend, commands, at_once=True)
        stopped = stopped_guests(self.cluster, actions)
        if names := ", ".join(vm for vm in stopped if vm not in self.stoppable):
            raise Refused(f"Pacemaker would immediately stop {names}, which you did not confirm")
        diverted = await predict_diverted_starts(self.backend, commands)
        caused = (*actions, *diverted)
        await self.backend.wait_for_libvirt(find_acting_nodes(self.cluster, caused))
        if why := why_fenced(self.cluster, stopped) or why_start_fences(self.cluster, caused):
            raise Refused(why, fix="get libvirt to work there first")
        if why := why_target_is_fenced(self.cluster, actions, stopped):
            raise Refused(why)
        stoppable = [*self.stoppable, *(each.resource for each in diverted)]
        await self.allowing(stoppable).require_live(caused)
        return actions

    async def _require_accepted_losses(self, actions: Sequence[Action]) -> None:
        """Ask the nodes what guests would lose by these actions now. Raises `Refused` if that is
        more than the operator has accepted, or if one is stopped for a start that cannot work."""
        # The stop has already lost whatever such a start lacks. A refusal would only keep it down.
        judged = [each for each in actions if not is_start_at_home(self.cluster, each)]
        stopped = stopped_guests(self.cluster, actions)
        losses = await find_losses(self.backend, stopped, judged, restarting=self.restarting)
        if losses.refusal is not None:
            raise Refused(losses.refusal)
        require_accepted(losses.known, self.losses)
        if not {*stopped} <= {*self.unchecked}:
            require_checked(losses.not_checked)
        for doubt in losses.not_checked:
            self.say(Stage.PREPARING, f"not checked: {doubt}", is_note=True)

    async def require_live(self, actions: Sequence[Action]) -> None:
        """Raises `Refused` if a move or a start among these would lose data, or if a move would
        fail without consent."""
        await require_newest_data(
            self.backend, (each for each in actions if each.resource not in self.unchecked)
        )
        targets = {
            action.resource: action.target
            for action in actions
            if action.target and action.source not in (None, action.target)
        }
        await require_live(
            self.backend,
            targets,
            self.report,
            {*self.stoppable, *self.expected_to_fail},
            does_not_fit=self.overcommitted,
            unchecked=self.unchecked,
        )

    async def _clear_histories(
        self,
        wanted: Sequence[Command],
        actions: Sequence[Action],
        safeguards: Safeguards,
        probed: set[tuple[str, str]],
    ) -> bool:
        """Clear the histories that endanger these migrations, and add their VMs and nodes to
        `probed`. Return whether there were any."""
        unprobed = [each for each in safeguards.list_probes(actions) if each not in probed]
        stays = [*earlier_stays(self.cluster, actions)] or unprobed
        is_paced = any(each.meaning.verb is Verb.SERIALIZE for each in wanted)
        if stays:
            with suppress(Outdated):
                await self._refresh_stays([*dict.fromkeys(stays)], at_once=is_paced)
                probed.update(stays)
        return bool(stays)

    async def _refresh_stays(self, stays: Sequence[tuple[str, str]], *, at_once: bool) -> None:
        """Clear the history of each VM on its node. See `commands.clear_node_history`."""
        refreshes = [history_commands.clear_node_history(vm, node) for vm, node in stays]
        while True:
            await self.wait_for_migrations()
            if predicted := await predict_side_effects(self.backend, refreshes):
                which = all_of(f"{vm} on {node}" for vm, node in stays)
                effects = " and ".join(map(str, predicted))
                raise Refused(f"clearing the old history of {which} would also {effects}")
            if has_no_migration(self.cluster):
                break
        for deletion in list_deletions(self.cluster, stays) if at_once else ():
            # If sudo or an ACL forbids it, the refreshes do the same.
            with suppress(NotPermitted, CommandFailed, WorkflowFailed):
                await self._use_tool(deletion, Stage.PREPARING)
                deleted = [each for each in stays if each in probed_by([deletion])]
                await self._wait_for_probes(deleted)
                stays = [each for each in stays if each not in deleted]
        for vm, node in stays:
            if self.cluster.migrations:
                raise Outdated("a migration has begun meanwhile")
            await self.about(vm)._use_tool(
                history_commands.clear_node_history(vm, node), Stage.PREPARING
            )
        await self._wait_for_probes(stays)

    async def _wait_for_probes(self, stays: Iterable[tuple[str, str]]) -> None:
        for vm, node in stays:
            what = f"Pacemaker to clear the history of {vm} on {node}"
            is_cleared = partial(_is_forgotten, self.backend, node)
            await self.until_vm(vm, is_cleared, what, within_s=PROBED_WITHIN_S, idle=True)

    # Waiting

    async def wait_for_migrations(self, stage: Stage = Stage.PREPARING) -> None:
        """Wait until a fresh state shows no migration, which a change would endanger.
        Raises `Unreachable` if Pacemaker does not answer; `Refused` if one would never end."""
        while True:
            if self.cluster.migrations:
                self.say(stage, WAITING)
                while not await self.until(has_no_migration, within_s=STUCK_AFTER_S, idle=True):
                    require_progress(self.cluster)
            if silence := (await self.backend.wait_for_answer()).stale_pacemaker():
                raise Unreachable(f"Pacemaker does not answer on any node: {silence.reason}")
            await self.backend.catch_up()
            if expects_migration(self.cluster, self.life.run):
                await self.until(
                    lambda now: not expects_migration(now, self.life.run),
                    within_s=SHOWN_WITHIN_S,
                    idle=True,
                )
            if has_no_migration(self.cluster):
                return


@asynccontextmanager
async def start_run(
    backend: Backend, journal: Journal, report: ProgressCallback, earlier: str | None = None
) -> AsyncIterator[Run]:
    """`earlier`: the id of an operation that goes on. Raises `Refused` if vmferry is read-only."""
    if backend.writer is None:
        raise read_only_error()
    async with SignOfLife(backend, earlier) as life:
        yield Run(backend, journal, report, life, turn=asyncio.Lock())


def _list(commands: Commands, cluster: Cluster) -> list[Command]:
    return [commands] if isinstance(commands, Command) else [*commands(cluster)]


def _is_repeatable(command: Command) -> bool:
    return command.edit is not None or command.meaning.verb in REPEATABLE


def _has_same_nodes(checked: Cluster, condition: Callable[[Cluster], bool], now: Cluster) -> bool:
    """Return whether the condition holds, and no node has left or joined since the checks began.
    That changes no epoch, so the conditional write would not notice it."""
    before, after = ([(n.state, n.shutting_down) for n in each.nodes] for each in (checked, now))
    return before == after and condition(now)


def _is_forgotten(backend: Backend, node: str, vm: VM) -> bool:
    """Whether the old history on the node is gone and the VM was probed there again. On a node
    where Pacemaker never probes, an empty history is enough."""
    probes = backend.cluster.startup_probes is True and node not in vm.settings.unprobed_nodes
    return was_only_probed(vm, node) if probes else not any(op.node == node for op in vm.history)


def _list_held(commands: Iterable[Command]) -> set[str]:
    return {*meta_changed_by(filter(begins_maintenance, commands))}


def _is_among(vms: Collection[str], vm: str, _target: str | None) -> bool:
    return vm in vms


def _restless() -> Refused:
    return Refused(
        f"the configuration keeps changing: {_ATTEMPTS} attempts to write it came too late",
        fix="find out what keeps changing it: `vmferry watch`",
    )
