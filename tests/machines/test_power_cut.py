"""A planned power cut with systemd, DLM, GFS2 and sanlock."""

import shutil

import pytest

from lab.system import wait
from machines.machine import PATIENCE_S
from machines.snapshots import start
from machines.workstation import CONSOLE, vmferry

pytestmark = pytest.mark.root

ADD_STOPPED_VM = """cibadmin --create --scope resources --xml-text '
<primitive id="spare" class="ocf" provider="heartbeat" type="VirtualDomain">
  <meta_attributes id="spare-meta">
    <nvpair id="spare-role" name="target-role" value="Stopped"/>
  </meta_attributes>
  <instance_attributes id="spare-parameters">
    <nvpair id="spare-config" name="config" value="/etc/libvirt/spare.xml"/>
    <nvpair id="spare-hypervisor" name="hypervisor" value="qemu:///system"/>
  </instance_attributes>
  <operations><op id="spare-monitor" name="monitor" interval="600s" timeout="300s"/></operations>
</primitive>'"""
ENABLE_AT_BOOT = """SYSTEMCTL_SKIP_SYSV=1 systemctl enable corosync pacemaker
ln -s ../init.d/pacemaker /etc/rc2.d/S01pacemaker"""
"""Debian's `systemctl disable` needs such a link, and the image has removed them."""
PREFER_BRAVO = """cibadmin --modify --xml-text '<rsc_location id="web-home" node="bravo"/>'"""
"""After this, only its stickiness keeps web on alpha, and that ends when it stops."""


def test_gfs2_cluster_is_shut_down_and_started_without_fencing():
    with start("gfs2") as rack:
        nodes = rack.machines.values()
        for node in nodes:
            node.run("sed 's/web/spare/; /<uuid>/d' /etc/libvirt/web.xml >/etc/libvirt/spare.xml")
        rack.alpha.run(f"{ADD_STOPPED_VM}; {PREFER_BRAVO}; crm_resource --wait")
        rack.bravo.run(ENABLE_AT_BOOT)
        rack.log_out()

        assert vmferry(rack, "shutdown-cluster", "--until", "nodes", "--yes") == 0
        wait(lambda: not rack.powered, PATIENCE_S, "both nodes have powered off")

        shutil.rmtree(rack.directory / ".local", ignore_errors=True)  # another operator takes over
        for node in nodes:
            node.switch_on()
        assert vmferry(rack, "start-cluster", "--yes") == 0

        assert [node.run("virsh list --name").split() for node in nodes] == [["web"], []]
        rack.alpha.wait_until(f"sed '1,/powering off/d' {CONSOLE} | grep DISK")
        assert "DISK lost" not in rack.alpha.run(f"cat {CONSOLE}")
        assert rack.alpha.run("crm_resource -r spare --meta -g target-role") == "Stopped\n"
        at_boot = [node.run("systemctl is-enabled pacemaker", check=False) for node in nodes]
        assert at_boot == ["disabled\n", "enabled\n"]
        assert rack.fenced == []
        for node in nodes:
            node.run("mountpoint /srv/vms; systemctl is-active libvirt-sanlock")
            assert len(node.run("journalctl --quiet --list-boots").splitlines()) == 2
