"""Fencing over IPMI, and the real causes of failures: from the fence agent, and from QEMU."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from lab import faults
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.stacks("ipmi")

SAMPLES = Path(__file__).parents[2] / "samples" / "logs"
PACEMAKER_LOG = "/var/log/pacemaker/pacemaker.log"
EMULATOR = "/opt/lab/qemu-system-x86_64"
HUNG_DISK = faults.Fault(
    "charlie",
    f"""mkfifo -m 666 /run/hung-disk; sed '$d' {EMULATOR} >/opt/hung-qemu
cat >>/opt/hung-qemu <<'END'
disk='{{"driver":"file","filename":"/run/hung-disk","node-name":"hung","read-only":true}}'
case "$*" in *-incoming*) set -- "$@" -blockdev "$disk" ;; esac
exec /usr/bin/qemu-system-x86_64 "$@"
END
chmod 755 /opt/hung-qemu; mount --bind /opt/hung-qemu {EMULATOR}; virsh domcapabilities \
--emulatorbin {EMULATOR} >/dev/null""",
    f": <>/run/hung-disk; rm /run/hung-disk; umount --lazy {EMULATOR}",
)
"""An incoming QEMU gets a FIFO as a further disk. It hangs until that is opened, and then fails."""


def keep(site, name, nodes, pattern):
    """Store lines of a log for `make test`, if VMFERRY_RECORD is set."""
    if os.environ.get("VMFERRY_RECORD"):
        SAMPLES.mkdir(exist_ok=True)
        lines = (
            site.lab.run(node, "grep", "-aE", pattern, PACEMAKER_LOG, check=False) for node in nodes
        )
        (SAMPLES / name).write_text("".join(f"{each.strip()}\n" for each in lines if each))


def test_a_healthy_cluster_raises_no_alarm_and_migrates(site):
    with site.guests_survive():
        assert site.vmferry("check").returncode == 0
        assert site.vmferry("audit").returncode == 0
        assert site.vmferry("move", "web2", "bravo", "--yes").returncode == 0


def test_a_target_that_hangs_on_a_disk_is_named_with_its_error(site):
    home, output = site.lab.where("web2"), site.home / "move.txt"
    find = """cibadmin --query --xpath '//primitive[@id="web2"]//op[@name="migrate_to"]'"""
    shorten = """sed 's/timeout="[^"]*"/timeout="35s"/'"""
    site.sh("alpha", f"{find} | {shorten} | cibadmin --modify --xml-pipe")
    site.settle()
    command = site.command("move", "web2", "charlie", "--yes")
    with site.guests_survive(), output.open("w") as file:
        move = None
        try:
            with site.fault(HUNG_DISK):
                move = subprocess.Popen(command, env=site.environment, stdout=file, stderr=file)
                site.lab.wait(
                    lambda: (
                        "still has a migration job" in output.read_text() or move.poll() is not None
                    ),
                    PATIENCE_S,
                    "the target's QEMU outlasts the migration",
                )
                (meanwhile,) = site.json("status")["vms"]
        finally:
            if move is not None:
                move.wait(PATIENCE_S)
            sys.stdout.write(said := output.read_text())
    why = site.vmferry("why", "web2").stdout
    error, advice, ending = said.splitlines()[-3:]
    assert "waiting for QEMU on charlie" in said and "web2: copying" not in said
    assert (meanwhile["node"], meanwhile["guest"]) == (home, "runs")
    assert "/run/hung-disk" in why and "/run/hung-disk" in error
    assert f"web2 keeps running on {home}" in error
    assert "can open the guest's disks" in advice and "longer timeout" not in advice
    assert ending == f"Aborted. web2 is still running on {home}."


def test_a_wrong_bmc_password_gets_its_cause_and_advice_that_works(site):
    def has_failed_twice():
        return site.sh("alpha", "crm_mon -1 | grep -c 'ipmi-charlie.*start'", False).strip() == "2"

    with site.guests_survive():
        with site.fault(faults.wrong_bmc_password("charlie")):
            site.sh("alpha", "crm_resource --refresh --resource ipmi-charlie")
            site.lab.wait(has_failed_twice, PATIENCE_S, "the device has failed on both nodes")
            keep(site, "wrong-bmc-password.txt", ["alpha"], r"fence_ipmilan\S*\[|Operation '")
            said = [site.vmferry(*words).stdout for words in (["status"], ["check", "--quick"])]
            audit = site.vmferry("audit")
            found = [each for each in site.problems() if each["check"] == "fencing"]
        site.paste(found)
        assert "Failed" not in site.sh("alpha", "crm_mon -1")
    assert (
        "can survive the failure of any one node" not in audit.stdout
        and "fence charlie" in audit.stdout
    )
    assert all("Unable to obtain correct plug status" in each for each in said)
    assert "password of ipmi-charlie" in said[0]


def test_fence_test_quotes_the_agent_and_passes_with_the_right_password(site):
    site.sh("alpha", "crm_standby --node charlie --update on")
    site.settle()
    with site.guests_survive():
        with site.fault(faults.wrong_bmc_password("charlie")):
            failed = site.vmferry("fence-test", "charlie", "--yes")
            keep(site, "failed-fencing.txt", ["bravo"], r"fence_ipmilan\S*\[|Operation '")
        site.sh("alpha", "crm_resource --cleanup")
        site.settle()
        assert site.vmferry("fence-test", "charlie", "--yes").returncode == 0
    assert 'does not work: "fence_ipmilan: ' in failed.stderr


def test_logs_hide_a_former_password(site):
    change = "crm_resource --resource ipmi-bravo --set-parameter password --parameter-value"
    site.sh("alpha", f"{change} 'Typo&pa;ss x<8'; {change} $BMC_PASSWORD")
    said = site.vmferry("logs", "--level", "debug", "--grep", "params-password", "--json").stdout
    keep(site, "former-password.txt", site.lab.nodes, "Typo")
    assert "doing modify password=****** Configuration change" in said
    assert "Typo" not in said and "ss x" not in said
