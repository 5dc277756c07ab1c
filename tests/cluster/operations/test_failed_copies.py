"""A copy that fails or is given up stops no bystander, and keeps no guest down."""

import pytest

from lab.pace import held, hurried, restarted_libvirtd
from search.oracle import observe
from support.engine.acting import foreign_move, modify
from support.engine.aftermath import in_maintenance
from support.engine.copies import (
    Log,
    epoch,
    fail_copy,
    is_copying,
    order_after,
    rest,
    without_trace,
)
from support.engine.operator import DONE, FAILED
from support.engine.tally import Cause
from support.waiting import PATIENCE_S

MIGRATE = ("migrate", "web2", "bravo", "--yes")
SHORTEST_TIMEOUT = '<op id="web2-migrate_to" timeout="45s"/>'
"""As short as vmferry leaves it for this guest."""
HOME = '<rsc_location id="home" rsc="web2" node="charlie" score="5000"/>'
TIMED_OUT = r"Result of migrate_to operation for web2 .*Timed Out"


@pytest.mark.variant
def test_a_failed_copy_stops_no_dependent(operator, aftermath, lab):
    modify(lab, order_after("web2", "app1"))
    with without_trace(lab, aftermath), operator.running(*MIGRATE) as move, held(lab, "web2"):
        move.until(lambda: is_copying(lab, "web2"), "the copy")
        fail_copy(lab, "web2")
        move.end().expect(FAILED)
    assert lab.where("web2") == "alpha"


@pytest.mark.variant
def test_a_recovery_leaves_no_empty_set(operator, aftermath, lab):
    with without_trace(lab, aftermath), operator.running(*MIGRATE) as move, held(lab, "web2"):
        move.until(lambda: is_copying(lab, "web2"), "the copy")
        fail_copy(lab, "web2")
        move.end().expect(FAILED)


@pytest.mark.variant
def test_a_copy_that_is_given_up_stops_no_dependent(operator, aftermath, lab):
    modify(lab, order_after("web2", "app1"))
    modify(lab, SHORTEST_TIMEOUT)
    log = Log(lab)
    with without_trace(lab, aftermath), held(lab, "web2"):
        operator.run(*MIGRATE).expect(FAILED)
    assert lab.where("web2") == "alpha" and not log.find(TIMED_OUT)


@pytest.mark.variant
def test_a_resumed_move_gives_up_its_copy_before_the_timeout(operator, aftermath, lab):
    modify(lab, SHORTEST_TIMEOUT)
    log = Log(lab)
    with without_trace(lab, aftermath), held(lab, "web2"):
        with operator.running(*MIGRATE) as move:
            move.until(lambda: is_copying(lab, "web2"), "the copy")
        operator.run("clear", "web2", "--yes")
        assert not log.find(TIMED_OUT)
    assert lab.where("web2") == "alpha"


def test_protection_outlasts_a_failure_timeout(operator, aftermath, lab):
    """A failure's age counts from the start of the copy, so this one has expired when it comes."""
    lab.cluster.ask("crm_resource", "-r", "web2", "--meta", "-p", "failure-timeout", "-v", "1s")
    log = Log(lab)
    with without_trace(lab, aftermath), operator.running(*MIGRATE) as move:
        with held(lab, "web2"):
            move.until(lambda: is_copying(lab, "web2"), "the copy")
            lab.wait_guest("web2", after_ticks=lab.guest("web2").ticks + 2)
            fail_copy(lab, "web2")
        ended = move.end()
        assert len(log.find(r"Requesting local execution of migrate_to operation for web2")) == 1
        ended.expect(FAILED)
    assert lab.where("web2") == "alpha"


