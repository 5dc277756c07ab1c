"""The changes that take an operator only a few commands: one row for each. Pure.

A row says which commands a change takes, what the cluster state must show after each of them, what
takes it back, and why it is not possible now. `operations/change/run.py` carries out any of them.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Generic, TypeVar

from msgspec import Struct

from backends.analysis.hosts import why_no_libvirt
from backends.analysis.preconditions import why_unsupported
from backends.analysis.states import standing_text, state_text
from backends.model import commands
from backends.model.change import Change, ChangeKind, Outcome, Step
from backends.model.cluster import VM, Cluster, Node, NodeKind, VMState
from backends.model.commands import MAINTENANCE, restore_meta
from backends.model.errors import Unknown
from backends.operations.change.bans import plan_ban, plan_lift, plan_preference
from backends.operations.change.cleanup import plan_cleanup, plan_refresh
from backends.operations.change.kinds import STOPPING
from backends.operations.change.proofs import is_meant_to_stop
from backends.operations.change.resources import plan_resource_change

_ROLE = "target-role"
_MANAGED = "is-managed"

T = TypeVar("T", VM, Node, Cluster)


class _Row(Struct, Generic[T], frozen=True):
    objection: Callable[[T], str | None]
    """Why it is not possible or not needed now."""
    steps: Callable[[T], tuple[Step, ...]]
    undo: Callable[[T], tuple[Step, ...]] = lambda _: ()


# Start and stop


def _start(vm: VM) -> tuple[Step, ...]:
    """Remove the role that keeps it stopped. If that is its group's, it gets a role of its own."""
    if vm.own_target_role is not None:
        return (Step(commands.delete_meta(vm.id, _ROLE), Outcome.RUNNING),)
    return (Step(commands.set_meta(vm.id, _ROLE, "Started"), Outcome.RUNNING),)


def _stop(vm: VM) -> tuple[Step, ...]:
    return (Step(commands.set_meta(vm.id, _ROLE, "Stopped"), Outcome.STOPPED),)


def _restart(vm: VM) -> tuple[Step, ...]:
    return (*_stop(vm), *_started_again(vm))


def _power_off(vm: VM) -> tuple[Step, ...]:
    """Pacemaker begins to stop it first. Otherwise it would take the guest for failed, and start it
    again."""
    [stop] = _stop(vm)
    off = commands.power_off(vm.domain or vm.id, vm.node or "")
    return (Step(stop.command, Outcome.STOPPING), Step(off, Outcome.STOPPED))


def _started_again(vm: VM) -> tuple[Step, ...]:
    return (Step(restore_meta(vm.id, _ROLE, vm.own_target_role), Outcome.RUNNING),)


def _stopped_again(vm: VM) -> tuple[Step, ...]:
    return (Step(restore_meta(vm.id, _ROLE, vm.own_target_role), Outcome.STOPPED),)


def _not_stopped(vm: VM) -> str | None:
    if vm.state is not VMState.STOPPED:
        return f"{vm.id} {state_text(vm)}"
    if not is_meant_to_stop(vm):
        return f"target-role is not what keeps {vm.id} stopped: see `vmferry why {vm.id}`"
    return _why_unmanaged(vm)


def _not_running(vm: VM) -> str | None:
    if vm.state not in (VMState.RUNNING, VMState.PAUSED) or len(vm.nodes) != 1:
        return standing_text(vm)
    return _why_unmanaged(vm)


def _why_unmanaged(vm: VM) -> str | None:
    """Why Pacemaker would neither start nor stop it."""
    if vm.orphan:
        return f"{vm.id} is no longer in the configuration"
    if vm.maintenance:
        return f"{vm.id} is in maintenance mode: Pacemaker neither starts nor stops it"
    return None if vm.managed else f"{vm.id} is unmanaged: Pacemaker neither starts nor stops it"


# Maintenance


def _maintain(vm: VM) -> tuple[Step, ...]:
    return (Step(commands.set_maintenance(vm.id), Outcome.IN_MAINTENANCE),)


