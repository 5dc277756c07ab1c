"""Makes Pacemaker restart a guest that a live migration would harm.

Pacemaker knows nothing of the doctor's findings, and would migrate such a guest. So its VM gets
`allow-migrate=false` for the move, with a record like any other temporary setting.
"""

from __future__ import annotations

from collections.abc import Sequence

from backends.analysis.moves.batches import list_restart_edits
from backends.backend import Backend
from backends.doctor.advice import restart_harmed
from backends.model.findings import Report
from backends.model.plan import Action, ActionKind, Command
from backends.model.record import Record
from backends.model.replace import replace
from backends.operations.checks.side_effects import predict_side_effects


async def predict_restarts(
    backend: Backend, commands: Sequence[Command], actions: Sequence[Action], report: Report
) -> tuple[Action, ...]:
    """Return the `actions` of these commands with a restart in place of each harmful migration, and
    with what those restarts cause, such as the restart of a VM that is ordered after one. Raises
    what `Backend.simulate` raises."""
    actions = tuple(restart_harmed(report, each) for each in actions)
    edits = list_restart_edits(actions)
    if not edits:
        return actions
    restarted = {each.resource for each in actions if each.avoids_harm}
    others = [each for each in commands if each not in edits]
    live = {each.what for each in await predict_side_effects(backend, others)}
    cold = await predict_side_effects(backend, (*edits, *others))
    caused = [each for each in cold if each.what not in live]
    known = {each.what for each in actions}
    moves = {(each.resource, each.source, each.target) for each in caused}

    result = []
    for action in actions:
        is_outdated = (action.resource, action.source, action.target) in moves
        if action.kind is not ActionKind.MIGRATE or not is_outdated:
            result.append(action)
        elif action.resource in restarted:  # It moves again before the edit is reverted.
            result.append(replace(action, kind=ActionKind.MOVE))
    result += (a for a in caused if a.what not in known and a.resource not in restarted)
    return tuple(result)


async def drop_unfinished(
    backend: Backend, records: Sequence[Record], commands: Sequence[Command]
) -> list[Record]:
    """Leave out the records that keep a VM from migrating live, if Pacemaker is still to move that
    VM after these commands. Raises what `Backend.simulate` raises."""
    if not any(each.forbids_migration for each in records):
        return [*records]
    moving = {a.resource for a in await backend.simulate(commands) if a.kind is ActionKind.MOVE}
    return [each for each in records if not (each.forbids_migration and each.resource in moving)]
