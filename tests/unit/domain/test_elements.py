"""Each element of libvirt's schema is harmless, is judged by a check, or is "not checked"."""

import pytest

from backends.doctor.advice import list_unchecked
from backends.doctor.examine import judge, probes_by_node
from backends.doctor.registry import CHECKS
from backends.domain.elements import CHARACTER_DEVICES, TABLE, Role
from backends.domain.parser import parse_domain
from backends.model.findings import Doubt, State
from backends.model.plan import Action, ActionKind
from lab.releases import RELEASES
from support.doctor import domain_schema
from support.doctor.cases import make, resource, vm
from support.storage.cases import QEMU, place, places

UUID = "11111111-2222-3333-4444-555555555555"
HOST = (
    "<capabilities><host><topology><cells><cell id='0'><cpus><cpu id='0'/></cpus></cell></cells>"
    "</topology><cpu><counter name='tsc' frequency='1000' scaling='no'/></cpu></host><guest>"
    "<arch name='x86_64'><domain type='kvm'/></arch></guest></capabilities>"
)
LOCAL = ("/dev/sda1", "ext4", "/")
SOURCE = {
    "capabilities": "<capabilities><host><secmodel><model>selinux</model></secmodel></host>"
    "<guest><arch name='x86_64'><machine>pc-q35-99</machine></arch></guest></capabilities>",
    "host addresses": "2: eth0    inet 192.0.2.1/24\n",
    "host paths": "/x\n/dev/iommu\n/dev/vhost-vsock\n",
    "storage places": places("alpha", place("/x", mount=LOCAL)),
}
BARE_TARGET = {
    "capabilities": HOST,
    "device networks": "\0",
    "memory": "MemAvailable: 1024 kB\n",
    "defined domains": f"{UUID} other\n#autostart\nstarted\n",
    "storage places": places("bravo", place("/x", kind="", mount=None)),
    "domcapabilities kvm  x86_64 ": "<domainCapabilities><devices><graphics supported='no'/>"
    "<interface supported='no'/></devices><features><hyperv supported='no'/></features>"
    "</domainCapabilities>",
}

BIND = "><source mode='bind' host='192.0.2.1' service='7'/>"
STREAMS = {
    "pty": "><log file='/x/log'/>",
    "file": "><source path='/x/log'/>",
    **dict.fromkeys(("dev", "pipe", "unix"), "><source path='/x'/>"),
    **dict.fromkeys(("tcp", "udp"), BIND),
}
INTERFACES = {
    "network": "><source network='lan'/>",
    "bridge": "><source bridge='br0'/>",
    "direct": "><source dev='eno1'/>",
    "ethernet": "><target dev='tap0' managed='no'/>",
    "server": "><source address='192.0.2.1' port='7'/>",
    "vhostuser": "><source path='/x' mode='client'/>",
    "user": "><backend type='passt'/>",
    **dict.fromkeys(("udp", "mcast"), "><source><local address='192.0.2.1'/></source>"),
}
DEMANDING = {
    "name": ">started",
    "uuid": f">{UUID}",
    "memory": "unit='GiB'>1",
    "memoryBacking": "><hugepages/>",
    "vcpu": "cpuset='9'>1",
    "cputune": "><vcpupin vcpu='0' cpuset='9'/>",
    "numatune": "><memory nodeset='9'/>",
    "blkiotune": "><device><path>/x</path></device>",
    "sysinfo": "type='fwcfg'><entry file='/x'/>",
    "bootloader": ">/x",
    "iommufd": "enabled='yes'>",
    "features": "><hyperv><vapic state='on'/></hyperv>",
    "clock": "><timer name='tsc' frequency='2000'/>",
    "seclabel": "model='selinux'>",
    "cpu": "migratable='off'>",
    "launchSecurity": "type='sev'>",
    "os/type": "machine='pc-q35-99'>hvm",
    **{f"os/{tag}": ">/x" for tag in ("loader", "kernel", "initrd", "dtb", "shim", "nvram")},
    "os/acpi": "><table>/x</table>",
    "os/varstore": "path='/x'>",
    "devices/emulator": ">/x",
    "devices/input": "type='evdev'><source dev='/x'/>",
    "devices/lease": "><target path='/x'/>",
    "devices/rng": "><backend model='random'>/x</backend>",
    "devices/smartcard": f"mode='passthrough' type='tcp'{BIND}",
    "devices/disk": "type='file'><source file='/x'/><target dev='vda'/>",
    "devices/tpm": "><backend type='emulator' persistent_state='yes'><source path='/x'/></backend>",
    "devices/pstore": "><path>/x</path>",
    "devices/memory": "model='nvdimm'><source><path>/x</path></source>",
    "devices/controller": "type='nvme'>",
    "devices/sound": "model='usb'>",
    "devices/video": "><model><acceleration accel3d='yes'/></model>",
    "devices/graphics type='vnc'": "listen='192.0.2.1'>",
    "devices/audio type='file'": "path='/x/out.wav'>",
    **{f"devices/interface type='{kind}'": rest for kind, rest in INTERFACES.items()},
    **{f"devices/{d} type='{k}'": rest for d in CHARACTER_DEVICES for k, rest in STREAMS.items()},
}
"""The attributes and content with which an element cannot go to the bare target."""
UNJUDGED = {
    "cputune": "><cachetune vcpus='0'/>",
    "resource": "><partition>/gold</partition>",
    "perf": "><event name='cmt' enabled='yes'/>",
    "devices/vsock": "><cid auto='no' address='3'/>",
    "devices/smartcard": "mode='host'>",
    "devices/memory": "model='sgx-epc'>",
    "devices/filesystem": "type='block'>",
    "devices/video": "><driver name='vhostuser'/>",
    "devices/interface type='user'": "><portForward proto='tcp'/>",
}


