"""The screen that is shown until the cluster answers, and if it does not."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical
from textual.content import Content
from textual.message import Message
from textual.reactive import reactive
from textual.screen import Screen
from textual.widgets import Static

from backends.model.errors import VmferryError
from backends.model.keys import own_key
from tui.dialogs.notice import error_content
from widgets.bars.keys import Key, KeyBar
from widgets.base.text import escape_control

_WHILE_TRYING = {"q": "Quit"}
_AFTER_FAILURE = {"r": "Try again", ":": "Find", "q": "Quit"}


class ConnectScreen(Screen[None]):
    """Shows what is being tried; after a failure what failed, where, and what to do."""

    CSS_PATH = str(Path(__file__).with_name("connecting.tcss"))
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("r", "retry", "Try again", id="connect.retry", tooltip="Try to connect again"),
    ]

    error: reactive[VmferryError | None] = reactive(None)
    """Why the last attempt failed; `None` during an attempt."""

    @dataclass
    class Retry(Message):
        """The operator wants another attempt."""

    def __init__(self, title: str) -> None:
        super().__init__()
        self._title = title
        self._is_connected = False

    def leave(self) -> None:
        """Close now, or when the dialog of a login no longer covers this screen."""
        self._is_connected = True
        self.on_screen_resume()

    def on_screen_resume(self) -> None:
        if self._is_connected and self.app.is_running and self.is_active:
            self.app.pop_screen()

    def compose(self) -> ComposeResult:
        with Vertical(id="connect"):
            yield Static(Content.assemble(("vmferry", "bold $primary")), id="brand")
            yield Static(id="tried")
            yield Static(id="doing")
        yield KeyBar()

    def watch_error(self, error: VmferryError | None) -> None:
        self.set_class(error is not None, "-failed")
        labels = _WHILE_TRYING if error is None else _AFTER_FAILURE
        self.query_one(KeyBar).show([Key(key, own_key(key), text) for key, text in labels.items()])
        name = escape_control(self._title)
        heading, text = self.query_one("#tried", Static), self.query_one("#doing", Static)
        if error is None:
            heading.update(Content.assemble("connecting to ", (name, "bold"), " …"))
            text.update(Content(""))
        else:
            heading.update(Content.styled(f"✖ not connected to {name}", "bold $error"))
            text.update(error_content(error))

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        return action != "retry" or self.error is not None

    def action_retry(self) -> None:
        self.error = None
        self.post_message(self.Retry())
