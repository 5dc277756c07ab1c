"""Every command that was sent to a node."""

from __future__ import annotations

import time
from typing import ClassVar

from textual.binding import Binding, BindingType

from backends.model.cluster import Cluster
from tui.views.base import Tab, View
from widgets.tables.commands import CommandList, whole


class CommandsView(View[CommandList]):
    NAME, TAB, TITLE = "commands", Tab.HISTORY, "Commands"
    ABOUT = "The commands that vmferry has sent to the nodes"

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("d", "detail", "Density", id="commands.detail",
                tooltip="Show or hide read-only commands"),
    ]  # fmt: skip

    _shows_reads = False

    def make_widget(self) -> CommandList:
        return CommandList()

    def draw(self, cluster: Cluster) -> None:
        sent = self.services.runner.backend.commands.sent
        unfolded = self._shows_reads or bool(self.filters)
        self.widget.show_commands([each for each in sent if unfolded or each.writes], time.time())

    def action_detail(self) -> None:
        self._shows_reads = not self._shows_reads
        self.services.runner.ui.redraw()

    def open_row(self) -> None:
        """Show input, output and exit code of the command."""
        for sent in self.services.runner.backend.commands.sent:
            if str(sent.number) == self.widget.selected_key:
                self.show_text(f"Command on {sent.node}", whole(sent, time.time()))