def _release(vm: VM) -> tuple[Step, ...]:
    return (Step(commands.restore_maintenance(vm.id, None), Outcome.OUT_OF_MAINTENANCE),)


def _in_maintenance(vm: VM) -> str | None:
    in_the_way = vm.settings.maintenance_in_the_way
    if in_the_way:
        ids = ", ".join(in_the_way)
        return f"its maintenance attribute is set in several places or under a rule: {ids}"
    return f"{vm.id} is already in maintenance mode" if vm.maintenance else None


def _not_in_maintenance(vm: VM) -> str | None:
    if vm.own_maintenance is not None and vm.maintenance:
        return None
    if vm.maintenance:
        return f"{vm.id} is in maintenance mode because of its group or the defaults: end it there"
    return f"{vm.id} is not in maintenance mode"


def _unmanage(vm: VM) -> tuple[Step, ...]:
    return (Step(commands.set_meta(vm.id, _MANAGED, "false"), Outcome.UNMANAGED),)


def _manage(vm: VM) -> tuple[Step, ...]:
    return (Step(commands.delete_meta(vm.id, _MANAGED), Outcome.MANAGED),)


def _maintain_node(node: Node) -> tuple[Step, ...]:
    return (Step(commands.set_node_maintenance(node.name), Outcome.IN_MAINTENANCE),)


def _release_node(node: Node) -> tuple[Step, ...]:
    return (Step(commands.end_node_maintenance(node.name), Outcome.OUT_OF_MAINTENANCE),)


def _maintain_cluster(_cluster: Cluster) -> tuple[Step, ...]:
    command = commands.set_option("maintenance-mode", "true")
    return (Step(command, Outcome.IN_MAINTENANCE),)


def _release_cluster(_cluster: Cluster) -> tuple[Step, ...]:
    command = commands.delete_option("maintenance-mode")
    return (Step(command, Outcome.OUT_OF_MAINTENANCE),)


VM_CHANGES: Mapping[ChangeKind, _Row[VM]] = {
    ChangeKind.START: _Row(
        _not_stopped,
        _start,
        _stopped_again,
    ),
    ChangeKind.STOP: _Row(
        _not_running,
        _stop,
        _started_again,
    ),
    ChangeKind.RESTART: _Row(
        _not_running,
        _restart,
    ),
    ChangeKind.POWER_OFF: _Row(
        _not_running,
        _power_off,
        _started_again,
    ),
    ChangeKind.MAINTENANCE: _Row(
        _in_maintenance,
        _maintain,
        lambda vm: (
            Step(
                commands.restore_maintenance(vm.id, vm.own_maintenance),
                Outcome.OUT_OF_MAINTENANCE,
            ),
        ),
    ),
    ChangeKind.END_MAINTENANCE: _Row(
        _not_in_maintenance,
        _release,
        lambda vm: (
            Step(restore_meta(vm.id, MAINTENANCE, vm.own_maintenance), Outcome.IN_MAINTENANCE),
        ),
    ),
    ChangeKind.UNMANAGE: _Row(
        lambda vm: None if vm.managed else f"{vm.id} is already unmanaged",
        _unmanage,
        lambda vm: (Step(restore_meta(vm.id, _MANAGED, vm.own_managed), Outcome.MANAGED),),
    ),
    ChangeKind.MANAGE: _Row(
        lambda vm: (
            f"{vm.id} is already managed"
            if vm.managed
            else f"{vm.id} has no is-managed=false of its own"
            if vm.own_managed is None
            else None
        ),
        _manage,
        lambda vm: (Step(restore_meta(vm.id, _MANAGED, vm.own_managed), Outcome.UNMANAGED),),
    ),
}
NODE_CHANGES: Mapping[ChangeKind, _Row[Node]] = {
    ChangeKind.NODE_MAINTENANCE: _Row(
        lambda node: f"{node.name} is already in maintenance mode" if node.maintenance else None,
        _maintain_node,
        _release_node,
    ),
    ChangeKind.END_NODE_MAINTENANCE: _Row(
        lambda node: None if node.maintenance else f"{node.name} is not in maintenance mode",
        _release_node,
        _maintain_node,
    ),
    ChangeKind.CONFIRM_FENCING: _Row(
        lambda node: None if node.unclean else f"{node.name} is not waiting to be fenced",
        lambda node: (Step(commands.confirm_fencing(node.name), Outcome.FENCED),),
    ),
}
CLUSTER_CHANGES: Mapping[ChangeKind, _Row[Cluster]] = {
    ChangeKind.CLUSTER_MAINTENANCE: _Row(
        lambda cluster: (
            "the cluster is already in maintenance mode" if cluster.maintenance else None
        ),
        _maintain_cluster,
        _release_cluster,
    ),
    ChangeKind.END_CLUSTER_MAINTENANCE: _Row(
        lambda cluster: None if cluster.maintenance else "the cluster is not in maintenance mode",
        _release_cluster,
        _maintain_cluster,
    ),
}


