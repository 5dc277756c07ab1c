"""Clear the old histories of many VMs on one node with one command. Pure.

Each `crm_resource --refresh` makes Pacemaker change its configuration (`last-lrm-refresh`), one
after the other. A refresh of the whole node would also probe its storage and its running guests.
"""

from __future__ import annotations

from collections.abc import Iterable

from backends.analysis.op_history import last_operation
from backends.model.cluster import VM, Cluster
from backends.model.commands import history_commands
from backends.model.plan import Command

FEWEST_VMS = 3
"""For fewer, Pacemaker's own tool is quick enough."""


def list_deletions(cluster: Cluster, stays: Iterable[tuple[str, str]]) -> list[Command]:
    """Return the commands that replace refreshes of these VMs on these nodes, if any."""
    by_node: dict[str, list[str]] = {}
    for name, node in sorted(stays):
        vm = cluster.vm(name)
        is_quotable = "'" not in name + node
        if vm is not None and is_quotable and _has_left_cleanly(cluster, vm, node):
            by_node.setdefault(node, []).append(name)
    return [
        history_commands.delete_histories(vms, node)
        for node, vms in by_node.items()
        if len(vms) >= FEWEST_VMS
    ]


def _has_left_cleanly(cluster: Cluster, vm: VM, node: str) -> bool:
    """A failure is also known to the node's daemons, so only a refresh clears it."""
    has_failed = any((each.resource, each.node) == (vm.id, node) for each in cluster.failures)
    last = last_operation(vm, node)
    return not has_failed and last is not None and last.task == "stop" and last.succeeded
