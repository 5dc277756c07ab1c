"""The disks and network interfaces of each VM, from the domain XML that the checks read anyway."""

from __future__ import annotations

from collections.abc import Mapping

from lxml import etree

from backends.doctor.context import CheckContext
from backends.doctor.probes import domains
from backends.model.disks_and_interfaces import GuestDevices, GuestDisk, GuestInterface

_SOURCES = ("file", "dev", "name", "volume", "dir", "bridge", "network", "path")
"""The attributes of `<source>` that name it, whatever the type of the device."""


def guest_devices(context: CheckContext) -> Mapping[str, GuestDevices]:
    """By VM; a VM whose domain libvirt did not describe is missing."""
    return {vm: _devices(domain) for vm, domain in domains(context).items()}


def _devices(domain: etree._Element) -> GuestDevices:
    return GuestDevices(
        tuple(
            GuestDisk(_attribute(disk, "target", "dev") or "?", _source(disk))
            for disk in domain.iterfind("devices/disk")
        ),
        tuple(
            GuestInterface(
                _source(interface),
                _attribute(interface, "mac", "address"),
                _attribute(interface, "model", "type"),
            )
            for interface in domain.iterfind("devices/interface")
        ),
    )


def _attribute(device: etree._Element, child: str, name: str) -> str | None:
    found = device.find(child)
    return found.get(name) if found is not None else None


def _source(device: etree._Element) -> str | None:
    source = device.find("source")
    if source is None:
        return None
    return next((value for name in _SOURCES if (value := source.get(name))), None)
