"""Reads what a domain uses that depends on how libvirt and QEMU were built and installed.

Source: "Domain capabilities XML format" of libvirt. What every build has is left out, so that
nodes are not asked about plain guests.
"""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

from backends.domain.model import Capability, Features
from backends.domain.values import select, text, texts
from backends.pacemaker.xml import number

_ENUMS = (
    ("devices/graphics", "type", "@type[.!='vnc']", "{} graphics"),
    ("devices/video", "modelType", "model/@type[.!='vga' and .!='none']", "{} video"),
    ("devices/disk", "bus", "target/@bus[.='fdc' or .='usb' or .='nvme']", "disks on {}"),
    ("devices/tpm", "model", "@model", "the TPM model {}"),
    ("devices/tpm", "backendModel", "backend/@type", "the TPM backend {}"),
    ("devices/tpm", "backendVersion", "backend/@version", "TPM {}"),
    ("devices/redirdev", "bus", "@bus", "{} redirection"),
    ("devices/filesystem", "driverType", "driver/@type[.='virtiofs']", "{}"),
    ("devices/interface", "backendType", "backend/@type[.='passt']", "{}"),
    ("devices/crypto", "backendModel", "backend/@model", "the crypto backend {}"),
    ("memoryBacking", "sourceType", "source/@type[.='memfd']", "{} memory"),
    ("features/gic", "version", "@version[.!='host']", "GIC version {}"),
)
"""The element in both documents, the name of its enum, the value in the domain, and a label."""


def read_features(root: etree._Element) -> Features:
    return Features(
        capabilities=tuple(dict.fromkeys(_read_capabilities(root))),
        security_models=texts(root, "seclabel/@model[.!='none' and .!='dac']"),
        network_filters=texts(root, "devices/interface/filterref/@filter"),
        tsc_hz=number(text(root, "clock/timer[@name='tsc']/@frequency")),
    )


def _read_capabilities(root: etree._Element) -> Iterator[Capability]:
    for element, enum, where, label in _ENUMS:
        for value in texts(root, f"{element}/{where}"):
            yield Capability(element, enum, value, label.format(value))
    if select(root, "devices/*[@type='spicevmc' or @type='spiceport']"):
        yield Capability("devices/graphics", "type", "spice", "spice graphics")
    for each in select(root, "features/hyperv/*[@state='on']"):
        name = str(each.tag)
        yield Capability("features/hyperv", "features", name, f"the Hyper-V feature {name}")
