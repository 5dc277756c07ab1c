"""The dialog in which the update command of a rolling reboot is typed."""

from __future__ import annotations

from collections.abc import Callable
from typing import ClassVar

from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical, VerticalScroll
from textual.widgets import Input, Static

from tui.dialogs.modal import Modal

_EXPLANATION = (
    "The command runs in sh as root on each evacuated node. It gets no input, so it must not "
    "ask questions. "
    "If it fails, that node stays empty and is not rebooted. To save the command, "
    "set `update` in the configuration file."
)


class UpdateDialog(Modal[None]):
    """`choose` is given the command, which may be empty."""

    AUTO_FOCUS = "Input"
    HINT = "Enter: show the plan  ·  Esc: back"
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape", "dismiss", "Cancel", id="proposal.cancel", tooltip="Change nothing")
    ]

    def __init__(self, command: str, choose: Callable[[str], None]) -> None:
        super().__init__()
        self._command = command
        self._choose = choose

    def compose(self) -> ComposeResult:
        with Vertical(id="dialog") as dialog:
            dialog.border_title = "Update command"
            with VerticalScroll(can_focus=False):
                yield Static(_EXPLANATION, markup=False)
            with Vertical(id="foot"):
                yield Input(self._command, placeholder="for example: dnf -y upgrade")

    def on_input_submitted(self, event: Input.Submitted) -> None:
        event.stop()
        if self.is_active:
            self.dismiss()
            self._choose(event.value.strip())
