"""Maintenance of a node or of all, and the confirmation of a fencing. Pure."""

from __future__ import annotations

from backends.model.change import Change, ChangeKind, ChangeStep, ExpectedState
from backends.model.cluster import Node, NodeKind
from backends.model.commands import cib_commands, node_commands, power_commands
from backends.operations.workflows.change.request import Request


def switch_node_maintenance(request: Request) -> Change | str:
    """Plan to begin or end the maintenance mode of a node, or return why not."""
    node = request.require_node(request.name)
    begin = ChangeStep(node_commands.set_node_maintenance(node.name), ExpectedState.IN_MAINTENANCE)
    end = ChangeStep(
        node_commands.end_node_maintenance(node.name), ExpectedState.OUT_OF_MAINTENANCE
    )
    steps = (begin, end) if request.kind is ChangeKind.NODE_MAINTENANCE else (end, begin)
    return _why_no_host(node) or _plan_switch(request, node.name, *steps, is_on=node.maintenance)


def switch_cluster_maintenance(request: Request) -> Change | str:
    """Plan to begin or end the maintenance mode of the cluster, or return why not."""
    option = "maintenance-mode"
    begin = ChangeStep(cib_commands.set_option(option, "true"), ExpectedState.IN_MAINTENANCE)
    end = ChangeStep(cib_commands.delete_option(option), ExpectedState.OUT_OF_MAINTENANCE)
    steps = (begin, end) if request.kind is ChangeKind.CLUSTER_MAINTENANCE else (end, begin)
    return _plan_switch(request, "", *steps, is_on=bool(request.cluster.maintenance))


def confirm_fencing(request: Request) -> Change | str:
    """Plan to tell Pacemaker that an unclean node is off, or return why not."""
    node = request.require_node(request.name)
    if not node.unclean:
        return f"{node.name} is not waiting to be fenced"
    confirm = ChangeStep(power_commands.confirm_fencing(node.name), ExpectedState.FENCED)
    return _why_no_host(node) or Change(request.kind, (confirm,), node=node.name)


def _plan_switch(
    request: Request, node: str, step: ChangeStep, undo: ChangeStep, *, is_on: bool
) -> Change | str:
    """Return the change that turns the maintenance mode of a node or the cluster on or off, or say
    that it already is."""
    if is_on == (step.until == ExpectedState.IN_MAINTENANCE):
        return f"{node or 'the cluster'} is {'already' if is_on else 'not'} in maintenance mode"
    return Change(request.kind, (step,), (undo,), node=node)


def _why_no_host(node: Node) -> str | None:
    """Return the refusal if this is a Pacemaker guest node, and `None` for any other node."""
    if node.kind is NodeKind.GUEST:
        owner = "bundle" if node.is_container else "VM"
        return f"{node.name} is a guest node: put its {owner} into maintenance mode instead"
    return None
