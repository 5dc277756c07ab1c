"""Guests get other devices and more room, in their config files or while they run."""

import pytest

from lab.pace import restart
from lab.site import APP1, DB1, HOMES
from support.engine.operator import DONE
from support.engine.site import NEW_MAC, OLD_MAC
from support.engine.tally import Cause

pytestmark = pytest.mark.variant

EMPTY_DRIVE = "<disk type='file' device='cdrom'><target dev='hdc' bus='ide'/><readonly/></disk>"
SECOND_DISK = """<disk type='file' device='disk'><driver name='qemu' type='raw' cache='none'/>
<source file='{}'/><target dev='vdb' bus='virtio'/></disk>"""


@pytest.fixture
def move_and_restart(operator, aftermath, lab):
    """Return a function that migrates app1 live, and then restarts it."""

    def run():
        aftermath.begin()
        operator.run("move", APP1, "alpha", "--yes").expect(DONE)
        assert lab.where(APP1) == "alpha"
        aftermath.expect_removal(HOMES[APP1])
        aftermath.check()
        operator.run("restart", APP1, "--yes").expect(DONE)
        aftermath.expect_reboot(APP1, Cause.CONFIRMED)
        aftermath.check()

    return run


def test_fix_and_a_move_keep_an_edit_that_waits_for_a_restart(site, operator, aftermath, lab):
    site.edit(DB1, OLD_MAC, NEW_MAC)
    site.edit(DB1, ">128</memory>", ">192</memory>")
    edited = site.definition(DB1).read_text()
    operator.run("fix", DB1, "--yes").expect(DONE)
    operator.run("move", DB1, "charlie", "--yes").expect(DONE)
    aftermath.expect_removal(HOMES[DB1])
    site.delete_meta(DB1, "allow-migrate")  # That was the fix.
    aftermath.check()
    assert (lab.where(DB1), site.definition(DB1).read_text()) == ("charlie", edited)


def test_an_edited_definition_does_not_prevent_a_shutdown(site, operator, aftermath, lab):
    site.edit(DB1, OLD_MAC, NEW_MAC)
    operator.run("shutdown-cluster", "--until=guests", "--yes").expect(DONE)
    assert not lab.cluster.placement()
    operator.run("start-cluster", "--yes").expect(DONE)
    for vm in lab.vms:
        aftermath.expect_reboot(vm.name, Cause.CONFIRMED)
    aftermath.check()


def test_a_guest_with_an_inserted_iso_moves_and_restarts(site, move_and_restart, lab):
    site.edit(APP1, "</devices>", f"{EMPTY_DRIVE}</devices>")
    restart(lab, APP1)
    site.alter("change-media", APP1, "hdc", site.create_image("tools.iso"), "--insert")
    move_and_restart()


def test_a_guest_with_a_hot_plugged_interface_moves_and_restarts(site, move_and_restart):
    site.alter("attach-interface", APP1, "bridge", "br-vm", "--model=virtio")
    move_and_restart()


def test_a_guest_with_a_new_and_grown_disk_moves_and_restarts(site, move_and_restart):
    image = site.create_image("data.img")
    site.alter("attach-disk", APP1, image, "vdb", "--cache=none")
    site.edit(APP1, "</devices>", f"{SECOND_DISK.format(image)}</devices>")
    site.alter("blockresize", APP1, "vdb", "8MiB")
    move_and_restart()
    assert str(8 * 2**20) in site.virsh("domblkinfo", APP1, "vdb")


def test_a_guest_whose_snapshot_was_committed_moves_and_restarts(site, move_and_restart):
    site.take_snapshot(APP1)
    site.virsh("blockcommit", APP1, "vda", "--active", "--pivot")
    move_and_restart()


@pytest.mark.parametrize("current_mib", [256, 2048], ids=["ballooned", "overcommitted"])
def test_a_guest_that_uses_little_of_its_memory_is_evacuated(
    site, operator, aftermath, lab, current_mib
):
    current = f"<currentMemory unit='MiB'>{current_mib}</currentMemory>"
    site.edit(APP1, ">128</memory>", f">2048</memory>{current}")
    restart(lab, APP1)
    site.shrink_nodes()
    aftermath.begin()
    operator.run("evacuate", "charlie", "--yes").expect(DONE)
    site.assert_evacuated("charlie")
    site.end_standby("charlie")
    aftermath.check()
