"""The days that CI runs. They are in one file, so that they share one lab."""

from lab.pace import hurried
from lab.site import DB1, WEB1, WEB2, host_name
from support.engine.acting import modify
from support.engine.copies import order_after, without_trace
from support.engine.node_witness import boot_ids, rebooted_since, watched
from support.engine.operator import DONE
from support.engine.site import NEW_MAC, OLD_MAC, confirm_and_fail_copy, during_evacuation
from support.engine.tally import Cause

PATCHED = ("charlie", "alpha")


def test_a_patch_day_brings_all_vms_home_though_vmferry_is_killed(vmferry, aftermath, lab):
    before, homes = boot_ids(lab), lab.cluster.placement()
    update = "--update=uname -n >>/var/log/updated"
    with hurried(lab), watched(lab) as out:
        vmferry.kill("rolling-reboot", *PATCHED, update, "--yes", at="after ^reboot")
        vmferry.run("rolling-reboot", "--continue", "--yes")
    assert rebooted_since(lab, before) == set(PATCHED)
    for node in PATCHED:
        assert lab.run(node, "cat", "/var/log/updated").split() == [host_name(node)]
    assert max(map(len, out)) == 1, out
    assert not list(vmferry.home.glob("**/acts/*.jsonl")), "the journal was left open"
    aftermath.check()
    assert lab.cluster.placement() == homes


def test_a_restart_applies_an_edited_definition(site, operator, aftermath):
    site.edit(DB1, OLD_MAC, NEW_MAC)
    operator.run("restart", DB1, "--yes").expect(DONE)
    aftermath.expect_reboot(DB1, Cause.CONFIRMED)
    aftermath.check()
    assert NEW_MAC in site.virsh("domiflist", DB1)


def test_an_evacuation_goes_on_when_a_colleague_stops_another_vm(site, operator, aftermath, lab):
    with during_evacuation(operator, site):
        site.set_meta(DB1, "target-role", "Stopped")
    assert lab.where(DB1) is None
    site.delete_meta(DB1, "target-role")
    aftermath.expect_reboot(DB1, Cause.OTHERS)
    aftermath.check()


def test_a_new_dependent_survives_a_failed_copy(operator, aftermath, lab):
    with operator.planning("move", WEB1, "bravo") as move:
        modify(lab, order_after(WEB1, WEB2))
        with without_trace(lab, aftermath):
            confirm_and_fail_copy(move, WEB1, "alpha")
    assert lab.where(WEB1) == "alpha"
