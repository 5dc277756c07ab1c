"""Whether anybody reports on a VM now: Pacemaker, or else the libvirt of its node. Pure."""

from __future__ import annotations

from backends.model.cluster import VM, Cluster, NodeState

SILENT = frozenset({NodeState.UNCLEAN, NodeState.OFFLINE})
"""The states of nodes that say nothing."""


def silent_nodes(cluster: Cluster) -> frozenset[str]:
    """The nodes whose libvirt does not report on their VMs."""
    silent = {entry.node for entry in cluster.stale if entry.source == "libvirt"}
    return frozenset(
        node.name
        for node in cluster.nodes
        if node.state in SILENT or node.name in silent or node.hypervisor.is_silent
    )


def is_stale(vm: VM, *, node_silent: bool, pacemaker_silent: bool) -> bool:
    """Whether the state of the VM may be old. Without Pacemaker, libvirt's figures prove that its
    guest runs."""
    return node_silent or (pacemaker_silent and vm.cpu_percent is None)
