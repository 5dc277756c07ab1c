"""Plan to disable the connection to a remote node while that boots. Pure."""

from __future__ import annotations

from backends.analysis.remote import find_connection
from backends.model.change import Change, ChangeKind
from backends.model.cluster import Cluster
from backends.model.commands.resource_commands import delete_meta
from backends.model.plan import Command
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.resources import ROLE


def plan_disconnection(cluster: Cluster, node: str) -> Change | str | None:
    """Return the change, or why it is not possible. `None`: there is no connection to disable."""
    connection = find_connection(cluster, node)
    if connection is None or connection.is_disabled:
        return None
    return plan_change(cluster, ChangeKind.STOP, node)


def list_connection_commands(cluster: Cluster, node: str) -> tuple[list[Command], list[Command]]:
    """Return the commands before and after the node's boot. A member needs none."""
    change = plan_disconnection(cluster, node)
    if isinstance(change, Change):
        return [*change.commands], [step.command for step in change.undo]
    return [], [delete_meta(node, ROLE)] if find_connection(cluster, node) else []
