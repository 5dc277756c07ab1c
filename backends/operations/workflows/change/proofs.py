"""Whether the cluster state proves that a step of a change has had its effect. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

from backends.analysis.constraints import as_group
from backends.analysis.moves.outcome import is_preferred_on
from backends.analysis.op_history import Call, operation_key
from backends.analysis.states import standing_text
from backends.model.change import Change, ChangeKind, ExpectedState
from backends.model.cluster import VM, Cluster, ConstraintKind, VMState
from backends.model.plan import Action
from backends.model.resources import Resource, ResourceKind


def is_reached(
    cluster: Cluster, outcome: str, vm: str, node: str, before: Collection[Call] = ()
) -> bool:
    """Return whether the VM or resource is in the state that `outcome` names, such as stopped.
    Without `vm`, check the node, and without either, the cluster. An unknown outcome is never
    reached. `before`: the VM's operation history when the change began."""
    if outcome == ExpectedState.PROBED:
        return _is_probed(cluster, vm, node, before)
    if outcome in _AT_A_NODE:
        there = cluster.vm(vm)
        return there is not None and _AT_A_NODE[outcome](there, node)
    if vm:
        other = cluster.resource(vm)
        if other is not None:
            return _is_reached_by_resource(cluster, outcome, other)
        known = cluster.vm(vm)
        proof = _OF_A_VM.get(outcome)
        return known is not None and proof is not None and proof(known)
    if outcome == ExpectedState.FENCED:
        lost = cluster.node(node)
        return lost is not None and not lost.unclean
    managed = cluster.node(node) if node else cluster
    if managed is None or outcome not in (
        ExpectedState.IN_MAINTENANCE,
        ExpectedState.OUT_OF_MAINTENANCE,
    ):
        return False
    return bool(managed.maintenance) is (outcome == ExpectedState.IN_MAINTENANCE)


def list_unmet(change: Change, planned: Sequence[Action], cluster: Cluster) -> Iterator[str]:
    """Yield a description of the VM if it is no longer in the state that the finished change gave
    it."""
    last = change.steps[-1]
    vm = cluster.vm(change.vm)
    if vm is None or last.bystander is not None:
        return
    if change.kind in (ChangeKind.CLEANUP, ChangeKind.REFRESH):
        return  # They promise no lasting state.
    was_to_go = any((each.resource, each.target) == (vm.id, last.node) for each in planned)
    is_away = change.kind is ChangeKind.PREFER and was_to_go and vm.node != last.node
    if is_away or not is_reached(cluster, last.until, vm.id, last.node or change.node):
        yield standing_text(vm)


def _is_reached_by_resource(cluster: Cluster, outcome: str, resource: Resource) -> bool:
    """Return whether a resource other than a VM is in the state that `outcome` names, such as
    stopped."""
    if outcome not in (ExpectedState.RUNNING, ExpectedState.STOPPED):
        return outcome in _OF_A_RESOURCE and _OF_A_RESOURCE[outcome](resource)
    stopped = outcome == ExpectedState.STOPPED
    return (
        resource.is_disabled is stopped
        and all(active is not stopped for active in are_active(cluster, resource))
        and with_members(cluster, resource.id).isdisjoint(cluster.busy_resources)
    )


def is_stopped_role(role: str | None) -> bool:
    """Return whether this target role keeps a resource stopped."""
    return (role or "").casefold() == "stopped"


def is_false(value: str | None) -> bool:
    """Return whether a meta attribute's value is one of Pacemaker's spellings of false."""
    return value is not None and value.casefold() in ("false", "off", "no", "n", "0")


def is_meant_to_stop(vm: VM) -> bool:
    """Return whether the VM's target role keeps it stopped."""
    return is_stopped_role(vm.target_role)


def _is_pending(vm: VM) -> bool:
    """Return whether Pacemaker is carrying out an operation on this VM."""
    return any(op.pending for op in vm.history)


def _is_running(vm: VM) -> bool:
    """Return whether the VM runs on one node, is meant to, and has no pending operation."""
    runs = vm.state in (VMState.RUNNING, VMState.PAUSED) and len(vm.nodes) == 1
    return runs and not is_meant_to_stop(vm) and not _is_pending(vm)


def _is_stopped(vm: VM) -> bool:
    """Return whether the VM runs nowhere, is not meant to, and has no pending operation."""
    stands = vm.state is VMState.STOPPED and not vm.nodes
    return stands and is_meant_to_stop(vm) and not _is_pending(vm)


