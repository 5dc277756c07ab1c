"""A running guest is compared with a hand-written file, and the file is brought up to date."""

import pytest

from backends.domain.comparison import compare
from backends.domain.parser import parse_domain
from backends.domain.update import pin_identity, update_definition

FILE = """\
<?xml version="1.0"?>
<!-- ask "ops" first -->
<domain type='kvm'>
  <name>web</name>
  <memory unit='GB'>1</memory>
  <vcpu current='1'>4</vcpu>
  <os><type>hvm</type></os>
  <cpu mode="host-model"/>
  <devices>
    <disk>
      <driver cache='none' type='raw'/>
      <source file='/vm//web.img'/>
      <target dev='vda'/>
    </disk>
    <disk device='cdrom'><target dev='hdc'/></disk>
    <interface type='network'><source network='lan'/></interface>
    <console type='pty'/>
    <graphics type='vnc' passwd='hunter2'/>
  </devices>
</domain>
"""
BASE = "<driver name='qemu' type='raw'/><source file='/vm/web.img' index='1'/><backingStore/>"
OVERLAY = (
    "<driver name='qemu' type='qcow2'/><source file='/vm/web.snap' index='2'/>"
    "<backingStore type='file'><format type='raw'/><source file='/vm/web.img'/></backingStore>"
)
LIVE = f"""\
<domain type='kvm' id='3'>
  <name>web</name><uuid>8a1f0000-0000-4000-8000-45b963397aa4</uuid>
  <memory unit='KiB'>976896</memory><currentMemory unit='KiB'>500000</currentMemory>
  <vcpu placement='static' current='1'>4</vcpu>
  <os><type arch='x86_64' machine='pc-q35-7.2'>hvm</type></os>
  <cpu mode='custom'><model>EPYC</model></cpu>
  <devices>
    <disk type='file' device='disk'>{BASE}<target dev='vda' bus='virtio'/></disk>
    <disk type='file' device='cdrom'><source file='/vm/tools.iso'/><target dev='hdc'/></disk>
    <controller type='scsi' index='0' model='virtio-scsi'/>
    <interface type='bridge'><mac address='52:54:00:00:00:01'/>
      <source network='lan' bridge='br0'/><model type='rtl8139'/></interface>
    <serial type='pty'/><console type='pty'/><input type='mouse' bus='ps2'/>
    <graphics type='vnc' port='5900'/><audio id='1' type='none'/>
    <video><model type='cirrus'/></video><watchdog model='itco'/><memballoon model='virtio'/>
  </devices>
</domain>
"""
DISK = "<disk type='file'><source file='/vm/data.img'/><target dev='sda' bus='scsi'/></disk>"
NIC = (
    "<interface type='bridge'><mac address='52:54:00:00:00:02'/><target dev='vnet7'/>"
    "<source network='dmz' portid='1' bridge='br1'/><alias name='net1'/></interface>"
)
USB = "<hostdev type='usb'><source><vendor id='0x1'/><product id='0x2'/></source></hostdev>"


def plug(xml, device):
    return xml.replace("</devices>", f"{device}</devices>")


def losses(live, file):
    return [str(each.lost or "") for each in compare(parse_domain(live), parse_domain(file))]


def test_what_libvirt_adds_is_no_difference():
    assert losses(LIVE, FILE) == []
    assert losses(LIVE.replace(BASE, OVERLAY), FILE.replace("web.img", "web.snap")) == []
    transient = OVERLAY.replace("web.snap", "web.img.TRANSIENT-web") + "<transient/>"
    assert losses(LIVE.replace(BASE, transient), FILE) == []


@pytest.mark.parametrize(
    ("live", "lost", "written"),
    [
        (LIVE.replace(BASE, OVERLAY), "web.snap", "qcow2"),
        (plug(LIVE, DISK), "data.img", "virtio-scsi"),
        (plug(LIVE, NIC), "00:02", "<source network='dmz'/>"),
        (plug(LIVE, USB), "0001:0002", USB),
        (LIVE.replace("current='1'", "current='2'"), "vCPUs", "current='2'"),
    ],
    ids=["overlay", "disk", "interface", "USB", "vCPU"],
)
def test_an_update_adds_what_a_start_would_lose(live, lost, written):
    (loss,) = losses(live, FILE)
    new = update_definition(FILE, live)
    assert lost in loss
    assert written in new
    assert losses(live, new) == []
    assert not any(word in new for word in ("vnet", "alias", "EPYC", "backingStore"))


def test_an_update_changes_no_other_line():
    expected = FILE.replace("/vm//web.img", "/vm/web.snap").replace("raw", "qcow2")
    expected = expected.replace("<disk>", "<disk type='file'>")
    assert update_definition(FILE, LIVE.replace(BASE, OVERLAY)) == expected


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("<console", f"{DISK}<console"),
        (">1<", ">2<"),
        ("lan", "dmz"),
        ("vda", "vdb"),
        ("vnc", "spice"),
    ],
)
def test_a_pending_edit_loses_nothing_and_outlasts_an_update(old, new):
    file = FILE.replace(old, new)
    assert losses(LIVE, file) == [""]
    assert update_definition(file, LIVE) == file
    assert new in update_definition(file, plug(LIVE, USB))


