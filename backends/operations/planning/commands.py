"""The exact commands of a plan: its edits as the writes that `Run` will make of them. Pure.

Each can be run as it is. A patch names the epoch that the commands before it lead to, and its
records have RUN and TIME for the id and the time of the operation.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from itertools import groupby, starmap

from backends.model.cluster import Cluster
from backends.model.commands import history_commands
from backends.model.effects import probed_by
from backends.model.meaning import CONFIGURATION_CHANGES, OPERATION_CHANGES, Verb
from backends.model.plan import Action, ActionKind, Command
from backends.model.record import Record
from backends.model.replace import replace
from backends.operations.checks.safeguards import (
    Safeguards,
    list_holds,
    list_overrides,
    list_releases,
)
from backends.operations.checks.turns import list_turns
from backends.operations.sending.marks import new_owner
from backends.pacemaker.cib.editor import Editor

_RUN = "RUN"
_PLACING = (Verb.BAN, Verb.MOVE, Verb.SET_CONSTRAINT)


def list_writes(
    cib: bytes,
    cluster: Cluster,
    drafted: Sequence[Command],
    actions: Sequence[Action],
    safeguards: Safeguards,
    adopted: Collection[tuple[str, str]],
    *,
    evacuates: str | None = None,
) -> tuple[Command, ...]:
    """Return the exact commands that `Run` will send. `drafted`: the operation's own commands.
    Raises `BadAnswer`."""
    editor = Editor(cib, replace(new_owner(_RUN, "TIME"), evacuates=evacuates))
    moved = {vm for command in drafted for vm in _list_moved(command)}
    beside = [each for each in actions if each.resource not in moved]
    by_itself = [each.resource for each in beside if each.kind is ActionKind.MIGRATE]
    acting = {each.primitive for each in beside}
    trips = Counter(each.resource for each in actions if each.kind is ActionKind.MIGRATE)

    def own(*resources: str) -> list[Record]:
        found = (r for r in editor.list_records() if r.run == _RUN or r.key in adopted)
        return [record for record in found if not resources or record.cause in resources]

    def write(
        edits: Sequence[Command], taken_back: Sequence[Record] = (), then: Sequence[Command] = ()
    ) -> Iterator[Command]:
        edits = (*list_releases(taken_back), *edits)
        yield from filter(None, [editor.write(edits, taken_back, safeguards.denied, then)])

    def guard(migrating: Sequence[str]) -> tuple[Command, ...]:
        turns = list_turns(safeguards.serialized, migrating)
        holds = list_holds(cluster, safeguards, migrating, {*acting, *migrating})
        return (*list_overrides(cluster, safeguards, migrating), *turns, *holds)

    probes = starmap(history_commands.clear_node_history, safeguards.list_probes(actions))
    exact = [each for each in probes if each not in drafted]
    # A VM that a later ban or preference moves gets its safeguards only then.
    placing = (e for e in drafted if not e.edit and e.meaning.verb in _PLACING)
    placed = {vm for each in placing for vm in each.meaning.resources}
    for step in _group(drafted):
        first = step[0]
        if moving := _list_moved(first):
            exact += write((), [r for r in own() if r.cause != r.resource])
            exact += write((*step, *guard((*moving, *by_itself))))
            by_itself = []
        elif cleared := [vm for each in step for vm in _list_cleared(each)]:
            spent = [each for each in own(*cleared) if trips[each.cause] < 2]
            exact += write((*step, *guard(by_itself)), spent)
            by_itself = []
        elif first.edit is not None:
            exact += write(step)
        else:
            if first.node is None and not probed_by(step):
                placed -= {*first.meaning.resources}
                exact += write(guard([vm for vm in by_itself if vm not in placed]), then=step)
                by_itself = [vm for vm in by_itself if vm in placed]
            exact.append(first)
            editor.writes += first.meaning.verb in CONFIGURATION_CHANGES
    return (*exact, *write((), own()))


def _group(drafted: Sequence[Command]) -> Iterator[list[Command]]:
    def step_of(numbered: tuple[int, Command]) -> int | str:
        number, command = numbered
        if command.edit is not None and command.edit.write:
            return command.edit.write
        if command.edit is not None and command.meaning.verb in OPERATION_CHANGES:
            return "protect"
        return "clear" if _list_cleared(command) else number

    return ([command for _, command in step] for _, step in groupby(enumerate(drafted), step_of))


def _list_moved(command: Command) -> tuple[str, ...]:
    is_move = command.meaning.verb in (Verb.MOVE, Verb.SET_CONSTRAINT)
    return command.meaning.resources if command.edit and is_move else ()


def _list_cleared(command: Command) -> tuple[str, ...]:
    return command.meaning.resources if command.edit and command.meaning.verb is Verb.CLEAR else ()
