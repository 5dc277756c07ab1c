"""A node may go down beside an absent one only if the cluster can spare both."""

import pytest

from backends.model.cluster import NodeState
from backends.model.errors import Refused
from backends.model.reboot import RollingReboot
from backends.model.replace import replace
from backends.operations.workflows.reboot.examination import require_no_departure
from backends.operations.workflows.reboot.preconditions import (
    why_cannot_leave_service,
    why_reboots_harm,
)
from support.core.clusters import make_cluster

NAMES = ("alpha", "bravo", "charlie", "delta", "echo")


def with_bravo(state, size=5):
    cluster = make_cluster()
    nodes = [replace(cluster.nodes[0], name=name) for name in NAMES[:size]]
    nodes[1] = replace(nodes[1], state=state, standby=state is NodeState.STANDBY)
    return replace(cluster, nodes=tuple(nodes))


@pytest.mark.parametrize(
    ("state", "size", "voters", "reason"),
    [
        (NodeState.OFFLINE, 5, (), None),
        (NodeState.OFFLINE, 4, (), "quorum at risk"),
        (NodeState.STANDBY, 3, (), "quorum at risk"),
        (NodeState.STANDBY, 3, ("bravo",), None),
        (NodeState.OFFLINE, 3, ("bravo",), "quorum at risk"),
        (NodeState.UNCLEAN, 5, (), "cannot tell what is running there"),
        (NodeState.PENDING, 5, (), "cannot tell what is running there"),
    ],
)
def test_whether_a_second_node_may_leave(state, size, voters, reason):
    found = why_cannot_leave_service(with_bravo(state, size), "alpha", "", voters)
    assert found is None if reason is None else reason in found


@pytest.mark.parametrize("before", [NodeState.ONLINE, NodeState.STANDBY])
def test_a_node_that_leaves_after_the_storage_check_prevents_the_reboot(before):
    now = with_bravo(NodeState.OFFLINE)
    require_no_departure(now, now, "alpha")
    with pytest.raises(Refused, match="bravo went out of service"):
        require_no_departure(with_bravo(before), now, "alpha")


def test_a_node_that_goes_offline_after_its_reboot_stops_the_rest():
    cluster = with_bravo(NodeState.OFFLINE)
    reboot = RollingReboot(nodes=NAMES, mark="", command=("reboot",))
    assert why_reboots_harm(cluster, reboot, "alpha") is None
    assert "offline since its reboot" in why_reboots_harm(cluster, reboot, "charlie")
