"""Ends the standby of a node, and offers to move its former VMs back."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

from backends.analysis.states import node_state_text
from backends.model.cluster import Cluster, NodeState
from backends.model.errors import Refused, VmferryError
from backends.operations.move.proposal import MoveProposal
from backends.operations.unstandby import (
    find_displaced,
    find_returns,
    propose_return,
    propose_unstandby,
    require_endable,
    vms_away,
)
from tui.action import ActionSpec, Scope
from tui.actions.plan_editor import PlanEditor
from tui.dialogs.content import Confirmation, refused
from tui.dialogs.proposal import proposal_dialog
from tui.session.queue import QueueService
from tui.session.runner import NO_NODE, ActionRunner, names
from widgets.base.selection import Selection


def _move_back_label(cluster: Cluster, chosen: Selection) -> str | None:
    node = cluster.node(chosen.node) if chosen.node is not None else None
    return None if node is None or node.standby else "Move VMs back"


BRING_BACK = ActionSpec(
    "bring_back",
    "End standby",
    "End the standby of the selected node, or move its former VMs back",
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
        self, runner: ActionRunner, queue: QueueService, seen: Mapping[str, tuple[str, ...]]
    ) -> None:
        self._seen = seen
        """The VMs that were on each node when it failed or went into standby."""
        self._runner = runner
        self._queue = queue
        self._returning: dict[str, tuple[str, ...]] = {}
        """The VMs that can be moved back, by the node that they were on before its standby."""

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        node = cluster.node(chosen.node) if chosen.node is not None else None
        return node is not None and (node.standby or node.name in self._returning)

    def objection(self, chosen: Selection) -> str | None:
        return NO_NODE if chosen.node is None else self._why_not(chosen.node)

    def begin(self, chosen: Selection) -> None:
        node = self._runner.node_or_warn(chosen)
        known = self._runner.backend.cluster.node(node) if node is not None else None
        if known is not None and known.state is NodeState.ONLINE and self._may_be_home(known.name):
            self._runner.propose(
                f"Move VMs back to {node}",
                partial(self._make_return, PlanEditor(self._runner), known.name),
            )
        elif node is not None:
            self._runner.propose(f"End the standby of {node}", partial(self._make, node))

    def _why_not(self, name: str) -> str | None:
        if reason := self._queue.objection(alone=True):
            return reason
        cluster = self._runner.backend.cluster
        node = cluster.node(name)
        if node is not None and node.state is NodeState.ONLINE and self._may_be_home(name):
            return None
        if node is None or not node.standby:
            state = node.state if node is not None else NodeState.OFFLINE
            told = f"{name} is not in standby: it is {node_state_text(state)}"
            return f"{told}. There are no VMs to move back"
        try:
            require_endable(cluster, name)
        except Refused as error:
            return str(error)
        return None

    def _may_be_home(self, node: str) -> bool:
        return bool(self._away(node)) or self._was_fenced(node)

    def _was_fenced(self, node: str) -> bool:
        """Return whether Pacemaker's records may hold a failover that the board has not seen."""
        return any(each.node == node for each in self._runner.backend.cluster.fencing)

    def _away(self, node: str) -> tuple[str, ...]:
        return vms_away(self._runner.context, node, self._seen.get(node, ()))

    async def _make(self, node: str, _variant: int) -> Confirmation:
        if reason := self._why_not(node):
            return refused(reason)
        offer = partial(self._offer_return, node)
        then = partial(self._runner.ui.run_in_background, "offer to return", offer)
        proposal = await propose_unstandby(self._runner.context, node)
        return proposal_dialog(proposal, partial(self._runner.start, then=then))

    async def _offer_return(self, node: str) -> None:
        try:
            vms = tuple(await find_returns(self._runner.context, node, self._away(node)))
        except VmferryError as error:
            self._runner.show_failure("the VMs that were there before are not known", error)
            return
        if vms:
            self._returning[node] = vms
            text = f"{names(vms)} can move back to {node}: press b."
            self._runner.ui.notify(text, timeout_s=20)

    async def _make_return(self, editor: PlanEditor, node: str, _variant: int) -> Confirmation:
        vms = self._away(node)
        if self._was_fenced(node) and not self._seen.get(node):
            vms += await find_displaced(self._runner.backend, node)
        try:
            proposal = await propose_return(editor.context, node, vms)
        except Refused:
            self._returning.pop(node, None)
            raise
        return editor.dialog(proposal, partial(self._move_back, node))

    def _move_back(self, node: str, proposal: MoveProposal) -> None:
        self._returning.pop(node, None)
        self._queue.enqueue(proposal)
