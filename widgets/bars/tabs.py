"""The views as tabs, each with its counts."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from msgspec import Struct
from textual.content import Content
from textual.events import Click
from textual.message import Message
from textual.reactive import reactive
from textual.widget import Widget

from widgets.base.content import styled
from widgets.base.marks import Tone

_WIDE_GAP = 2


class Tab(Struct, frozen=True):
    """A view, its key, and in `counts` what is worth knowing without opening it."""

    name: str
    key: str
    title: str
    short: str
    counts: tuple[tuple[str, Tone], ...] = ()

    def content(self, *, short: bool, current: bool) -> Content:
        title = self.short if short and not current else self.title
        counts = [styled(f" {text}", tone) for text, tone in self.counts]
        named = Content.assemble(styled(self.key, Tone.ACCENT), f" {title}")
        if current:
            named = Content(f"{self.key} {title}").stylize("bold reverse")
        return Content.assemble(named, *counts)


class TabBar(Widget):
    """One line. A click opens a view; titles are shortened where there is no room."""

    DEFAULT_CSS = """
    TabBar {
        height: 1;
        padding: 0 1;
        background: $panel;
    }
    """

    tabs: reactive[tuple[Tab, ...]] = reactive(())
    current: reactive[str] = reactive("")

    @dataclass
    class Wanted(Message):
        """Show this view."""

        name: str

    def show(self, tabs: Sequence[Tab], current: str) -> None:
        """Draw these; the same ones are not drawn again."""
        self.tabs, self.current = tuple(tabs), current

    def render(self) -> Content:
        written = self._written()
        return Content(" " * self._gap(written)).join(written)

    def _written(self) -> list[Content]:
        written: list[Content] = []
        for short in (False, True):
            written = [tab.content(short=short, current=tab.name == self.current)
                       for tab in self.tabs]  # fmt: skip
            if self._gap(written) == _WIDE_GAP:
                break
        for place, tab in reversed(list(enumerate(self.tabs))):  # then the last lose their titles
            if sum(each.cell_length + 1 for each in written) - 1 <= self.content_size.width:
                break
            if tab.name != self.current and not tab.counts:
                written[place] = styled(tab.key, Tone.ACCENT)
        return written

    def _gap(self, written: Sequence[Content]) -> int:
        """How many cells are between two tabs."""
        needed = sum(each.cell_length + _WIDE_GAP for each in written) - _WIDE_GAP
        return _WIDE_GAP if needed <= self.content_size.width else 1

    def on_click(self, event: Click) -> None:
        x, shown = event.x - 1, self._written()
        for tab, written in zip(self.tabs, shown, strict=True):
            if 0 <= x < written.cell_length:
                self.post_message(self.Wanted(tab.name))
                return
            x -= written.cell_length + self._gap(shown)
