"""Guests, backups and colleagues do not wait for an evacuation to end."""

from contextlib import ExitStack

import pytest

from lab.site import APP1, BAN, DB1, HOMES, MAIL1
from support.engine.acting import foreign_move, to_and_fro
from support.engine.copies import preferred, rest
from support.engine.operator import DONE
from support.engine.site import during_evacuation, during_first_copy
from support.engine.tally import Cause
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.variant


def test_an_evacuation_goes_on_when_a_colleague_starts_and_creates_vms(
    site, operator, aftermath, lab
):
    for vm in (DB1, MAIL1):
        site.set_meta(vm, "target-role", "Stopped")
    rest(lab)
    mail1 = ("--xpath", f"//primitive[@id='{MAIL1}']")
    primitive = lab.cluster.ask("cibadmin", "--query", *mail1)
    lab.cluster.ask("cibadmin", "--delete", *mail1)
    rest(lab)
    with during_evacuation(operator, site):
        site.delete_meta(DB1, "target-role")
        group = f'<group id="mail">{primitive}</group>'
        lab.cluster.ask("cibadmin", "--modify", "--xml-text", group)
        site.delete_meta(MAIL1, "target-role")
    for vm in (DB1, MAIL1):
        aftermath.expect_reboot(vm, Cause.OTHERS)
    aftermath.check()


def test_an_evacuation_goes_on_when_a_colleague_moves_other_vms(site, operator, aftermath, lab):
    """app1 migrates live. db1 cannot, and the colleague knows that."""
    targets = {APP1: "bravo", DB1: "charlie"}
    with during_evacuation(operator, site):
        for vm, node in targets.items():
            foreign_move(lab, vm, node)
    for vm, node in targets.items():
        assert lab.where(vm) == preferred(lab, vm) == node
        lab.cluster.ask("crm_resource", "--clear", "--resource", vm)
    aftermath.expect_removal(HOMES[APP1], HOMES[DB1], BAN)
    aftermath.expect_reboot(DB1, Cause.OTHERS)
    aftermath.check()


def test_an_evacuation_and_a_colleagues_restart_both_succeed(site, operator, colleague, aftermath):
    with colleague.planning("restart", DB1) as restart:
        with during_evacuation(operator, site):
            restart.confirm()
        restart.end().expect(DONE)
    aftermath.expect_reboot(DB1, Cause.CONFIRMED)
    aftermath.check()


def test_a_guest_that_reboots_itself_is_evacuated(site, operator, aftermath, lab):
    with during_evacuation(operator, site) as waiting:
        boots = lab.guest(waiting).boots
        site.virsh("reset", waiting)
    aftermath.expect_reboot(waiting, Cause.OTHERS)
    aftermath.check()
    assert lab.guest(waiting).boots == boots + 1


def test_an_evacuation_goes_on_when_another_guest_shuts_itself_down(site, operator, aftermath, lab):
    with during_evacuation(operator, site):
        site.virsh("shutdown", DB1)
    lab.wait(lab.cluster.failures, PATIENCE_S, "the monitor of db1 has failed")
    aftermath.expect_reboot(DB1, Cause.OTHERS)
    aftermath.check(failures=True)


def test_a_backup_on_another_node_does_not_delay_an_evacuation(site, operator, aftermath):
    with site.backup(DB1):
        operator.run("evacuate", "charlie", "--yes").expect(DONE)
    site.assert_evacuated("charlie")
    site.end_standby("charlie")
    aftermath.check()


def test_a_vm_whose_backup_begins_is_evacuated_after_the_others(site, operator, aftermath, lab):
    def list_guests():
        return lab.run("alpha", "virsh", "list", "--name").split()

    to_and_fro(lab, [APP1], "alpha")
    aftermath.begin()
    with operator.running("evacuate", "alpha", "--at-once=1", "--yes") as evacuation:
        with ExitStack() as backups:
            with during_first_copy(evacuation) as waiting:
                backups.enter_context(site.backup(waiting))
            evacuation.until(
                lambda: list_guests() == [lab.domains[waiting]], "the others have left"
            )
            evacuation.until(lambda: "backup" in evacuation.said.lower(), "it names the backup")
        evacuation.end().expect(DONE)
    site.assert_evacuated("alpha")
    site.end_standby("alpha")
    aftermath.check()
