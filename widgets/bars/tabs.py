"""The tabs, and beside them the pages of the current one."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from textual.content import Content
from textual.events import Click
from textual.message import Message
from textual.reactive import reactive
from textual.style import Style
from textual.widget import Widget

from backends.model.keys import own_key
from widgets.base.content import styled
from widgets.base.marks import Tone


class Count(NamedTuple):
    number: int
    tone: Tone


class Label(NamedTuple):
    """A tab or a page. `view`: what a click opens."""

    view: str
    title: str
    is_current: bool
    badge: Count | None = None
    key: str = ""

    def content(self, *, counted: bool) -> Content:
        text = Content.assemble(
            styled(self.key and f"{own_key(self.key)} ", Tone.ACCENT), self.title
        )
        if self.is_current:
            text = Content.styled(text.plain, "bold reverse" if self.key else "bold underline")
        if counted and self.badge is not None:
            text += styled(f"({self.badge.number})", self.badge.tone)
        return text.stylize(Style.from_meta({"view": self.view}))


class TabBar(Widget):
    DEFAULT_CSS = """
    TabBar {
        height: 1;
        padding: 0 1;
        background: $panel;
        text-wrap: nowrap;
    }
    """

    tabs: reactive[tuple[Label, ...]] = reactive(())
    pages: reactive[tuple[Label, ...]] = reactive(())

    @dataclass
    class Wanted(Message):
        """Show this view."""

        name: str

    def render(self) -> Content:
        """Where room is short, gaps and counts give way, then the other pages. No name is cut."""
        current = [page for page in self.pages if page.is_current]
        for gap, counted, pages in (
            ("  ", True, self.pages),
            (" ", True, self.pages),
            (" ", False, self.pages),
            (" ", False, current),
        ):
            line = _join(self.tabs, gap, counted=True)
            if pages:
                line += styled(f"{gap}│{gap}", Tone.FAINT) + _join(pages, gap, counted=counted)
            if line.cell_length <= self.content_size.width:
                break
        return line

    def on_click(self, event: Click) -> None:
        if view := event.style.meta.get("view"):
            self.post_message(self.Wanted(view))


def _join(labels: Sequence[Label], gap: str, *, counted: bool) -> Content:
    return Content(gap).join(label.content(counted=counted) for label in labels)
