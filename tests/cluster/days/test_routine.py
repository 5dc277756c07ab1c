"""Patch days, repeated commands, and clusters in which not everything is tidy."""

import pytest

from lab.pace import hurried, restart
from lab.site import APP1, BAN, BANNED_FROM, DB1, HOMES, MAIL1, WEB1, WEB2
from support.engine.acting import foreign_move, modify
from support.engine.copies import epoch, preferred, rest
from support.engine.operator import CRITICAL, DONE, FAILED, OK, WARNING
from support.engine.tally import Cause
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.variant


def test_a_node_is_evacuated_updated_and_filled_again(site, operator, aftermath, lab):
    operator.run("evacuate", "charlie", "--yes").expect(DONE)
    site.assert_evacuated("charlie")
    operator.run("check").expect(OK, WARNING)
    assert "charlie is in standby" in operator.run("doctor").expect(DONE).said
    lab.stop_pacemaker("charlie")
    lab.stop_libvirtd("charlie")
    lab.start_libvirtd("charlie")
    lab.start_pacemaker("charlie")
    operator.run("unstandby", "charlie", "--yes").expect(DONE)
    rest(lab)
    operator.run("move", APP1, "charlie", "--yes").expect(DONE)
    assert lab.where(APP1) == "charlie"
    aftermath.check()


def test_a_move_succeeds_after_an_update_has_restarted_libvirtd(operator, aftermath, lab):
    with operator.planning("move", APP1, "alpha") as move:
        for node in ("alpha", "charlie"):
            lab.stop_libvirtd(node)
            lab.start_libvirtd(node)
        move.confirm()
        move.end().expect(DONE)
    aftermath.expect_removal(HOMES[APP1])
    assert lab.where(APP1) == "alpha"
    aftermath.check()


def test_a_move_skips_the_vm_that_is_there_already(operator, aftermath, lab):
    operator.run("move", WEB1, APP1, "alpha", "--yes").expect(DONE)
    assert lab.where(WEB1) == lab.where(APP1) == "alpha"
    aftermath.expect_removal(HOMES[APP1])
    aftermath.check()


def test_a_repeated_command_succeeds_and_changes_nothing(operator, aftermath, lab):
    for line in (
        "evacuate charlie",
        "unstandby charlie",
        f"maintenance {DB1}",
        f"maintenance {DB1} --end",
        f"start {DB1}",
    ):
        operator.run(*line.split(), "--yes").expect(DONE)
        rest(lab)
        before = epoch(lab)
        operator.run(*line.split(), "--yes").expect(DONE)
        assert epoch(lab) == before, line
    aftermath.check()


def test_an_evacuation_leaves_the_unfinished_work_on_other_vms_alone(
    site, operator, aftermath, lab
):
    lab.run("bravo", "crm_resource", "--fail", "--resource", DB1, "--node", "bravo")
    lab.wait(lab.cluster.failures, PATIENCE_S, "db1 has failed")
    foreign_move(lab, WEB2, "bravo")
    rest(lab)
    site.set_meta(WEB1, "maintenance", "true")
    site.set_meta(MAIL1, "is-managed", "false")
    lab.wait_guests()
    aftermath.begin(but=f"cli-prefer-{WEB2}")

    operator.run("evacuate", "charlie", "--yes").expect(DONE)
    site.assert_evacuated("charlie")
    assert preferred(lab, WEB2) == "bravo"
    site.end_standby("charlie")
    lab.cluster.ask("crm_resource", "--clear", "--resource", WEB2)
    aftermath.check(failures=True)


def test_a_vm_moves_while_the_third_node_is_in_standby_or_off(operator, aftermath, lab):
    foreign_move(lab, APP1, "bravo")
    rest(lab)
    lab.cluster.ask("crm_resource", "--clear", "--resource", APP1)
    lab.cluster.ask("crm_standby", "--node", "charlie", "--update", "on")
    rest(lab)
    aftermath.begin()
    operator.run("move", APP1, "alpha", "--yes").expect(DONE)
    assert lab.where(APP1) == "alpha"
    lab.stop_pacemaker("charlie")
    lab.kill("charlie")
    rest(lab)
    operator.run("move", APP1, "bravo", "--yes").expect(DONE)
    assert lab.where(APP1) == "bravo"
    aftermath.check()


def test_a_paused_guest_moves_and_stays_paused(site, operator, aftermath, lab):
    # After a migration, this idle guest uses too little CPU time to prove that it has run since.
    # vmferry would then ask for consent, as QEMU may crash if it has not.
    restart(lab, APP1)
    aftermath.begin()
    site.virsh("suspend", APP1)
    operator.run("move", APP1, "alpha", "--yes").expect(DONE)
    assert (lab.where(APP1), site.virsh("domstate", APP1).strip()) == ("alpha", "paused")
    site.virsh("resume", APP1)
    aftermath.expect_removal(HOMES[APP1])
    aftermath.check()


def test_a_restart_keeps_a_vm_that_prefers_another_node_in_place(operator, aftermath, lab):
    modify(lab, f'<rsc_location id="prefer-{WEB2}" node="charlie"/>')
    aftermath.begin()
    operator.run("restart", WEB2, "--yes").expect(DONE)
    aftermath.expect_reboot(WEB2, Cause.CONFIRMED)
    aftermath.check()
    assert lab.where(WEB2) == "alpha"


def test_an_evacuation_keeps_the_file_system_of_a_guest_in_maintenance(
    site, operator, aftermath, lab
):
    site.set_meta(WEB1, "maintenance", "true")
    rest(lab)
    aftermath.begin()
    with hurried(lab):
        ended = operator.run("evacuate", "alpha", "--yes")
    rest(lab)
    assert lab.run("alpha", "virsh", "list", "--name").split() == ["web1"]
    assert WEB1 in ended.expect(FAILED).said
    aftermath.check()


def test_an_evacuation_and_a_failback_keep_the_ban_and_the_homes(site, operator, aftermath, lab):
    homes = lab.cluster.placement()
    with hurried(lab):
        for node in ("charlie", "alpha"):
            operator.run("evacuate", node, "--yes").expect(DONE)
            site.assert_evacuated(node)
            assert lab.where(APP1) != BANNED_FROM
            operator.run("unstandby", node, "--yes").expect(DONE)
            rest(lab)
            operator.run("failback", node, "--yes").expect(DONE)
            assert lab.cluster.placement() == homes
    aftermath.check()


def test_a_move_removes_only_the_constraints_in_its_way(operator, aftermath, lab):
    for node, constraint in (("alpha", HOMES[APP1]), (BANNED_FROM, BAN)):
        assert constraint in operator.run("move", APP1, node, "--yes").expect(DONE).said
        assert lab.where(APP1) == node
        aftermath.expect_removal(constraint)
        aftermath.check()


def test_check_reports_a_paused_guest(site, operator, aftermath):
    operator.run("check").expect(OK)
    site.virsh("suspend", WEB1)
    assert "paused" in operator.run("check").expect(WARNING, CRITICAL).said
    site.virsh("resume", WEB1)
    aftermath.check()
