"""The moves that run or wait, and the memory that the nodes will have after them. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from backends.analysis.moves.capacity import Capacity
from backends.analysis.moves.queue import ItemState, QueueState
from backends.model.cluster import Cluster
from backends.model.replace import replace
from backends.model.text import some_of


def list_pending(cluster: Cluster, queue: QueueState | None) -> dict[str, str]:
    """Return the target of each VM that migrates, is queued, or comes along with a queued one."""
    targets = {each.vm: each.target for each in cluster.migrations if each.target}
    for item in queue.having(ItemState.RUNNING, ItemState.QUEUED) if queue else ():
        targets.update(item.move.companions)
        targets[item.vm] = item.move.node
    return targets


def describe_wait(pending: Collection[str], *, is_paused: bool) -> str | None:
    """Say what a new move has to wait for; `None` if it would start at once."""
    if not pending:
        return "Starts when the queue is resumed." if is_paused else None
    moves = "1 move" if len(pending) == 1 else f"{len(pending)} moves"
    text = f"Starts after {moves} ({some_of([*pending])})."
    return f"{text} The queue is paused." if is_paused else text


def expect_memory(cluster: Cluster, pending: Mapping[str, str]) -> Cluster:
    """Return the cluster with the memory that its nodes use once these VMs are on their targets."""
    if not pending:
        return cluster
    capacity = Capacity(cluster)
    for name, target in pending.items():
        vm, migration = cluster.vm(name), cluster.migration(name)
        has_arrived = migration is not None and migration.percent == 100
        if vm is None or vm.node is None or vm.node == target or has_arrived:
            continue
        copied = migration.share_on_target(on_huge_pages=vm.on_huge_pages) if migration else 0
        capacity.vacate(vm, vm.node)
        capacity.occupy(vm, target)
        capacity.vacate(vm, target, share=copied)  # The target's figure includes that already.

    nodes = {node.name: node for node in cluster.nodes}
    for change in capacity.list_changes():
        node = nodes[change.node]
        if change.huge_pages:
            nodes[node.name] = replace(node, free_huge_pages_bytes=change.free_after)
        elif node.memory_used_bytes is not None:
            used_bytes = node.memory_used_bytes + (change.added or 0)
            nodes[node.name] = replace(node, memory_used_bytes=used_bytes)
    return replace(cluster, nodes=tuple(nodes.values()))
