"""Each fact that decides what a shutdown with a deadline does to a guest or its node."""

import time

import pytest

from backends.model.cluster import Failure, HypervisorState, LibvirtStatus, Phase, VMState
from backends.model.record import Setting
from backends.model.replace import replace
from backends.model.vm_settings import VMSettings
from backends.operations.workflows.power.deadline import policy, protection
from backends.operations.workflows.power.deadline.clock import Clock
from backends.operations.workflows.power.deadline.domain_states import Sight
from backends.operations.workflows.power.deadline.outcome import ShutdownResult
from backends.operations.workflows.power.deadline.timetable import Timetable, make_timetable
from support.operations.states import (
    HEALTHY,
    OFFLINE,
    SILENCE,
    STOPPED,
    UNCLEAN,
    migrating,
    record,
    service,
    with_node,
    with_records,
    with_resources,
    with_vm,
)
from support.pacemaker import cibs

TIMES = make_timetable(300)
ENABLED = replace(HEALTHY, vms=HEALTHY.vms[:1])
DISABLED = with_vm(ENABLED, target_role="stopped")
ENDED = with_vm(DISABLED, **STOPPED)
UNMANAGED = with_vm(DISABLED, managed=False)
MINORITY = with_node(replace(ENABLED, quorum=False), "bravo", **UNCLEAN)
EMPTY, RUNS, PAUSED = Sight(), Sight({"web1": "running"}), Sight({"web1": "paused (user)"})
NO_LIBVIRT = replace(RUNS, has_libvirt=False)
HUNG = LibvirtStatus(HypervisorState.DOWN, is_late=True)
BEING_ASKED = object()


def seen(cluster=DISABLED, alpha=RUNS, bravo=EMPTY, at=10):
    """Return a situation in which web1 has to stop after `app`."""
    sights = {"alpha": alpha, "bravo": bravo, "charlie": EMPTY}
    sights = {node: each for node, each in sights.items() if each is not BEING_ASKED}
    return policy.Situation(cluster, sights, {"web1": frozenset({"app"})}, TIMES, at)


def stale(cluster):
    return replace(cluster, stale=SILENCE)


def with_app(**facts):
    return with_resources(DISABLED, service("app", "bravo", **facts))


def test_guests_get_most_of_the_time_and_each_later_step_gets_some():
    assert make_timetable(180) == Timetable(60, 120, 150, 165, 180)
    assert make_timetable(3600).force_s > 3000


@pytest.mark.parametrize(
    ("now", "verbs"),
    [
        (seen(), ["shutdown"]),
        (seen(at=TIMES.force_s - 1), ["shutdown"]),
        (seen(at=TIMES.force_s), ["destroy"]),
        # Pacemaker would start it again.
        (seen(ENABLED), []),
        (seen(ENABLED, at=TIMES.ask_all_s), ["shutdown"]),
        (seen(with_vm(ENABLED, orphan=True)), ["shutdown"]),
        (seen(stale(ENABLED)), ["shutdown"]),
        (seen(stale(ENABLED), replace(RUNS, has_pacemaker=True)), []),
        (seen(ENABLED, Sight({"shop": "running"})), ["shutdown"]),
        (seen(with_vm(ENABLED, domain=None), Sight({"shop": "running"})), []),
        # It is not its turn yet.
        (seen(at=1), []),
        (replace(seen(), disabled_s=9), []),
        (seen(stale(DISABLED), at=1), ["shutdown"]),
        (seen(bravo=Sight({"app": "running"})), []),
        (seen(with_app()), []),
        (seen(with_resources(DISABLED, service("app", pending="Starting"))), []),
        (seen(with_resources(DISABLED, service("app"))), ["shutdown"]),
        (seen(with_app(), at=TIMES.ask_all_s), ["shutdown"]),
        (seen(with_app(managed=False)), ["shutdown"]),
        (seen(with_app(blocked=True)), ["shutdown"]),
        (seen(replace(with_app(), maintenance=True)), ["shutdown"]),
        (seen(stale(with_app())), ["shutdown"]),
        # It is paused.
        (seen(alpha=PAUSED), ["resume"]),
        (seen(alpha=PAUSED, bravo=BEING_ASKED), ["resume"]),
        (seen(alpha=PAUSED, bravo=RUNS), []),
        (seen(migrating(DISABLED, Phase.SWITCHING), PAUSED), []),
        (seen(ENDED, PAUSED), ["resume"]),
        (seen(ENDED, PAUSED, BEING_ASKED), []),
        (seen(alpha=Sight({"web1": "pmsuspended (unknown)"})), ["dompmwakeup"]),
        # It migrates.
        (seen(migrating(DISABLED)), ["domjobabort", "shutdown"]),
        (seen(migrating(DISABLED, Phase.SWITCHING)), ["shutdown"]),
    ],
)
def test_guest_gets_only_what_is_safe_and_due(now, verbs):
    assert [each.argv[3] for each in policy.list_due_commands(now, "alpha")] == verbs


