"""One event as a line of text."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile

from textual.content import Content

from backends.analysis.health.events import Event
from backends.model.event_kind import EventKind
from backends.model.text import moment_text
from backends.model.timeline import Severity
from widgets.base.content import styled
from widgets.base.marks import Tone

_OUTLASTS_S = 20.0
MARKS = {
    Severity.GOOD: ("✔", Tone.OK),
    Severity.NEUTRAL: ("·", Tone.TEXT),
    Severity.WARNING: ("⚠", Tone.WARN),
    Severity.BAD: ("✖", Tone.BAD),
}


def event_line(event: Event, now: float) -> Content:
    """Time, glyph and text on one line, with the date if it is not that of `now`."""
    glyph, tone = MARKS[event.severity]
    clock = styled(moment_text(event.at, now), Tone.MUTED)
    return Content.assemble(clock, " ", styled(f"{glyph} {event.text}", tone))


def headline(events: Sequence[Event], now: float) -> Event:
    """The newest event. For a while, an alarm or the result of an action outlasts what follows."""
    for event in takewhile(lambda each: now - each.at < _OUTLASTS_S, reversed(events)):
        is_result = event.kind is EventKind.REPORT and event.severity is not Severity.NEUTRAL
        if is_result or event.severity is Severity.BAD:
            return event
    return events[-1]
