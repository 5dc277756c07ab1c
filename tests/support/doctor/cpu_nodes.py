"""Two nodes that answer the doctor's probes about CPUs, and a guest on the first."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from itertools import pairwise

from lxml import etree

from backends.doctor.checks.guest import bindings, cpu, hypervisor, next_start
from backends.doctor.examine import judge, probes_by_node
from backends.model.findings import TROUBLE, ProbeResult
from backends.model.replace import replace
from support.doctor.cases import make

EMULATOR = "/usr/bin/qemu-kvm"
CHECKS = (cpu.CHECK, hypervisor.CHECK, bindings.CHECK)
QEMU = "QEMU emulator version "
KEEPING_QEMU = f"{QEMU}\0x-arch-cap-always-on"
"""One that gives old machine types the features that it hides on AMD."""


def cpu_of(model, require=(), disable=()):
    features = [f"<feature policy='require' name='{name}'/>" for name in require]
    features += [f"<feature policy='disable' name='{name}'/>" for name in disable]
    return f"<cpu mode='custom' match='exact'><model>{model}</model>{''.join(features)}</cpu>"


@dataclass(frozen=True)
class Host:
    processor: str
    """The `<cpu>` of `virsh capabilities`."""
    offer: str | None
    """The host-model of `virsh domcapabilities`, as a `<cpu>`."""
    compare: Callable[[str, str], ProbeResult]
    """Compares the second `<cpu>` with the first."""
    arch: str = "x86_64"
    topology: str = ""
    binary: str = KEEPING_QEMU
    """Strings of its emulator."""

    def answer(self, probe):
        if probe.needs == ("grep",):
            wanted = [word for option, word in pairwise(probe.calls[0]) if option == "-e"]
            found = [word for word in wanted if word in self.binary]
            return ProbeResult(0 if found else 1, "\n".join(found))
        if probe.name == "emulators":
            return EMULATOR
        if probe.name.startswith("domcapabilities"):
            parts = etree.fromstring(self.offer or "<cpu/>")
            model = "".join(etree.tostring(each, encoding="unicode") for each in parts)
            mode = f"<mode name='host-model'>{model}</mode>"
            return f"<domainCapabilities><cpu>{mode}</cpu></domainCapabilities>"
        command, *document, _ = probe.script.splitlines()
        own = self.offer if "hypervisor-cpu-compare" in command else self.processor
        return self.compare(own, "\n".join(document))

    def describe(self, machine):
        """Return its `virsh capabilities`."""
        guest = f"<emulator>{EMULATOR}</emulator><machine>{machine}</machine><domain type='kvm'/>"
        return (
            f"<capabilities><host>{self.processor}{self.topology}</host>"
            f"<guest><arch name='{self.arch}'>{guest}</arch></guest></capabilities>"
        )


def ask_doctor(guest, source, target, machine="virt-9", file=""):
    """Return the report on a guest. `guest` and `file`: elements of its live XML, and of its
    config file."""

    def define(elements):
        return (
            f"<domain type='kvm' id='1'><name>web1</name>{elements}"
            f"<os><type arch='{source.arch}' machine='{machine}'>hvm</type></os>"
            f"<devices><emulator>{EMULATOR}</emulator></devices></domain>"
        )

    hosts = {"alpha": source, "bravo": target}
    outputs = {node: {"capabilities": host.describe(machine)} for node, host in hosts.items()}
    outputs["alpha"]["domains"] = define(guest)
    outputs["alpha"]["contents of config files"] = f"\n#file /vm/web1.xml\n{define(file)}"
    for checks in (CHECKS, [replace(each, further_probes=each.last_probes) for each in CHECKS]):
        for node, probes in probes_by_node(make(outputs), checks, further=True).items():
            outputs[node] |= {probe.name: hosts[node].answer(probe) for probe in probes}
    return judge(make(outputs), (*CHECKS, next_start.CHECK))


def examine(guest, source, target, machine="virt-9"):
    """Return what the doctor finds against a migration."""
    findings = ask_doctor(guest, source, target, machine).findings
    return [f for f in findings if f.state in TROUBLE and f.affects("web1", "alpha", "bravo")]