def plan_change(
    cluster: Cluster,
    kind: ChangeKind,
    name: str = "",
    node: str | None = None,
    lifetime_s: int | None = None,
) -> Change | str:
    """The change of this VM, node or resource with its commands, or why it is not possible now.

    `node` and `lifetime_s` are those of a ban or a preference; the default is the node on which the
    VM runs. Raises `Unknown` if nothing has this name.
    """
    if (reason := why_unsupported(cluster)) is not None:
        return reason
    if cluster.stale_pacemaker() is not None:
        return "Pacemaker does not answer on any node"
    if kind is ChangeKind.CLEANUP and cluster.migration(name) is None:
        return plan_cleanup(cluster, name)
    if kind is ChangeKind.REFRESH and cluster.migration(name) is None:
        return plan_refresh(cluster, cluster.resource(name) or _vm(cluster, name))
    if kind in NODE_CHANGES:
        there = _node(cluster, name)
        if there.kind is NodeKind.GUEST:
            return f"{name} is a guest node: put its VM into maintenance mode instead"
        return _planned(NODE_CHANGES[kind], kind, there, node=name)
    if kind in CLUSTER_CHANGES:
        return _planned(CLUSTER_CHANGES[kind], kind, cluster)
    if (other := cluster.resource(name)) is not None:
        return plan_resource_change(cluster, kind, other)
    return _of_vm(cluster, kind, _vm(cluster, name), node, lifetime_s)


def _of_vm(
    cluster: Cluster, kind: ChangeKind, vm: VM, node: str | None, lifetime_s: int | None
) -> Change | str:
    name = vm.id
    if cluster.migration(name) is not None:
        return f"{name} is being migrated"
    if node is not None:
        _node(cluster, node)
    if kind in (ChangeKind.BAN, ChangeKind.PREFER):
        if (where := node or vm.node) is None:
            return f"{name} is not running: name the node"
        plan = plan_ban if kind is ChangeKind.BAN else plan_preference
        return _why_unmanaged(vm) or plan(cluster, vm, where, lifetime_s)
    if kind in (ChangeKind.LIFT_BAN, ChangeKind.LIFT_PREFERENCE):
        return plan_lift(cluster, vm, kind, node)
    if kind in STOPPING and (down := why_no_libvirt(cluster, vm.node)) is not None:
        return f"{down}: {name} could not be shut down there, and the node would be fenced"
    return _planned(VM_CHANGES[kind], kind, vm, vm=name, node=vm.node or "")


def _vm(cluster: Cluster, name: str) -> VM:
    vm = cluster.vm(name)
    if vm is None:
        known = ", ".join(sorted(vm.id for vm in cluster.vms)[:20]) or "none"
        raise Unknown(f"no VM {name!r} in this cluster", fix=f"the VMs are: {known}")
    return vm


def _node(cluster: Cluster, name: str) -> Node:
    node = cluster.node(name)
    if node is None:
        known = ", ".join(node.name for node in cluster.nodes)
        raise Unknown(f"no node {name!r} in this cluster", fix=f"the nodes are: {known}")
    return node


def _planned(
    row: _Row[T], kind: ChangeKind, found: T, vm: str = "", node: str = ""
) -> Change | str:
    return row.objection(found) or Change(kind, row.steps(found), row.undo(found), vm, node)
