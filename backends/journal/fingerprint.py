"""Distinguish clusters that have the same name.

Most clusters are called `hacluster` or `debian`, and Pacemaker gives them no id. Only the operation
history in the CIB is unique: which VM, on which node, with which call id, at which second. Old
operations disappear from it, but none is ever added.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from itertools import islice

import msgspec

from backends.model.cluster import VM, Cluster

Recorded = tuple[str, str, str, int, float | None]
"""One operation: VM, node, task, call id, and its time in epoch seconds by that node's clock."""

_READ = 5000
"""At most this many operations are read to choose from, so that a large cluster does not delay a
journal entry."""
_KEPT = 48


class Fingerprint(msgspec.Struct, frozen=True):
    """Identifies a cluster later: its nodes, and the oldest operations on each."""

    nodes: tuple[str, ...] = ()
    operations: tuple[Recorded, ...] = ()


def fingerprint(cluster: Cluster) -> Fingerprint:
    ended = (each for each in _operations(cluster.vms) if each[3] >= 0 and each[4] is not None)
    by_node: dict[str, list[Recorded]] = {}
    for each in sorted(islice(ended, _READ), key=_time):
        by_node.setdefault(each[1], []).append(each)
    share = max(1, _KEPT // max(1, len(by_node)))
    oldest = [each for recorded in by_node.values() for each in recorded[:share]]
    return Fingerprint(tuple(node.name for node in cluster.nodes), tuple(oldest[:_KEPT]))


def is_same_cluster(
    cluster: Cluster, known: Fingerprint, of_vms: Collection[Recorded] = ()
) -> bool | None:
    """Return whether this is the cluster with that fingerprint; `None` if there is no proof.

    `of_vms`: the complete histories of some VMs at that time. It is the same cluster if one of the
    recorded operations still exists. It is another one if none of the old nodes exists, or if it
    has an operation that is older than the recorded ones.
    """
    if known.nodes and not any(cluster.node(name) is not None for name in known.nodes):
        return False
    older = False
    for recorded in (known.operations, of_vms):
        names = dict.fromkeys(each[0] for each in recorded)
        now = set(_operations(vm for name in names if (vm := cluster.vm(name)) is not None))
        if not now.isdisjoint(recorded):
            return True
        older = older or _has_older(now, recorded)
    return False if older else None


def _has_older(now: Iterable[Recorded], recorded: Iterable[Recorded]) -> bool:
    """Return whether an operation is older than the recorded ones. Each node is compared on its
    own, since their clocks may differ."""
    newest: dict[str, float] = {}
    for each in recorded:
        newest[each[1]] = max(_time(each), newest.get(each[1], 0.0))
    return any(0 < _time(each) < newest.get(each[1], 0.0) for each in now)


def _operations(vms: Iterable[VM]) -> Iterator[Recorded]:
    for vm in vms:
        for operation in vm.history:
            yield vm.id, operation.node, operation.task, operation.call_id, operation.at


def _time(recorded: Recorded) -> float:
    return recorded[4] or 0.0
