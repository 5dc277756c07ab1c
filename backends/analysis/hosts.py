"""Nodes on which no VM can run, whatever Pacemaker assumes. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from backends.model.cluster import LOST, Cluster, HypervisorState, NodeKind
from backends.model.plan import Action, ActionKind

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
        return f"{name} is a container of a bundle"
    if node.kind is NodeKind.GUEST:
        return f"{name} is a guest node, a virtual machine itself"
    tried = False
    for vm in cluster.vms:
        last = next((op for op in reversed(vm.history) if op.node == name), None)
        if last is not None and (last.task != "monitor" or last.rc != NOT_INSTALLED):
            return None
        tried = tried or last is not None
    absent = f"{name} has no hypervisor: all VM probes there ended with 'not installed'"
    return absent if tried else None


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
    step = "Get libvirt to answer" if node and node.hypervisor.is_hung else "Start libvirt"
    return f"{step} first: the guests keep running"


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
        f"then fences that node before it tries another: {down}"
    )
