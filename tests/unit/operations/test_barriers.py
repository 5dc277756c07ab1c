"""An evacuation names what keeps a VM off the other nodes, and the steps that change it."""

from __future__ import annotations

import pytest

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
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.operations.workflows.evacuation.plan import EvacuationWay, make_evacuation_plan

ALPHA, BRAVO = (Node(name, name, NodeState.ONLINE) for name in ("alpha", "bravo"))
IN_STANDBY = replace(BRAVO, state=NodeState.STANDBY, standby=True)
WEB, DB = (VM(name, VMState.RUNNING, node="alpha", nodes=("alpha",)) for name in ("web", "db"))
LIFT = "`vmferry ban web bravo --lift`"
END = "`vmferry unstandby bravo` (once the work on bravo is done)"


def ban(resource, expires=None):
    name = f"cli-ban-{resource}-on-bravo"
    return (Constraint(name, resource, "bravo", ConstraintKind.BAN, expires),)


def explain(*vms, others=(BRAVO,), ties=()):
    """Return the first VM's reason and the advice, if a standby of alpha stops all of them."""
    cluster = Cluster(nodes=(ALPHA, *others), vms=vms, ties=ties, taken_at=1_800_000_000.0)
    stops = [Action(ActionKind.STOP, vm.id, "alpha", reason="no node can run it") for vm in vms]
    plan = make_evacuation_plan(cluster, "alpha", stops, {})
    return plan.vms[0].why, plan.list_advice(EvacuationWay.VM_BY_VM)


@pytest.mark.parametrize(
    ("expires", "until"), [(None, ""), ("2099-01-01 00:00:00Z", " until 2099-01-01 00:00:00Z")]
)
def test_a_ban_is_named_and_only_that_is_lifted(expires, until):
    why, advice = explain(replace(WEB, constraints=ban("web", expires)))
    assert why == f"cli-ban-web-on-bravo bans web from bravo{until}"
    assert advice == (f"web can move to bravo after {LIFT}",)


def test_an_expired_ban_is_no_reason():
    expired = replace(WEB, constraints=ban("web", "2020-01-01 00:00:00Z"))
    assert explain(expired) == ("no node can run it", ())


def test_the_ban_of_a_group_is_deleted_by_its_id():
    why, (advice,) = explain(replace(WEB, group="shop", group_constraints=ban("shop")))
    assert why == "cli-ban-shop-on-bravo bans the group shop from bravo"
    assert "cibadmin --delete" in advice and "cli-ban-shop-on-bravo" in advice


def test_the_ban_of_a_companion_is_named():
    follower = replace(DB, obstacles=(Obstacle("bravo", "web is not there", needs="web"),))
    banned = replace(WEB, constraints=ban("web"))
    why, advice = explain(follower, banned, ties=(("db", "web"),))
    assert why == "it runs with web, and cli-ban-web-on-bravo bans web from bravo"
    assert advice == (f"db and web can move to bravo after {LIFT}",)


def test_a_rule_of_the_site_is_named_and_no_useless_step_is_advised():
    rule = Obstacle("bravo", "licence bans it from there", is_of_location=True)
    why, advice = explain(replace(WEB, constraints=ban("web"), obstacles=(rule,)))
    assert why.endswith("bravo cannot take it (licence bans it from there)")
    assert advice == ()


def test_a_standby_elsewhere_is_named_but_not_what_follows_from_it():
    obstacles = (
        Obstacle("bravo", "its mount is not there", needs="fs"),
        Obstacle("bravo", "home prefers it on alpha", is_of_location=True, is_preference=True),
    )
    why, advice = explain(replace(WEB, obstacles=obstacles), others=(IN_STANDBY,))
    assert (why, advice) == ("bravo is in standby", (f"web can move to bravo after {END}",))


def test_all_steps_for_one_node_are_advised():
    _, advice = explain(replace(WEB, constraints=ban("web")), others=(IN_STANDBY,))
    assert advice == (f"web can move to bravo after {END} and {LIFT}",)


def test_nothing_is_advised_while_the_reason_for_another_node_is_unknown():
    _, advice = explain(WEB, others=(IN_STANDBY, Node("charlie", "3", NodeState.ONLINE)))
    assert advice == ()
