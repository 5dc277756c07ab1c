"""Recognizes the bad events that an operator has asked for. Nobody is notified of them.

A rolling reboot and a shutdown mark their nodes in the cluster, so every vmferry knows of them.
Fence tests and confirmed reboots of guests are known from this user's journal only.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from itertools import islice

from backends.analysis.health.events import Event
from backends.analysis.health.restarts import RESTARTED
from backends.journal.intents import FenceTestIntent
from backends.journal.store import Intent, Journal
from backends.model.cluster import Cluster, NodeState

_LATE_S = 10.0
"""An event may be seen this long after the action that has caused it has ended."""
_NEWEST = 10


def is_planned(event: Event, cluster: Cluster, journal: Journal) -> bool:
    """`cluster`: the state in which the event was seen."""
    if event.kind == RESTARTED:
        stopped = {vm for each in _current(cluster, journal) for vm in each.consented}
        return event.cause is None and event.vm in stopped
    node = cluster.node(event.node or "")
    is_offline = event.kind == "node" and node is not None and node.state is NodeState.OFFLINE
    if is_offline and any(each.node == event.node for each in cluster.shutdown.nodes):
        return True
    if node is None or not node.standby or any(node.name in vm.nodes for vm in cluster.vms):
        return False
    if event.kind == "node" and node.rolling_reboot and node.state is NodeState.OFFLINE:
        return True
    if event.kind == "node" or (event.kind == "fencing" and event.state != "failed"):
        tests = (each for each in _current(cluster, journal) if isinstance(each, FenceTestIntent))
        return any(each.node == node.name for each in tests)
    return False


def _current(cluster: Cluster, journal: Journal) -> Iterator[Intent]:
    """The actions that a vmferry is carrying out, or has just ended."""
    yield from journal.running(cluster)
    for intent, lines in islice(journal.finished_entries(cluster), _NEWEST):
        if lines[-1].at > time.time() - _LATE_S:
            yield intent