def test_a_backing_chain_in_the_file_has_to_be_the_current_one():
    file = LIVE.replace(BASE, OVERLAY)
    pulled = LIVE.replace("web.img", "web.snap")
    assert losses(pulled, file) == ["the current backing chain of its disk vda"]
    assert "web.img" not in update_definition(file, pulled)


def test_an_added_disk_shares_no_target_and_no_address():
    address = "<address type='pci' slot='0x07'/>"
    live = plug(LIVE, DISK.replace("</disk>", f"{address}</disk>"))
    file = FILE.replace("vda", "sda").replace("</interface>", f"{address}</interface>")
    new = update_definition(file, live)
    assert (losses(live, new), new.count(address)) == ([], 1)


def test_a_file_without_a_uuid_loses_the_tpm():
    live, file = (plug(xml, "<tpm><backend type='emulator'/></tpm>") for xml in (LIVE, FILE))
    assert losses(live, file) == ["the state of its TPM"]
    assert losses(live, update_definition(file, live)) == []


def test_a_terse_file_gets_the_uuid_and_mac_address_of_the_guest():
    pinned, guest = parse_domain(pin_identity(FILE, LIVE)), parse_domain(LIVE)
    assert (pinned.uuid, pinned.interfaces[0].mac) == (guest.uuid, guest.interfaces[0].mac)


@pytest.mark.parametrize(
    ("folder", "expected"), [("/var/lib/libvirt/qemu/nvram", []), ("/vm", [""])]
)
def test_the_firmware_that_libvirt_chose_differs_only_by_the_place_of_its_variables(
    folder, expected
):
    chosen = f"<loader type='pflash'>/code.fd</loader><nvram>{folder}/web_VARS.qcow2</nvram></os>"
    assert (
        losses(LIVE.replace("</os>", chosen), FILE.replace("<os>", "<os firmware='efi'>"))
        == expected
    )


@pytest.mark.parametrize(
    ("device", "has_state"),
    [
        (DISK, True),
        ("<tpm><backend type='emulator'/></tpm>", True),
        ("<memory model='nvdimm'/>", True),
        ("<hostdev type='scsi'/>", True),
        (DISK.replace("</disk>", "<readonly/></disk>"), False),
        (NIC, False),
        (USB, False),
        ("<memory model='dimm'/>", False),
        ("<rng model='virtio'/>", False),
        ("<input type='tablet'/>", False),
    ],
)
def test_only_a_device_that_holds_data_has_state(device, has_state):
    (difference,) = compare(parse_domain(plug(LIVE, device)), parse_domain(FILE))
    assert difference.has_state == has_state


ISCSI = "<source protocol='iscsi' name='iqn.2013-07.com.example:vms{}'><host name='san'/></source>"
ADDRESS = "<source><address {}/></source>"
MDEV = "c2177883-f1bb-47f0-914d-32a22e3a8804"


@pytest.mark.parametrize(
    ("device", "by_hand", "by_libvirt", "another"),
    [
        (f"<disk type='network'>{ISCSI}<target dev='vdb'/></disk>", "", "/0", "/1"),
        (f"<hostdev type='scsi'>{ISCSI}</hostdev>", "", "/0", "/1"),
        (DISK.replace("sda", "{}"), "ioemu:sda", "sda", "sdb"),
        (NIC.replace("00:02", "{}"), "0:A", "00:0a", "00:a0"),
        (f"<hostdev type='usb'>{ADDRESS}</hostdev>", "bus='001'", "bus='1'", "bus='2'"),
        (f"<hostdev type='scsi'>{ADDRESS}</hostdev>", "unit='0xa'", "unit='10'", "unit='1'"),
        (f"<hostdev type='pci'>{ADDRESS}</hostdev>", "slot='010'", "slot='0x08'", "slot='0x0a'"),
        (
            f"<hostdev type='mdev'>{ADDRESS}</hostdev>",
            f"uuid='{MDEV.upper()}'",
            f"uuid='{MDEV}'",
            f"uuid='{MDEV[:-1]}5'",
        ),
    ],
    ids=["iSCSI disk", "iSCSI host device", "target", "MAC", "USB", "SCSI", "PCI", "mdev"],
)
def test_what_libvirt_spells_differently_is_no_difference(device, by_hand, by_libvirt, another):
    file = plug(FILE, device.format(by_hand))
    assert losses(plug(LIVE, device.format(by_libvirt)), file) == []
    assert losses(plug(LIVE, device.format(another)), file) != []


@pytest.mark.parametrize(("vcpus", "differences"), [(255, 1), (256, 0)])
def test_the_iommu_that_libvirt_adds_for_many_vcpus_is_no_difference(vcpus, differences):
    live, file = (xml.replace(">4</vcpu>", f">{vcpus}</vcpu>") for xml in (LIVE, FILE))
    assert len(losses(plug(live, "<iommu model='intel'/>"), file)) == differences
