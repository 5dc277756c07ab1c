"""The disks of a domain, from its live XML, and whether a migration copies them. Pure.

Copying is right for local disks, and wrong for shared ones.

Source: `qemuMigrationSrcNBDStorageCopy` of libvirt 9. It copies every disk that is neither
read-only, empty nor `<shareable/>`, or only those in `--migrate-disks`. It does not check whether
source and target are the very same disk. If a file is missing on the target, libvirt creates it; it
does not create block devices.
"""

from __future__ import annotations

import re

from lxml import etree
from msgspec import Struct

from backends.doctor.checks.storage.paths import Sharing
from backends.doctor.resources import Resource

_HERE = frozenset({"localhost", "127.0.0.1", "::1"})


class Disk(Struct, frozen=True):
    """A disk, or one of its backing files."""

    target: str
    kind: str
    """libvirt's type: `file`, `block`, `network`, `volume`, …"""
    path: str | None = None
    """The path on the node, for a file or a block device."""
    remote: str | None = None
    """The protocol and name of a network disk (`rbd pool/image`), or the name of a volume."""
    cache: str | None = None
    writable: bool = True
    shareable: bool = False
    only_here: bool = False
    """Whether it is a network disk that the node itself serves."""


def disks_of(domain: etree._Element) -> tuple[Disk, ...]:
    """All disks that have a source, and their backing files."""
    return tuple(
        found
        for disk in domain.iterfind("devices/disk")
        for element in (disk, *disk.iterfind(".//backingStore"))
        if (found := _disk(disk, element)) is not None
    )


def _disk(disk: etree._Element, element: etree._Element) -> Disk | None:
    source = element.find("source")
    if source is None:
        return None
    kind = element.get("type", "")
    target = disk.find("target")
    driver = disk.find("driver")
    name = "" if target is None else target.get("dev", "")
    protocol = f"{source.get('protocol', '')} {source.get('name', '')}".strip()
    hosts = list(source.iterfind("host"))
    return Disk(
        target=name if element is disk else f"{name} (backing file)",
        kind=kind,
        path=source.get("file") or source.get("dev") or source.get("dir"),
        remote=protocol or source.get("volume"),
        cache=None if driver is None else driver.get("cache"),
        writable=element is disk and disk.find("readonly") is None,
        shareable=disk.find("shareable") is not None,
        only_here=bool(hosts)
        and all(h.get("transport") == "unix" or h.get("name") in _HERE for h in hosts),
    )


_COPYING = re.compile(r"--copy-storage-(?:all|inc)(?!\S)")
_NAMED = re.compile(r"--migrate-disks[ =](\S+)")


def is_copied(resource: Resource, disk: Disk) -> bool:
    """Whether the options for virsh make it copy this disk."""
    options = resource.parameters.get("migrate_options", "")
    named = _NAMED.search(options)
    listed = named is None or disk.target in named[1].split(",")
    copying = _COPYING.search(options) is not None
    return copying and listed and disk.writable and not disk.shareable


def is_the_same(how: Sharing) -> bool:
    """Whether the copy would overwrite its own source."""
    return how is Sharing.SHARED
