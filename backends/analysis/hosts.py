"""Nodes on which no VM can run, whatever Pacemaker assumes. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from backends.analysis.constraints import deliberate_bans
from backends.model.cluster import (
    LOST,
    VM,
    Cluster,
    ConstraintKind,
    HypervisorState,
    Node,
    NodeKind,
    StaleSource,
)
from backends.model.daemons import MODULAR, MONOLITHIC
from backends.model.plan import Action, ActionKind
from backends.model.resources import Resource

NOT_INSTALLED = 5
"""`OCF_ERR_INSTALLED`: the result of a probe if the agent itself is missing. If only virsh is
missing, VirtualDomain returns 7, "not running", as on a healthy node. Then only the state of
libvirt shows that no VM can run there."""


def why_cannot_host(cluster: Cluster, name: str | None) -> str | None:
    """Why this node can never run a VM, whatever Pacemaker assumes; `None` if nothing
    rules it out."""
    node = cluster.node(name or "")
    if node is None:
        return None
    if node.is_container:
        return f"{name} is a bundle container"
    if node.kind is NodeKind.GUEST:
        return f"{name} is a guest node (itself a virtual machine)"
    tried = False
    for vm in cluster.vms:
        last = next((op for op in reversed(vm.history) if op.node == name), None)
        if last is not None and (last.task != "monitor" or last.rc != NOT_INSTALLED):
            return None
        tried = tried or last is not None
    absent = f"{name} has no hypervisor: all VM probes there returned 'not installed'"
    return absent if tried else None


def is_banned(vm: VM, node: str) -> bool:
    """Return whether the site's constraints keep the VM off this node. No move lifts those."""
    lasting = (each for each in vm.obstacles if not each.is_preference)
    by_location = any(each.node == node and each.is_of_location for each in lasting)
    return by_location or node in deliberate_bans(vm)


def needs_libvirt(cluster: Cluster, node: Node) -> bool:
    """Return whether VMs run or may run on a node, unlike on a storage server or a witness."""
    if not cluster.vms or any(node.name in vm.nodes for vm in cluster.vms):
        return True
    if node.standby and node.hypervisor.lacks_virsh:
        return False  # It only votes.
    if _has_stopped_libvirt(cluster, node):
        return False
    return not all(_is_kept_off(vm, node) for vm in cluster.vms)


def _has_stopped_libvirt(cluster: Cluster, node: Node) -> bool:
    """Return whether Pacemaker has stopped libvirt on a node, and sends no VM there meanwhile."""
    daemons = [each for each in cluster.resources if runs_libvirt(each)]
    if not daemons or any(node.name in dict(each.roles) for each in daemons):
        return False
    if node.standby:
        return True
    names = {each.id for each in daemons}
    return all(
        any(each.node == node.name and each.needs in names for each in vm.obstacles)
        for vm in cluster.vms
    )


def _is_kept_off(vm: VM, node: Node) -> bool:
    # A ban from a node where the VM cannot have run is no leftover of a move.
    bans = (c for c in (*vm.constraints, *vm.group_constraints) if c.kind is ConstraintKind.BAN)
    if node.hypervisor.lacks_virsh and any(ban.node == node.name for ban in bans):
        return True
    return is_banned(vm, node.name)


def list_missed_sources(cluster: Cluster) -> list[StaleSource]:
    """Return the sources that do not answer, except for libvirt where no VM needs it."""
    silent = (node for node in cluster.nodes if node.hypervisor.is_silent)
    unneeded = {("libvirt", node.name) for node in silent if not needs_libvirt(cluster, node)}
    return [each for each in cluster.stale if (each.source, each.node) not in unneeded]


def runs_libvirt(resource: Resource) -> bool:
    """Return whether this resource of the cluster is libvirt's daemon."""
    return MONOLITHIC in resource.agent or MODULAR in resource.agent


def why_no_libvirt(cluster: Cluster, name: str | None) -> str | None:
    """Return a message if libvirt is down or hung on a node, but not if it is slow or unknown."""
    node = cluster.node(name or "")
    if node is None or node.hypervisor.state is not HypervisorState.DOWN:
        return None
    reason = node.hypervisor.reason
    state = "hung" if node.hypervisor.is_hung else "down"
    return f"libvirt is {state} on {name}{f' ({reason})' if reason else ''}"


def advise_on_libvirt(cluster: Cluster, name: str | None) -> str:
    """Return what to do about a libvirt that is down or hung."""
    node = cluster.node(name or "")
    step = "Get libvirt responding" if node and node.hypervisor.is_hung else "Start libvirt"
    return f"{step} first; the guests keep running"


def find_slow_nodes(cluster: Cluster) -> set[str]:
    """Return the nodes whose libvirt is late, but does not count as hung yet."""
    return {n.name for n in cluster.nodes if n.hypervisor.is_slow and n.state not in LOST}


def find_acting_nodes(cluster: Cluster, actions: Iterable[Action]) -> set[str]:
    """Return the nodes whose libvirt has to carry out these actions."""
    of_vms = (each for each in actions if cluster.vm(each.resource) is not None)
    return {name for each in of_vms for name in (each.source, each.target) if name}


def why_start_fails(cluster: Cluster, action: Action) -> str | None:
    """A message if the scheduler would start a VM on a node whose libvirt is down."""
    starts = action.kind is not ActionKind.MIGRATE and cluster.vm(action.resource) is not None
    down = why_no_libvirt(cluster, action.target) if starts else None
    return down and (
        f"the start of {action.resource} on {action.target} is expected to fail, and Pacemaker "
        f"will then fence that node before trying another: {down}"
    )
