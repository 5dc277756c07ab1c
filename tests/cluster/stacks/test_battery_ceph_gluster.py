"""The mains fail while the nodes themselves serve the guests' disks."""

import pytest

from backends.model.replace import replace
from lab import stacks
from support.engine.battery import behind_ups

STACKS = ("ceph", "gluster")
pytestmark = pytest.mark.stacks(*STACKS)
AWAIT_HEALTH = """
retry ceph_is_healthy || { ceph health detail; exit 1; } >&2
retry gluster_is_healthy || { gluster volume heal gv info; gluster volume status; exit 1; } >&2
"""


def test_storage_outlasts_the_guests_and_is_back_before_they_start():
    # All run on alpha. If bravo and charlie did not wait for them, they would lose their disks.
    vms = [replace(vm, shutdown_s=15) for vm in stacks.list_vms(STACKS)]
    with behind_ups(vms, STACKS) as ups:
        lab = ups.lab
        ups.remember()

        ups.run_down(battery_s=120)
        for vm in vms:
            assert "DISK lost" not in lab.consoles.path(vm.name).read_text()

        ups.restore_power()
        ups.assert_all_is_back()
        for vm in vms:
            assert lab.guest(vm.name).boots == 2, "a guest counts its boots on its disk"
        stacks.run(lab.members["alpha"], AWAIT_HEALTH)
