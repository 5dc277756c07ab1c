"""Opens the checklist of a VM: what prevents its live migration."""

from __future__ import annotations

from collections.abc import Callable

from backends.model.cluster import Cluster
from tui.action import ActionSpec, Scope
from tui.session.runner import NO_VM, ActionRunner
from widgets.base.selection import Selection

CHECKLIST = ActionSpec(
    "checklist",
    "Checklist",
    "Show what prevents a live migration of the selected VM",
    Scope.VM,
    key="v",
    changes=False,
)


class ChecklistAction:
    """`show` opens the checklist of the VM with this name."""

    def __init__(self, runner: ActionRunner, show: Callable[[str], None]) -> None:
        self._runner = runner
        self._show = show

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return True

    def objection(self, chosen: Selection) -> str | None:
        return None if self._runner.selected_vm(chosen) is not None else NO_VM

    def begin(self, chosen: Selection) -> None:
        vm = self._runner.vm_or_warn(chosen)
        if vm is not None:
            self._show(vm.id)
