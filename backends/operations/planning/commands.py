"""The exact commands of a plan: its edits as the writes that `Run` will make of them. Pure.

Each can be run as it is. A patch names the epoch that the commands before it lead to, and its
records have RUN and TIME for the id and the time of the operation.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from itertools import groupby, starmap

from msgspec import Struct

from backends.analysis.constraints import clearing_recorded
from backends.model.cluster import Cluster
from backends.model.commands import history_commands
from backends.model.effects import probed_by
from backends.model.meaning import CONFIGURATION_CHANGES, OPERATION_CHANGES, Verb
from backends.model.plan import Action, ActionKind, Command
from backends.model.record import Record
from backends.model.replace import replace
from backends.operations.checks.companions import list_serialize_orders
from backends.operations.checks.safeguards import (
    Safeguards,
    list_holds,
    list_overrides,
    list_releases,
)
from backends.operations.sending.marks import new_owner
from backends.pacemaker.cib.editor import Editor

_RUN = "RUN"
_PLACING = (Verb.BAN, Verb.MOVE, Verb.SET_CONSTRAINT)


class Writes(Struct, frozen=True):
    commands: tuple[Command, ...]
    held: tuple[str, ...] = ()
    """The resources that they put into maintenance mode for the sake of a VM."""


def list_writes(
    cib: bytes,
    cluster: Cluster,
    drafted: Sequence[Command],
    actions: Sequence[Action],
    safeguards: Safeguards,
    adopted: Collection[tuple[str, str]],
    *,
    evacuates: str | None = None,
) -> Writes:
    """Return the exact commands that `Run` will send. `drafted`: the operation's own commands.
    Raises `BadAnswer`."""
    owner = replace(new_owner(_RUN, "TIME"), evacuates=evacuates)
    editor = Editor(cib, owner, cluster.taken_at)
    probes = starmap(history_commands.clear_node_history, safeguards.list_probes(actions))
    missing_probes = [probe for probe in probes if probe not in drafted]
    dry_run = _DryRun(editor, cluster, drafted, actions, safeguards, adopted)
    for step in _group_into_steps(drafted):
        dry_run.add_step(step)
    dry_run.revert_remaining_records()
    sweep = editor.remove_expired() if drafted and cluster.records else None
    commands = (*missing_probes, *dry_run.commands, *filter(None, [sweep]))
    return Writes(commands, tuple(sorted(dry_run.held)))


class _DryRun:
    """Applies a draft's steps to a copy of the CIB, and collects the commands that this takes."""

    def __init__(
        self,
        editor: Editor,
        cluster: Cluster,
        drafted: Sequence[Command],
        actions: Sequence[Action],
        safeguards: Safeguards,
        adopted: Collection[tuple[str, str]],
    ) -> None:
        self.commands: list[Command] = []
        self.held: set[str] = set()
        self._editor = editor
        self._cluster = cluster
        self._safeguards = safeguards
        self._adopted = adopted
        moved = {vm for command in drafted for vm in _list_moved(command)}
        migrating = [action.resource for action in actions if action.kind is ActionKind.MIGRATE]
        self._trips = Counter(migrating)
        """How often each VM migrates."""
        self._unguarded = [vm for vm in migrating if vm not in moved]
        """The VMs that migrate without a move of their own, and have no safeguards yet."""
        self._affected = {action.primitive for action in actions if action.resource not in moved}
        """The resources on which the scheduler acts without a move of their own."""
        self._placed_later: set[str] = set()
        """The VMs that a later ban or preference moves. They get their safeguards only then."""
        for command in drafted:
            if not command.edit and command.meaning.verb in _PLACING:
                self._placed_later.update(command.meaning.resources)

    def add_step(self, step: Sequence[Command]) -> None:
        """Add the edits that share one write, or a single command that is no edit."""
        moving = _list_moved(step[0])
        cleared = [vm for command in step for vm in _list_cleared(command)]
        if moving:
            self._add_move(step, moving)
        elif cleared:
            self._add_clear(step, cleared)
        elif step[0].edit is not None:
            self._write(step)
        else:
            self._add_plain_command(step[0])

    def revert_remaining_records(self) -> None:
        """Add the last write, which reverts every temporary setting that is left, and the
        constraints of abandoned operations."""
        records = self._list_own_records()
        abandoned = (each for each in records if each.run != _RUN)
        self._write(clearing_recorded(self._cluster, abandoned), reverted=records)

    def _add_move(self, step: Sequence[Command], moving: Sequence[str]) -> None:
        """Add the CIB patch with a move's location constraints and temporary migration settings,
        after one that reverts what earlier moves have set on dependent resources."""
        on_others = [each for each in self._list_own_records() if each.cause != each.resource]
        self._write((), reverted=on_others)
        self._write((*step, *self._list_guards((*moving, *self._unguarded))))
        self._unguarded = []

    def _add_clear(self, step: Sequence[Command], cleared: Sequence[str]) -> None:
        """Add the CIB patch that removes these VMs' move constraints and reverts their temporary
        migration settings."""
        names = {*cleared, *(vm.id for vm in self._cluster.vms if vm.group in cleared)}
        records = [record for record in self._list_own_records() if record.cause in names]
        # A VM that migrates again still needs its safeguards, and so does one that is guarded.
        guarded = {r.resource for r in records if r.maintenance and r.cause == r.resource}
        spent = [r for r in records if self._trips[r.cause] < 2 and r.cause not in guarded]
        self._write((*step, *self._list_guards(self._unguarded)), reverted=spent)
        self._unguarded = []

    def _add_plain_command(self, command: Command) -> None:
        """Add a command that is not part of a CIB patch, preceded by a patch with the temporary
        migration settings of the VMs that it may move."""
        may_move_vms = command.node is None and not probed_by([command])
        if may_move_vms:
            self._placed_later.difference_update(command.meaning.resources)
            due = [vm for vm in self._unguarded if vm not in self._placed_later]
            self._write(self._list_guards(due), then=[command])
            self._unguarded = [vm for vm in self._unguarded if vm in self._placed_later]
        self.commands.append(command)
        if command.meaning.verb in CONFIGURATION_CHANGES:
            self._editor.writes += 1  # It raises the epoch that the next patch names.

    def _list_own_records(self) -> list[Record]:
        """Return the CIB records of temporary settings that this operation has to revert."""
        records = self._editor.list_records()
        return [record for record in records if record.run == _RUN or record.key in self._adopted]

    def _list_guards(self, migrating: Sequence[str]) -> tuple[Command, ...]:
        """Return the CIB edits that make these VMs' migrations safe: `on-fail=block`, tuning, order
        constraints, and maintenance mode for dependent resources."""
        cluster, safeguards = self._cluster, self._safeguards
        orders = list_serialize_orders(safeguards.serialized, migrating)
        holds = list_holds(cluster, safeguards, migrating, {*self._affected, *migrating})
        return (*list_overrides(cluster, safeguards, migrating), *orders, *holds)

    def _write(
        self,
        edits: Sequence[Command],
        reverted: Sequence[Record] = (),
        then: Sequence[Command] = (),
    ) -> None:
        """Add one patch that makes these edits and reverts these records, unless it would be empty.
        `then`: the commands that follow it."""
        edits = (*list_releases(reverted), *edits)
        patch = self._editor.write(edits, reverted, self._safeguards.denied, then)
        if patch is not None:
            self.commands.append(patch)
        self.held.update(r.resource for r in self._list_own_records() if _is_new_hold(r))


def _is_new_hold(record: Record) -> bool:
    return record.run == _RUN and record.cause != record.resource


def _group_into_steps(drafted: Sequence[Command]) -> Iterator[list[Command]]:
    """Yield the commands in groups that share one write. A command that is no edit stands alone."""

    def step_of(numbered: tuple[int, Command]) -> int | str:
        """Return a key that neighbouring commands share if they are written together."""
        number, command = numbered
        if command.edit is not None and command.edit.write:
            return command.edit.write
        if command.edit is not None and command.meaning.verb in OPERATION_CHANGES:
            return "protect"
        return "clear" if _list_cleared(command) else number

    for _, step in groupby(enumerate(drafted), step_of):
        yield [command for _, command in step]


def _list_moved(command: Command) -> tuple[str, ...]:
    """Return the VMs that an edit moves; none for any other command."""
    is_move = command.meaning.verb in (Verb.MOVE, Verb.SET_CONSTRAINT)
    return command.meaning.resources if command.edit and is_move else ()


def _list_cleared(command: Command) -> tuple[str, ...]:
    """Return the VMs whose move constraints an edit removes; none for any other command."""
    return command.meaning.resources if command.edit and command.meaning.verb is Verb.CLEAR else ()
