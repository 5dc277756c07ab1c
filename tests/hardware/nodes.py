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
from backends.model.replace import replace
from support.doctor.cpu_nodes import KEEPING_QEMU, QEMU, Host, cpu_of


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

    @cached_property
    def qemu_features(self):
        """The features that the release's QEMU knows, by libvirt's names."""
        return {self.names.get(name) for name in self.get("list_qemu_features")}

    @cached_property
    def qemu_strings(self):
        return self.get("read_qemu_strings")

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

    def boot_with_qemu(self, libvirt, register):
        """Return a node that also has the QEMU of that release. It offers only the features that it
        knows, and may hide those of `register` on AMD."""
        known = libvirt.qemu_features
        is_amd = "<vendor>AMD<" in libvirt.get("decode", self.cpuid)
        if is_amd and "x-arch-cap-always-on" in libvirt.qemu_strings:
            known = known - register
        offered = tuple(name for name in self.properties if libvirt.names.get(name) in known)
        host = replace(self, properties=offered).boot(libvirt)
        return replace(host, binary=libvirt.qemu_strings)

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


@dataclass(frozen=True)
class Hypervisor:
    """An x86 host of `domaincapsdata`, with one release of QEMU."""

    version: tuple[int, ...]
    brand: str
    """That of its processor. libvirt's maintainers have recorded on several machines."""
    path: Path

    @classmethod
    def read_all(cls, folder):
        for path in folder.glob("domaincapsdata/qemu_*-q35.x86_64*.xml"):
            if not (name := re.fullmatch(r"qemu_([\d.]+)-q35\.x86_64(\+\w+)?", path.stem)):
                continue
            if etree.parse(path).find("cpu/mode[@name='host-model']/model") is None:
                continue
            (answers,) = folder.glob(
                f"qemucapabilitiesdata/caps_{name[1]}?x86_64{name[2] or ''}.xml"
            )
            brand = etree.parse(answers).xpath("hostCPU[@type='kvm']/*[@name='model-id']/@value")
            if brand:
                yield cls(tuple(map(int, name[1].split("."))), brand[0].strip(), path)

    def __str__(self):
        return f"{self.brand} {'.'.join(map(str, self.version[:2]))}"

    def boot(self, libvirt):
        """Return a node with a maintained QEMU of that release."""
        model = read_host_model(self.path)
        names = (
            f"<model>{model.findtext('model')}</model><vendor>{model.findtext('vendor')}</vendor>"
        )
        offer = etree.tostring(model, encoding="unicode", with_tail=False)
        binary = KEEPING_QEMU if self.version >= (10, 1) else QEMU
        return Host(f"<cpu><arch>x86_64</arch>{names}</cpu>", offer, libvirt.compare, binary=binary)


def read_host_model(path):
    """Return the host-model of domain capabilities, as a `<cpu>`."""
    model = etree.parse(path).find("cpu/mode[@name='host-model']")
    model.tag = "cpu"
    model.attrib.clear()
    return model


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
