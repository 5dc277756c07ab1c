"""The list of options in a dialog."""

from __future__ import annotations

from typing import Literal

from textual.events import Click
from textual.widgets import OptionList


class Choices(OptionList):
    """Textual's own fails on a click on an option that has just been removed. It also fails to turn
    a page while it has no size: when it is new, or on a tiny terminal."""

    def on_click(self, event: Click) -> None:
        if event.style.meta.get("option", 0) >= self.option_count:
            event.prevent_default()

    def _move_page(self, direction: Literal[-1, 1]) -> None:
        if self.scrollable_content_region:
            super()._move_page(direction)
