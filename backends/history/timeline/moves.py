"""Tells a recorded move as one event, without the constraint that it set and removed. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from backends.journal.authorship import OWN
from backends.model.replace import replace
from backends.model.timeline import Entry

_AROUND_S = 60.0


def fold_moves(entries: Sequence[Entry]) -> tuple[Entry, ...]:
    """A move stays in full if it has failed, has had other effects, or has left its constraint."""
    folded = dict(enumerate(entries))
    for number, entry in enumerate(entries):
        outcome = [(each.kind, each.vm) for each in entry.all()]
        if outcome != [("prefer", entry.vm), ("migrated", entry.vm)]:
            continue
        migration = entry.effects[0]
        steps = [n for n, each in folded.items() if _is_step(each, migration, entry.at)]
        if OWN not in (entry.who or ""):
            steps = [n for n in steps if not is_safeguard(folded[n])]
        removals = [n for n in steps if n > number and folded[n].kind == "cleared"]
        if removals:
            folded[number] = replace(migration, who=entry.who)
            for step in (removals[0], *(n for n in steps if folded[n].kind != "cleared")):
                del folded[step]
    return tuple(folded.values())


def _is_step(entry: Entry, migration: Entry, requested_at: float) -> bool:
    """Whether it removes the constraint of the move, or is one of its safeguards."""
    if entry.vm != migration.vm or entry.effects:
        return False
    ended_at = migration.at + (migration.took_s or 0.0)
    near = requested_at - _AROUND_S <= entry.at <= ended_at + _AROUND_S
    removes = (entry.kind, entry.node) == ("cleared", migration.target)
    return near and (removes or is_safeguard(entry))


def is_safeguard(entry: Entry) -> bool:
    """Whether it changes the operations of a migration, as vmferry does before and after a move."""
    return entry.is_of_migration and not entry.effects
