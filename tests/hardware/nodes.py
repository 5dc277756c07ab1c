"""Nodes with a recorded CPU, whose answers come from the library of a real libvirt."""

from __future__ import annotations

import json
import re
import subprocess
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from lxml import etree

from backends.model.findings import ProbeResult
from support.doctor.cpu_nodes import Host, cpu_of


class Libvirt:
    """The library of one release. See `library.py`."""

    def __init__(self, root):
        source = Path(__file__).with_name("library.py").read_text()
        self.process = subprocess.Popen(
            ["chroot", root, "/usr/bin/python3", "-c", source],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def ask(self, *call):
        """Return the result, and libvirt's error."""
        print(json.dumps(call), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def get(self, *call):
        result, error = self.ask(*call)
        assert error is None, error
        return result

    def compare(self, host, cpu):
        _, error = self.ask("compare", host, cpu)
        if error:
            return ProbeResult(1, "", f"error: Failed to compare CPU\nerror: {error}\n")
        return ProbeResult(0, "Host CPU is a superset of CPU described in /dev/stdin\n")

    def list_features(self, cpu):
        expanded = etree.fromstring(self.get("expand", cpu))
        return set(expanded.xpath("feature[not(@policy='disable')]/@name"))

    @cached_property
    def names(self):
        """The models and features that it knows."""
        return self.get("list_names")

    def close(self):
        self.process.communicate()


@dataclass(frozen=True)
class Recording:
    """A host of `cputestdata`: the CPUID of its processor, and of what KVM has offered there."""

    name: str
    cpuid: str
    enabled: str | None
    properties: tuple[str, ...]
    """The same as `enabled`, by QEMU's names."""

    @classmethod
    def read_all(cls, folder):
        for signature in sorted(folder.glob("cputestdata/x86_64-cpuid-*.sig")):
            name = signature.stem.removeprefix("x86_64-cpuid-")
            cpuid, answer = (
                signature.with_suffix(".xml").read_text(),
                signature.with_suffix(".json"),
            )
            if not answer.exists():
                yield cls(name, cpuid, None, ())
                continue
            properties = re.findall(r'"([^"]+)": true', answer.read_text().partition("\n}")[0])
            enabled = signature.with_name(f"{signature.stem}-enabled.xml").read_text()
            yield cls(name, cpuid, enabled, tuple(properties))

    def read_register(self, leaf, register):
        """Return the bits that both the processor and KVM have."""
        path = f"cpuid[@eax_in='{leaf:#010x}'][not(@ecx_in) or @ecx_in='0x00']/@{register}"
        cpuid, enabled = (
            int("".join(etree.fromstring(each).xpath(path)) or "0", 16)
            for each in (self.cpuid, self.enabled)
        )
        return cpuid & enabled, cpuid | enabled

    def boot(self, libvirt):
        """Return a node with this hardware and that libvirt."""
        offer = None
        if self.properties:
            cpuid = etree.fromstring(self.cpuid)
            vendor = etree.tostring(cpuid.find("cpuid[@eax_in='0x00000000']"), encoding="unicode")
            signature = cpuid.find("cpuid[@eax_in='0x00000001']").get("eax")
            data = f"<cpudata arch='x86'>{vendor}<cpuid eax_in='0x1' eax='{signature}'/></cpudata>"
            known = [libvirt.names[name] for name in self.properties if name in libvirt.names]
            offer = libvirt.get("decode", data, known)
        return Host(libvirt.get("decode", self.cpuid), offer, libvirt.compare)


def start_guest(libvirt, host, mode):
    """Return the `<cpu>` of a running guest. libvirt lists there how QEMU's CPU differs from the
    model, and QEMU's models of EPYC have topoext."""
    if mode in ("host-passthrough", "maximum"):
        return f"<cpu mode='{mode}' check='none' migratable='on'/>"
    offer = etree.fromstring(host.offer)
    model = offer.findtext("model")
    offered = libvirt.list_features(host.offer) - {"invtsc"}
    of_model = libvirt.list_features(cpu_of(model))
    enabled = offered
    if mode == "custom":
        enabled = {name for name in of_model & offered if not name.startswith("vmx")}
    if model.startswith(("EPYC", "Dhyana")):
        enabled |= {"topoext"}
    return cpu_of(model, require=sorted(enabled - of_model), disable=sorted(of_model - enabled))
