"""What a shutdown with a deadline sends to a guest, and when."""

from __future__ import annotations

import pytest

from backends.model.cluster import VM, Cluster, Node, NodeState, VMState
from backends.model.replace import replace
from backends.operations.workflows.power.deadline.domain_states import Sight
from backends.operations.workflows.power.deadline.policy import (
    Situation,
    list_due_commands,
    list_empty_nodes,
    list_running,
    list_vms_to_disable,
)
from backends.operations.workflows.power.deadline.timetable import make_timetable

TIMES = make_timetable(300)
NODES = tuple(Node(name, name, NodeState.ONLINE) for name in ("alpha", "bravo"))


def situation(alpha, bravo, now_s=10, role="stopped", nodes=("alpha",)):
    vm = VM("db", VMState.RUNNING, "db", "alpha", nodes, target_role=role)
    return Situation(
        Cluster(nodes=NODES, vms=(vm,)), {"alpha": alpha, "bravo": bravo}, {}, TIMES, now_s
    )


def list_verbs(now):
    return [(node, each.argv[3]) for node in now.sights for each in list_due_commands(now, node)]


@pytest.mark.parametrize(
    ("state", "bravo"),
    [
        ("paused (migrating)", Sight()),
        ("paused (post-copy failed)", Sight()),
        ("paused (user)", Sight({"db": "paused (user)"})),
        ("paused (user)", None),
    ],
)
def test_possible_half_of_a_migration_is_never_resumed(state, bravo):
    assert list_verbs(situation(Sight({"db": state}), bravo, nodes=("alpha", "bravo"))) == []


def test_copy_is_aborted_only_once_pacemaker_would_not_restart_the_guest():
    halves = Sight({"db": "running"}), Sight({"db": "paused (migrating)"})
    assert list_verbs(situation(*halves, role=None)) == []
    assert list_verbs(situation(*halves)) == [("alpha", "domjobabort"), ("alpha", "shutdown")]


def test_guest_is_forced_even_if_its_node_has_missed_the_last_question():
    silent = Sight({"db": "running"}, is_silent=True)
    assert list_verbs(situation(silent, Sight(), TIMES.force_s - 1)) == []
    assert list_verbs(situation(silent, Sight(), TIMES.force_s)) == [("alpha", "destroy")]


def test_guest_of_a_member_without_ssh_counts_as_running():
    assert list_running(situation(None, Sight())) == ["db"]


def test_minority_shuts_its_guest_down_without_a_write():
    now = situation(Sight({"db": "running"}), None, role=None)
    lost = replace(NODES[1], state=NodeState.UNCLEAN, unclean=True)
    now = replace(now, cluster=replace(now.cluster, quorum=False, nodes=(NODES[0], lost)))
    assert (list_vms_to_disable(now), list_verbs(now)) == ([], [("alpha", "shutdown")])


def test_empty_member_that_has_missed_a_question_still_takes_part():
    now = situation(Sight({"db": "running"}), Sight(is_silent=True))
    assert list_empty_nodes(now) == ["bravo"]
    lost = replace(NODES[1], state=NodeState.OFFLINE)
    now = replace(now, cluster=replace(now.cluster, nodes=(NODES[0], lost)))
    assert list_empty_nodes(now) == []
