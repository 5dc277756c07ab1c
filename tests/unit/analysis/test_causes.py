"""What keeps a VM from starting is named, and nothing else is blamed."""

import pytest

from backends.analysis.constraints import describe
from backends.analysis.health.causes import tell_cause, why_down
from backends.analysis.health.lifting import advise_on_move_constraint
from backends.analysis.moves.outcome import why_closed
from backends.analysis.placement import of_vm
from backends.model.change import Change, ChangeKind, ChangeStep, ExpectedState
from backends.model.cluster import (
    VM,
    Cluster,
    Constraint,
    ConstraintKind,
    Node,
    NodeState,
    Obstacle,
    VMState,
)
from backends.model.commands import resource_commands
from backends.model.replace import replace
from backends.model.resources import Resource, ResourceKind
from backends.operations.workflows.change.prediction import why_no_effect

NODES = tuple(Node(name, name, NodeState.ONLINE) for name in ("alpha", "bravo"))
BAN = Constraint("cli-ban-web-on-bravo", "web", "bravo", ConstraintKind.BAN)
STORAGE = (
    Resource("cl_fs", ResourceKind.CLONE, own_target_role="Stopped"),
    Resource("fs", parent="cl_fs"),
)
DB = VM("db", VMState.STOPPED, target_role="Stopped")


def cluster_with_web_that_needs(name):
    obstacles = tuple(Obstacle(node.name, f"{name} is not there", name) for node in NODES)
    web = VM("web", VMState.STOPPED, constraints=(BAN,), obstacles=obstacles)
    return Cluster(nodes=NODES, vms=(web, DB), resources=STORAGE)


@pytest.mark.parametrize(("needed", "disabled"), [("fs", "cl_fs"), ("db", "db")])
def test_the_advice_starts_what_was_shut_down_and_keeps_the_ban(needed, disabled):
    cluster = cluster_with_web_that_needs(needed)
    cause = why_down(cluster, cluster.vm("web"), (), {})
    assert [step.command for step in cause.steps] == [f"vmferry start {disabled}"]
    assert "ban" not in tell_cause(cause)


def test_a_refused_start_names_the_vm_that_has_to_start_first():
    step = ChangeStep(resource_commands.delete_meta("web", "target-role"), ExpectedState.RUNNING)
    change = Change(ChangeKind.START, vm="web", node="", steps=(step,))
    assert "`vmferry start db`" in why_no_effect(cluster_with_web_that_needs("db"), change, ())


def test_an_expired_ban_is_neither_blamed_nor_warned_of():
    expired = replace(BAN, expires="2021-03-04 10:00:00 +00:00")
    for ban, is_named in ((BAN, True), (expired, False)):
        web = VM("web", VMState.STOPPED, constraints=(ban,))
        cluster = Cluster(nodes=NODES, vms=(web,), taken_at=1_800_000_000.0)
        assert ("banned" in why_down(cluster, web, (), {}).reason) == is_named
        assert (why_closed(cluster, web, "bravo") is not None) == is_named
        assert bool(of_vm(cluster, web, None).places) == is_named
        assert any(describe(cluster, web, "bravo")) == is_named


def test_the_advice_to_lift_a_preference_names_its_node():
    preference = Constraint("cli-prefer-web", "web", "alpha", ConstraintKind.PREFER)
    cluster = Cluster(nodes=NODES, vms=(VM("web", VMState.RUNNING, constraints=(BAN, preference)),))
    assert advise_on_move_constraint(cluster, "web") == "vmferry prefer web alpha --lift"
