"""One event as a line of text."""

from __future__ import annotations

from textual.content import Content

from backends.analysis.health.events import Event
from backends.model.text import moment_text
from backends.model.timeline import Severity
from widgets.base.content import styled
from widgets.base.marks import Tone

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
