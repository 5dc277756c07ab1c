"""`vmferry console VM`: the app with a console open, until that is closed."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from backends.console import GuestConsole
from backends.guest import identify_vm
from backends.model.errors import VmferryError
from tui.app import VmferryApp
from tui.dialogs.console import ConsoleScreen
from widgets.console.terminal import GuestTerminal


class ConsoleApp(VmferryApp):
    """`failed` is told why it ends without a console."""

    def __init__(
        self, typed: str, failed: Callable[[VmferryError], None], *arguments: Any, **named: Any
    ) -> None:
        super().__init__(*arguments, **named)
        self._wanted_vm = typed
        self._failed = failed

    def on_connected(self) -> None:
        self.run_worker(self._show_console(), group="console", exit_on_error=False)

    async def _show_console(self) -> None:
        try:
            await self.backend.with_domains()
            vm = await identify_vm(self.backend, self._wanted_vm)
        except VmferryError as error:
            self._failed(error)
            self.exit()
            return
        terminal, read_only = GuestTerminal(), self.backend.writer is None
        guest = GuestConsole(self.backend, vm, terminal.receive)
        screen = ConsoleScreen(f"Console of {vm}", terminal, lambda _: guest, read_only=read_only)
        try:
            await self.push_screen_wait(screen)
        finally:  # also if a key quits the whole app
            if not guest.has_opened and (problem := guest.problem):
                self._failed(problem)
        await self.action_quit()
