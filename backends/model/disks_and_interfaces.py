"""The disks and network interfaces of a VM, as libvirt describes its running domain."""

from __future__ import annotations

from msgspec import Struct


class GuestDisk(Struct, frozen=True):
    target: str
    """As the guest sees it: `vda`."""
    source: str | None = None
    """A file, a block device, or the name of a network volume; `None` if it is empty."""


class GuestInterface(Struct, frozen=True):
    source: str | None = None
    """The bridge, the network, or the device of the node."""
    mac: str | None = None
    model: str | None = None


class GuestDevices(Struct, frozen=True):
    disks: tuple[GuestDisk, ...] = ()
    interfaces: tuple[GuestInterface, ...] = ()
