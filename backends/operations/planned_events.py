"""Recognizes the bad events that an operator has asked for. Nobody is notified of them.

A rolling reboot and a shutdown mark their nodes in the cluster, so every vmferry knows of them.
Fence tests and confirmed reboots of guests are known from this user's journal only.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from itertools import islice

from backends.analysis.health.events import Event
from backends.journal.intents import FenceTestIntent
from backends.journal.store import Intent, Journal
from backends.model.cluster import Cluster, Node, NodeState
from backends.model.event_kind import EventKind

_LATE_S = 10.0
"""An event may be seen this long after the action that has caused it has ended."""
_NEWEST = 10
"""How many finished journal entries are searched."""


def is_planned(event: Event, cluster: Cluster, journal: Journal) -> bool:
    """Return whether an operator has asked for this event. `cluster`: the state that showed it."""
    if event.kind is EventKind.RESTARTED:
        return _is_confirmed_restart(event, cluster, journal)
    node = cluster.node(event.node or "")
    if node is None:
        return False
    went_offline = event.kind is EventKind.NODE and node.state is NodeState.OFFLINE
    if went_offline and any(each.node == event.node for each in cluster.shutdown.nodes):
        return True
    if not _is_evacuated(cluster, node):
        return False  # A rolling reboot and a fence test take down only an empty node.
    if went_offline and node.rolling_reboot:
        return True
    was_fenced = event.kind is EventKind.FENCING and event.state != "failed"
    if event.kind is EventKind.NODE or was_fenced:
        return _has_fence_test(node, cluster, journal)
    return False


def _is_confirmed_restart(event: Event, cluster: Cluster, journal: Journal) -> bool:
    """Return whether a guest's restart has consent in a recent operation, and no other cause."""
    consented = {vm for each in _list_recent_intents(cluster, journal) for vm in each.consented}
    return event.cause is None and event.vm in consented


def _is_evacuated(cluster: Cluster, node: Node) -> bool:
    """Return whether the node is in standby and runs no VM."""
    return node.standby and not any(node.name in vm.nodes for vm in cluster.vms)


def _has_fence_test(node: Node, cluster: Cluster, journal: Journal) -> bool:
    """Return whether a fence test of this node is running, or has just ended."""
    intents = _list_recent_intents(cluster, journal)
    return any(isinstance(each, FenceTestIntent) and each.node == node.name for each in intents)


def _list_recent_intents(cluster: Cluster, journal: Journal) -> Iterator[Intent]:
    """Yield the operations that a vmferry is carrying out, or has just ended."""
    yield from journal.running(cluster)
    for intent, lines in islice(journal.finished_entries(cluster), _NEWEST):
        if lines[-1].at > time.time() - _LATE_S:
            yield intent
