"""All stacks work in one lab, also after a node has been fenced."""

import pytest

from lab.stacks import STACKS
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.stacks(*STACKS)


def test_every_stack_comes_back_after_a_fencing(site):
    lab, before = site.lab, site.lab.members["charlie"].init_pid
    with site.guests_survive():
        site.sh("alpha", "stonith_admin --reboot charlie")
        lab.wait(
            lambda: lab.members["charlie"].init_pid not in (None, before), PATIENCE_S, "a boot"
        )
        lab.wait_online()
        site.sh("charlie", "retry ceph_is_healthy; retry gluster_is_healthy")
        site.settle()
        assert site.sh("charlie", "corosync-cfgtool -s").split().count("connected") == 4
        for vm in lab.vms:
            assert site.starts(vm.name, "charlie")
            assert site.migrates(vm.name, "charlie")
