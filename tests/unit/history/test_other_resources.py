"""Promoted resources, and the connections of remote nodes."""

import pytest

from backends.history.timeline.vm_events import other_failures
from backends.model.cluster import NodeState
from support.history.cibs import cib, operation, taken


def recorded(at, agent, **by_node):
    text = cib(at, {("web", node): entries for node, entries in by_node.items()})
    return taken(text.replace(b'heartbeat" type="VirtualDomain', agent), at)


@pytest.mark.parametrize(
    ("expected", "rc", "failures"), [(8, 8, 0), (8, 191, 0), (7, 7, 0), (8, 0, 1), (8, 9, 1)]
)
def test_a_monitor_fails_if_it_finds_another_role(expected, rc, failures):
    monitor = operation("monitor", 150, rc=rc).replace('interval="0"', 'interval="9000"')
    agent, entries = b'linbit" type="drbd', [monitor.replace("1:2:0:", f"1:2:{expected}:")]
    inputs = [recorded(100, agent), recorded(200, agent, alpha=entries)]
    assert len(list(other_failures(inputs))) == failures


@pytest.mark.parametrize(
    ("rc", "then", "state"),
    [(1, [], NodeState.UNCLEAN), (0, [operation("stop", 152, call=11)], NodeState.ONLINE)],
)
def test_the_connection_of_a_remote_node_moves(rc, then, state):
    left = operation("migrate_to", 150, to="bravo")
    came = operation("migrate_from", 150, rc=rc, to="bravo")
    after = recorded(200, b'pacemaker" type="remote', alpha=[left, *then], bravo=[came])
    assert after.nodes["web"] is state
