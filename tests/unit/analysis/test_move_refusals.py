"""Moves that are refused before the scheduler is asked, and why."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from backends.analysis.moves.verdict import make_plan, refusal
from backends.model.cluster import (
    VM,
    Cluster,
    HypervisorState,
    Migration,
    NodeState,
    Phase,
    StaleSource,
    VMState,
)
from backends.model.plan import VerdictKind
from backends.model.replace import replace
from support.core.clusters import make_cluster, vm
from support.core.predicted_moves import MIGRATES, PICTURE, verdict, with_libvirt


def node_is(state: NodeState, which: int = 1) -> Callable[[Cluster], Cluster]:
    def change(cluster: Cluster) -> Cluster:
        nodes = list(cluster.nodes)
        nodes[which] = replace(nodes[which], state=state)
        return replace(cluster, nodes=tuple(nodes))

    return change


def vm_is(found: VM) -> Callable[[Cluster], Cluster]:
    return lambda cluster: replace(cluster, vms=(found,))


@pytest.mark.parametrize(
    ("change", "words"),
    [
        (node_is(NodeState.STANDBY), "bravo cannot take it: it is in standby"),
        (node_is(NodeState.MAINTENANCE), "bravo cannot take it: it is in maintenance mode"),
        (
            node_is(NodeState.PENDING),
            "bravo cannot take it: it is pending (its Pacemaker is stopped or still starting)",
        ),
        (node_is(NodeState.UNCLEAN), "bravo cannot take it: it is unclean"),
        (node_is(NodeState.OFFLINE), "bravo cannot take it: it is offline"),
        (node_is(NodeState.UNCLEAN, 0), "web1 is on alpha, which is unclean"),
        (node_is(NodeState.MAINTENANCE, 0), "web1 is on alpha, which is in maintenance mode"),
        (vm_is(vm("web1", "bravo")), "web1 is already on bravo"),
        (vm_is(vm("web1", None, VMState.STOPPED)), "web1 is not running (stopped)"),
        (vm_is(vm("web1", nodes=("alpha", "charlie"))), "web1 is active on alpha and charlie"),
        (vm_is(vm("web1", state=VMState.BLOCKED)), "web1 is blocked"),
        (vm_is(vm("web1", state=VMState.FAILED)), "web1 has failed"),
        (vm_is(vm("web1", state=VMState.STOPPING)), "web1 is stopping"),
        (vm_is(replace(vm("web1"), maintenance=True)), "web1 is in maintenance mode"),
        (vm_is(replace(vm("web1"), managed=False)), "web1 is unmanaged"),
        (lambda p: replace(p, quorum=False), "the cluster has no quorum"),
        (lambda p: replace(p, maintenance=True), "the cluster is in maintenance mode"),
        (
            lambda p: replace(p, stale=(StaleSource("pacemaker", None, 0.0, "no route"),)),
            "the cluster state is outdated: no route",
        ),
        (
            lambda p: replace(
                p, migrations=(Migration("web1", "alpha", "charlie", Phase.COPYING),)
            ),
            "web1 is already migrating",
        ),
    ],
)
def test_what_need_not_be_asked_is_refused_with_the_reason(
    change: Callable[[Cluster], Cluster], words: str
) -> None:
    found = refusal(change(make_cluster(vm("web1"))), ("web1",), "bravo")
    assert found is not None and found.kind is VerdictKind.REFUSED
    assert found.reasons[0].startswith(words)


def test_where_nothing_can_be_predicted_what_stands_against_it_anyway_is_said() -> None:
    old = replace(make_cluster(vm("web1")), pacemaker_version="1.1.18-2b07d5c5a9")
    unmanaged = vm_is(replace(vm("web1"), managed=False))(old)
    for cluster, words in (
        (old, "Pacemaker 1.1.18 cannot simulate changes"),
        (unmanaged, "web1 is unmanaged"),
    ):
        found = refusal(cluster, ("web1",), "bravo")
        assert found is not None and found.reasons[0].startswith(words)


def test_nothing_stands_against_an_ordinary_move() -> None:
    assert refusal(PICTURE, ("web1",), "bravo") is None


@pytest.mark.parametrize(
    ("policy", "words"),
    [
        ("stop", "Pacemaker stops all VMs"),
        ("demote", "Pacemaker stops all VMs"),
        ("suicide", "fence themselves"),
        (None, "no quorum"),
        ("freeze", None),
        ("ignore", None),
    ],
)
def test_what_the_loss_of_quorum_means_is_up_to_its_policy(
    policy: str | None, words: str | None
) -> None:
    found = refusal(replace(PICTURE, quorum=False, no_quorum_policy=policy), ("web1",), "bravo")
    assert (found is None) is (words is None)
    assert words is None or (found is not None and words in found.reasons[0])


def test_nothing_is_moved_from_or_to_a_node_whose_libvirt_is_down() -> None:
    """The copy would fail, and Pacemaker would answer with a restart or have the node fenced."""
    for node, words in (
        ("alpha", ": the migration of web1 would fail"),
        ("bravo", ", so no VM can be"),
    ):
        found = refusal(with_libvirt(HypervisorState.DOWN, node), ("web1",), "bravo")
        assert found is not None and found.kind is VerdictKind.REFUSED
        assert f"libvirt is down on {node} (connection refused){words}" in found.reasons[0]
    assert refusal(with_libvirt(HypervisorState.DOWN, "charlie"), ("web1",), "bravo") is None


def test_a_libvirt_of_which_nothing_is_known_is_a_risk_and_no_refusal() -> None:
    for node in ("alpha", "bravo"):
        cluster = with_libvirt(HypervisorState.UNKNOWN, node)
        assert refusal(cluster, ("web1",), "bravo") is None
        found = make_plan(cluster, verdict(MIGRATES, cluster=cluster))
        assert any(
            f"libvirt on {node} is unknown (connection refused)" in each for each in found.warnings
        )


def test_a_stale_libvirt_does_not_stand_in_the_way() -> None:
    stale = replace(PICTURE, stale=(StaleSource("libvirt", "bravo", 0.0, "refused"),))
    assert refusal(stale, ("web1",), "bravo") is None
