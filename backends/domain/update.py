"""Brings a definition up to date with its running guest.

A dump of the guest cannot replace the definition: it has this host's CPU model, ports and labels,
and lacks comments and pending edits. So only what a start would lose is copied.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from copy import deepcopy

from lxml import etree

from backends.domain.comparison import Difference, compare
from backends.domain.parser import parse_document, parse_domain
from backends.domain.values import select, text, texts

_RUNTIME_ELEMENTS = (
    "alias[not(starts-with(@name, 'ua-'))] | mirror | .//seclabel[@labelskip]"
    " | source/reservations[@managed='yes']/source | self::*[@type='pty']/source"
    " | self::interface/target[starts-with(@dev, 'vnet') or starts-with(@dev, 'macvtap')]"
    "[not(@managed='no')] | self::channel/source[contains(@path, '/libvirt/qemu/channel/')]"
    " | self::hostdev/source[vendor]/address"
)
_RUNTIME_ATTRIBUTES = {
    ".//source | .//backingStore | .//dataStore": "index",
    "source": "portid",
    "source[@network]": "bridge dev mode",
    "self::channel/target": "state",
}
_DISK_DATA = "source | backingStore | auth | encryption"
_ADDRESS_PARTS = ("domain", "controller", "bus", "slot", "function", "target", "unit", "port")


def update_definition(xml: str, live_xml: str, kept: Collection[Difference] = ()) -> str:
    """Return the definition with what the running guest would lose by a start from it, except for
    the differences that are to be `kept`."""
    guest, definition = parse_domain(live_xml), parse_domain(xml)
    differences = compare(guest, definition) if guest and definition else ()
    lacks = [each for each in differences if each.lost and each not in kept]
    if not lacks:
        return xml
    root, live = parse_document(xml), parse_document(live_xml)
    for each in lacks:
        if each.guest_index is None:
            _copy_children(live, root, "vcpu | vcpus" if each.tag == "vcpu" else each.tag)
            continue
        device = live.findall(f"devices/{each.tag}")[each.guest_index]
        if each.definition_index is None:
            _add_device(root, live, _make_inactive(device))
        else:
            _copy_disk_data(device, root.findall("devices/disk")[each.definition_index])
    _separate_targets(root, live, differences)
    return serialize(root, xml)


def keep_tpm(xml: str) -> str:
    """Return the definition with a TPM that outlasts an undefine and a transient domain's stop."""
    definition = parse_domain(xml)
    if definition is None or definition.tpm is None or definition.tpm.persistent:
        return xml
    root = parse_document(xml)
    for backend in root.iterfind("devices/tpm/backend[@type='emulator']"):
        backend.set("persistent_state", "yes")
    return serialize(root, xml)


def pin_identity(xml: str, known_xml: str) -> str:
    """Give the definition the UUID of libvirt's domain, and any missing MAC addresses."""
    known, definition = parse_domain(known_xml), parse_domain(xml)
    if known is None or definition is None:
        return xml
    root, source = parse_document(xml), parse_document(known_xml)
    before = etree.tostring(root)
    if known.uuid != definition.uuid:
        _copy_children(source, root, "uuid")
    taken = {each.mac for each in definition.interfaces}
    for nic, element in zip(definition.interfaces, root.findall("devices/interface"), strict=True):
        free = (n.mac for n in known.interfaces if n.source == nic.source and n.mac not in taken)
        if nic.mac is None and (mac := next(free, None)):
            taken.add(mac)
            _insert(element, etree.Element("mac", address=mac))
    return xml if etree.tostring(root) == before else serialize(root, xml)


def serialize(root: etree._Element, like: str) -> str:
    """Return the text of an edited document, with the declaration and quotes of the original."""
    nodes = (*reversed([*root.itersiblings(preceding=True)]), root, *root.itersiblings())
    xml = "".join(f"{etree.tostring(each, encoding='unicode')}\n" for each in nodes)

    def requote(match: re.Match[str]) -> str:
        if match[0] in like or "'" in match[0]:
            return match[0]
        return match[0].replace('"', "'")

    if like.count("='") > like.count('="'):
        xml = re.sub(r"<!--.*?-->|<[^>]*>", requote, xml, flags=re.DOTALL)
    return "".join((*re.findall(r"\A<\?xml [^>]*>\n?", like), xml))


