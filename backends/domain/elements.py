"""What each element of libvirt's domain schema means for a move, and which check judges it.

The table has the children of `<domain>`, `<os>` and `<devices>`. A device whose meaning depends on
its type has a row for each type. An element without a row is reported as not checked.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from enum import StrEnum

from lxml import etree
from msgspec import Struct

from backends.domain.values import select


class Role(StrEnum):
    HARMLESS = "harmless"
    NEEDS = "needs something"
    KEEPS_STATE = "keeps state"
    PREVENTS = "prevents migration"


class Row(Struct, frozen=True):
    """`role` is the worst that the element can mean. Most sound cards, for example, do migrate."""

    role: Role
    check: str | None = None
    """The name of the doctor's findings about it."""
    unchecked: str | None = None
    """An XPath from the element, which matches in the forms that no check judges."""


SECTIONS = ("os", "devices")
CHARACTER_DEVICES = ("serial", "parallel", "console", "channel", "redirdev")
TYPED_DEVICES = frozenset({"interface", "graphics", "audio", *CHARACTER_DEVICES})
_NAMESPACE = re.compile(r"\{http://libvirt\.org/schemas/domain/(\w+)/1\.0\}")

_HARMLESS = Row(Role.HARMLESS)
_NOT_CHECKED = Row(Role.NEEDS, unchecked=".")
_BOUND = Row(Role.NEEDS, "bound to its host")
_SUPPORTED = Row(Role.NEEDS, "hypervisor")
_PRESENT = Row(Role.NEEDS, "devices")
_STATE = Row(Role.KEEPS_STATE, "guest state")

_TOP_LEVEL = {
    "title description metadata hwuuid genid": _HARMLESS,
    "currentMemory maxMemory memtune vcpus throttlegroups": _HARMLESS,
    "iothreads iothreadids defaultiothread bootloader_args qemu:deprecation": _HARMLESS,
    "on_poweroff on_reboot on_crash on_lockfailure pm": _HARMLESS,
    "name uuid": Row(Role.NEEDS, "definition"),
    "memory memoryBacking": Row(Role.NEEDS, "room"),
    "vcpu numatune blkiotune sysinfo bootloader iommufd": _BOUND,
    "cputune": Row(Role.NEEDS, _BOUND.check, "cachetune | memorytune | energytune"),
    "features clock seclabel": _SUPPORTED,
    "cpu": Row(Role.PREVENTS, "cpu"),
    "launchSecurity": Row(Role.PREVENTS, "encryption"),
    "resource": Row(Role.NEEDS, unchecked="partition[.!='/machine'] | fibrechannel"),
    "perf": Row(Role.NEEDS, unchecked="event[@enabled='yes']"),
    "keywrap idmap qemu:commandline qemu:capabilities qemu:override": _NOT_CHECKED,
    "bhyve:commandline lxc:namespace vmware:datacenterpath xen:commandline": _NOT_CHECKED,
}
_OS = {
    "boot bootmenu bios smbios firmware cmdline root": _HARMLESS,
    "init initarg initdir initenv initgroup inituser": _HARMLESS,
    "type": Row(Role.NEEDS, "machine type"),
    "loader kernel initrd dtb shim acpi": _PRESENT,
    "nvram varstore": _STATE,
}
_DEVICES = {
    "hub iommu memballoon nvram panic redirfilter watchdog": _HARMLESS,
    "emulator": Row(Role.NEEDS, "emulator"),
    "input lease rng": _BOUND,
    "vsock": Row(Role.NEEDS, _BOUND.check, "cid[@auto='no']"),
    "smartcard": Row(Role.NEEDS, _BOUND.check, "self::*[@mode!='passthrough']"),
    "disk": Row(Role.KEEPS_STATE, "disks"),
    "tpm pstore": _STATE,
    "memory": Row(Role.KEEPS_STATE, _STATE.check, "self::*[@model='sgx-epc'] | source/pagesize"),
    "controller": Row(Role.PREVENTS, "nvme"),
    "crypto": Row(Role.PREVENTS, "crypto"),
    "filesystem": Row(Role.PREVENTS, "shared directory", "self::*[@type!='mount']"),
    "hostdev": Row(Role.PREVENTS, "devices"),
    "shmem": Row(Role.PREVENTS, "shared memory"),
    "sound": Row(Role.PREVENTS, "sound card"),
    "video": Row(Role.PREVENTS, "3D acceleration", "driver[@name='vhostuser']"),
}
_INTERFACES = {
    "client null": _HARMLESS,
    "network bridge direct ethernet": _PRESENT,
    "server udp mcast vhostuser": _BOUND,
    "user": Row(Role.NEEDS, _SUPPORTED.check, "portForward"),
    "hostdev": Row(Role.PREVENTS, "devices"),
    "vdpa": Row(Role.PREVENTS, "vdpa"),
    "internal vds": _NOT_CHECKED,
}
_GRAPHICS = {"vnc": _BOUND, "spice egl-headless": _SUPPORTED, "dbus desktop rdp sdl": _NOT_CHECKED}
_AUDIO = {
    "none spice": _HARMLESS,
    "file": _BOUND,
    "alsa coreaudio dbus jack oss pipewire pulseaudio sdl": _NOT_CHECKED,
}
_STREAMS = {
    "null stdio vc": _HARMLESS,
    "pty dev file pipe unix tcp udp": _BOUND,
    "spicevmc spiceport": _SUPPORTED,
    "qemu-vdagent": Row(Role.PREVENTS, "clipboard"),
    "dbus nmdm": _NOT_CHECKED,
}

TABLE: Mapping[str, Row] = {
    pattern.format(name): row
    for pattern, rows in (
        ("{}", _TOP_LEVEL),
        ("os/{}", _OS),
        ("devices/{}", _DEVICES),
        ("devices/interface type='{}'", _INTERFACES),
        ("devices/graphics type='{}'", _GRAPHICS),
        ("devices/audio type='{}'", _AUDIO),
        *((f"devices/{tag} type='{{}}'", _STREAMS) for tag in CHARACTER_DEVICES),
    )
    for names, row in rows.items()
    for name in names.split()
}


def list_unchecked(root: etree._Element) -> tuple[str, ...]:
    """Return the elements of a domain that have no row, or that no check judges."""
    return tuple(
        dict.fromkeys(
            f"<{name}>"
            for section, name, element in _list_elements(root)
            if (row := TABLE.get(section + name)) is None
            or (row.unchecked and select(element, row.unchecked))
        )
    )


def _list_elements(
    parent: etree._Element, section: str = ""
) -> Iterator[tuple[str, str, etree._Element]]:
    for element in parent.iterchildren("*"):
        tag = str(element.tag)
        if not section and tag in SECTIONS:
            yield from _list_elements(element, f"{tag}/")
        elif tag in TYPED_DEVICES:
            default = "pty" if tag in CHARACTER_DEVICES else ""
            yield section, f"{tag} type='{element.get('type', default)}'", element
        else:
            yield section, _NAMESPACE.sub(r"\1:", tag), element