def _is_stopping(vm: VM) -> bool:
    """Return whether Pacemaker has begun or finished the stop of this VM."""
    return _is_stopped(vm) or any(op.task == "stop" and op.pending for op in vm.history)


def _is_unmanaged(vm: VM) -> bool:
    """Return whether the VM has its own `is-managed=false`. Pacemaker also calls a VM unmanaged
    while its node is in maintenance."""
    return is_false(vm.own_managed)


def _is_probed(cluster: Cluster, name: str, node: str, before: Collection[Call]) -> bool:
    """Return whether the resource has been probed anew on this node, and has no failure there. A VM
    needs operations newer than `before`; any other resource only has to be idle."""
    if any((each.resource, each.node) == (name, node) for each in cluster.failures):
        return False
    vm = cluster.vm(name)
    if vm is None:
        return name not in cluster.busy_resources
    there = {operation_key(op) for op in vm.history if op.node == node}
    return bool(there) and there.isdisjoint(before) and not _is_pending(vm)


def _is_banned(vm: VM, node: str) -> bool:
    """Return whether the VM has a ban for this node."""
    return any(c.kind is ConstraintKind.BAN and c.node == node for c in vm.constraints)


def _is_allowed(vm: VM, node: str) -> bool:
    """Return whether the VM has no ban for this node, not even that of a move."""
    return not _is_banned(vm, node) and all(ban.node != node for ban in vm.move_bans)


def _is_scored(vm: VM, node: str) -> bool:
    """Return whether the VM has a custom constraint for this node, or one that names no node."""
    custom = (each for each in vm.constraints if each.kind is ConstraintKind.CUSTOM)
    return any(each.node in (node, None) for each in custom)


def _is_at_home(vm: VM, node: str) -> bool:
    """Return whether the VM or its group prefers this node, and the VM runs on no other."""
    is_preferred = is_preferred_on(vm, node) or is_preferred_on(as_group(vm), node)
    return is_preferred and set(vm.nodes) <= {node}


_AT_A_NODE: Mapping[str, Callable[[VM, str], bool]] = {
    ExpectedState.AWAY: lambda vm, node: _is_banned(vm, node) and node not in vm.nodes,
    ExpectedState.PREFERRED: _is_at_home,
    ExpectedState.NOT_PREFERRED: lambda vm, node: not is_preferred_on(vm, node),
    ExpectedState.ALLOWED: _is_allowed,
    ExpectedState.SCORED: _is_scored,
    ExpectedState.NOT_SCORED: lambda vm, node: not _is_scored(vm, node),
}
_OF_A_VM: Mapping[str, Callable[[VM], bool]] = {
    ExpectedState.RUNNING: _is_running,
    ExpectedState.STOPPING: _is_stopping,
    ExpectedState.STOPPED: _is_stopped,
    ExpectedState.IN_MAINTENANCE: lambda vm: vm.maintenance,
    ExpectedState.OUT_OF_MAINTENANCE: lambda vm: not vm.maintenance,
    ExpectedState.UNMANAGED: _is_unmanaged,
    ExpectedState.MANAGED: lambda vm: not _is_unmanaged(vm),
}
_OF_A_RESOURCE: Mapping[str, Callable[[Resource], bool]] = {
    ExpectedState.IN_MAINTENANCE: lambda resource: resource.maintenance,
    ExpectedState.OUT_OF_MAINTENANCE: lambda resource: not resource.maintenance,
    ExpectedState.UNMANAGED: lambda resource: is_false(resource.own_managed),
    ExpectedState.MANAGED: lambda resource: not is_false(resource.own_managed),
}
"""For those that run no VM."""


def members(cluster: Cluster, name: str) -> Iterator[Resource | VM]:
    """Yield everything within this group or clone, at any depth."""
    yield from (vm for vm in cluster.vms if vm.group == name)
    for resource in cluster.resources:
        if resource.parent == name:
            yield resource
            yield from members(cluster, resource.id)


def with_members(cluster: Cluster, name: str) -> set[str]:
    """Return the ids of the resource and of everything within it."""
    return {name, *(each.id for each in members(cluster, name))}


def are_active(cluster: Cluster, resource: Resource) -> Iterator[bool]:
    """Yield whether the resource is active on any node; for a group or clone, once per member."""
    for each in (resource, *members(cluster, resource.id)):
        if isinstance(each, VM):
            yield bool(each.nodes)
        elif each.kind in (ResourceKind.PRIMITIVE, ResourceKind.BUNDLE):
            yield bool(each.roles)
