"""A guest that was started by hand on GFS2 comes under Pacemaker, with all that it stands on."""

import pytest

from machines.snapshots import start
from machines.workstation import CONSOLE, guest_survives, vmferry

pytestmark = pytest.mark.root


@pytest.mark.parametrize("profile", ["gfs2"])
def test_an_adopted_guest_gets_its_storage_and_survives_an_evacuation(profile):
    """No other VM shows how: transport and constraints come from the nodes alone."""
    with start(profile) as rack:
        rack.alpha.run(f"""
            crm_resource --resource web --meta --set-parameter target-role -v Stopped
            virsh destroy web || true
            crm_resource --wait --timeout 600
            cibadmin --delete-all --force --xpath '//constraints/*[starts-with(@id, "web-")]'
            cibadmin --delete --xml-text '<primitive id="web"/>'
            crm_resource --wait --timeout 600
            rm {CONSOLE}
            virsh define /etc/libvirt/web.xml
            virsh start web""")
        rack.alpha.wait_until(f"grep -q DISK {CONSOLE}")
        with guest_survives(rack, ends_on=rack.bravo):
            operations = ("stop", "monitor", "migrate_to", "migrate_from")
            patient = (f"--timeout={each}=300" for each in operations)  # for emulated machines
            assert vmferry(rack, "adopt", "web", *patient, "--yes") == 0
            constraints = rack.alpha.run("cibadmin --query --scope constraints")
            for needed in ("vmfs-clone", "libvirt-sanlock-clone"):
                assert f'first="{needed}" then="web"' in constraints
                assert f'rsc="web" with-rsc="{needed}"' in constraints
            assert vmferry(rack, "evacuate", "alpha", "--yes") == 0
            rack.alpha.wait_until("! mountpoint /srv/vms")
