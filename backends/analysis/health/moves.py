"""Tells the steps of a move that was seen live as one event. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from backends.analysis.health.events import Event
from backends.model.event_kind import EventKind
from backends.model.replace import replace
from backends.model.text import span_text
from backends.model.timeline import Severity

_BEFORE = frozenset({EventKind.REPORT, EventKind.CONSTRAINT})
_DURING = frozenset(
    {*_BEFORE, EventKind.MIGRATION_PHASE, EventKind.MIGRATION_DONE, EventKind.CONSTRAINT_REMOVED}
)
_AROUND_S = 30.0
"""A move is prepared and cleaned up within this time."""


def group_moves(events: Sequence[Event]) -> dict[int, list[Event]]:
    """Return the steps of each move, and each other event alone, by the index of the first. A
    warning or a failure is never a step."""
    groups: dict[int, list[Event]] = {}
    moves: dict[str | None, list[Event]] = {}
    preparations: dict[str | None, list[int]] = {}
    for index, event in enumerate(events):
        if event.vm in moves and _continues(moves[event.vm], event):
            moves[event.vm].append(event)
            continue
        ends_move = event.kind in (EventKind.MIGRATION_ENDED, EventKind.VM)
        if event.severity is not Severity.WARNING or ends_move:
            moves.pop(event.vm, None)
        groups[index] = [event]
        earlier = preparations.pop(event.vm, [])
        steps = [*(n for n in earlier if event.at - events[n].at <= _AROUND_S), index]
        if event.kind is EventKind.MIGRATION_STARTED:
            groups[steps[0]] = moves[event.vm] = [groups.pop(n)[0] for n in steps]
        elif event.kind in _BEFORE and event.severity is Severity.NEUTRAL:
            preparations[event.vm] = steps
    return dict(sorted(groups.items()))


def _continues(steps: Sequence[Event], event: Event) -> bool:
    result = next(_results(steps), None)
    if result is None:
        return event.kind in _DURING and event.severity in (Severity.NEUTRAL, Severity.GOOD)
    return event.kind is EventKind.CONSTRAINT_REMOVED and event.at - result.at <= _AROUND_S


def _results(steps: Sequence[Event]) -> Iterator[Event]:
    return (step for step in steps if step.severity is Severity.GOOD)


def headline(steps: Sequence[Event]) -> Event:
    """Return the one event that stands for a group. The result of vmferry's own move has its
    duration and downtime already."""
    start = next((step for step in steps if step.kind is EventKind.MIGRATION_STARTED), steps[0])
    result = next(_results(steps), start)
    if len(steps) == 1:
        return result
    text = result.text
    if result.kind is EventKind.MIGRATION_DONE:
        text += f"; the migration took {span_text(result.at - start.at)}"
    who = (
        "vmferry"
        if result.kind is EventKind.REPORT
        else next((s.who for s in steps if s.who), None)
    )
    text += f" (by {who})" if who else ""
    return replace(result, text=text, node=start.node, who=who, is_detail=False)
