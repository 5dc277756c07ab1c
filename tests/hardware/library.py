"""Calls the CPU driver of libvirt's library, as its daemon does.

This file runs by itself, in the root file system of a release. It reads a JSON list from each line,
with the name of a function and its arguments, and answers with one line.
"""

import ctypes
import json
import re
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

QEMU = "/usr/bin/qemu-system-x86_64"
HOST, GUEST, AUTO = range(3)
libvirt = ctypes.CDLL("libvirt.so.0")
libvirt.virCPUDataParse.restype = ctypes.c_void_p
libvirt.virCPUDefFormat.restype = libvirt.virGetLastErrorMessage.restype = ctypes.c_char_p
libvirt.virInitialize()
SILENCE = ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_void_p)(lambda *_: None)
libvirt.virSetErrorFunc(None, SILENCE)
X86 = libvirt.virArchFromString(b"x86_64")


class Definition(ctypes.Structure):
    """The beginning of `virCPUDef`."""

    _fields_ = [(name, ctypes.c_int) for name in ("refs", "type", "mode", "match", "check", "arch")]


libvirt.virCPUDefNew.restype = ctypes.POINTER(Definition)


class LibvirtError(Exception):
    pass


def checked(status):
    if status < 0:
        raise LibvirtError(libvirt.virGetLastErrorMessage().decode())
    return status


def parse(xml):
    cpu = ctypes.c_void_p()
    checked(libvirt.virCPUDefParseXMLString(xml.encode(), AUTO, ctypes.byref(cpu), False))
    return cpu


def decode(cpuid, features=None):
    """Return the `<cpu>` of a host with these values of CPUID. With the `features` that QEMU has
    named, return that of a guest."""
    cpu, data = libvirt.virCPUDefNew(), ctypes.c_void_p(libvirt.virCPUDataParse(cpuid.encode()))
    cpu.contents.type, cpu.contents.arch = (HOST, X86) if features is None else (GUEST, 0)
    for name in features or ():
        checked(libvirt.virCPUDataAddFeature(data, name.encode()))
    checked(libvirt.cpuDecode(cpu, data, None))
    return libvirt.virCPUDefFormat(cpu, None).decode()


def expand(xml):
    """Return the `<cpu>` with the features of its model spelled out."""
    cpu = parse(xml)
    checked(libvirt.virCPUExpandFeatures(X86, cpu))
    return libvirt.virCPUDefFormat(cpu, None).decode()


def compare(host, xml):
    """Return 1 for an identical CPU, and 2 if the host has more."""
    return checked(libvirt.virCPUCompareXML(X86, parse(host), xml.encode(), True, False))


def list_names():
    """Return libvirt's name of each model and feature that it knows, also by QEMU's name."""
    names = {}
    for path in Path("/usr/share/libvirt/cpu_map").glob("x86_*.xml"):
        for element in ElementTree.parse(path).getroot():
            for each in (element, *element.iterfind("alias[@source='qemu']")):
                names[each.get("name")] = element.get("name")
    return names


def list_register():
    """Return arch-capabilities, and libvirt's names for the bits of that register."""
    features = ElementTree.parse("/usr/share/libvirt/cpu_map/x86_features.xml")
    bits = features.iterfind("feature/msr[@index='0x0000010a']/..")
    return ["arch-capabilities", *(each.get("name") for each in bits)]


def list_qemu_features():
    """Return the CPU features that the release's QEMU knows."""
    listed = subprocess.check_output([QEMU, "-cpu", "help"], text=True)
    return listed.partition("Recognized CPUID flags:")[2].split()


def read_qemu_strings():
    """Return the strings of the release's QEMU that speak of itself or of arch-capabilities."""
    found = re.findall(rb"QEMU emulator version |[\w-]*arch-cap[\w-]*", Path(QEMU).read_bytes())
    return b"\0".join(found).decode()


if __name__ == "__main__":
    for line in sys.stdin:
        name, *arguments = json.loads(line)
        try:
            print(json.dumps([globals()[name](*arguments), None]), flush=True)
        except LibvirtError as error:
            print(json.dumps([None, str(error)]), flush=True)
