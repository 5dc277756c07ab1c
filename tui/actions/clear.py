"""Removes the bans and the preference of a VM, after showing what would move without them."""

from __future__ import annotations

from functools import partial

from backends.model.cluster import Cluster
from backends.model.errors import Refused
from backends.operations.planning.series import name_or_count
from backends.operations.workflows.move.clear import (
    find_abandoned,
    propose_clear,
    propose_clears,
    require_no_record,
)
from tui.action import ActionSpec, Scope
from tui.actions.marked import start_and_unmark
from tui.actions.move import DragBoard
from tui.actions.plan_editor import PlanEditor
from tui.dialogs.content import (
    Confirmation,
)
from tui.dialogs.proposal import proposal_dialog
from tui.session.runner import NO_VM, ActionRunner
from widgets.base.selection import Selection

CLEAR = ActionSpec(
    "clear",
    "Clear constraints",
    "Remove the VM's bans and its node preference (shows a preview first)",
    Scope.VM,
    key="c",
    takes_marks=True,
)


class ClearAction:
    """Removes the constraints that moves left on a VM, whoever made the moves."""

    def __init__(self, runner: ActionRunner, board: DragBoard) -> None:
        self._runner, self._board = runner, board

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        vms = filter(None, map(cluster.vm, CLEAR.names(chosen)))
        return any(vm.constraints or find_abandoned(cluster, vm.id) for vm in vms)

    def objection(self, chosen: Selection) -> str | None:
        if (subject := CLEAR.subject(chosen)) is None:
            return NO_VM
        cluster = self._runner.backend.cluster
        if self.suits(cluster, chosen):
            return None
        try:
            for name in CLEAR.names(chosen):
                require_no_record(cluster, name)
        except Refused as error:
            return str(error)
        return f"no move has left a constraint on {subject}"

    def begin(self, chosen: Selection) -> None:
        if reason := self.objection(chosen):
            self._runner.warn(reason)
            return
        vms = CLEAR.names(chosen)
        start = partial(start_and_unmark, self._runner, self._board, vms)
        editor = PlanEditor(self._runner)

        async def make(_variant: int) -> Confirmation:
            if vms[1:]:
                return editor.dialog(await propose_clears(editor.context, vms), start)
            return proposal_dialog(await propose_clear(self._runner.context, vms[0]), start)

        self._runner.propose(f"Remove the constraints of {name_or_count(vms)}", make)
