"""Whether libvirt and QEMU on the other nodes support what each running guest uses.

That depends on the packages of a node: SPICE, QXL, USB redirection and swtpm are all optional.
Sources: `virsh domcapabilities`, `capabilities` and `nwfilter-list`; `virSecurityManagerCheckModel`
of libvirt.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import partial

from lxml import etree

from backends.doctor import proof
from backends.doctor.check import Check
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import (
    capabilities,
    domain,
    domain_capabilities,
    domain_capabilities_probe,
    qemu_release,
    unanswered,
)
from backends.doctor.uris import driver_of
from backends.domain.model import Capability, Domain, Features
from backends.domain.values import select, text, texts
from backends.model.commands.guest_commands import VIRSH
from backends.model.findings import Code, Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import CANNOT_RUN, HARMLESS, MIGRATION_FAILS, RUN_UNKNOWN, Impact
from backends.model.replace import replace
from backends.model.text import any_of
from backends.pacemaker.xml import number

_CHECK = "hypervisor"
FILTERS = Probe.of("network filters", *VIRSH, "nwfilter-list")
_FILTER = re.compile(r"^ *[0-9a-f-]{36} +(.*?) *$", re.MULTILINE)
_NOT_OFFERED = re.compile("unknown command|not supported by the connection driver")
_USUAL_VCPUS = 64
"""Up to this number, the limit of the target is not worth a probe."""
_TSC_TOLERANCE = 250e-6
"""KVM accepts this relative difference even if the CPU cannot scale its TSC."""


@cached_per_context
def _guests(context: CheckContext) -> list[tuple[str, str, Domain]]:
    """Return the VMs that use anything optional, each with its node and its guest."""
    return [
        (vm.id, vm.node, guest)
        for vm, _ in context.vms
        if vm.node is not None and (guest := domain(context, vm.id)) is not None
        if guest.features != Features() or guest.vcpus > _USUAL_VCPUS
    ]


def _capabilities_probe(guest: Domain) -> Probe | None:
    if not guest.features.capabilities and guest.vcpus <= _USUAL_VCPUS:
        return None
    return domain_capabilities_probe(guest.machine)


@cached_per_context
def _probes(context: CheckContext) -> dict[Probe, set[str]]:
    """Return the nodes for each probe. Guests of one machine type share theirs."""
    found: dict[Probe, set[str]] = {}
    for vm, _, guest in _guests(context):
        filters = FILTERS if guest.features.network_filters else None
        for probe in filter(None, (_capabilities_probe(guest), filters)):
            found.setdefault(probe, set()).update(context.hosts(vm))
    return found


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    return (probe for probe, nodes in _probes(context).items() if node in nodes)


def judge(context: CheckContext) -> Iterator[Finding]:
    yield from (_report_xen(vm.id) for vm, resource in context.vms if driver_of(resource) == "xen")
    known: dict[object, tuple[Finding, ...]] = {}  # most guests are alike
    for vm, home, guest in _guests(context):
        for target in filter(context.answered, context.targets(vm)):
            key = guest.machine, guest.features, guest.vcpus, home, target
            if key not in known:
                known[key] = (
                    *_judge_capabilities(context, guest, home, target),
                    *_judge_filters(context, guest.features, home, target),
                    *_judge_host(context, guest.features, home, target),
                )
            for each in known[key]:
                yield replace(each, node=target, vm=vm, paths=(MigrationPath(target=target),))


def _report_xen(vm: str) -> Finding:
    seen = "it is a Xen guest, and the checks of CPUs and devices are made for QEMU"
    why = "they may miss what prevents its migration"
    return Finding(Topic.DEVICES, _CHECK, State.WARNING, seen, why, vm=vm, impact=HARMLESS)


def _judge_capabilities(
    context: CheckContext, guest: Domain, home: str, target: str
) -> Iterator[Finding]:
    if (probe := _capabilities_probe(guest)) is None:
        return
    outputs = [context.output(node, probe.name) for node in (home, target)]
    there = domain_capabilities(context, guest.machine, target)
    if there is None:
        is_same = qemu_release(context, home) == qemu_release(context, target) is not None
        if is_same and all(_NOT_OFFERED.search(each.stderr) for each in outputs):
            seen = f"this libvirt has no domcapabilities; QEMU has the same release as on {home}"
            yield Finding(Topic.DEVICES, _CHECK, State.NOT_USED, seen)
        else:
            what = "what its hypervisor supports"
            yield unanswered(Topic.DEVICES, _CHECK, target, what, outputs[1], RUN_UNKNOWN)
        return
    if missing := proof.find_lacks(home, target, partial(_list_unsupported, context, guest)):
        seen = f"the hypervisor there does not support {any_of(each.label for each in missing)}"
        swtpm = " and swtpm" if any(each.element == "devices/tpm" for each in missing) else ""
        yield _wrong(seen, f"install the same packages of QEMU{swtpm} as on {home}")
    if proof.is_lacking(home, target, partial(_has_too_many_vcpus, context, guest)):
        limit = text(there, "vcpu/@max")
        seen = f"it has {guest.vcpus} vCPUs, and the hypervisor there allows {limit}"
        yield _wrong(seen, f"evacuate it, install the same kernel and QEMU as on {home}, reboot")


def _list_unsupported(context: CheckContext, guest: Domain, node: str) -> list[Capability]:
    if (offered := domain_capabilities(context, guest.machine, node)) is None:
        return []
    return [each for each in guest.features.capabilities if _lacks(offered, each)]


def _has_too_many_vcpus(context: CheckContext, guest: Domain, node: str) -> bool:
    offered = domain_capabilities(context, guest.machine, node)
    return offered is not None and guest.vcpus > (number(text(offered, "vcpu/@max")) or guest.vcpus)


def _lacks(offered: etree._Element, wanted: Capability) -> bool:
    """Return whether libvirt denies it. Older releases say nothing about some kinds of devices."""
    if text(offered, f"{wanted.element}/@supported") == "no":
        return True
    enums = select(offered, f"{wanted.element}/enum[@name='{wanted.enum}']")
    return bool(enums) and wanted.value not in texts(enums[0], "value/text()")


def _judge_filters(
    context: CheckContext, features: Features, home: str, target: str
) -> Iterator[Finding]:
    output = context.output(target, FILTERS.name)
    if features.network_filters and not output.ok:
        yield unanswered(Topic.DEVICES, _CHECK, target, "its network filters", output, RUN_UNKNOWN)
        return
    for name in proof.find_lacks(home, target, partial(_list_undefined, context, features)):
        fix = f"copy it from {home} with virsh nwfilter-dumpxml and virsh nwfilter-define"
        yield _wrong(f"the network filter {name} is not defined there", fix)


def _list_undefined(context: CheckContext, features: Features, node: str) -> list[str]:
    output = context.output(node, FILTERS.name)
    defined = _FILTER.findall(output.stdout)
    return [name for name in features.network_filters if output.ok and name not in defined]


def _judge_host(
    context: CheckContext, features: Features, home: str, target: str
) -> Iterator[Finding]:
    hosts = capabilities(context)
    if home not in hosts or target not in hosts:
        return  # the check of the daemon reports that

    def list_unused_models(node: str) -> list[str]:
        used = texts(hosts[node], "host/secmodel/model/text()")
        return [model for model in features.security_models if model not in used]

    def has_other_tsc(node: str) -> bool:
        fixed_hz = _read_fixed_tsc_hz(hosts[node])
        if not features.tsc_hz or not fixed_hz:
            return False
        return abs(features.tsc_hz / fixed_hz - 1) > _TSC_TOLERANCE

    for model in proof.find_lacks(home, target, list_unused_models):
        seen = f"it is confined by {model}, which libvirt does not use there"
        fix = f"evacuate it, enable {model} as on {home}, and check security_driver in qemu.conf"
        yield _wrong(seen, fix, MIGRATION_FAILS)
    if proof.is_lacking(home, target, has_other_tsc):
        fixed_hz = _read_fixed_tsc_hz(hosts[target])
        seen = f"its TSC runs at {features.tsc_hz} Hz, and the CPU there only at {fixed_hz} Hz"
        fix = "remove the frequency of <timer name='tsc'>, and invtsc with it"
        yield _wrong(seen, f"{fix}, in the VM's config file on every node; then restart the VM")


def _read_fixed_tsc_hz(host: etree._Element) -> int | None:
    """Return the frequency of a node's TSC, if its CPU cannot scale that for a guest."""
    return number(text(host, "host/cpu/counter[@name='tsc'][@scaling='no']/@frequency"))


def _wrong(seen: str, fix: str, impact: Impact = CANNOT_RUN) -> Finding:
    why = "libvirt refuses to migrate the guest there"
    return Finding(
        Topic.DEVICES,
        _CHECK,
        State.WRONG,
        seen,
        f"{why}, or to start it" if impact == CANNOT_RUN else why,
        fixes=(Fix((fix,)),),
        impact=impact,
        code=Code.DEVICE_MISSING,
    )


CHECK = Check(Topic.DEVICES, _CHECK, judge, further_probes=further_probes)
