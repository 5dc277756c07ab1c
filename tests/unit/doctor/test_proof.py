"""What a guest's own node lacks too is no reason against another node."""

import pytest

from backends.doctor.examine import judge, probes_by_node
from backends.doctor.registry import CHECKS
from backends.model.findings import State, Topic
from support.doctor.cases import make

HOST = (
    "<capabilities><host><topology><cells><cell id='0'><cpus><cpu id='0'/></cpus></cell></cells>"
    "</topology><cpu><counter name='tsc' frequency='1000' scaling='no'/></cpu></host><guest>"
    "<arch name='x86_64'><emulator>/bin/qemu</emulator><machine>q35</machine><domain type='kvm'/>"
    "</arch></guest></capabilities>"
)
OFFERED = (
    "<domainCapabilities><vcpu max='8'/><devices><graphics supported='no'/></devices>"
    "</domainCapabilities>"
)
OWN_TYPE = "<os><type machine='own'/></os><devices><emulator>{}</emulator></devices>"
INCOMPLETE = {
    "machine type": OWN_TYPE.format("/opt/qemu"),
    "vCPUs": "<vcpu>128</vcpu>",
    "TSC": "<clock><timer name='tsc' frequency='2000'/></clock>",
    "CPU pin": "<cputune><emulatorpin cpuset='0-3'/></cputune>",
    "NUMA node": "<numatune><memory mode='strict' nodeset='0-1'/></numatune>",
    "security model": "<seclabel type='dynamic' model='selinux'/>",
    "device": "<devices><graphics type='spice'/></devices>",
    "filter": "<devices><interface type='ethernet'><filterref filter='x'/></interface></devices>",
    "path": "<devices><serial type='dev'><source path='/dev/x'/></serial></devices>",
}
REMOVED = {
    "machine type": OWN_TYPE.format("/bin/qemu"),
    "emulator": "<devices><emulator>/bin/gone</emulator></devices>",
    "firmware": "<os><loader>/usr/share/gone.fd</loader></os>",
    "bridge": "<devices><interface type='bridge'><source bridge='br0'/></interface></devices>",
    "address": "<devices><graphics type='vnc' listen='192.0.2.1'/></devices>",
}


def examine(elements):
    """Return the errors and warnings about a guest on two nodes that answer alike."""
    xml = f"<domain type='kvm' id='1'><name>web1</name>{elements}</domain>"
    known = {"capabilities": HOST, "domains": xml, "migratable XML": xml}
    known["emulators"] = "/bin/qemu\n/opt/qemu\n"
    asked = probes_by_node(make({"*": known}), CHECKS, further=True)
    for probe in (*asked["alpha"], *asked["bravo"]):
        known.setdefault(probe.name, OFFERED if probe.name.startswith("domcap") else "")
    return [
        each
        for each in judge(make({"*": known})).findings
        if each.topic in (Topic.CPU, Topic.DEVICES) and each.state in (State.WRONG, State.WARNING)
    ]


@pytest.mark.parametrize("need", INCOMPLETE)
def test_an_incomplete_description_is_no_finding(need):
    assert not examine(INCOMPLETE[need])


@pytest.mark.parametrize("need", REMOVED)
def test_what_may_have_been_removed_is_a_warning_about_the_own_node(need):
    (finding,) = examine(REMOVED[need])
    assert (finding.state, finding.node, finding.hinders) == (State.WARNING, "alpha", False)
