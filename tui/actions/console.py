"""Opens the console of a VM."""

from __future__ import annotations

from collections import OrderedDict
from typing import TYPE_CHECKING

from backends.console import GuestConsole
from backends.model.cluster import Cluster
from tui.action import ActionSpec, Scope
from tui.session.runner import NO_VM, ActionRunner
from widgets.base.selection import Selection

if TYPE_CHECKING:
    from widgets.console.terminal import GuestTerminal

CONSOLE = ActionSpec(
    "console",
    "Console",
    "Open the guest's serial console",
    Scope.VM,
    "V",
    changes=False,
)
_MOST_TERMINALS = 8
"""The output of this many VMs is kept after their consoles are closed."""


class ConsoleAction:
    def __init__(self, runner: ActionRunner) -> None:
        self._runner = runner
        self._terminals: OrderedDict[str, GuestTerminal] = OrderedDict()

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return cluster.is_live and chosen.vm is not None

    def objection(self, chosen: Selection) -> str | None:
        if self._runner.backend.cluster.history_position is not None:
            return "the console is not available while you are viewing the past"
        if why := self._runner.backend.why_unavailable("a console"):
            return why
        return None if self._runner.selected_vm(chosen) is not None else NO_VM

    def begin(self, chosen: Selection) -> None:
        why_not = self.objection(chosen)
        if why_not is not None or chosen.vm is None:
            self._runner.warn(why_not or NO_VM)
            return
        from tui.dialogs.console import ConsoleScreen  # late: few sessions need an emulator

        vm, backend = chosen.vm, self._runner.backend
        self._runner.ui.open(
            ConsoleScreen(
                f"Console of {vm}",
                self._terminal(vm),
                lambda receive: GuestConsole(backend, vm, receive),
                read_only=self._runner.read_only,
            )
        )

    def _terminal(self, vm: str) -> GuestTerminal:
        """The one that has the earlier output of the VM, if there is any."""
        from widgets.console.terminal import GuestTerminal

        terminal = self._terminals.pop(vm, None) or GuestTerminal()
        self._terminals[vm] = terminal
        if len(self._terminals) > _MOST_TERMINALS:
            self._terminals.popitem(last=False)
        return terminal
