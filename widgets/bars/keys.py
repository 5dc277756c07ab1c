"""The keys that do something with what is selected, in one line."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct
from textual.content import Content
from textual.events import Click
from textual.reactive import reactive
from textual.widget import Widget

from widgets.base.content import styled
from widgets.base.keymap import bound_key
from widgets.base.marks import Tone

_GAP = 2
_ALWAYS = 4
"""The number of keys at the end that always have room."""


class Key(Struct, frozen=True):
    """`key`: the default, as Textual names it. `shown`: the operator's key, as it is printed."""

    key: str
    shown: str
    label: str

    @property
    def content(self) -> Content:
        return Content.assemble(styled(self.shown, Tone.ACCENT).stylize("bold"), f" {self.label}")


class KeyBar(Widget):
    """A click presses a key. Keys without room here are in the help."""

    DEFAULT_CSS = """
    KeyBar {
        dock: bottom;
        height: 1;
        padding: 0 1;
        background: $panel;
    }
    """

    keys: reactive[tuple[Key, ...]] = reactive(())

    def show(self, keys: Sequence[Key]) -> None:
        """Draw these; the same ones are not drawn again."""
        self.keys = tuple(keys)

    def render(self) -> Content:
        keys = self._fitting()
        return Content(" " * _GAP).join(key.content for key in keys)

    def _fitting(self) -> Sequence[Key]:
        """The keys that fit; menu, palette, help and quit always do."""
        keys = list(self.keys)
        while True:
            width = sum(key.content.cell_length + _GAP for key in keys) - _GAP
            if width <= self.content_size.width or len(keys) <= _ALWAYS:
                return keys
            del keys[-_ALWAYS - 1]

    def on_click(self, event: Click) -> None:
        x = event.x - 1
        keys = self._fitting()
        for key in keys:
            width = key.content.cell_length
            if 0 <= x < width:
                self.app.simulate_key(bound_key(key.key))
                return
            x -= width + _GAP
