"""Patch days, repeated commands, and clusters in which not everything is tidy."""

import pytest

from lab.pace import restart
from support.engine.acting import foreign_move, modify
from support.engine.copies import epoch, preferred, rest
from support.engine.operator import DONE
from support.engine.tally import Cause
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.variant


def test_a_node_is_evacuated_updated_and_filled_again(site, operator, aftermath, lab):
    operator.run("evacuate", "charlie", "--yes").expect(DONE)
    site.assert_evacuated("charlie")
    lab.stop_pacemaker("charlie")
    lab.stop_libvirtd("charlie")
    lab.start_libvirtd("charlie")
    lab.start_pacemaker("charlie")
    operator.run("unstandby", "charlie", "--yes").expect(DONE)
    operator.run("move", "app1", "charlie", "--yes").expect(DONE)
    assert lab.where("app1") == "charlie"
    aftermath.check()


def test_a_move_succeeds_after_an_update_has_restarted_libvirtd(operator, aftermath, lab):
    with operator.planning("move", "app1", "alpha") as move:
        for node in ("alpha", "charlie"):
            lab.stop_libvirtd(node)
            lab.start_libvirtd(node)
        move.confirm()
        move.end().expect(DONE)
    assert lab.where("app1") == "alpha"
    aftermath.check()


def test_a_move_skips_the_vm_that_is_there_already(operator, aftermath, lab):
    operator.run("move", "web1", "app1", "alpha", "--yes").expect(DONE)
    assert lab.where("web1") == lab.where("app1") == "alpha"
    aftermath.check()


def test_a_repeated_command_succeeds_and_changes_nothing(operator, aftermath, lab):
    for line in (
        "evacuate charlie",
        "unstandby charlie",
        "maintenance db1",
        "maintenance db1 --end",
        "start db1",
    ):
        operator.run(*line.split(), "--yes").expect(DONE)
        before = epoch(lab)
        operator.run(*line.split(), "--yes").expect(DONE)
        assert epoch(lab) == before, line
    aftermath.check()


def test_an_evacuation_leaves_the_unfinished_work_on_other_vms_alone(
    site, operator, aftermath, lab
):
    lab.run("bravo", "crm_resource", "--fail", "--resource", "db1", "--node", "bravo")
    lab.wait(lab.cluster.failures, PATIENCE_S, "db1 has failed")
    foreign_move(lab, "web2", "bravo")
    rest(lab)
    site.set_meta("web1", "maintenance", "true")
    site.set_meta("mail1", "is-managed", "false")
    lab.wait_guests()
    aftermath.begin(but="cli-prefer-web2")

    operator.run("evacuate", "charlie", "--yes").expect(DONE)
    site.assert_evacuated("charlie")
    assert preferred(lab, "web2") == "bravo"
    site.end_standby("charlie")
    lab.cluster.ask("crm_resource", "--clear", "--resource", "web2")
    aftermath.check(failures=True)


def test_a_vm_moves_while_the_third_node_is_in_standby_or_off(operator, aftermath, lab):
    foreign_move(lab, "app1", "bravo")
    rest(lab)
    lab.cluster.ask("crm_resource", "--clear", "--resource", "app1")
    lab.cluster.ask("crm_standby", "--node", "charlie", "--update", "on")
    rest(lab)
    aftermath.begin()
    operator.run("move", "app1", "alpha", "--yes").expect(DONE)
    assert lab.where("app1") == "alpha"
    lab.stop_pacemaker("charlie")
    lab.kill("charlie")
    rest(lab)
    operator.run("move", "app1", "bravo", "--yes").expect(DONE)
    assert lab.where("app1") == "bravo"
    aftermath.check()


def test_a_paused_guest_moves_and_stays_paused(site, operator, aftermath, lab):
    # After a migration, this idle guest uses too little CPU time to prove that it has run since.
    # vmferry would then ask for consent, as QEMU may crash if it has not.
    restart(lab, "app1")
    aftermath.begin()
    site.virsh("suspend", "app1")
    operator.run("move", "app1", "alpha", "--yes").expect(DONE)
    assert (lab.where("app1"), site.virsh("domstate", "app1").strip()) == ("alpha", "paused")
    site.virsh("resume", "app1")
    aftermath.check()


def test_a_restart_keeps_a_vm_that_prefers_another_node_in_place(operator, aftermath, lab):
    modify(lab, '<rsc_location id="prefer-db1" node="charlie"/>')
    aftermath.begin()
    operator.run("restart", "db1", "--yes").expect(DONE)
    aftermath.expect_reboot("db1", Cause.CONFIRMED)
    aftermath.check()
    assert lab.where("db1") == "bravo"
