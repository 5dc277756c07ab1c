"""The strip of recent events below the board."""

from __future__ import annotations

from collections.abc import Sequence

from textual.content import Content
from textual.reactive import reactive
from textual.widget import Widget

from backends.analysis.health.events import Event
from backends.model.text import midnight
from widgets.base.content import MUTED
from widgets.base.event_line import event_line
from widgets.base.text import escape_control


class EventStrip(Widget):
    """As many of the newest events as there are lines, the newest last; or one event in full."""

    DEFAULT_CSS = """
    EventStrip {
        height: 4;
        padding: 0 1;
        text-wrap: nowrap;
        text-overflow: ellipsis;
        &.-whole { text-wrap: wrap; }
    }
    """

    events: reactive[tuple[Event, ...]] = reactive(())

    whole: reactive[Event | None] = reactive(None, toggle_class="-whole")
    """The event to show in full, with line breaks."""

    if_empty: reactive[str] = reactive("no events")

    today: reactive[float] = reactive(0.0)
    """Midnight of today, epoch seconds: events of other days show their date."""

    def show(self, events: Sequence[Event], now: float) -> None:
        """Draw the last of these; equal ones are not drawn again."""
        self.today = midnight(now)
        self.events = tuple(events)[-5:]

    def render(self) -> Content:
        if self.whole is not None:
            return event_line(self.whole, self.today)
        newest = self.events[-max(1, self.content_size.height) :]
        if not newest:
            return Content.styled(escape_control(self.if_empty), MUTED)
        return Content("\n").join(event_line(event, self.today) for event in newest)
