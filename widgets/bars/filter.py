"""The line in which a filter is typed."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

from textual import on
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Horizontal
from textual.message import Message
from textual.widget import Widget
from textual.widgets import Input, Label


class _Text(Input):
    """Returns the focus at once: a message would be overtaken by the next key."""

    came_from: Widget | None = None

    def leave(self) -> None:
        self.screen.set_focus(self.came_from, scroll_visible=False)

    async def action_submit(self) -> None:
        await super().action_submit()
        self.leave()


class FilterLine(Horizontal):
    """Filters with each letter. The status line shows the filter that stays."""

    DEFAULT_CSS = """
    FilterLine {
        height: 1;
        background: $panel;
        display: none;

        &.-open { display: block; }
        Label { padding: 0 1; color: $primary; text-style: bold; }
        Input { width: 1fr; height: 1; border: none; padding: 0; background: transparent; }
    }
    """
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape", "clear", "Clear", id="filter.clear", tooltip="Remove the filter"),
    ]

    @dataclass
    class Changed(Message):
        text: str

    @dataclass
    class Left(Message):
        """The operator has finished typing."""

    def compose(self) -> ComposeResult:
        yield Label("/")
        yield _Text(
            placeholder="text · tag:prod · web,db (or) · !web (not) · Enter: keep · Esc: clear",
            compact=True,
        )

    def open(self, text: str = "") -> None:
        """Show it with the filter of the view, and focus it."""
        self.add_class("-open")
        typed = self.query_one(_Text)
        with typed.prevent(Input.Changed):
            typed.value = text
        if not typed.has_focus:
            typed.came_from = self.screen.focused
        typed.focus()

    @on(Input.Changed)
    def _changed(self, event: Input.Changed) -> None:
        event.stop()
        self.post_message(self.Changed(event.value))

    @on(Input.Submitted)
    def _submitted(self, event: Input.Submitted) -> None:
        event.stop()
        self.remove_class("-open")
        self.post_message(self.Left())

    def action_clear(self) -> None:
        """Remove the filter and close the line."""
        with self.query_one(Input).prevent(Input.Changed):
            self.query_one(Input).value = ""
        self.query_one(_Text).leave()
        self.remove_class("-open")
        self.post_message(self.Changed(""))
        self.post_message(self.Left())
