"""Every command that was sent to a node."""

from __future__ import annotations

import time

from backends.command_log import CommandLog
from backends.model.cluster import Cluster
from tui.views.base import Opened, Tab, TableView
from widgets.base.selection import Selection
from widgets.tables.commands import CommandList, whole

COMMANDS = Tab("6", "commands", "Commands", "Cmds", "Every command that was sent to a node")


class CommandsView(TableView[CommandList]):
    def __init__(self, commands: CommandLog) -> None:
        super().__init__(CommandList(id=COMMANDS.name))
        self._commands = commands

    def draw(self, cluster: Cluster) -> None:
        self.widget.show_commands(self._commands.sent, time.time())

    def highlighted(self) -> Selection:
        return Selection()

    def opened(self) -> Opened:
        """Input, output and exit code of the command."""
        sent = next(
            (s for s in self._commands.sent if str(s.number) == self.widget.selected_key), None
        )
        if sent is None:
            return Opened()
        return Opened(title=f"Command on {sent.node}", text=whole(sent, time.time()))
