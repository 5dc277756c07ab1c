"""Reads the disks, interfaces and other devices of a domain."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from lxml import etree

from backends.domain.model import Device, Disk, Interface
from backends.domain.spelling import (
    spell_hex,
    spell_mac,
    spell_number,
    spell_source_name,
    spell_uuid,
)
from backends.domain.values import select, text, texts
from backends.model.replace import replace

_LOCALHOST = frozenset({"localhost", "127.0.0.1", "::1"})
_LINKS = {
    "bridge": "source/@bridge",
    "direct": "source/@dev",
    "ethernet": "target[@managed='no']/@dev",
}
_NAMES = {
    "channel": "target/@name",
    "controller": "@index",
    "filesystem": "target/@dir",
    "lease": "key/text()",
    "shmem": "@name",
}
_IMPLICIT = frozenset(
    {"audio", "console", "controller", "hub", "memballoon", "panic", "serial", "video"}
)
_MOST_VCPUS_WITHOUT_IOMMU = 255


def read_drive(disk: etree._Element) -> Disk:
    """Read a `<disk>` with its backing files."""
    drive = Disk(
        target=(text(disk, "target/@dev") or "").removeprefix("ioemu:"),  # as libvirt does
        cache=text(disk, "driver/@cache"),
        writable=disk.find("readonly") is None,
        shareable=disk.find("shareable") is not None,
        device=disk.get("device", "disk"),
        bus=text(disk, "target/@bus"),
        transient=disk.find("transient") is not None,
        optional=text(disk, "source/@startupPolicy") == "optional",
    )
    read_only = replace(drive, writable=False)
    layers = {
        "backingStore": replace(
            read_only, target=f"{drive.target} (backing file)", is_backing=True
        ),
        "dataStore": replace(read_only, target=f"{drive.target} (data file)"),
    }
    backing = tuple(
        _with_source(blank, layer)
        for tag, blank in layers.items()
        for layer in select(disk, f".//{tag}[source][not(ancestor::mirror)]")
    )
    mirror = text(disk, "mirror/source/@file")
    return _with_source(replace(drive, backing=backing, mirror=mirror), disk)


def _with_source(disk: Disk, layer: etree._Element) -> Disk:
    kind = layer.get("type", "file")
    disk = replace(disk, kind=kind, format=text(layer, "driver/@type | format/@type"))
    if (source := layer.find("source")) is None:
        return disk
    remote = f"{source.get('protocol', '')} {spell_source_name(source)}".strip()
    if not remote and kind not in ("file", "block", "dir", "volume"):
        remote = source.get("path") or _read_address(source) or kind
    hosts = source.findall("host")
    return replace(
        disk,
        path=source.get("file") or source.get("dev") or source.get("dir"),
        remote=remote or source.get("volume"),
        pool=source.get("pool"),
        volume=source.get("volume"),
        hosts=tuple((name, h.get("port")) for h in hosts if (name := h.get("name"))),
        user=text(layer, "(. | source)/auth/@username"),
        secret=text(layer, "(. | source)/auth/secret/@*[name() = 'uuid' or name() = 'usage']"),
        config=text(source, "config/@file"),
        only_here=bool(hosts)
        and all(h.get("transport") == "unix" or h.get("name") in _LOCALHOST for h in hosts),
    )


def read_interface(interface: etree._Element) -> Interface:
    """Read an `<interface>` as a migration sends it. The live XML also shows the bridge or device
    to which this host has mapped a network."""
    network = text(interface, "source/@network")
    kind = "network" if network else interface.get("type", "")
    link = text(interface, _LINKS[kind]) if kind in _LINKS else None
    mac = text(interface, "mac/@address")
    return Interface(
        kind=kind,
        network=network,
        link=link,
        portgroup=text(interface, "source/@portgroup"),
        mac=mac and spell_mac(mac),
        model=text(interface, "model/@type"),
        source=network or link or text(interface, "source/@path | source/@dev | source/@name"),
    )


def list_host_devices(root: etree._Element) -> tuple[str, ...]:
    """Return the kinds of passed-through devices, except those that libvirt unplugs before a
    migration while their `<teaming>` partner takes over."""
    path = "(devices/interface[@type='hostdev'] | devices/hostdev)[not(teaming/@type='transient')]"
    return tuple(
        "pci" if each.tag == "interface" else each.get("type") or "of capabilities"
        for each in select(root, path)
    )


def list_devices(
    root: etree._Element, drives: Iterable[Disk], interfaces: Iterable[Interface]
) -> Iterator[Device]:
    """Yield all devices in a form in which a running guest can be compared with its definition."""
    for drive in drives:
        yield Device("disk", drive.kind, "", drive.target, drive.source or "")
    for nic in interfaces:
        yield Device("interface", nic.kind, nic.model or "", nic.mac or "", nic.source or "")
    for each in select(root, "devices/*[not(self::disk or self::interface or self::emulator)]"):
        tag, model = str(each.tag), text(each, "@model | model/@type") or ""
        yield Device(
            tag,
            kind=text(each, "@type | backend/@type | backend/@model") or "",
            model=model,
            name=text(each, _NAMES[tag]) or "" if tag in _NAMES else "",
            source=_read_source(each) if tag in ("filesystem", "hostdev") else "",
            implicit=_is_implicit(root, each),
        )


def _is_implicit(root: etree._Element, device: etree._Element) -> bool:
    """Return whether libvirt may add this device to a definition that lacks it."""
    if device.tag == "watchdog":
        return device.get("model") == "itco"
    if device.tag == "input":
        return device.get("type") in ("mouse", "keyboard")
    if device.tag == "iommu":
        return bool(select(root, f"vcpu[. > {_MOST_VCPUS_WITHOUT_IOMMU}]"))
    return device.tag in _IMPLICIT


def _read_source(device: etree._Element) -> str:
    if (source := device.find("source")) is None:
        return ""
    if vendor := text(source, "vendor/@id"):  # libvirt adds the USB address at each start
        return f"{spell_hex(vendor, 4)}:{spell_hex(text(source, 'product/@id'), 4)}"
    if source.get("protocol"):
        return spell_source_name(source)
    names = texts(source, "@dir | @file | @socket | @name | @wwpn | adapter/@name | */text()")
    return " ".join((*names, _read_address(source))).strip()


def _read_address(source: etree._Element) -> str:
    if (address := source.find("address")) is None:
        return ""
    if uuid := address.get("uuid"):
        return spell_uuid(uuid)
    if address.get("slot") is None:
        return ":".join(spell_number(str(value)) for _, value in sorted(address.items()))
    widths = {"domain": 4, "bus": 2, "slot": 2, "function": 1}
    return "{}:{}:{}.{}".format(
        *(spell_hex(address.get(name), width) for name, width in widths.items())
    )
