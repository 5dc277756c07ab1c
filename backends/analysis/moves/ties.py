"""VMs that must run on one node, and so can only move together. Pure.

Pacemaker adds up their scores. The preference of one of them for its node weighs as much as the
constraint of another one's move, so all of them need their constraints at once.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Mapping, Sequence

from backends.analysis.constraints import (
    as_group,
    attracts,
    deliberate_bans,
    find_ban,
    list_overruled,
)
from backends.model.cluster import VM, Cluster, ConstraintKind
from backends.model.text import all_of


def group_vms(ties: Iterable[Collection[str]]) -> list[list[str]]:
    """Merge overlapping sets of VMs that move together."""
    groups: dict[str, frozenset[str]] = {}
    for tie in ties:
        merged = frozenset(tie).union(*(groups.get(vm, ()) for vm in tie))
        groups |= dict.fromkeys(merged, merged)
    return [sorted(group) for group in dict.fromkeys(groups.values())]


def merge_ties(ties: Iterable[Collection[str]], vms: Container[str]) -> tuple[tuple[str, ...], ...]:
    """Return the sets of VMs that these ties connect, directly or through other resources."""
    merged = (tuple(name for name in group if name in vms) for group in group_vms(ties))
    return tuple(sorted(tie for tie in merged if len(tie) > 1))


def list_joint_moves(cluster: Cluster, targets: Mapping[str, str]) -> list[tuple[str, ...]]:
    """Split these VMs into the sets that make one move: tied VMs with the same target, or a single
    VM. Each set has the position of its first VM."""
    first_of = {vm: tie[0] for tie in cluster.ties for vm in tie}
    moves: dict[tuple[str, str], list[str]] = {}
    for vm, node in targets.items():
        moves.setdefault((first_of.get(vm, vm), node), []).append(vm)
    return [tuple(vms) for vms in moves.values()]


def explain_ties(cluster: Cluster, moved: Sequence[str], name: str, node: str) -> str | None:
    """Say how the VMs that must run with this one keep it from a node. `moved`: the VMs that the
    operator has named."""
    if barrier := _explain_barrier(cluster, name, node):
        return barrier
    if holds := _find_holds(cluster, moved, name, node):
        return f"it must run on the same node as {all_of(holds)}, and {all_of(holds.values())}"
    return None


def list_missing(cluster: Cluster, moved: Sequence[str], name: str, node: str) -> list[str]:
    """Return the VMs that must run with this one and were not named, if it may help to name them
    too. Only the scheduler can tell whether it does."""
    if _explain_barrier(cluster, name, node) or not _find_holds(cluster, moved, name, node):
        return []
    return [vm.id for vm in _list_running_with(cluster, name) if vm.id not in moved]


def _list_running_with(cluster: Cluster, name: str) -> list[VM]:
    return [vm for vm in map(cluster.vm, cluster.tied_to(name)) if vm and vm.node is not None]


def _explain_barrier(cluster: Cluster, name: str, node: str) -> str | None:
    """Name a VM that must run with this one, and that no move would bring to the node."""
    for vm in _list_running_with(cluster, name):
        there = [each for each in vm.obstacles if each.node == node]
        lasting = [each.reason for each in there if not (each.needs or each.is_preference)]
        if ban := deliberate_bans(vm).get(node):
            lasting.append(f"{ban.id} bans it from that node")
        if ban := find_ban(cluster, as_group(vm), node):
            lasting.append(f"{ban.id} bans its group from that node")
        if lasting:
            return f"it must run on the same node as {vm.id}, which cannot go there ({lasting[0]})"
    return None


def _find_holds(cluster: Cluster, moved: Sequence[str], name: str, node: str) -> dict[str, str]:
    """Return what holds back each VM or group that must run with this VM, and is not moved."""
    others = [vm for vm in _list_running_with(cluster, name) if vm.id not in moved]
    moved_groups = {vm.group for vm in map(cluster.vm, moved) if vm}
    groups = [as_group(vm) for vm in others if vm.group not in (None, *moved_groups)]
    return {each.id: why for each in (*others, *groups) if (why := _find_hold(cluster, each, node))}


def _find_hold(cluster: Cluster, vm: VM, node: str) -> str | None:
    """Return what keeps a VM or group from a node unless it has a move of its own."""
    if ban := find_ban(cluster, vm, node):
        return f"{ban.id} bans {vm.id} from {node}"
    for each in vm.constraints:
        if each.kind is ConstraintKind.PREFER and each.node != node and attracts(cluster, each):
            return f"{each.id} keeps {vm.id} on {each.node or 'another node'}"
    if overruled := list_overruled(cluster, vm, node):
        return f"{overruled[0].id} keeps {vm.id} on {overruled[0].node}"
    return f"the resource-stickiness of {vm.id} is INFINITY" if vm.is_stuck else None
