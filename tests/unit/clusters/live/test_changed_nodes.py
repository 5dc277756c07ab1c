"""After a change in Pacemaker, only the libvirt of affected nodes is queried."""

from __future__ import annotations

import pytest

from backends.clusters.live.merge import affected_nodes
from backends.model.cluster import Cluster, Migration, NodeState, Phase, VMState
from backends.model.replace import replace
from support.core.clusters import NODES, make_cluster, vm

STOPPED = replace(vm("web2"), state=VMState.STOPPED, node=None, nodes=())
BEFORE = make_cluster(vm("web1"), STOPPED)


def running_on(node: str) -> Cluster:
    return make_cluster(replace(vm("web1"), nodes=(node,), node=node), STOPPED)


def test_where_nothing_was_known_the_watching_has_just_begun() -> None:
    assert affected_nodes(None, BEFORE) == frozenset()


LIKE_IT = make_cluster(vm("web1"), STOPPED)


@pytest.mark.parametrize("now", [BEFORE, LIKE_IT], ids=["the same object", "one like it"])
def test_nobody_is_asked_where_nothing_changed(now: Cluster) -> None:
    assert affected_nodes(BEFORE, now) == frozenset()


def test_who_changes_a_vm_that_runs_nowhere_has_nobody_asked() -> None:
    changed = replace(STOPPED, own_maintenance="true")
    assert affected_nodes(BEFORE, make_cluster(vm("web1"), changed)) == frozenset()


def test_a_vm_that_went_elsewhere_has_both_nodes_asked() -> None:
    assert affected_nodes(BEFORE, running_on("charlie")) == {*vm("web1").nodes, "charlie"}


def test_a_vm_that_came_or_went_has_its_node_asked() -> None:
    without = make_cluster(STOPPED)
    assert (
        affected_nodes(without, BEFORE) == affected_nodes(BEFORE, without) == set(vm("web1").nodes)
    )


def test_a_migration_has_source_and_target_asked() -> None:
    moving = replace(BEFORE, migrations=(Migration("web1", "alpha", "bravo", Phase.COPYING),))
    assert affected_nodes(BEFORE, moving) == affected_nodes(moving, BEFORE) == {"alpha", "bravo"}


def test_a_node_that_is_another_is_asked_itself() -> None:
    lost = tuple(
        replace(node, state=NodeState.UNCLEAN) if node.name == "bravo" else node for node in NODES
    )
    assert affected_nodes(BEFORE, replace(BEFORE, nodes=lost)) == {"bravo"}
