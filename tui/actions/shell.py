"""Opens a shell on a node. The board goes on watching its migrations meanwhile."""

from __future__ import annotations

from backends.model.cluster import Cluster
from tui.action import ActionSpec, Scope
from tui.session.runner import NO_NODE, ActionRunner
from widgets.base.selection import Selection

SHELL = ActionSpec(
    "shell",
    "Shell",
    "Open a shell on the node",
    Scope.NODE,
    "$",
)


class ShellAction:
    def __init__(self, runner: ActionRunner) -> None:
        self._runner = runner

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return self.objection(chosen) is None

    def objection(self, chosen: Selection) -> str | None:
        if why := self._runner.backend.why_unavailable("a shell"):
            return why
        if self._runner.read_only:
            return "vmferry is in read-only mode, so it cannot open a shell"
        return NO_NODE if chosen.node is None else None

    def begin(self, chosen: Selection) -> None:
        if (objection := self.objection(chosen)) or chosen.node is None:
            self._runner.warn(objection or NO_NODE)
            return
        from tui.dialogs.shell import ShellScreen  # late: few sessions need an emulator

        self._runner.ui.open(ShellScreen(self._runner.backend, chosen.node))
