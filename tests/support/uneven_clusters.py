"""Generated clusters whose nodes use different shares of their memory."""

from __future__ import annotations

from collections.abc import Mapping
from random import Random
from statistics import pstdev

from backends.model.cluster import VM, Cluster, LiveMigration, Node, NodeState, VMState
from backends.model.replace import replace
from support.pacemaker import large_clusters

GiB = 1 << 30


def uneven_cluster(node_count: int, vm_count: int, seed: int) -> Cluster:
    """Generate a cluster that is about half full. With an odd seed, its nodes differ in size."""
    random, names = Random(seed), large_clusters.nodes(node_count)
    sizes = sorted(random.choices((2, 4, 4, 8, 8, 16, 32), k=vm_count), reverse=True)
    usual = max(48, round(sum(sizes) / node_count / 0.6))
    total = {name: usual + seed % 2 * random.choice((0, usual // 2)) for name in names}
    free, weights = dict(total), {name: random.uniform(0.2, 1) for name in names}
    vms = []
    for name, size in zip(large_clusters.vms(vm_count), sizes, strict=True):
        if roomy := [each for each in names if free[each] > size]:
            [node] = random.choices(roomy, [weights[each] for each in roomy])
            free[node] -= size
            vm = VM(name, VMState.RUNNING, node=node, live_migration=LiveMigration(True))
            vms.append(replace(vm, memory_bytes=size * GiB))
    nodes = (Node(name, name, NodeState.ONLINE, memory_bytes=total[name] * GiB) for name in names)
    return with_moves(Cluster(nodes=tuple(nodes), vms=tuple(vms)), {})


def with_moves(cluster: Cluster, targets: Mapping[str, str]) -> Cluster:
    """Return the cluster after these moves. Its nodes use memory only for VMs."""
    places = {vm.id: targets.get(vm.id, vm.node or "") for vm in cluster.vms}
    vms = tuple(replace(vm, node=places[vm.id], nodes=(places[vm.id],)) for vm in cluster.vms)
    nodes = (
        replace(n, memory_used_bytes=sum(vm.memory_bytes or 0 for vm in vms if vm.node == n.name))
        for n in cluster.nodes
    )
    return replace(cluster, nodes=tuple(nodes), vms=vms)


def unevenness(cluster: Cluster) -> float:
    """Return the standard deviation of the nodes' memory use, in percentage points."""
    return pstdev(100 * (n.memory_used_bytes or 0) / (n.memory_bytes or 1) for n in cluster.nodes)