@pytest.mark.variant
def test_the_failed_copy_of_a_companion_is_not_blamed_on_a_change(operator, aftermath, lab):
    """In a chain of colocations two VMs are still copied at once: web1 and web2, after app1."""
    ties = (
        f'<rsc_colocation id="{vm}-tie" rsc="{vm}" with-rsc="{primary}" score="INFINITY"/>'
        for vm, primary in (("web2", "web1"), ("app1", "web2"))
    )
    operator.run("migrate", "app1", "alpha", "--yes").expect(DONE)
    modify(lab, f"<constraints>{''.join(ties)}</constraints>")
    log = Log(lab)
    with (
        without_trace(lab, aftermath, warned=("web1", "web2")),
        operator.running("migrate", "web1", "bravo", "--yes") as move,
    ):
        with held(lab, "web1", "web2"):
            move.until(lambda: is_copying(lab, "web1") and is_copying(lab, "web2"), "both copies")
            fail_copy(lab, "web2")
            move.until(lambda: "web1" in log.list_guarded(), "the guard of web1")
        with hurried(lab):
            ended = move.end().expect(FAILED)
        assert "the cluster changed" not in ended.said
        assert "web2" in ended.said.splitlines()[-1]


def give_web2_a_home_in_standby(lab):
    lab.run("alpha", "crm_standby", "--node", "charlie", "--update", "on")
    with hurried(lab):
        lab.wait(lambda: lab.where("app1") in ("alpha", "bravo"), PATIENCE_S, "the move of app1")
    modify(lab, f"<constraints>{HOME}</constraints>")


@pytest.mark.variant
def test_a_vm_that_returns_after_a_standby_is_guarded(operator, aftermath, lab):
    give_web2_a_home_in_standby(lab)
    aftermath.begin()
    with operator.running("unstandby", "charlie", "--yes") as unstandby:
        with held(lab, "web2"):
            unstandby.until(lambda: is_copying(lab, "web2"), "the copy")
            lab.run("alpha", "cibadmin", "--modify", "--xml-text", HOME.replace("5000", "-5000"))
            unstandby.until(lambda: in_maintenance(lab), "the guard of web2")
        with hurried(lab):
            unstandby.end().expect(DONE)
    assert lab.where("web2") in ("alpha", "bravo")
    aftermath.check_harm((), Cause.POWER)  # the standby and the score have changed on purpose


@pytest.mark.variant
def test_clear_removes_the_constraint_that_a_recovery_leaves(operator, aftermath, lab):
    give_web2_a_home_in_standby(lab)
    aftermath.begin()
    with operator.running("unstandby", "charlie", "--yes") as unstandby, held(lab, "web2"):
        unstandby.until(lambda: is_copying(lab, "web2"), "the copy")
        fail_copy(lab, "web2")
        ended = unstandby.end().expect(FAILED)
    assert lab.where("web2") == "alpha"
    assert "cli-prefer-web2 until `vmferry clear web2`" in ended.said
    assert "web2 has the constraint for alpha" in operator.wait_for_alarm().said
    operator.run("abort", "web2", "--yes").expect(DONE)
    assert lab.where("web2") == "alpha"
    with hurried(lab):
        operator.run("clear", "web2", "--yes").expect(DONE)
    assert lab.where("web2") == "charlie"
    assert "cli-prefer" not in lab.cluster.ask("cibadmin", "--query", "--scope", "constraints")
    assert "vmferry-run" not in lab.cluster.ask("cibadmin", "--query", "--scope", "resources")
    aftermath.check_harm((), Cause.POWER)  # the standby has changed on purpose


@pytest.mark.variant
def test_a_recovery_waits_for_the_vm_that_returns_because_of_it(operator, aftermath, lab):
    """web2 makes room for app1, and goes back as soon as app1 is found on charlie.

    The move is made by hand, since vmferry would let web2 wait until app1 has arrived.
    """
    apart = '<rsc_colocation id="apart" rsc="web2" with-rsc="app1" score="-INFINITY"/>'
    away = '<rsc_location id="away" rsc="web2" node="bravo" score="-INFINITY"/>'
    modify(lab, f"<constraints>{apart}{away}</constraints>")
    modify(lab, '<op id="app1-migrate_to" on-fail="block"/>')
    aftermath.begin()
    with held(lab, "app1"):
        foreign_move(lab, "app1", "alpha")
        lab.wait(lambda: is_copying(lab, "app1", "charlie"), PATIENCE_S, "the copy")
        lab.wait_for_vm("web2", "charlie")
        fail_copy(lab, "app1", "charlie")
    lab.wait(lab.cluster.failures, PATIENCE_S, "the failure")
    with operator.running("abort", "app1", "--yes") as recovery:
        with held(lab, "web2"):
            recovery.until(lambda: is_copying(lab, "web2", "charlie"), "the return of web2")
            before = epoch(lab)
            lab.wait_guest("web2", after_ticks=lab.guest("web2").ticks + 5)
            assert epoch(lab) == before, "the configuration was changed during the copy"
            assert in_maintenance(lab), "app1 was released before web2 had arrived"
        recovery.end().expect(DONE)
    assert (lab.where("app1"), lab.where("web2")) == ("charlie", "alpha")
    aftermath.check()


