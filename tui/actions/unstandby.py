"""Ends the standby of a node, and offers to move its former VMs back."""

from __future__ import annotations

from functools import partial

from backends.analysis.states import node_state_text
from backends.model.cluster import Cluster, NodeState
from backends.model.errors import Refused
from backends.operations.workflows.failback import propose_return
from backends.operations.workflows.move.proposal import MoveProposal
from backends.operations.workflows.unstandby import (
    propose_unstandby,
    require_endable,
)
from tui.action import ActionSpec, Scope
from tui.actions.plan_editor import PlanEditor
from tui.dialogs.content import Confirmation, refused
from tui.dialogs.proposal import proposal_dialog
from tui.session.failback import FailbackService
from tui.session.queue import QueueService
from tui.session.runner import NO_NODE, ActionRunner
from widgets.base.selection import Selection


def _move_back_label(cluster: Cluster, chosen: Selection) -> str | None:
    node = cluster.node(chosen.node) if chosen.node is not None else None
    return None if node is None or node.standby else "Move VMs back"


BRING_BACK = ActionSpec(
    "bring_back",
    "End standby",
    "Take the selected node out of standby, or move its VMs back (failback)",
    Scope.NODE,
    key="b",
    show=True,
    urgent=True,
    by_state=_move_back_label,
    command="unstandby",
)


class EndStandbyAction:
    """Ends a standby; the next press moves the VMs back that were there before."""

    def __init__(
        self, runner: ActionRunner, queue: QueueService, failback: FailbackService
    ) -> None:
        self._runner = runner
        self._queue = queue
        self._failback = failback

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        node = cluster.node(chosen.node) if chosen.node is not None else None
        return node is not None and (node.standby or self._failback.is_offered(cluster, node.name))

    def objection(self, chosen: Selection) -> str | None:
        return NO_NODE if chosen.node is None else self._why_not(chosen.node)

    def begin(self, chosen: Selection) -> None:
        node = self._runner.node_or_warn(chosen)
        known = self._runner.backend.cluster.node(node) if node is not None else None
        if known is not None and known.state is NodeState.ONLINE:
            self._runner.propose(
                f"Move VMs back to {node}",
                partial(self._make_return, PlanEditor(self._runner), known.name),
            )
        elif node is not None:
            self._runner.propose(f"Take {node} out of standby", partial(self._make, node))

    def _why_not(self, name: str) -> str | None:
        if reason := self._queue.objection(alone=True):
            return reason
        cluster = self._runner.backend.cluster
        node = cluster.node(name)
        if node is not None and node.state is NodeState.ONLINE:
            return None
        if node is None or not node.standby:
            state = node.state if node is not None else NodeState.OFFLINE
            told = f"{name} is not in standby: it is {node_state_text(state)}"
            return f"{told}. Its VMs can return once it is online"
        try:
            require_endable(cluster, name)
        except Refused as error:
            return str(error)
        return None

    async def _make(self, node: str, _variant: int) -> Confirmation:
        if reason := self._why_not(node):
            return refused(reason)
        proposal = await propose_unstandby(self._runner.context, node)
        return proposal_dialog(proposal, self._runner.start)

    async def _make_return(self, editor: PlanEditor, node: str, _variant: int) -> Confirmation:
        self._queue.require_free()
        former = await self._failback.find_former(node)
        try:
            proposal = await propose_return(editor.context, former)
        except Refused:
            self._failback.withdraw(node)
            raise
        return self._queue.with_wait(editor.dialog(proposal, partial(self._move_back, node)))

    def _move_back(self, node: str, proposal: MoveProposal) -> None:
        self._failback.withdraw(node)
        self._queue.enqueue(proposal)