def test_copy_is_not_aborted_on_its_target():
    now = seen(migrating(DISABLED), bravo=Sight({"web1": "paused (migrating)"}))
    assert not [*policy.list_due_commands(now, "bravo")]


@pytest.mark.parametrize(
    ("now", "commands"),
    [
        (seen(alpha=NO_LIBVIRT), ["systemctl start libvirtd"]),
        (
            seen(with_node(DISABLED, "alpha", hypervisor=HUNG), NO_LIBVIRT),
            ["systemctl restart libvirtd"],
        ),
        (seen(alpha=Sight(has_libvirt=False)), []),
    ],
)
def test_libvirt_is_brought_back_where_guests_need_it(now, commands):
    assert [*map(str, policy.list_due_commands(now, "alpha"))] == commands


@pytest.mark.parametrize(
    ("now", "is_disabled"),
    [
        (seen(ENABLED), True),
        (seen(ENABLED, None), True),
        (seen(with_vm(ENABLED, managed=False)), True),
        (seen(DISABLED), False),
        (seen(with_vm(ENABLED, orphan=True)), False),
        (seen(ENABLED, NO_LIBVIRT), False),
        (seen(MINORITY), False),
        (seen(replace(MINORITY, quorum=True)), True),
        (seen(replace(MINORITY, no_quorum_policy="ignore")), True),
        (seen(replace(ENABLED, quorum=False)), True),
    ],
)
def test_vm_is_not_disabled_without_libvirt_or_in_a_minority(now, is_disabled):
    assert bool(policy.list_vms_to_disable(now)) is is_disabled


@pytest.mark.parametrize(
    ("now", "is_probed"),
    [
        (seen(UNMANAGED, EMPTY), True),
        (seen(replace(DISABLED, maintenance=True), EMPTY), True),
        (seen(with_vm(DISABLED, state=VMState.BLOCKED), EMPTY), True),
        (seen(DISABLED, EMPTY), False),
        (seen(UNMANAGED, RUNS), False),
        (seen(UNMANAGED, None), False),
        (seen(UNMANAGED, Sight(has_libvirt=False)), False),
        (seen(with_vm(UNMANAGED, target_role=None), EMPTY), False),
        (seen(replace(UNMANAGED, busy_resources=("web1",)), EMPTY), False),
    ],
)
def test_probe_only_tells_pacemaker_of_an_end_that_it_would_miss(now, is_probed):
    assert any(policy.list_due_probes(now)) is is_probed


@pytest.mark.parametrize(
    ("now", "awaited"),
    [
        (seen(DISABLED, EMPTY), []),
        (seen(ENDED, RUNS), ["web1"]),
        (seen(ENABLED, EMPTY), ["web1"]),
        (seen(ENABLED, EMPTY, at=TIMES.force_s), []),
        (seen(stale(ENABLED), EMPTY), []),
        (seen(with_vm(DISABLED, state=VMState.STARTING), EMPTY), ["web1"]),
        (seen(migrating(DISABLED), EMPTY), ["web1"]),
        (seen(ENDED, None), ["alpha"]),
        (seen(ENDED, None, at=TIMES.force_s + 1), ["alpha"]),
        (seen(ENDED, None, at=TIMES.give_up_storage_s - 1), []),
        (seen(stale(DISABLED), None), ["alpha"]),
        (seen(ENDED, replace(RUNS, is_silent=True)), ["alpha"]),
        (seen(ENDED, Sight(is_silent=True)), []),
        (seen(with_node(DISABLED, "alpha", **UNCLEAN), None), ["alpha"]),
        (seen(with_node(ENDED, "alpha", **OFFLINE), None), []),
        (seen(with_node(ENDED, "alpha", **OFFLINE), BEING_ASKED), ["alpha"]),
        (seen(with_node(ENDED, "alpha", **OFFLINE), BEING_ASKED, at=TIMES.ask_all_s), []),
    ],
)
def test_storage_waits_for_each_guest_that_may_run(now, awaited):
    assert policy.list_awaited(now) == awaited