def domain_with(key, rest=">"):
    section, _, name = key.rpartition("/")
    if ":" in name:
        prefix = name.partition(":")[0]
        rest = f"xmlns:{prefix}='http://libvirt.org/schemas/domain/{prefix}/1.0' {rest}"
    xml = f"<{name} {rest}</{name.split()[0]}>"
    xml = f"<{section}>{xml}</{section}>" if section else xml
    return f"<domain type='kvm'>{xml}<name>web1</name><memory>1</memory></domain>"


def examine(xml):
    """Run all checks. Whatever else the target is asked for, it lists nothing."""
    name = parse_domain(xml).name
    vms = [(vm(name, memory_bytes=None), resource(name))]
    outputs = {"alpha": {**SOURCE, "domains": xml, "migratable XML": xml}, "bravo": BARE_TARGET}
    asked = probes_by_node(make(outputs, vms=vms), CHECKS, further=True)
    empty = {probe.name: "" for probes in asked.values() for probe in probes}
    return judge(make({"*": {**empty, "storage qemu": QEMU}, **outputs}, vms=vms))


def objections(xml):
    """Return the checks that object for a reason other than a missing answer."""
    return {
        each.check
        for each in examine(xml).findings
        if each.state in (State.WRONG, State.WARNING)
        or (each.state is State.UNKNOWN and each.doubt is Doubt.CANNOT_JUDGE)
    }


def test_the_table_has_exactly_the_elements_of_the_tested_releases():
    assert set().union(*map(domain_schema.load, RELEASES)) == set(TABLE)


def test_only_harmless_rows_are_neither_judged_nor_reported():
    for key, row in TABLE.items():
        assert (row.role is Role.HARMLESS) == (not row.check and not row.unchecked), key


def test_no_check_of_the_table_objects_to_a_plain_guest():
    assert not objections(domain_with("title")) & {row.check for row in TABLE.values()}


@pytest.mark.parametrize("key", [key for key, row in TABLE.items() if row.check])
def test_the_check_of_a_row_objects_to_a_target_that_has_nothing(key):
    assert TABLE[key].check in objections(domain_with(key, DEMANDING.get(key, ">")))


@pytest.mark.parametrize(
    "key",
    [
        *(key for key, row in TABLE.items() if row.unchecked),
        *("future", "qemu:future", "os/future", "devices/future", "devices/interface type='new'"),
    ],
)
def test_an_unknown_or_unjudged_element_marks_a_move_as_not_checked(key):
    report = examine(domain_with(key, UNJUDGED.get(key, ">")))
    marks = list_unchecked(report, [Action(ActionKind.MIGRATE, "web1", "alpha", "bravo")])
    (mark,) = (each for each in marks if f"<{key.rpartition('/')[2]}>" in each.why)
    assert not mark.needs_consent


def test_the_ordinary_form_of_a_known_element_is_not_reported():
    for key, row in TABLE.items():
        if row.unchecked != ".":
            assert not parse_domain(domain_with(key, DEMANDING.get(key, ">"))).unchecked
