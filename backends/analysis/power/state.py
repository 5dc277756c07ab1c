"""Observes whether a cluster is stopping, off or starting, or has stopped halfway. Pure.

The marks only say that a shutdown has begun. How far it has got follows from what runs.
"""

from __future__ import annotations

from collections.abc import Iterator

from backends.analysis.hosts import needs_libvirt
from backends.analysis.states import SILENT
from backends.model.cluster import VM, Cluster, HypervisorState, Node, NodeKind, NodeState, VMState
from backends.model.power import SHUTDOWN_RUN, START_RUN, Activity, Power, PowerState
from backends.model.replace import replace
from backends.model.resources import Resource, ResourceKind


def observe_power(cluster: Cluster, before: Power | None = None) -> Power | None:
    """Return the state of a shutdown or a start, or `None` for a cluster in service.
    `before`: the previous observation, which knows what ran on a node before it fell silent."""
    if not cluster.shutdown or cluster.shutdown.unreadable:
        return None
    under_way = _find_operation(cluster)
    if under_way is None and _is_in_service(cluster):
        return None

    hosts = list_hosts(cluster)
    activity = _observe_activity(cluster, before)
    if under_way is not None:
        state, is_start = under_way, under_way is PowerState.STARTING
    elif _has_start_begun(cluster):
        is_asking = cluster.power_runs is None  # The next state has the start's heartbeat, if any.
        state, is_start = PowerState.STARTING if is_asking else PowerState.INCOMPLETE, True
    elif activity.has_stopped and not _has_ended_early(cluster):
        state, is_start = PowerState.OFF, False
    else:
        state, is_start = PowerState.INCOMPLETE, False

    members = [] if is_pacemaker_silent(cluster) else [n for n in hosts if n.state not in SILENT]
    silent = (node for node in hosts if node not in members and not _answers(node))
    occupied = {node for _, node in activity.guests}
    if before is not None:
        occupied |= before.occupied_nodes.intersection(activity.unknown_nodes)
    return Power(
        state,
        activity,
        is_start,
        pacemaker_nodes=tuple(node.name for node in members),
        silent_nodes=tuple(node.name for node in silent),
        occupied_nodes=frozenset(occupied),
    )


def list_hosts(cluster: Cluster) -> list[Node]:
    return [node for node in cluster.nodes if node.kind is not NodeKind.GUEST]


def list_services(cluster: Cluster) -> list[Resource]:
    """Return what a shutdown stops besides the VMs: not fence devices, nor the connections to
    remote nodes."""
    kinds = (ResourceKind.PRIMITIVE, ResourceKind.BUNDLE)
    services = (each for each in cluster.resources if each.kind in kinds)
    return [each for each in services if not each.is_fence_device and not each.is_connection]


def list_marked_vms(cluster: Cluster) -> list[VM]:
    return [vm for mark in cluster.shutdown.resources if (vm := cluster.vm(mark.resource))]


def list_marked_services(cluster: Cluster) -> list[Resource]:
    marks = cluster.shutdown.resources
    return [each for mark in marks if (each := cluster.resource(mark.resource))]


def is_pacemaker_silent(cluster: Cluster) -> bool:
    silence = cluster.stale_pacemaker()
    return silence is not None and not silence.late


def _observe_activity(cluster: Cluster, before: Power | None) -> Activity:
    hosts = list_hosts(cluster)
    activity = Activity(
        guests=tuple(_list_guests(cluster)),
        resources=tuple(each.id for each in list_services(cluster) if each.roles or each.pending),
        unknown_nodes=tuple(n.name for n in hosts if _may_hide_guests(cluster, n, before)),
        are_resources_known=_has_status(cluster) or _has_stopped_services(cluster),
    )
    if activity.resources and is_pacemaker_silent(cluster):
        return replace(activity, resources=(), are_resources_known=False)  # That answer is old.
    return activity


