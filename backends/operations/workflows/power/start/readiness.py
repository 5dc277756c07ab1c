"""What the start of a cluster waits for, and in which order its VMs start. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping

from backends.analysis.remote import find_connection, list_failed_connects
from backends.model.cluster import LOST, Cluster, NodeKind, NodeState
from backends.model.resources import Resource
from backends.model.shutdown import ResourceMark
from backends.model.text import some_of
from backends.operations.workflows.power.edits import is_cloned, list_homes, list_stopped_on_purpose
from backends.operations.workflows.reboot.preconditions import list_members
from backends.operations.workflows.reboot.rejoin import has_libvirt
from backends.pacemaker.cib.dependencies import Dependencies
from backends.pacemaker.cib.shared import read_shared

Needs = Mapping[str, Mapping[str, bool]]
"""For each resource, all that it is ordered after or colocated with, directly or not, and whether
that has to be promoted."""


def read_needs(cib: bytes) -> Needs:
    """Return what each resource depends on, by the CIB's orders and colocations."""
    found = read_shared(cib).dependencies
    names = {*found.orders, *found.colocations}
    both = {n: {**found.orders.get(n, {}), **found.colocations.get(n, {})} for n in names}
    return {name: Dependencies(both).ordered_after(name) for name in names}


def plan_batches(vms: Collection[str], needs: Needs, size: int) -> list[list[str]]:
    """Split the VMs into batches of `size` to start, so that none starts before a VM that it
    depends on. Those that need each other stay together, even if they are more than `size`."""
    closures = {vm: {vm, *needs.get(vm, ())}.intersection(vms) for vm in vms}
    batches: list[list[str]] = []
    planned: set[str] = set()
    for vm in sorted(vms, key=lambda each: len(closures[each])):
        if new := sorted(closures[vm] - planned):
            if not batches or len(batches[-1]) + len(new) > size:
                batches.append([])
            batches[-1] += new
            planned.update(new)
    return batches


def list_expected_nodes(cluster: Cluster) -> list[str]:
    """Return the nodes that a start waits for: those in use before the shutdown, and those that a
    new quorum would fence if absent."""
    names = {each.node for each in cluster.shutdown.nodes}
    names.update(*(each.nodes for each in cluster.shutdown.resources))
    if cluster.stale_pacemaker() or not cluster.quorum:
        names.update(list_members(cluster))
    return [n.name for n in cluster.nodes if n.name in names and n.kind is not NodeKind.GUEST]


def list_outside(cluster: Cluster, names: Collection[str]) -> list[str]:
    """Return those of these nodes that are out of the cluster or shutting down, or all of them if
    Pacemaker does not answer."""
    is_silent = cluster.stale_pacemaker() is not None
    asked = (each for each in cluster.nodes if each.name in names)
    return [each.name for each in asked if is_silent or each.state in LOST or each.shutting_down]


def has_quorum(cluster: Cluster) -> bool:
    """Return whether Pacemaker runs, and may start resources."""
    if cluster.stale_pacemaker() or cluster.dc is None:
        return False
    return bool(cluster.quorum) or cluster.no_quorum_policy == "ignore"


def count_fencings(cluster: Cluster) -> Counter[str]:
    """Return how often each node has been fenced. Unfencing does not count."""
    return Counter(e.node for e in cluster.fencing if e.status == "success" and e.action != "on")


def list_fenced(cluster: Cluster, earlier: Counter[str] | None = None) -> list[str]:
    """Return the nodes that a cluster with quorum has fenced, and that have not returned.
    `earlier`: the fencings that do not count."""
    if not has_quorum(cluster):
        return []
    fenced = count_fencings(cluster) - Counter(earlier)
    return [n.name for n in cluster.nodes if n.name in fenced and n.state is NodeState.OFFLINE]


def find_missing_members(cluster: Cluster, names: Collection[str]) -> list[str]:
    """Name what the start still waits for: Pacemaker on these nodes, quorum, or a fencing."""
    if outside := list_outside(cluster, {*names} & {*list_members(cluster)}):
        return [f"Pacemaker on {some_of(outside)}"]
    if not has_quorum(cluster):
        return ["quorum"]
    return [_name_wait(cluster, node.name) for node in cluster.nodes if node.unclean]


def _name_wait(cluster: Cluster, unclean: str) -> str:
    """A new cluster calls a remote node unclean until it has connected to it."""
    is_fenced = any(each.node == unclean and each.status != "success" for each in cluster.fencing)
    if find_connection(cluster, unclean) and not is_fenced:
        return f"the connection to {unclean}"
    return f"the fencing of {unclean}"


def _list_awaited(
    cluster: Cluster, needs: Needs, without: Collection[str]
) -> Iterator[tuple[ResourceMark, Resource]]:
    """Yield the resources that start before the VMs. One that needs a VM, or shares its group,
    starts with that VM instead."""
    groups = filter(None, (vm.group for vm in cluster.vms))
    skipped = {*without, *groups, *list_stopped_on_purpose(cluster)}
    for mark in cluster.shutdown.resources:
        each = cluster.resource(mark.resource)
        if each is None or not each.managed or skipped & {each.id, each.parent}:
            continue
        if list_failed_connects(cluster, each.id):
            continue  # Pacemaker has given that node up.
        if not any(map(cluster.vm, needs.get(each.id, ()))):
            yield mark, each


def list_inactive_services(cluster: Cluster, needs: Needs, without: Collection[str]) -> list[str]:
    """Return the resources that should have started before the VMs, and run on no node."""
    awaited = _list_awaited(cluster, needs, without)
    return [each.id for mark, each in awaited if mark.nodes and not each.roles]


def find_missing_services(
    cluster: Cluster, needs: Needs, without: Collection[str]
) -> Iterator[str]:
    """Name what the VMs still wait for: resources and promotions from before the shutdown, and
    libvirt on their nodes."""
    hosts = {node.name for node in cluster.nodes if node.can_host and node.name not in without}
    promotions = [name for name, _ in cluster.promoted]
    for mark, service in _list_awaited(cluster, needs, without):
        if missing := _list_missing_instances(cluster, service, hosts.intersection(mark.nodes)):
            yield from missing
        elif promotions.count(service.id) < len(hosts.intersection(mark.promoted)):
            yield f"the promotion of {service.id}"
    homes = hosts.intersection(list_homes(cluster).values())
    for node in cluster.nodes:
        if node.name in homes and not has_libvirt(node):
            yield f"libvirt on {node.name}"


def _list_missing_instances(cluster: Cluster, service: Resource, nodes: set[str]) -> list[str]:
    """Name the resource, or its clone instances, that ran on these nodes and have yet to start. An
    instance on another node counts as started."""
    if not nodes:
        return []
    active = {node for node, _ in service.roles}
    if len(active) < len(nodes) and is_cloned(cluster, service):
        return [f"{service.id} on {node}" for node in sorted(nodes - active)]
    if not active or service.failed or service.id in cluster.busy_resources:
        return [service.id]
    return []


def can_be_examined(cluster: Cluster, needs: Needs, vm: str, home: str) -> bool:
    """Return whether the VM's disks should be usable on its node by now. They need not be if
    Pacemaker has yet to start or promote a resource there."""
    node = cluster.node(home)
    if node is None or not node.can_host:
        return False
    promoted = cluster.promoted
    for name, needs_promotion in needs.get(vm, {}).items():
        service = cluster.resource(name)
        if service is None:
            continue  # It is another VM.
        if home not in dict(service.roles):
            return False
        if needs_promotion and (name, home) not in promoted:
            return False
    return True