def _make_inactive(live: etree._Element, *, with_chain: bool = False) -> etree._Element:
    """Copy a device without what libvirt chose at run time. A backing chain would be outdated by
    the next block commit, so it is left to the images unless it needs secrets."""
    device = deepcopy(live)
    _remove(select(device, _RUNTIME_ELEMENTS))
    if not with_chain:
        _remove(select(device, "backingStore[not(.//secret)]"))
    for path, names in _RUNTIME_ATTRIBUTES.items():
        for element in select(device, path):
            for name in {*names.split()}.intersection(element.attrib):
                del element.attrib[name]
    if select(device, "source[@network]"):
        device.set("type", "network")
    return device


def _copy_disk_data(live: etree._Element, disk: etree._Element) -> None:
    """Point a disk to the guest's image, and keep its other settings."""
    source = _make_inactive(live, with_chain=bool(select(disk, "backingStore/source")))
    if source.get("device", "disk") != disk.get("device", "disk"):
        disk.set("device", source.get("device", "disk"))
        _copy_children(source, disk, "readonly")
    disk.set("type", source.get("type", "file"))
    _copy_children(source, disk, _DISK_DATA)
    if (driver := disk.find("driver")) is None:
        _copy_children(source, disk, "driver")
    else:
        driver.set("type", text(source, "driver/@type") or "raw")


def _add_device(root: etree._Element, live: etree._Element, device: etree._Element) -> None:
    """Add a device with its SCSI controller. Keep its address and boot order if they are free."""
    if (devices := root.find("devices")) is None:
        _insert(root, devices := etree.Element("devices"))
    if _read_address(device) in map(_read_address, devices.findall("*")):
        _remove(device.findall("address"))
    if select(root, "os/boot") or text(device, "boot/@order") in texts(devices, "*/boot/@order"):
        _remove(device.findall("boot"))
    _insert(devices, device, after=devices.findall(str(device.tag)))
    if device.tag == "memory":
        _copy_children(live, root, "memory | currentMemory")
    if select(device, "target[@bus='scsi'] | self::hostdev[@type='scsi']"):
        known = {each.get("index", "0") for each in select(devices, "controller[@type='scsi']")}
        for controller in select(live, "devices/controller[@type='scsi']"):
            if controller.get("index") not in known:
                _add_device(root, live, _make_inactive(controller))


def _read_address(device: etree._Element) -> tuple[str | None, ...]:
    kind = text(device, "address/@type")
    parts = ((text(device, f"address/@{name}") or "").lstrip("0x") for name in _ADDRESS_PARTS)
    return (kind, text(device, "target/@bus") if kind == "drive" else None, *parts)


def _separate_targets(
    root: etree._Element, live: etree._Element, differences: Iterable[Difference]
) -> None:
    """Give the disks their targets in the guest, if an added disk needs one of them."""
    disks, own = root.findall("devices/disk"), live.findall("devices/disk")
    if len({text(disk, "target/@dev") for disk in disks}) < len(disks):
        for each in differences:
            i, k = each.guest_index, each.definition_index
            if each.is_of_disk and i is not None and k is not None:
                _copy_children(own[i], disks[k], "target | address")


def _copy_children(source: etree._Element, target: etree._Element, path: str) -> None:
    """Replace the children of `target` that match the path with those of `source`."""
    old = select(target, path)
    for each in reversed(select(source, path)):
        _insert(target, deepcopy(each), after=old or target.findall("name"))
    _remove(old)


def _insert(
    parent: etree._Element, child: etree._Element, after: Sequence[etree._Element] = ()
) -> None:
    """Insert an indented child after the last of these, or else at the end."""
    child.tail, position = None, 0
    if siblings := after or list(parent):
        last = siblings[-1]
        child.tail, last.tail, position = last.tail, parent.text, parent.index(last) + 1
    parent.insert(position, child)


def _remove(elements: Iterable[etree._Element]) -> None:
    for each in elements:
        if (previous := each.getprevious()) is not None:
            previous.tail = each.tail
        if (parent := each.getparent()) is not None:
            parent.remove(each)
