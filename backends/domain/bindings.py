"""Reads what ties a domain to its host: addresses, fixed ports, paths, CPUs and NUMA nodes.

Sources: "Graphical framebuffers", "Consoles, serial, parallel & channel devices", "CPU Tuning" and
"NUMA Node Tuning" of libvirt's domain XML.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterator

from lxml import etree

from backends.domain.elements import CHARACTER_DEVICES
from backends.domain.model import Bindings, Socket
from backends.domain.values import number_set, select, texts
from backends.pacemaker.xml import number

_OF_LIBVIRT = ("/var/lib/libvirt/qemu", "/var/log/libvirt", "/run/libvirt", "/var/run/libvirt")
"""libvirt creates what it needs below these."""
_ON_EVERY_HOST = frozenset({"/dev/null", "/dev/random", "/dev/urandom"})
_STREAMS = " | ".join(
    f"devices/{each}"
    for each in (*CHARACTER_DEVICES, "smartcard", "rng/backend", "interface[@type='vhostuser']")
)
"""The devices that have the `<source>` of a character device."""
_OPENED = {
    "shared directory": "devices/filesystem/source/@dir | devices/filesystem/binary/@path",
    "input device": "devices/input/source/@evdev | devices/input/source/@dev",
    "console": "devices/graphics/gl/@rendernode",
    "interface": "devices/interface/script/@path",
    "option ROM": "devices/*/rom/@file",
    "random generator": "devices/rng/backend/text()",
    "NVDIMM": "devices/memory/source/path/text()",
    "lease": "devices/lease/target/@path",
    "shared memory": "devices/shmem/server/@path",
    "I/O tuning": "blkiotune/device/path/text()",
    "firmware configuration": "sysinfo/entry/@file",
    "boot loader": "bootloader/text()",
}
_CREATED = {
    "console": "devices/graphics/listen/@socket",
    "audio output": "devices/audio[@type='file']/@path",
}
_KERNEL_DEVICES = {"/dev/vhost-vsock": "devices/vsock", "/dev/iommu": "iommufd[@enabled='yes']"}


def read_bindings(root: etree._Element) -> Bindings:
    return Bindings(
        tuple(dict.fromkeys(_read_sockets(root))),
        tuple(
            (path, device)
            for path, device in dict(_read_paths(root)).items()
            if path.startswith("/") and not path.startswith(_OF_LIBVIRT)
            if path not in _ON_EVERY_HOST
        ),
        number_set(*texts(root, "cputune/*/@cpuset | vcpu/@cpuset")),
        number_set(*texts(root, "numatune/*/@nodeset | devices/memory/source/nodemask/text()")),
    )


def _read_sockets(root: etree._Element) -> Iterator[Socket]:
    for graphics in select(root, "devices/graphics"):
        device, listen = f"{graphics.get('type', '').upper()} console", graphics.find("listen")
        kind = "address" if listen is None else listen.get("type")
        if kind in ("address", "network"):  # each host has an address of its own in a network
            given = graphics.get("listen", "") if listen is None else listen.get("address", "")
            address = given if kind == "address" else ""
            fixed = ("port", "tlsPort") if graphics.get("autoport") == "no" else ()
            ports = [port for name in fixed if (port := number(graphics.get(name)) or 0) > 0]
            yield from [Socket(device, address, port) for port in ports] or [
                Socket(device, address)
            ]
    for source in select(root, "devices//*[@type='tcp']/source[@mode='bind']"):
        yield Socket("serial device", source.get("host", ""), number(source.get("service")))
    for address in texts(root, "devices//*[@type='udp']/source[@mode='bind']/@host"):
        yield Socket("serial device", address)
    for source in select(root, "devices/interface[@type='server']/source"):
        yield Socket("network tunnel", source.get("address", ""), number(source.get("port")))
    for address in texts(root, "devices/interface/source/local/@address"):
        yield Socket("network tunnel", address)


def _read_paths(root: etree._Element) -> Iterator[tuple[str, str]]:
    """Yield each path with its device. For a file or socket that QEMU creates, yield its
    directory."""
    for device in select(root, _STREAMS):
        name = "random generator" if device.tag == "backend" else str(device.tag)
        kind = device.get("type")
        for source in select(device, "source[@path]") if kind != "pty" else ():
            path = source.get("path", "")
            is_created = kind == "file" or source.get("mode") in ("bind", "server")
            yield posixpath.dirname(path) if is_created else path, name
        for path in texts(device, "log/@file"):
            yield posixpath.dirname(path), name
    for name, where in _OPENED.items():
        for path in texts(root, where):
            yield path, name
    for name, where in _CREATED.items():
        for path in texts(root, where):
            yield posixpath.dirname(path), name
    for path, where in _KERNEL_DEVICES.items():
        for device in select(root, where):
            yield path, str(device.tag)
