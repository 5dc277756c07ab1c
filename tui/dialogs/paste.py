"""Shows a command for the operator to run elsewhere."""

from __future__ import annotations

from collections.abc import Sequence
from typing import ClassVar

from textual.binding import Binding, BindingType
from textual.content import Content

from tui.dialogs.notice import Dialog
from widgets.base.content import styled
from widgets.base.marks import Tone
from widgets.base.text import escape_control


class PasteDialog(Dialog):
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("y", "copy", "Copy", id="paste.copy", tooltip="Copy the command"),
    ]

    def __init__(self, title: str, lead: str, command: str, notes: Sequence[str]) -> None:
        paragraphs = [styled(lead), styled(command, Tone.STRONG)]
        if notes:
            paragraphs.append(Content("\n").join(map(styled, notes)))
        paragraphs.append(styled("y: copy the command", Tone.MUTED))
        super().__init__(title, Content("\n\n").join(paragraphs))
        self._command = escape_control(command)

    def action_copy(self) -> None:
        self.app.copy_to_clipboard(self._command)
        self.notify("Copied, if the terminal allows it (OSC 52).")
