"""Machines that really go down, and boot again."""

import pytest

from machines.journals import assert_logs_complete
from machines.snapshots import start
from machines.workstation import guest_survives, vmferry

pytestmark = pytest.mark.root


def boot_ids(rack):
    return {each.run("cat /proc/sys/kernel/random/boot_id") for each in rack.machines.values()}


def test_a_rolling_reboot_on_drbd_restarts_no_guest_and_starts_the_cluster():
    with start("drbd") as rack, guest_survives(rack, ends_on=rack.alpha):
        for machine in rack.machines.values():
            assert machine.run("systemctl is-enabled pacemaker", check=False) == "disabled\n"
        before = boot_ids(rack)
        assert vmferry(rack, "rolling-reboot", "--yes") == 0
        assert boot_ids(rack).isdisjoint(before)
        assert "Primary/Primary ds:UpToDate/UpToDate" in rack.alpha.run("cat /proc/drbd")


@pytest.mark.parametrize("profile", ["gfs2", "sbd"])
def test_a_node_is_emptied_and_fenced_and_its_logs_are_whole(profile):
    with start(profile) as rack, guest_survives(rack, ends_on=rack.alpha):
        before = boot_ids(rack)
        assert vmferry(rack, "evacuate", "bravo", "--yes") == 0
        assert "sanlock" not in rack.bravo.run("systemctl --failed; journalctl --sync")
        assert vmferry(rack, "fence-test", "bravo", "--yes") == 0
        assert len(boot_ids(rack) - before) == 1
        assert_logs_complete(rack)
