"""Removes leftover constraints of a VM, after showing what would move without them."""

from __future__ import annotations

from functools import partial

from backends.model.cluster import Cluster
from backends.operations.move.clear import find_abandoned, propose_clear
from tui.action import ActionSpec, Scope
from tui.dialogs.content import (
    Confirmation,
)
from tui.dialogs.proposal import proposal_dialog
from tui.session.runner import NO_VM, ActionRunner
from widgets.base.selection import Selection

CLEAR = ActionSpec(
    "clear",
    "Clear constraints",
    "Remove the constraints left by moves (shows a preview first)",
    Scope.VM,
    key="c",
)


class ClearAction:
    """Removes the constraints that moves left on a VM, whoever made the moves."""

    def __init__(self, runner: ActionRunner) -> None:
        self._runner = runner

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        vm = cluster.vm(chosen.vm) if chosen.vm is not None else None
        return vm is not None and bool(vm.constraints or find_abandoned(cluster, vm.id))

    def objection(self, chosen: Selection) -> str | None:
        vm = self._runner.selected_vm(chosen)
        if vm is None:
            return NO_VM
        suits = self.suits(self._runner.backend.cluster, chosen)
        return None if suits else f"no move has left a constraint on {vm.id}"

    def begin(self, chosen: Selection) -> None:
        vm = self._runner.vm_or_warn(chosen)
        if vm is None:
            return
        if reason := self.objection(chosen):
            self._runner.ui.notify(reason)
        else:
            heading = f"Remove the leftover constraints of {vm.id}"
            self._runner.propose(heading, partial(self._make, vm.id))

    async def _make(self, vm: str, _variant: int) -> Confirmation:
        return proposal_dialog(await propose_clear(self._runner.context, vm), self._runner.start)
