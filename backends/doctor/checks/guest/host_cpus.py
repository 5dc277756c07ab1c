"""Compares the CPUs of two nodes, for a guest with host-passthrough or maximum.

libvirt does not preserve the CPU of such a guest: after a migration it has that of the target.
libvirt calls that dangerous unless both hosts are identical (formatdomain, "CPU model and
topology"). Where the guest has booted makes no difference, since each program may look for features
when it starts.

A feature counts if the target's processor lacks it (`capabilities`), and guests would miss it
(`domcapabilities`). KVM hides many features, such as MWAIT, and emulates others, such as x2APIC.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import permutations

from lxml import etree
from msgspec import Struct

from backends.doctor.checks.guest import cpu_comparison
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import capabilities, domain_capabilities
from backends.domain.model import Machine
from backends.model.findings import Probe, ProbeResult
from backends.model.text import some_of


class Cpu(Struct, frozen=True):
    """A node's processor, or what its hypervisor offers of it."""

    vendor: str
    model: str
    features: frozenset[str]
    """Those beyond the model."""
    disabled: frozenset[str] = frozenset()
    """Those of the model that are missing."""
    arch: str = ""
    signature: tuple[str, ...] | None = None
    """Family, model and stepping. libvirt reports them since 6.0, and only of the processor."""

    def __str__(self) -> str:
        return f"{self.vendor} {self.model}".strip()

    def to_xml(self) -> str:
        """Return a `<cpu>`. libvirt takes one with an `<arch>` for a host's, without policies."""
        root = etree.Element("cpu")
        for tag, text in (("arch", self.arch), ("model", self.model), ("vendor", self.vendor)):
            if text:
                etree.SubElement(root, tag).text = text
        for name in sorted(self.features | self.disabled):
            feature = etree.SubElement(root, "feature", name=name)
            if not self.arch:
                feature.set("policy", "disable" if name in self.disabled else "require")
        return etree.tostring(root, encoding="unicode")


def _parse_cpu(element: etree._Element | None) -> Cpu | None:
    if element is None or not element.findtext("model"):
        return None
    policies = {each.get("name", ""): each.get("policy") for each in element.iterfind("feature")}
    disabled = frozenset(name for name, policy in policies.items() if policy == "disable")
    signature = None
    if (numbers := element.find("signature")) is not None:
        signature = tuple(numbers.get(name, "") for name in ("family", "model", "stepping"))
    return Cpu(
        element.findtext("vendor", ""),
        element.findtext("model", ""),
        frozenset(policies) - disabled,
        disabled,
        element.findtext("arch", ""),
        signature,
    )


@cached_per_context
def processors(context: CheckContext) -> Mapping[str, Cpu]:
    """By node, where libvirt has recognized the processor."""
    found = {n: _parse_cpu(root.find("host/cpu")) for n, root in capabilities(context).items()}
    return {node: cpu for node, cpu in found.items() if cpu is not None}


def _read_offer(context: CheckContext, machine: Machine, node: str) -> Cpu | None:
    """Return what the node's hypervisor can give to such a guest. ARM does not tell."""
    root = domain_capabilities(context, machine, node)
    return None if root is None else context.parse_once(_parse_offer, root)


def _parse_offer(root: etree._Element) -> Cpu | None:
    return _parse_cpu(root.find("cpu/mode[@name='host-model']"))


def list_comparisons(
    context: CheckContext, machines: Iterable[Machine], target: str
) -> Iterator[Probe]:
    """Ask a node about the CPU of each node that differs from it."""
    cpus = processors(context)
    if (own := cpus.get(target)) is None:
        return
    sources = [node for node, cpu in cpus.items() if cpu != own and cpu.vendor == own.vendor]
    for machine in machines:
        for cpu in dict.fromkeys(cpus[node] for node in sources):
            yield cpu_comparison.compare_with_host(cpu.to_xml())
        offers = (_read_offer(context, machine, node) for node in sources)
        for offer in dict.fromkeys(filter(None, offers)):
            yield cpu_comparison.compare_with_hypervisor(offer.to_xml(), machine)


def offer_the_same(context: CheckContext, machine: Machine, *nodes: str) -> bool:
    """Return whether these nodes' hypervisors describe one and the same CPU."""
    offers = {_read_offer(context, machine, node) for node in nodes}
    return len(offers) == 1 and None not in offers


def are_alike(context: CheckContext, machine: Machine, *nodes: str) -> bool:
    """Return whether two nodes have the same kind of processor, as far as the guest can tell.

    Its name proves little: each release of libvirt picks the closest one that it knows.
    """
    ours, theirs = (processors(context)[node] for node in nodes)
    if ours.signature and theirs.signature:
        is_same_kind = ours.signature[:2] == theirs.signature[:2]
    else:
        is_same_kind = ours.model == theirs.model
    return is_same_kind and not any(
        describe_danger(context, machine, *way) for way in permutations(nodes)
    )


def describe_danger(
    context: CheckContext, machine: Machine, source: str, target: str
) -> str | None:
    """Say why the CPU of `target` cannot replace that of `source` below a running guest."""
    known = _dangers(context)
    if (machine, source, target) not in known:
        known[machine, source, target] = _compare(context, machine, source, target)
    return known[machine, source, target]


@cached_per_context
def _dangers(_context: CheckContext) -> dict[tuple[Machine, str, str], str | None]:
    """The results so far. Each guest needs those of all pairs of nodes, and most are alike."""
    return {}


def _compare(context: CheckContext, machine: Machine, source: str, target: str) -> str | None:
    ours, theirs = processors(context)[source], processors(context)[target]
    if (ours.arch, ours.vendor) != (theirs.arch, theirs.vendor):
        return "which is from another vendor"
    if ours == theirs:
        return None
    output = context.output(target, cpu_comparison.compare_with_host(ours.to_xml()).name)
    by_processor = _list_lacking(ours, theirs, output)
    if by_processor is None and ours.signature and ours.signature == theirs.signature:
        return None  # A newer libvirt has names for this CPU that the older one lacks.
    by_hypervisor = _list_withheld(context, machine, source, target)
    known = [each for each in (by_processor, by_hypervisor) if each is not None]
    if not known:
        return "and libvirt there has not confirmed that it has every feature that the guest needs"
    missed = frozenset.intersection(*known).difference(machine.disabled_features)
    return f"which lacks {some_of(sorted(missed))}" if missed else None


def _list_withheld(
    context: CheckContext, machine: Machine, source: str, target: str
) -> frozenset[str] | None:
    """Return the features that guests get on `source`, and not on `target`; `None` if unknown."""
    ours, theirs = (_read_offer(context, machine, node) for node in (source, target))
    if ours is None or theirs is None:
        return None
    probe = cpu_comparison.compare_with_hypervisor(ours.to_xml(), machine)
    return _list_lacking(ours, theirs, context.output(target, probe.name))


def _list_lacking(ours: Cpu, theirs: Cpu, comparison: ProbeResult) -> frozenset[str] | None:
    """Return the features of `ours` that `theirs` lacks; `None` if that is not known."""
    if lacking := cpu_comparison.parse_lacking_features(comparison):
        return frozenset(lacking)
    if cpu_comparison.is_confirmed(comparison):
        return frozenset()
    if ours.model != theirs.model or "Unknown CPU feature" in comparison.stderr:
        return None  # A libvirt lists no feature that it does not know.
    return (ours.features - theirs.features) | (theirs.disabled - ours.disabled)
