"""A question or a notice in the middle of the screen."""

from __future__ import annotations

import textwrap
from collections.abc import Callable, Collection, Sequence
from functools import partial
from typing import ClassVar

from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Horizontal, Vertical, VerticalScroll
from textual.content import Content
from textual.events import Key
from textual.widgets import Button

from backends.model.errors import VmferryError
from backends.model.keys import own_key
from tui.dialogs.modal import Modal
from widgets.base.content import MUTED, IndentedText
from widgets.base.keymap import bound_key
from widgets.base.text import escape_control

Shown = tuple[Content, Collection[str]]
"""A text, and the keys that it names."""
RENEWED_EVERY_S = 0.25
_ADVICE = "What to do  "
_FOLDED = "… History ({}) shows the full error"


class Dialog(Modal[bool]):
    """Returns whether it was confirmed. Without `confirm` it can only be closed. Enter closes it:
    to confirm takes a step to the other button, or `confirm_key`. `keys` close it, and go to the
    screen below. `renew` returns what it shows by now. `others`: further buttons, each with an
    action of its own."""

    AUTO_FOCUS = "#close"

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape", "close", "Close", id="dialog.close", tooltip="Close and do nothing"),
    ]

    def __init__(
        self,
        title: str,
        body: Content,
        *,
        confirm: str | None = None,
        close: str = "Close",
        bad: bool = False,
        keys: Collection[str] = (),
        confirm_key: str | None = None,
        renew: Callable[[], Shown] | None = None,
        others: Sequence[Button] = (),
    ) -> None:
        super().__init__(classes="-bad" if bad else None)
        self._heading = title
        self._body = body
        self._confirm = confirm
        self._close = close
        self._keys_for_below = keys
        self._confirm_key = confirm_key
        self._renew = renew
        self._others = others

    def compose(self) -> ComposeResult:
        with Vertical(id="dialog") as dialog:
            dialog.border_title = Content(escape_control(self._heading))
            with VerticalScroll(can_focus=False):
                yield IndentedText(self._body)
            with Vertical(id="foot"), Horizontal(id="buttons"):
                if self._confirm is not None:
                    yield Button(self._confirm, id="confirm", variant="primary")
                yield from self._others
                yield Button(self._close, id="close")

    def on_mount(self) -> None:
        super().on_mount()
        if self._renew is not None:
            self.set_interval(RENEWED_EVERY_S, partial(self._show_again, self._renew))

    def _show_again(self, renew: Callable[[], Shown]) -> None:
        body, self._keys_for_below = renew()
        if body != self._body:
            self._body = body
            self.query_one(IndentedText).content = body

    def on_button_pressed(self, event: Button.Pressed) -> None:
        self.dismiss(event.button.id == "confirm")

    def on_key(self, event: Key) -> None:
        if self._confirm_key and event.key == bound_key(self._confirm_key):
            event.stop()
            self.dismiss(True)
        elif event.key in map(bound_key, self._keys_for_below):
            event.stop()
            self.dismiss(False)
            self.app.call_later(self.app.simulate_key, event.key)

    def action_close(self) -> None:
        self.dismiss(False)


def error_content(error: VmferryError) -> Content:
    """What failed, where, and what to do, in a paragraph each."""
    parts = [_lines(error.what).stylize("bold")]
    if error.where:
        parts.append(Content.assemble(("Where       ", MUTED), escape_control(error.where)))
    if error.fix:
        parts.append(Content.assemble((_ADVICE, MUTED), _lines(error.fix)))
    return Content("\n\n").join(parts)


def fold_notice(text: str, width: int, height: int) -> list[str]:
    """Return the lines of an error, shortened to this size. Cause and advice both stay."""
    paragraphs = [line for line in text.splitlines() if line.strip()]
    lines = [line for each in paragraphs for line in textwrap.wrap(each, max(1, width))]
    if len(lines) <= height:
        return paragraphs
    room = max(2, height - 1)
    advice_at = next((at for at, line in enumerate(lines) if line.startswith(_ADVICE)), len(lines))
    cause, rest = lines[:advice_at], lines[advice_at:]
    cause = cause[: room - min(len(rest), room // 2)]
    return [*cause, *rest[: room - len(cause)], _FOLDED.format(own_key("4"))]


def _lines(text: str) -> Content:
    return Content("\n").join(Content(escape_control(line)) for line in text.splitlines())
