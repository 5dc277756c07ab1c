"""The time of day, at the right end of the status line."""

from __future__ import annotations

import time
from collections.abc import Callable

from rich.segment import Segment
from textual.strip import Strip
from textual.widget import Widget

from backends.model.text import clock_text
from widgets.base.content import MUTED

CLOCK_CELLS = len("00:00:00")


class Clock(Widget):
    """A widget of its own, so that the whole status line need not be rendered each second."""

    DEFAULT_CSS = f"""
    Clock {{
        layer: clock;
        dock: right;
        width: {CLOCK_CELLS + 1};
        height: 1;
        background: $panel;
        color: {MUTED};
    }}
    """

    def __init__(self, clock: Callable[[], float] = time.time) -> None:
        super().__init__()
        self._clock = clock
        self._drawn_second: int | None = None

    def on_mount(self) -> None:
        self.set_interval(1, self.update)

    def update(self) -> None:
        """Draw the time, unless this second is already shown."""
        if int(self._clock()) != self._drawn_second:
            self.refresh()

    def render_line(self, y: int) -> Strip:
        now = self._clock()
        self._drawn_second = int(now)
        return Strip([Segment(f"{clock_text(now)} ", self.visual_style.rich_style)])