def test_only_a_node_that_says_so_is_empty():
    now = seen(with_node(DISABLED, "charlie", **OFFLINE), RUNS, None)
    assert policy.list_empty_nodes(now) == ["charlie"]


@pytest.mark.parametrize(
    "facts", [{"still_running": ["web1"]}, {"doubtful_nodes": ["alpha"]}, {"has_finished": False}]
)
def test_shutdown_that_may_have_left_something_running_is_no_success(facts):
    assert not ShutdownResult(**{"has_finished": True, **facts}).is_success


FENCES = with_vm(ENABLED, stop_on_fail="fence")


def protect(cluster, operations=""):
    rules = protection.read_stop_rules(cibs.cib(cibs.vm("web1", operations=operations)))
    return " ".join(map(str, protection.protect_stops(cluster, cluster.vms, rules, left_s=100)))


@pytest.mark.parametrize(
    ("cluster", "is_blocked"),
    [
        (FENCES, True),
        (ENABLED, False),
        (with_vm(FENCES, **STOPPED), False),
        (replace(with_vm(FENCES, **STOPPED), busy_resources=("web1",)), True),
        (with_node(FENCES, "alpha", **UNCLEAN), False),
    ],
)
def test_failed_stop_fences_no_member(cluster, is_blocked):
    assert ('on-fail="block"' in protect(cluster)) is is_blocked


@pytest.mark.parametrize("on_fail", ["fence", "restart"])
def test_monitor_that_finds_the_guest_gone_fences_no_node(on_fail):
    monitor = f'<op id="m" name="monitor" interval="10s" on-fail="{on_fail}"/>'
    assert ('on-fail="block"' in protect(ENABLED, monitor)) is (on_fail == "fence")


def test_stop_timeout_outlasts_the_time_of_the_guests_and_is_never_shortened():
    assert 'timeout="108s"' in protect(with_vm(ENABLED, shutdown_limit_s=99))
    assert not protect(with_vm(ENABLED, shutdown_limit_s=200))


def test_guest_stops_after_all_that_start_after_it():
    orders = '<rsc_order id="1" first="db" then="a"/><rsc_order id="2" first="db" then="b"/>'
    cib = cibs.cib("".join(map(cibs.vm, ("db", "a", "b"))), constraints=orders)
    assert protection.read_stop_rules(cib).stops_after == {"db": {"a", "b"}}


def failed(cluster, task="stop", resource="web1"):
    return replace(cluster, failures=(Failure(resource, "alpha", task, 1, "", None),))


OF_A_MOVE = with_vm(ENDED, settings=VMSettings(migrate_to=(("id", "op"),)))


@pytest.mark.parametrize(
    ("cluster", "is_reverted", "is_probed"),
    [
        (ENDED, True, False),
        (DISABLED, False, False),
        (OF_A_MOVE, False, False),
        (failed(ENDED), False, True),
        (failed(ENDED, "monitor"), False, True),
        (failed(ENDED, "start"), True, True),
        (failed(ENDED, resource="db"), True, False),
        (failed(DISABLED), False, False),
        (failed(OF_A_MOVE), False, False),
        (failed(with_vm(ENDED, target_role=None)), False, False),
    ],
)
def test_protection_lasts_until_no_failure_can_fence(cluster, is_reverted, is_probed):
    cluster = with_records(cluster, record("web1", Setting("on-fail", "block", operation="op")))
    assert bool(protection.list_spent_records(cluster)) is is_reverted
    assert any(protection.list_failure_probes(cluster)) is is_probed


def test_time_before_the_run_counts_against_the_deadline():
    assert Clock(300, began=time.monotonic() - TIMES.force_s).left_s(TIMES.force_s) == 0
