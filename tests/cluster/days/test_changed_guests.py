"""Guests get other devices and more room, in their config files or while they run."""

import pytest

from lab.pace import restart
from support.engine.operator import DONE
from support.engine.tally import Cause

OLD_MAC, NEW_MAC = "52:54:00:4c:41:03", "52:54:00:4c:41:99"
EMPTY_DRIVE = "<disk type='file' device='cdrom'><target dev='hdc' bus='ide'/><readonly/></disk>"
SECOND_DISK = """<disk type='file' device='disk'><driver name='qemu' type='raw' cache='none'/>
<source file='{}'/><target dev='vdb' bus='virtio'/></disk>"""


@pytest.fixture
def move_and_restart(operator, aftermath, lab):
    """Return a function that migrates app1 live, and then restarts it."""

    def run():
        aftermath.begin()
        operator.run("move", "app1", "alpha", "--yes").expect(DONE)
        assert lab.where("app1") == "alpha"
        aftermath.check()
        operator.run("restart", "app1", "--yes").expect(DONE)
        aftermath.expect_reboot("app1", Cause.CONFIRMED)
        aftermath.check()

    return run


def test_a_restart_applies_an_edited_definition(site, operator, aftermath):
    site.edit("db1", OLD_MAC, NEW_MAC)
    operator.run("restart", "db1", "--yes").expect(DONE)
    aftermath.expect_reboot("db1", Cause.CONFIRMED)
    aftermath.check()
    assert NEW_MAC in site.virsh("domiflist", "db1")


@pytest.mark.variant
def test_fix_and_a_move_keep_an_edit_that_waits_for_a_restart(site, operator, aftermath, lab):
    site.edit("db1", OLD_MAC, NEW_MAC)
    site.edit("db1", ">128</memory>", ">192</memory>")
    edited = site.definition("db1").read_text()
    operator.run("fix", "db1", "--yes").expect(DONE)
    operator.run("move", "db1", "charlie", "--yes").expect(DONE)
    aftermath.check_harm((), Cause.CONFIRMED)
    assert (lab.where("db1"), site.definition("db1").read_text()) == ("charlie", edited)


@pytest.mark.variant
def test_an_edited_definition_does_not_prevent_a_shutdown(site, operator, aftermath, lab):
    site.edit("db1", OLD_MAC, NEW_MAC)
    operator.run("shutdown-cluster", "--until=guests", "--yes").expect(DONE)
    assert not lab.cluster.placement()
    operator.run("start-cluster", "--yes").expect(DONE)
    for vm in lab.vms:
        aftermath.expect_reboot(vm.name, Cause.CONFIRMED)
    aftermath.check()


@pytest.mark.variant
def test_a_guest_with_an_inserted_iso_moves_and_restarts(site, move_and_restart, lab):
    site.edit("app1", "</devices>", f"{EMPTY_DRIVE}</devices>")
    restart(lab, "app1")
    site.alter("change-media", "app1", "hdc", site.create_image("tools.iso"), "--insert")
    move_and_restart()


@pytest.mark.variant
def test_a_guest_with_a_hot_plugged_interface_moves_and_restarts(site, move_and_restart):
    site.alter("attach-interface", "app1", "bridge", "br-vm", "--model=virtio")
    move_and_restart()


@pytest.mark.variant
def test_a_guest_with_a_new_and_grown_disk_moves_and_restarts(site, move_and_restart):
    image = site.create_image("data.img")
    site.alter("attach-disk", "app1", image, "vdb", "--cache=none")
    site.edit("app1", "</devices>", f"{SECOND_DISK.format(image)}</devices>")
    site.alter("blockresize", "app1", "vdb", "8MiB")
    move_and_restart()
    assert str(8 * 2**20) in site.virsh("domblkinfo", "app1", "vdb")


@pytest.mark.variant
def test_a_guest_whose_snapshot_was_committed_moves_and_restarts(site, move_and_restart):
    site.take_snapshot("app1")
    site.virsh("blockcommit", "app1", "vda", "--active", "--pivot")
    move_and_restart()


@pytest.mark.variant
@pytest.mark.parametrize("current_mib", [256, 2048], ids=["ballooned", "overcommitted"])
def test_a_guest_that_uses_little_of_its_memory_is_evacuated(
    site, operator, aftermath, lab, current_mib
):
    current = f"<currentMemory unit='MiB'>{current_mib}</currentMemory>"
    site.edit("app1", ">128</memory>", f">2048</memory>{current}")
    restart(lab, "app1")
    site.shrink_nodes()
    aftermath.begin()
    operator.run("evacuate", "charlie", "--yes").expect(DONE)
    site.assert_evacuated("charlie")
    site.end_standby("charlie")
    aftermath.check()
