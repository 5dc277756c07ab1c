"""Asks a node's libvirt whether it provides a CPU. Only libvirt knows the features of a model."""

from __future__ import annotations

import hashlib
import shlex
from functools import lru_cache

from lxml import etree

from backends.doctor.context import CheckContext
from backends.domain.model import Machine
from backends.domain.parser import parse_document
from backends.domain.values import select
from backends.model.commands.guest_commands import VIRSH
from backends.model.findings import Probe, ProbeResult

NESTED = "vmx-"
"""libvirt 9.10 has added these features to its models. A migration neither sends nor compares those
of the model, so that an older libvirt can receive the guest."""


@lru_cache(maxsize=256)
def compare_guest(machine: Machine) -> Probe | None:
    """Return the probe that compares a guest's CPU; `None` if there is no model to compare."""
    if machine.cpu is None or machine.passthrough:
        return None
    cpu = parse_document(machine.cpu)
    for unsent in select(cpu, f"feature[@policy='disable'][starts-with(@name, '{NESTED}')]"):
        cpu.remove(unsent)
    return compare_with_hypervisor(etree.tostring(cpu, encoding="unicode"), machine)


def compare_with_host(cpu: str) -> Probe:
    """Return the probe that compares a `<cpu>` with the node's processor."""
    return _compare("cpu-compare", cpu)


def compare_with_hypervisor(cpu: str, machine: Machine) -> Probe:
    """Return the probe that compares a `<cpu>` with what KVM and QEMU can give to such a guest."""
    options = (
        "--virttype", machine.kind, "--emulator", machine.emulator,
        "--arch", machine.arch, "--machine", machine.type,
    )  # fmt: skip
    return _compare("hypervisor-cpu-compare", cpu, *options)


def _compare(command: str, xml: str, *options: str) -> Probe:
    """A text cannot contain its own digest, so that is a safe end for the here-document."""
    words = shlex.join((*VIRSH, command, "/dev/stdin", "--error", *options))
    digest = hashlib.sha256(f"{words}{xml}".encode()).hexdigest()[:16]
    return Probe(f"cpu {digest}", f"exec {words} <<'{digest}'\n{xml}\n{digest}")


def parse_lacking_features(output: ProbeResult) -> list[str]:
    """Return the features that libvirt has named as missing."""
    _, has_list, names = output.said.partition("does not provide required features: ")
    return names.split(", ") if has_list else []


def list_lacking(context: CheckContext, machine: Machine, node: str) -> list[str]:
    """Return the features of a guest that libvirt on a node has named as missing."""
    probe = compare_guest(machine)
    return parse_lacking_features(context.output(node, probe.name)) if probe else []


def parse_refusal(output: ProbeResult) -> str | None:
    """Return why libvirt has called the CPU incompatible; `None` if it has not."""
    if output.ok or "incompatible" not in output.stderr:
        return None
    return output.stderr.strip().splitlines()[-1].removeprefix("error: ").rpartition("CPU: ")[2]


def is_confirmed(output: ProbeResult) -> bool:
    """Return whether libvirt has said that the node provides every feature."""
    return output.ok and ("superset" in output.stdout or "identical" in output.stdout)
