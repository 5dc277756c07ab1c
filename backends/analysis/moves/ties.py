"""VMs that must run on one node, and so can only move together. Pure.

Pacemaker adds up their scores. The preference of one of them for its node weighs as much as the
constraint of another one's move, so all of them need their constraints at once.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Mapping

from backends.model.cluster import Cluster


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
