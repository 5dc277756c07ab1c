"""What is held for the sake of a migration, and when such a hold may end."""

import pytest

from backends.model.change import Hold
from backends.model.cluster import NodeState
from backends.model.commands import resource_commands
from backends.model.effects import meta_changed_by
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.model.resources import Resource, ResourceKind
from backends.model.vm_settings import VMSettings
from backends.operations.checks.hold_release import Evidence, Go, Guard, Release, judge_release
from backends.operations.checks.safeguards import (
    Safeguard,
    Safeguards,
    drop_needed,
    list_holds,
    list_releases,
)
from backends.operations.supervising.rescue.holds import find_holds
from support.operations.states import (
    BLOCKED,
    HEALTHY,
    MIGRATE,
    NO_LIBVIRT,
    OFFLINE,
    PROTECTED,
    START,
    STOP,
    STOPPED,
    UNCLEAN,
    hold,
    migrating,
    record,
    service,
    with_node,
    with_records,
    with_resources,
    with_vm,
)

STOP_DB = Action(ActionKind.STOP, "db", "bravo")
GUARD = Guard("web1", "alpha", "alpha", must_stay=False)
FENCED = with_node(HEALTHY, "alpha", **OFFLINE)
DOWN = with_vm(HEALTHY, **STOPPED)


def may_end(cluster, name, *actions, doubts=(), **release):
    evidence = Evidence(actions, start_doubts=tuple((each, "DRBD is split") for each in doubts))
    return isinstance(judge_release(Release([Hold(name)], **release), cluster, evidence), Go)


@pytest.mark.parametrize(
    ("cluster", "action"),
    [
        (with_node(HEALTHY, "bravo", **NO_LIBVIRT), STOP_DB),
        (with_node(DOWN, "bravo", **NO_LIBVIRT), START),
        (with_node(with_vm(HEALTHY, **PROTECTED), "bravo", **NO_LIBVIRT), MIGRATE),
        (with_vm(DOWN, found_on=("alpha",)), START),
    ],
)
def test_no_consent_covers_a_missing_libvirt_or_a_second_instance(cluster, action):
    assert may_end(HEALTHY, "web1", action, stoppable=["web1", "db"])
    assert not may_end(cluster, "web1", action, stoppable=["web1", "db"])


@pytest.mark.parametrize(
    ("facts", "ends"), [({}, True), (BLOCKED, False), ({**BLOCKED, "maintenance": True}, True)]
)
def test_dependent_stays_held_while_its_vm_is_blocked(facts, ends):
    assert may_end(with_records(with_vm(HEALTHY, **facts), hold("db", "web1")), "db") is ends


@pytest.mark.parametrize(
    ("cluster", "ends"),
    [
        (FENCED, True),
        (with_records(FENCED, hold("db", "web1")), True),
        (with_records(FENCED, hold("db", "db")), False),
        (with_node(HEALTHY, "alpha", **UNCLEAN), False),
        (with_node(HEALTHY, "charlie", **OFFLINE), False),
    ],
)
def test_dependent_is_given_up_only_for_the_failover_from_a_fenced_source(cluster, ends):
    assert may_end(cluster, "db", STOP_DB, source="alpha") is ends


def test_neither_a_guard_nor_a_stopped_vm_makes_a_failover():
    assert not may_end(FENCED, "web1", STOP_DB, guard=GUARD)
    assert not may_end(DOWN, "web1", STOP_DB)


@pytest.mark.parametrize(("role", "ends"), [(None, False), ("Stopped", True)])
def test_guarded_vm_stops_only_if_somebody_has_disabled_it(role, ends):
    assert may_end(with_vm(HEALTHY, target_role=role), "web1", STOP, guard=GUARD) is ends


@pytest.mark.parametrize(
    ("cluster", "start", "ends"),
    [
        (DOWN, START, False),
        (DOWN, replace(START, target="alpha"), True),
        (DOWN, replace(START, resource="db", target="alpha"), False),
        (with_node(DOWN, "alpha", **OFFLINE), START, True),
        (with_node(DOWN, "alpha", state=NodeState.PENDING), START, False),
        (with_node(DOWN, "charlie", **OFFLINE), START, False),
    ],
)
def test_guarded_vm_starts_on_a_doubtful_replica_only_if_none_can_be_newer(cluster, start, ends):
    assert may_end(cluster, "web1", start, doubts=[start], guard=GUARD) is ends


CLONED_GROUP = (
    Resource("clone", ResourceKind.CLONE),
    Resource("group", ResourceKind.GROUP, parent="clone"),
    service("ip", "bravo", parent="group"),
)


def list_held_for_db(cluster, dependent, acting=()):
    safeguards = Safeguards((Safeguard("db", 500, protect=True, dependents=(dependent,)),))
    return [*meta_changed_by(list_holds(cluster, safeguards, ["db"], acting))]


@pytest.mark.parametrize(
    "cluster",
    [
        DOWN,
        FENCED,
        migrating(),
        with_vm(HEALTHY, **BLOCKED),
        with_vm(HEALTHY, orphan=True),
        with_vm(HEALTHY, maintenance=True),
        with_vm(HEALTHY, settings=VMSettings(maintenance_in_the_way=("rule",))),
    ],
)
def test_dependent_vm_is_held_only_if_it_runs_undisturbed(cluster):
    assert list_held_for_db(HEALTHY, "web1") == ["web1"]
    assert not list_held_for_db(cluster, "web1")


def test_dependent_on_which_pacemaker_has_to_act_is_not_held():
    assert not list_held_for_db(HEALTHY, "web1", acting=["web1"])


@pytest.mark.parametrize(
    ("resources", "held"),
    [
        ([service("ip", "bravo")], ["ip"]),
        (CLONED_GROUP, ["clone"]),
        (CLONED_GROUP[1:], ["ip"]),
        ([service("ip"), service("other", "bravo")], []),
        ([service("ip", "bravo", maintenance=True)], []),
        ([service("ip", "bravo", orphan=True)], []),
    ],
)
def test_dependent_service_is_held_with_its_whole_clone(resources, held):
    assert list_held_for_db(with_resources(HEALTHY, *resources), "ip") == held


@pytest.mark.parametrize(("lost", "ends"), [("charlie", False), ("bravo", True)])
def test_clone_fails_over_only_if_no_member_is_left(lost, ends):
    cluster = with_node(with_resources(HEALTHY, *CLONED_GROUP), lost, **OFFLINE)
    assert may_end(cluster, "clone", STOP) is ends


@pytest.mark.parametrize(
    ("facts", "actions", "is_reverted"),
    [({}, [], True), (BLOCKED, [], False), ({}, [MIGRATE], False)],
)
def test_protection_stays_while_the_vm_is_blocked_or_migrates_again(facts, actions, is_reverted):
    assert bool(drop_needed(with_vm(HEALTHY, **facts), [record("web1")], actions)) is is_reverted


def test_guard_does_not_end_like_a_hold_without_a_probe():
    records = [hold("web1", "web1"), hold("db", "web1")]
    assert list_releases(records) == [resource_commands.release("db", None)]


def test_rescue_takes_over_only_the_holds_for_its_own_vm():
    records = hold("web1", "web1"), hold("db", "web1", "false"), hold("ip", "db")
    assert find_holds(with_records(HEALTHY, *records), "web1") == (Hold("db", "false"),)
