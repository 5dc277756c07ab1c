"""Where VMs would run after a plan, and how much memory each node would have left. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from backends.model.audit import PlannedMoves
from backends.model.cluster import VM, Cluster, Node, NodeState
from backends.model.commands import standby
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace


def cluster_after(cluster: Cluster, planned: PlannedMoves, actions: Sequence[Action]) -> Cluster:
    """`actions`: what the scheduler would do for the plan, in order."""
    done = (each for each in actions if each.kind is not ActionKind.FENCE and not each.is_blocked)
    places = {each.resource: each.target for each in done}
    nodes = {node.name: node for node in cluster.nodes}
    vms = []
    for vm in cluster.vms:
        there = places.get(vm.id, vm.node)
        if there != vm.node:
            for name, sign in ((vm.node, -1), (there, 1)):
                if name in nodes:
                    nodes[name] = _loaded(nodes[name], vm, sign)
            vm = replace(vm, node=there, nodes=() if there is None else (there,))
        vms.append(vm)
    for name, node in nodes.items():
        if standby(name, on=True) in planned.commands:
            nodes[name] = replace(node, state=NodeState.STANDBY, standby=True)
    return replace(cluster, nodes=tuple(nodes.values()), vms=tuple(vms), migrations=())


def _loaded(node: Node, vm: VM, sign: int) -> Node:
    """The node once the VM has come (`sign` 1) or left (-1)."""
    if vm.on_huge_pages:
        return replace(node, free_huge_pages_bytes=_sum(node.free_huge_pages_bytes, vm, -sign))
    return replace(node, memory_used_bytes=_sum(node.memory_used_bytes, vm, sign))


def _sum(size_bytes: int | None, vm: VM, sign: int) -> int | None:
    if size_bytes is None or vm.memory_bytes is None:
        return None
    return size_bytes + sign * vm.memory_bytes