@pytest.mark.variant
def test_recovery_of_dead_guest_is_not_reported_as_unexpected(operator, aftermath, lab):
    modify(lab, '<op id="web2-migrate_to" on-fail="block"/>')
    aftermath.begin()
    with held(lab, "web2"):
        foreign_move(lab, "web2", "bravo")
        lab.wait(lambda: is_copying(lab, "web2"), PATIENCE_S, "the copy")
        lab.run("alpha", "virsh", "destroy", "web2")
    lab.wait(lab.cluster.failures, PATIENCE_S, "the failure")
    assert "web2" not in observe(lab).processes
    ended = operator.run("abort", "web2", "--yes")
    assert (
        "guest is still running" not in ended.said and "without your confirmation" not in ended.said
    )
    ended.expect(DONE)
    aftermath.expect_reboot("web2", Cause.POWER)
    aftermath.check()


@pytest.mark.variant
def test_a_guest_that_powers_off_is_started_again_and_stops_nobody(operator, aftermath, lab):
    modify(lab, order_after("web2", "app1"))
    aftermath.begin()
    with operator.running(*MIGRATE) as move, held(lab, "web2"), restarted_libvirtd(lab, "alpha"):
        move.until(lambda: is_copying(lab, "web2"), "the copy")
        lab.run("alpha", "virsh", "qemu-monitor-command", "web2", "--hmp", "system_powerdown")
        move.end().expect(FAILED)
    aftermath.expect_reboot("web2", Cause.POWER)
    aftermath.check()


@pytest.mark.variant
def test_a_dead_guest_is_not_started_where_libvirtd_has_crashed(operator, aftermath, lab):
    """Its start would time out, and alpha would be fenced with web1."""
    with operator.running(*MIGRATE) as move, held(lab, "web2"):
        move.until(lambda: is_copying(lab, "web2"), "the copy")
        if lab.is_enterprise:  # its socket would start virtqemud again
            lab.stop_libvirtd("alpha")
        lab.run("alpha", "sh", "-c", "kill -KILL $(pidof libvirtd) $(pgrep -f 'guest=web[2],')")
        ended = move.end().expect(FAILED)
    assert "libvirt is down on alpha" in ended.said
    lab.start_libvirtd("alpha")
    operator.insist("abort", "web2", "--yes").expect(DONE)
    aftermath.expect_reboot("web2", Cause.POWER)
    aftermath.check()


@pytest.mark.parametrize(
    ("victim", "at_risk"),
    [
        pytest.param("bravo", {"db1", "mail1"}, id="target"),
        pytest.param(
            "alpha", {"web1", "web2", "db1", "app1"}, marks=pytest.mark.variant, id="source"
        ),
    ],
)
def test_no_hold_keeps_a_guest_down_when_a_node_dies(operator, aftermath, lab, victim, at_risk):
    """web2 has a dependent on each node. If its guest is lost, Pacemaker may restart them all."""
    modify(lab, order_after("web2", "web1", "db1", "app1"))
    aftermath.begin()
    with operator.running(*MIGRATE) as move, held(lab, "web2"):
        move.until(lambda: is_copying(lab, "web2"), "the copy")
        lab.kill(victim)
        move.end().expect(FAILED)
    rest(lab)
    lab.wait_guests()
    lab.start(victim)
    lab.wait_online()
    aftermath.check_harm(at_risk, Cause.POWER)
    assert lab.cib().find(".//op[@on-fail]") is lab.cib().find(".//*[@name='on-fail']") is None
