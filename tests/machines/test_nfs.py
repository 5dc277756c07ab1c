"""NFS with the kernel's client: what vmferry says of a fault, beside what then happens."""

import re

import pytest

from machines.faults import BACK_TO_NFS, CUT_OFF_FROM_NFS, NFS_READ_ONLY, NFS_UNMOUNTED
from machines.machine import PATIENCE_S
from machines.snapshots import start
from machines.test_advice import of_storage, paste
from machines.workstation import command, environment, guest_survives, output, vmferry
from support.terminal import Terminal

pytestmark = pytest.mark.root

MIGRATE = "virsh migrate --live web qemu+tcp://bravo/system 2>&1"
PROBE_PROCESSES = "find /proc/[0-9]*/fd/0 -lname '*.probe*' || true"


def test_a_bad_mount_fails_a_migration_until_the_advice_is_pasted():
    with start("nfs") as rack, guest_survives(rack, ends_on=rack.bravo):
        for fault in (NFS_READ_ONLY, NFS_UNMOUNTED):
            fault.cause(rack)
            assert "WILL FAIL" in output(rack, "move", "web", "bravo", "--dry-run")
            assert fault.finding in output(rack, "audit")
            assert "/srv/vms/web.img" in rack.alpha.run(f"! {MIGRATE}")
            paste(rack, of_storage(rack))
        assert of_storage(rack) == []
        assert vmferry(rack, "move", "web", "bravo", "--yes") == 0


def test_a_hung_mount_stops_neither_the_board_nor_check():
    with start("nfs") as rack, guest_survives(rack, ends_on=rack.alpha):
        rack.alpha.run(CUT_OFF_FROM_NFS)
        left = []
        for _ in range(3):
            check = output(rack, "check", "--timeout", "180")  # emulated nodes are slow
            assert "CRITICAL" in check and "hangs, which freezes web" in check
            left.append(len(rack.alpha.run(PROBE_PROCESSES).split()))
        assert max(left) == left[0]
        with Terminal(command(rack), environment(rack), columns=160) as board:
            board.until(lambda screen: "/srv/vms" in screen, "the mount is named", PATIENCE_S)
            board.type("q")
            assert board.end() == 0
        rack.alpha.run(BACK_TO_NFS)


def test_why_names_what_apparmor_has_denied_on_the_target():
    rule = "/etc/apparmor.d/abstractions/libvirt-qemu.d/site"
    with start("nfs") as rack, guest_survives(rack, ends_on=rack.bravo):
        assert "(enforce)" in rack.alpha.run(
            "cat /proc/$(cat /run/libvirt/qemu/web.pid)/attr/current"
        )
        rack.bravo.run(f"mkdir -p $(dirname {rule}); echo 'audit deny /srv/vms/* rwk,' >{rule}")
        assert vmferry(rack, "move", "web", "bravo", "--yes") == 1
        why = output(rack, "why", "web")
        if "AppArmor denied" not in why:  # Whether the kernel drops it depends on the timing.
            assert "the kernel on bravo may have dropped a denial by AppArmor" in why, why
            rack.bravo.run(re.search("`(sysctl .*?)`", why)[1])
            assert vmferry(rack, "move", "web", "bravo", "--yes") == 1
            why = output(rack, "why", "web")
        assert "AppArmor denied 'open' on /srv/vms/web.img" in why, why
        assert "/etc/apparmor.d on bravo" in why, why
        rack.bravo.run(f"rm {rule}")
        assert vmferry(rack, "move", "web", "bravo", "--yes") == 0
