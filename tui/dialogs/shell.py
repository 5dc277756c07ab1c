"""A shell on a node, over the whole screen."""

from __future__ import annotations

from backends.backend import Backend
from backends.console import NodeShell
from backends.model.errors import VmferryError
from tui.dialogs.console import ConsoleScreen
from widgets.console.terminal import GuestTerminal

_FRAME = 2


class ShellScreen(ConsoleScreen):
    RECEIVER = "shell"

    def __init__(self, backend: Backend, node: str) -> None:
        width, height = self.app.size
        size = (max(1, width - _FRAME), max(1, height - _FRAME))
        super().__init__(
            f"Shell on {node}",
            GuestTerminal(size),
            lambda receive: NodeShell(backend, node, size, receive),
            read_only=False,
        )

    async def _follow(self) -> None:
        """The screen stays afterwards: keys meant for the shell must not reach the board."""
        self.typing = True
        try:
            await self._guest.follow()
        except VmferryError as error:
            self._say(str(error))
        else:
            self._say("the shell has ended")
        self.typing = False