def _find_operation(cluster: Cluster) -> PowerState | None:
    runs = cluster.power_runs or ()
    if SHUTDOWN_RUN in runs:
        return PowerState.STOPPING
    if START_RUN in runs:
        return PowerState.STARTING
    if is_pacemaker_silent(cluster):
        return None  # What it was doing last says nothing about now.

    # Pacemaker goes on after vmferry has ended, and older releases send no heartbeat.
    vms = list_marked_vms(cluster)
    pending = {each.pending for each in list_marked_services(cluster)}
    if "Stopping" in pending or any(vm.state is VMState.STOPPING and vm.is_disabled for vm in vms):
        return PowerState.STOPPING
    if "Starting" in pending or any(vm.state is VMState.STARTING for vm in vms):
        return PowerState.STARTING
    return None


def _is_disabled(resource: VM | Resource) -> bool:
    return (resource.own_target_role or "").casefold() == "stopped"


def _list_marked(cluster: Cluster) -> list[VM | Resource]:
    return [*list_marked_vms(cluster), *list_marked_services(cluster)]


def _is_in_service(cluster: Cluster) -> bool:
    """Return whether the marks keep nothing stopped, as that of a node that missed the start."""
    roles = {each.id: each.own_target_role for each in _list_marked(cluster)}
    if any(mark.has_set(roles.get(mark.resource)) for mark in cluster.shutdown.resources):
        return False
    return any(not vm.is_disabled for vm in cluster.vms)


def _has_start_begun(cluster: Cluster) -> bool:
    return any(mark.stamp.is_resumed for mark in cluster.shutdown.resources)


def _has_ended_early(cluster: Cluster) -> bool:
    """Return whether a shutdown of the nodes has not got to them. What was in its way, such as
    Ceph on the nodes, need not be a resource."""
    marks = cluster.shutdown
    is_of_nodes = marks.stamp.until in ("pacemaker", "nodes")
    return is_of_nodes and not _list_emptied_nodes(cluster) and not is_pacemaker_silent(cluster)


def _list_guests(cluster: Cluster) -> Iterator[tuple[str, str]]:
    for vm in cluster.vms:
        if vm.found_on:
            yield from ((vm.id, node) for node in vm.found_on)
        elif vm.node is not None and not vm.missing:
            yield vm.id, vm.node
    for node in cluster.nodes:
        yield from ((domain.name, node.name) for domain in node.unmanaged_domains)


def _answers(node: Node) -> bool:
    return node.hypervisor.state is not HypervisorState.UNKNOWN or node.hypervisor.is_late


def _has_status(cluster: Cluster) -> bool:
    """Return whether Pacemaker has reported this state. In a CIB from disk, all looks stopped."""
    return cluster.quorum is not None


def _list_emptied_nodes(cluster: Cluster) -> list[str]:
    """Return the nodes that the shutdown has seen without guests, unless a start has followed."""
    if _has_start_begun(cluster) or not all(map(_is_disabled, list_marked_vms(cluster))):
        return []
    return [mark.node for mark in cluster.shutdown.nodes if not mark.stamp.is_resumed]


def _has_stopped_services(cluster: Cluster) -> bool:
    # A shutdown against the clock marks the nodes while the storage is still stopping.
    if _list_emptied_nodes(cluster) and not cluster.shutdown.starts_by_itself:
        return True
    are_managed = all(each.managed for each in list_services(cluster))
    return are_managed and all(map(_is_disabled, list_marked_services(cluster)))


def _may_hide_guests(cluster: Cluster, node: Node, before: Power | None) -> bool:
    libvirt, name = node.hypervisor, node.name
    if libvirt.state is HypervisorState.UP or not needs_libvirt(cluster, node):
        return False
    if cluster.history_position is not None:
        return node.unclean  # The past has only Pacemaker's part.
    if cluster.quorum and node.state is NodeState.OFFLINE and not _answers(node):
        return False  # It was fenced, or has left in good order.
    if before is not None and name in before.occupied_nodes:
        return True
    was_empty = before is not None and name not in before.activity.unknown_nodes
    if was_empty and not node.unclean and not _has_start_begun(cluster):
        return False
    emptied = _list_emptied_nodes(cluster)
    if not emptied:
        return True
    return name not in emptied and name not in cluster.shutdown.stamp.absent
