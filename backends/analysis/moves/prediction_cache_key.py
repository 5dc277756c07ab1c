"""What the scheduler's answers and vmferry's verdicts depend on. Pure."""

from __future__ import annotations

from backends.model.cluster import Cluster


def deciding_state(cluster: Cluster) -> object:
    """Equal as long as an earlier answer still holds: the configuration, the state of each node and
    its libvirt, and the place of each VM."""
    version = cluster.version
    return (
        version and (version.admin_epoch, version.epoch),
        [(node.name, node.state, node.hypervisor.state) for node in cluster.nodes],
        [vm.id for vm in cluster.vms],
        [vm.node for vm in cluster.vms],
    )


def deciding_for_losses(cluster: Cluster) -> object:
    """The same for an audit. Failures count too, since they keep VMs from nodes and show that a
    fence device is broken, and so do the resources that VMs may need."""
    return (
        deciding_state(cluster),
        (cluster.quorum, cluster.failures, cluster.fail_counts, cluster.fencing),
        [node.health for node in cluster.nodes],
        [vm.obstacles for vm in cluster.vms],
        [each.roles for each in cluster.resources],
    )
