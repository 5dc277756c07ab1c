"""Gluster with three bricks, below a file, a pool's volume, and a disk that libgfapi opens."""

from __future__ import annotations

import re

import pytest

from lab import faults
from support.terminal import Terminal
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.stacks("gluster")
GUESTS = ("fuse1", "pool1", "gfapi1")
NO_GLUSTERD = faults.Fault(
    "charlie", "end glusterd", "systemctl start glusterd; retry gluster_is_healthy"
)


def plan(site, vm, node):
    return site.vmferry("move", vm, node, "--dry-run").stdout


def list_probe_processes(site, node):
    return site.sh(node, "find /proc/[0-9]*/fd/0 -lname '*.probe*' || true").split()


def test_healthy_gluster_raises_no_alarm(site):
    site.record("gluster")
    assert site.problems("storage") == []
    assert site.vmferry("check").returncode == 0
    assert "can survive the failure of any one node" in site.vmferry("audit").stdout


def test_a_missing_mount_fails_a_move_until_the_advice_is_pasted(site):
    with site.guests_survive(), site.fault(faults.unmounted("charlie")):
        site.record("gluster", "unmounted")
        assert "WILL FAIL" in plan(site, "fuse1", "charlie")
        assert not site.migrates("fuse1", "charlie")
        site.paste(site.problems("storage"))
        assert site.starts("fuse1", "charlie")


def test_libgfapi_needs_the_glusterd_that_the_disk_names(site):
    with site.guests_survive(), site.fault(NO_GLUSTERD):
        site.record("gluster", "no-glusterd")
        assert "WILL FAIL" in plan(site, "gfapi1", "charlie")
        assert not site.starts("gfapi1", "charlie")
        site.paste(site.problems("storage"))
        assert site.starts("gfapi1", "charlie")


def test_a_hung_mount_without_guests_is_a_warning_and_a_caveat(site):
    with site.guests_survive(), site.fault(faults.hung_mount("bravo")):
        check = site.vmferry("check")
        assert check.returncode == 1 and "/mnt/gv (bravo:/gv) hangs" in check.stdout
        audit = site.vmferry("audit").stdout
        assert "can survive the failure of any one node" not in audit and "/mnt/gv" in audit


def test_a_hung_mount_below_guests_stops_neither_the_board_nor_check(site):
    with site.guests_survive(), site.fault(faults.hung_mount("alpha")):
        site.record("gluster", "hung-mount")
        for _ in range(2):
            check = site.vmferry("check")
            assert "/mnt/gv (alpha:/gv) hangs, which freezes fuse1 and pool1" in check.stdout
            assert check.returncode == 2 and "timed out" not in check.stdout
            assert len(list_probe_processes(site, "alpha")) <= 1
        assert site.writes("gfapi1", PATIENCE_S) and not site.writes("fuse1", 5)
        with Terminal(site.command(), site.environment, columns=160) as board:
            board.until_sees("/mnt/gv")
            board.type("q")
            assert board.end() == 0


def test_a_lost_brick_is_a_warning_until_the_advice_is_pasted(site):
    with site.guests_survive(), site.fault(faults.brick_down("charlie")):
        site.record("gluster", "brick-down")
        check = site.vmferry("check")
        assert check.returncode == 1 and "has lost redundancy" in check.stdout
        assert re.search(
            "cannot afford to lose|failover is impossible", site.vmferry("audit").stdout
        )
        site.paste(site.problems("storage"))
        site.sh("alpha", "retry gluster_is_healthy")


def test_a_large_log_does_not_hide_a_lost_brick_from_a_reboot(site):
    logs = "/var/log/glusterfs/glfsheal-gv.log /var/log/glusterfs/cli.log"
    large = faults.Fault("bravo", f"truncate -s 5M {logs}", f"truncate -s 0 {logs}")
    with site.guests_survive(), site.fault(large), site.fault(faults.brick_down("charlie")):
        plan = " ".join(site.vmferry("rolling-reboot", "bravo", "--dry-run").stdout.split())
        assert re.search("waits for .*Gluster needs bravo.*a brick is down", plan)


def test_guests_migrate_with_their_boot_ids_and_their_writes(site):
    """It comes last, since the other tests expect the guests on alpha."""
    with site.guests_survive():
        assert site.vmferry("move", *GUESTS, "bravo", "--yes").returncode == 0
        assert {site.lab.where(vm) for vm in GUESTS} == {"bravo"}
