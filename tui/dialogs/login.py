"""A prompt of a login: for a password, a code, or the trust in a host key."""

from __future__ import annotations

import asyncio
from typing import ClassVar

from textual.app import App, ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical, VerticalScroll
from textual.content import Content
from textual.widgets import Input, Static

from backends.model.prompts import Prompt
from tui.dialogs.modal import Modal
from widgets.base.text import escape_control


class LoginDialog(Modal[None]):
    AUTO_FOCUS = "Input"
    HINT = "Enter: send  ·  Esc: skip this login"
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape", "skip", "Skip", id="login.skip", tooltip="Continue without this login"),
    ]

    def __init__(self, prompt: Prompt) -> None:
        super().__init__()
        self._prompt = prompt
        self._answer: asyncio.Future[str] = asyncio.get_running_loop().create_future()

    async def ask(self, app: App[None]) -> str:
        """Show the dialog until it is answered, or this call is cancelled."""
        app.call_later(app.push_screen, self)
        self._answer.add_done_callback(lambda _: app.call_later(self._close_if_ended))
        return await self._answer

    def compose(self) -> ComposeResult:
        lines = [*self._prompt.explanation.splitlines(), self._prompt.question]
        with Vertical(id="dialog") as dialog:
            dialog.border_title = Content(escape_control(f"Log in to {self._prompt.host}"))
            with VerticalScroll(can_focus=False):
                yield Static(Content("\n".join(map(escape_control, lines))))
            with Vertical(id="foot"):
                yield Input(password=self._prompt.is_secret, id="word")

    def on_input_submitted(self, event: Input.Submitted) -> None:
        event.stop()
        self._end(event.value)

    def action_skip(self) -> None:
        self._end("")

    def on_screen_resume(self) -> None:
        self._close_if_ended()

    def _end(self, answer: str) -> None:
        if not self._answer.done():
            self._answer.set_result(answer)

    def _close_if_ended(self) -> None:
        if self._answer.done() and self.is_active:
            self.dismiss()
