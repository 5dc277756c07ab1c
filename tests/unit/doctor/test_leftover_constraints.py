"""Constraints with the names that moves use: which to remove, and which a move would remove for
good."""

from __future__ import annotations

import shlex

from lxml import etree

from backends.analysis.constraints import SEAPATH, describe
from backends.doctor.checks.resource import constraints as leftover_constraints
from backends.model.cluster import VM, Constraint, ConstraintKind, Operation
from backends.model.findings import State
from backends.model.replace import replace
from support.doctor.cases import found, lines, make, only, vm
from support.doctor.cases import resource as configured

PREFER = Constraint("cli-prefer-web1", "web1", "alpha", ConstraintKind.PREFER)
BAN = Constraint("cli-ban-web1-on-bravo", "web1", "bravo", ConstraintKind.BAN)
NODES = ("alpha", "bravo", "charlie")
NO_AGENT = Operation("bravo", "monitor", 5, 5, 0, None)
"""What a probe says where no VM can run: who is banned from there is so on purpose."""


def placed(*constraints: Constraint, agent: str = "", history: tuple[Operation, ...] = ()) -> VM:
    return replace(vm(), constraints=constraints, agent=agent, history=history)


def test_leftover_constraints_are_a_warning_with_the_command_that_clears_them() -> None:
    context = make(vms=[(placed(BAN), configured())])
    finding = only(leftover_constraints.judge, context, "leftover constraints")
    assert finding.state is State.WARNING and "not be started again" in finding.why
    assert lines(finding) == ["crm_resource --clear --resource web1"]
    assert found(leftover_constraints.judge, context, "placement") == []


def test_an_expired_constraint_is_not_said_to_have_an_effect() -> None:
    expired = (replace(each, expires="1970-01-01 00:00:00Z") for each in (BAN, PREFER))
    context = make(vms=[(placed(*expired), configured())])
    for check in ("leftover constraints", "placement"):
        finding = only(leftover_constraints.judge, context, check)
        assert "has expired" in finding.why and "returns" not in finding.seen


def test_what_names_a_node_that_has_left_is_deleted_by_its_id() -> None:
    """`crm_resource --clear` leaves it."""
    gone = replace(BAN, id="cli-ban-web1-on-delta", node="delta", node_left=True)
    delete = "cibadmin --delete --xml-text '<rsc_location id=\"cli-ban-web1-on-delta\"/>'"
    alone = only(
        leftover_constraints.judge,
        make(vms=[(placed(gone), configured())]),
        "leftover constraints",
    )
    assert "has left the cluster" in alone.seen and lines(alone) == [delete]
    both = make(vms=[(placed(BAN, gone), configured())])
    finding = only(leftover_constraints.judge, both, "leftover constraints")
    assert lines(finding) == ["crm_resource --clear --resource web1", delete]


def test_a_preference_that_is_meant_is_lost_with_the_next_move_and_gets_a_name_of_its_own() -> None:
    kept = placed(PREFER, BAN, history=(NO_AGENT,))
    context = make(nodes=NODES, vms=[(kept, configured())])
    assert found(leftover_constraints.judge, context, "leftover constraints") == []
    lost, stays = (
        each for each in leftover_constraints.judge(context) if each.check == "placement"
    )
    assert (lost.state, lost.vm) == (State.WARNING, "web1") and "cli-prefer-web1" in lost.seen
    assert "no longer prefers alpha" in lost.why
    assert stays.state is State.NOT_USED and "cli-ban-web1-on-bravo" in stays.seen
    said = list(describe(context.cluster, kept, "charlie"))
    assert "cli-prefer-web1" in said[0] and "will be removed" in said[0], "the plan says the same"
    assert said[1].startswith("cli-ban-web1-on-bravo remains")


def test_its_fix_makes_the_new_one_first_and_below_what_a_move_sets() -> None:
    context = make(vms=[(placed(PREFER, agent=SEAPATH), configured())])
    create, clear = lines(only(leftover_constraints.judge, context, "placement"))
    *words, text = shlex.split(create)
    assert words == ["cibadmin", "--create", "--scope", "constraints", "--xml-text"]
    wish = etree.fromstring(text)
    assert (wish.tag, wish.get("rsc"), wish.get("node")) == ("rsc_location", "web1", "alpha")
    assert not wish.get("id", "cli-").startswith("cli-") and 0 < int(wish.get("score", "")) < 10**6
    assert clear == "crm_resource --clear --resource web1 --node alpha"


def test_who_may_move_nowhere_loses_nothing() -> None:
    context = make(nodes=["alpha"], vms=[(placed(PREFER, agent=SEAPATH), configured())])
    assert found(leftover_constraints.judge, context, "placement") == [
        (State.NOT_USED, None, "web1")
    ]


def test_no_fix_removes_what_may_be_the_home_of_a_vm() -> None:
    [home] = leftover_constraints.judge(make(vms=[(placed(PREFER), configured())]))
    assert (home.check, home.fixes) == ("placement", ())
    both = make(vms=[(placed(PREFER, BAN), configured())])
    ban = only(leftover_constraints.judge, both, "leftover constraints")
    assert lines(ban) == ["crm_resource --clear --resource web1 --node bravo"]
