"""On real Ceph, verdict, audit and `check` agree with what happens to a writing guest."""

import re
import subprocess
import sys
from contextlib import ExitStack, contextmanager

import pytest

from lab import faults
from lab.faults import Fault
from support.engine.node_witness import boot_ids, rebooted_since
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.stacks("ceph")

VM = "rbd1"
OK, WARNING, CRITICAL = range(3)
KEYRING = "/etc/ceph/ceph.client.admin.keyring"


@pytest.fixture(autouse=True)
def healthy_before(site):
    site.sh("alpha", "retry ceph_is_healthy")
    with site.guests_survive():
        yield


def is_live(site, node):
    return site.json("preview", VM, node)["verdict"] == "LIVE"


def assert_check(site, code, text=""):
    done = site.vmferry("check")
    assert done.returncode == code and text in done.stdout


def test_healthy_ceph_raises_no_alarm(site):
    site.record("ceph")
    assert site.problems("storage") == []
    assert_check(site, OK)
    assert "can survive the failure of any one node" in site.vmferry("audit").stdout


@contextmanager
def without_admin_key(site, *nodes):
    with ExitStack() as stack:
        for node in nodes:
            hidden = Fault(node, f"mv {KEYRING} /tmp/admin", f"mv /tmp/admin {KEYRING}")
            stack.enter_context(site.fault(hidden))
        yield


def plan_reboot(site, node):
    return " ".join(site.vmferry("rolling-reboot", node, "--dry-run").stdout.split())


def test_a_missing_admin_keyring_raises_no_alarm(site):
    with without_admin_key(site, *site.lab.nodes):
        site.record("ceph", "no-keyring")
        assert_check(site, OK)


def test_the_only_node_with_the_admin_key_answers_for_the_others(site):
    with without_admin_key(site, "alpha", "bravo"):
        plan = plan_reboot(site, "bravo")
        assert "Reboots 1 of 3" in plan and "Ceph" not in plan
        with site.fault(faults.osd_down("charlie")):
            site.sh("charlie", "retry sh -c 'ceph health | grep -q Degraded'")
            assert re.search("waits for .*Ceph needs bravo.*EBUSY", plan_reboot(site, "bravo"))
            assert re.search(
                "cannot afford to lose|failover is impossible", site.vmferry("audit").stdout
            )
            with without_admin_key(site, "charlie"):  # The guest's key still shows the health.
                assert re.search("waits for .*Degraded", plan_reboot(site, "bravo"))


def test_without_any_admin_key_a_rolling_reboot_stops_before_the_reboot(site):
    before = boot_ids(site.lab)
    with without_admin_key(site, *site.lab.nodes), ExitStack() as cleanup:
        cleanup.callback(site.vmferry, "unstandby", "charlie", "--yes")
        cleanup.callback(site.vmferry, "rolling-reboot", "--end", "--yes")
        for word, exit_code in (("charlie", 1), ("--continue", 4)):
            done = site.vmferry("rolling-reboot", word, "--yes")
            assert done.returncode == exit_code and "--allow-unchecked" in done.stderr
    assert not rebooted_since(site.lab, before)


@pytest.mark.parametrize(
    ("state", "fault"), [("no-secret", faults.no_secret), ("wrong-key", faults.wrong_key)]
)
def test_a_node_without_the_key_receives_no_guest_until_the_advice_is_pasted(site, state, fault):
    with site.fault(fault("charlie")):
        site.record("ceph", state)
        assert not is_live(site, "charlie")
        assert not site.migrates(VM, "charlie")
        site.paste(site.problems("storage"))
        assert site.starts(VM, "charlie")


def test_with_a_monitor_down_a_second_one_cannot_be_lost(site):
    with site.fault(faults.monitor_down("charlie")):
        site.record("ceph", "monitor-down")
        assert_check(site, WARNING, "mons down")
        assert re.search(
            "cannot afford to lose|failover is impossible", site.vmferry("audit").stdout
        )
        with site.fault(Fault("bravo", "end ceph-mon", "systemctl start ceph-mon")):
            site.sh("alpha", "retry sh -c '! timeout 5 ceph health'")  # until the lease has ended
            assert_check(site, CRITICAL, "no quorum")


def test_with_an_osd_down_the_loss_of_a_second_freezes_the_guest(site):
    with site.fault(faults.osd_down("charlie")):
        site.sh("alpha", "retry sh -c 'ceph pg stat | grep undersized | grep -Eqv \"clean|peer\"'")
        site.record("ceph", "osd-down")
        assert_check(site, WARNING, "1 osds down")
        assert re.search(
            "cannot afford to lose|failover is impossible", site.vmferry("audit").stdout
        )
        assert is_live(site, "charlie") and site.migrates(VM, "charlie")
        with site.fault(faults.osd_down("bravo")):
            site.record("ceph", "two-osds-down")
            assert_check(site, CRITICAL, "timed out")
            assert not is_live(site, "charlie")
            assert not site.writes(VM, 5)


def test_a_node_that_is_cut_off_receives_no_guest(site):
    with site.fault(faults.cut_off_from_ceph("charlie")):
        site.sh("alpha", "retry sh -c 'timeout 10 ceph health | grep -q \"osds down\"'")
        assert site.writes(VM, PATIENCE_S)
        site.record("ceph", "cut-off")
        assert not is_live(site, "charlie")
        assert not site.migrates(VM, "charlie", timeout_s=10)


def test_a_rolling_reboot_waits_for_a_monitor_and_an_osd_and_loses_no_write(site, tmp_path):
    lab, log = site.lab, tmp_path / "output"
    before = boot_ids(lab)

    def assert_waits_for(word):
        def is_waiting():
            waits = log.read_text().split("waiting for this to clear")[1:]
            return any(word in each for each in waits) or reboot.poll() is not None

        lab.wait(is_waiting, 2 * PATIENCE_S, f"the reboot waits for {word}")
        assert reboot.poll() is None and not rebooted_since(lab, before)
        assert lab.where(VM) == "alpha"

    with ExitStack() as run, log.open("w") as output:
        with ExitStack() as osd:
            osd.enter_context(site.fault(faults.osd_down("charlie")))
            command = site.command("rolling-reboot", *lab.nodes, "--yes")
            reboot = subprocess.Popen(command, env=site.environment, stdout=output, stderr=output)
            run.callback(lambda: sys.stdout.write(log.read_text()))
            run.enter_context(reboot)
            run.callback(reboot.kill)
            assert_waits_for("osd")
            with site.fault(faults.monitor_down("charlie")):
                osd.close()
                assert_waits_for("monitors")
        assert reboot.wait(10 * PATIENCE_S) == 0
    assert rebooted_since(lab, before) == set(lab.nodes)
    assert lab.where(VM) == "alpha"
