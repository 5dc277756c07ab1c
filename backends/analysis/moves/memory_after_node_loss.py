"""Whether the other nodes have the memory for the VMs of a node that is lost. Pure."""

from __future__ import annotations

from backends.analysis.moves.verdict import free_memory_bytes
from backends.model.cluster import Cluster, Node


def without_room(cluster: Cluster, node: Node) -> tuple[str, ...] | None:
    """The VMs of this node for which no other node would have the memory, if each goes where most
    is left, the largest first; `None` if a size is not known."""
    others = [other for other in cluster.nodes if other is not node and other.can_host]
    free = {other.name: free_memory_bytes(other) for other in others}
    sizes = {vm.id: vm.memory_bytes for vm in cluster.vms if vm.node == node.name}
    left = {name: size for name, size in free.items() if size is not None}
    known = {vm: size for vm, size in sizes.items() if size is not None}
    if len(left) < len(free) or len(known) < len(sizes):
        return None
    unplaced = []
    for vm, size in sorted(known.items(), key=lambda each: -each[1]):
        roomiest = max(left, key=left.__getitem__, default=None)
        if roomiest is None or left[roomiest] < size:
            unplaced.append(vm)
        else:
            left[roomiest] -= size
    return tuple(unplaced)
