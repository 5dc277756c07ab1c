"""The features that QEMU hides from libvirt on AMD, although a guest that has them can migrate in.

KVM emulates Intel's register ARCH_CAPABILITIES on AMD. QEMU 10.1 no longer offers it there, but its
commit e9efa4a771 still gives it to machine types up to 10.0. Versions do not tell who has that
commit: 10.0.3 to 10.0.5, 10.1.0 and 10.1.1 hide the register without it, but RHEL's 10.1.0 has it.
"""

from __future__ import annotations

import re

from backends.doctor.checks.guest import cpu_comparison, host_cpus, stored
from backends.doctor.context import CheckContext
from backends.doctor.probes import domain
from backends.domain.model import Machine
from backends.domain.parser import parse_document
from backends.domain.values import texts
from backends.model.cluster import VM
from backends.model.findings import Probe
from backends.model.text import all_of

REGISTER = "arch-capabilities"
HIDDEN = frozenset((
    REGISTER, "rdctl-no", "ibrs-all", "rsba", "skip-l1dfl-vmentry", "ssb-no", "mds-no",
    "pschange-mc-no", "tsx-ctrl", "taa-no", "sbdr-ssdp-no", "fbsdp-no", "psdp-no", "fb-clear",
    "bhi-no", "pbrsb-no", "gds-no", "rfds-no", "rfds-clear", "its-no",
))  # fmt: skip
_IS_QEMU, _HAS_COMMIT = "QEMU emulator version", "x-arch-cap-always-on"
_NEW_MACHINE = re.compile(r"pc-\w+-(10\.[1-9]|1[1-9]\.|[2-9]\d\.)")
_COMPARED_AT_START = (
    "self::*[not(@mode!='custom' or @check!='partial')]/feature[not(@policy!='require')]/@name"
)


def probe(machine: Machine) -> Probe:
    words = ("grep", "-aoF", "-e", _IS_QEMU, "-e", _HAS_COMMIT, "--", machine.emulator)
    return Probe.of(f"cpu properties of {machine.emulator}", *words)


def are_hidden(context: CheckContext, machine: Machine, home: str, node: str) -> bool | None:
    """Return whether libvirt misses the features on a node that would give them to a guest from
    `home`; `None` if that is not known, as of an emulator that is a script."""
    if REGISTER not in cpu_comparison.list_lacking(context, machine, node):
        return False  # A node that offers the register really lacks the bits that it does not name.
    cpus = host_cpus.processors(context)
    if any(each not in cpus or cpus[each].vendor != "AMD" for each in (home, node)):
        return False  # Intel's register is real, and has bits that KVM does not emulate.
    if _NEW_MACHINE.match(machine.type):
        return False
    found = context.output(node, probe(machine).name).lines
    return _HAS_COMMIT in found if found else None


def why_start_fails(context: CheckContext, vm: VM, node: str) -> str | None:
    """Say so if the VM's file requires what a node hides. Unlike a migration, a start is compared
    with what QEMU offers, unless the CPU's `check` is none or full."""
    guest = domain(context, vm.id)
    if guest is None or not are_hidden(context, guest.machine, vm.node or "", node):
        return None
    if REGISTER in host_cpus.processors(context)[node].features:
        return None  # The node is itself a VM. At a start, libvirt counts its processor too.
    file = stored.file_on(context, vm, node)
    cpu = file.machine.cpu if file else None
    required = texts(parse_document(cpu), _COMPARED_AT_START) if cpu else ()
    if REGISTER not in required:
        return None
    hidden = [name for name in required if name in HIDDEN]
    return f"QEMU no longer offers {all_of(hidden)}, which its config file requires"
