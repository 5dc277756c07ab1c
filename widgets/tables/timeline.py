"""Everything that has happened, oldest first."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import ClassVar

from textual.binding import Binding, BindingType
from textual.content import Content

from backends.analysis.health.events import Event
from backends.analysis.health.moves import group_moves, headline
from backends.model.text import moment_text
from widgets.base.event_line import MARKS, event_line
from widgets.base.marks import Tone
from widgets.base.table import Cell, KeyedTable, Row

NEAR_S = 60.0
"""Events within so many seconds may belong together."""


class Timeline(KeyedTable):
    """Recorded events, then those of this session; the filter finds nodes, VMs and kinds."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("enter", "select_cursor", "Go there", id="timeline.open",
                tooltip="The board as it was then; for an event of this session, its VM or node"),
    ]  # fmt: skip

    def __init__(self) -> None:
        super().__init__("time", " ", "what", follow=True, lines=6)
        self._events: dict[str, Event] = {}
        self._recorded: dict[str, Event] = {}
        self._steps: dict[str, list[Event]] = {}
        self._now = 0.0

    def show_events(
        self, recorded: Sequence[Event], first: int, events: Sequence[Event], now: float
    ) -> None:
        """Draw recorded events and these; `first` is the number of older ones that were dropped."""
        self._now = now
        self._recorded = dict(_keyed(recorded))
        self._steps = {str(first + index): steps for index, steps in group_moves(events).items()}
        seen = {key: headline(steps) for key, steps in self._steps.items()}
        self._events = self._recorded | dict(sorted(seen.items(), key=lambda each: each[1].at))
        self.show({key: _row(e, now) for key, e in self._events.items() if not e.is_detail})

    @property
    def selected_event(self) -> Event | None:
        return self._events.get(self.selected_key or "")

    def whole(self, event: Event) -> Content:
        """This event with its steps, and what else happened shortly before and after it, whatever
        the filter is. Only this has the details."""
        lines = []
        for key, each in self._events.items():
            if abs(each.at - event.at) <= NEAR_S:
                lines.append(event_line(each, self._now).stylize("bold" if each is event else ""))
            if each is event and len(steps := self._steps.get(key, ())) > 1:
                lines += (Content("  ") + event_line(step, self._now) for step in steps)
        return Content("\n").join(lines)

    @property
    def selected_moment(self) -> float | None:
        """When the selected event was recorded; `None` for one of this session."""
        event = self._recorded.get(self.selected_key or "")
        return event.at if event is not None else None


def _keyed(recorded: Sequence[Event]) -> Iterator[tuple[str, Event]]:
    """An event keeps its key, and so the cursor, when it moves below another cause."""
    seen: Counter[str] = Counter()
    for event in recorded:
        key = f"recorded {event.at} {event.kind} {event.vm} {event.node}"
        seen[key] += 1
        yield f"{key} {seen[key]}", event


def _row(event: Event, now: float) -> Row:
    glyph, tone = MARKS[event.severity]
    return (
        Cell(moment_text(event.at, now), Tone.MUTED),
        Cell(glyph, tone),
        Cell(event.text, tone),
        Cell(event.vm or ""),
        Cell(event.node or ""),
        Cell(event.kind),
    )
