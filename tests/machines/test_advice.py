"""The doctor's advice works when it is pasted."""

import pytest

from machines.faults import FAULTS
from machines.snapshots import start
from machines.workstation import USUAL_MONITOR, guest_survives, problems, vmferry
from support.doctor.pasting import list_steps

pytestmark = pytest.mark.root

MOST_ROUNDS = 4
SETTLE = "crm_resource --wait --timeout 600"


def paste(rack, findings):
    """Each fix once, on its node: into its file, or into a shell that ends at the first error."""
    for node, script in list_steps(findings):
        print(f"{node}# {script}", flush=True)
        rack.machines[node].run(script)
    rack.alpha.run(SETTLE)


@pytest.mark.parametrize("transport", ["tcp", None], ids=["tcp", "ssh"])
def test_the_advice_leads_from_stock_packages_to_a_live_migration(transport):
    """A VM that names no transport would use TLS, and is advised to use SSH."""
    with start("stock") as rack:
        if transport:
            rack.alpha.run(f"crm_resource -r web -p migration_transport -v {transport}; {SETTLE}")
        for _ in range(MOST_ROUNDS):
            findings = [each for each in problems(rack) if each["check"] != "manager"]
            paste(rack, findings)  # a lock manager would need a directory of the site's choice
            # The transport matters to the doctor only once the VM may migrate.
            may_reveal_more = any(each["check"] == "allow-migrate" for each in findings)
            if not may_reveal_more and not any(each["state"] == "wrong" for each in findings):
                break
        assert f'value="{transport or "ssh"}"' in rack.alpha.run("crm_resource -r web --query-xml")
        with guest_survives(rack, ends_on=rack.bravo):
            assert vmferry(rack, "migrate", "web", "bravo", "--yes") == 0


def of_storage(rack):
    return [
        each
        for each in problems(rack)
        if each["topic"] in ("storage", "locking") and each["check"] != "manager"
    ]


@pytest.mark.parametrize("profile", ["lvmlockd", "ocfs2", "drbd"])
def test_the_advice_repairs_the_storage_below_a_running_guest(profile):
    with start(profile) as rack, guest_survives(rack, ends_on=rack.alpha):
        if profile == "drbd":
            rack.alpha.run(f"{USUAL_MONITOR}; {SETTLE}")
        for fault in FAULTS[profile]:
            fault.cause(rack)
        paste(rack, of_storage(rack))
        if profile == "drbd":
            rack.bravo.wait_until("grep 'Primary/Primary ds:UpToDate/UpToDate' /proc/drbd")
        assert of_storage(rack) == []


def test_the_advice_lets_sanlock_outlast_a_standby():
    with start("gfs2") as rack, guest_survives(rack, ends_on=rack.alpha):
        rack.alpha.run(f"""
            crm_attribute --name stop-orphan-resources --update false
            cibadmin --delete-all --force --xpath '//constraints/*[contains(@id, "sanlock")]'
            cibadmin --delete --xml-text '<clone id="libvirt-sanlock-clone"/>'
            crm_resource --refresh --resource libvirt-sanlock
            {SETTLE}""")
        for machine in rack.machines.values():
            machine.run("rm /etc/systemd/system/libvirt-sanlock.service")
        findings = of_storage(rack)
        assert [each["check"] for each in findings] == ["lockspace"]
        paste(rack, findings)
        assert vmferry(rack, "evacuate", "bravo", "--yes") == 0
        rack.bravo.run(f"{SETTLE}; systemctl is-active sanlock; ! mountpoint /srv/vms")
        assert vmferry(rack, "unstandby", "bravo", "--yes") == 0
        assert not [each for each in of_storage(rack) if each["state"] == "wrong"]
        for machine in rack.machines.values():
            machine.wait_until("sanlock client host_status | grep '^2 timestamp [1-9]'")
        assert of_storage(rack) == []
