"""Whether each running guest's CPU, machine type and emulator are available on the other nodes.

A migration sends the CPU that the guest has now, not the one in its configuration, and the target
checks that its QEMU has enabled every feature. `virsh hypervisor-cpu-compare` predicts that, except
for features that QEMU enables only for some models, such as topoext. It misses those on the guest's
own node too. `dumpxml --migratable` is no substitute: a newer libvirt leaves host-model unexpanded.

With host-passthrough or maximum, the nodes' CPUs are compared instead. A target that has every
feature of the source gets a warning, and any other harms the guest.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from itertools import filterfalse

from backends.doctor import proof
from backends.doctor.check import Check, Recheck
from backends.doctor.checks.guest import amd_features, cpu_comparison, host_cpus, machines
from backends.doctor.checks.resource.fixes import edit_definition
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import (
    CAPABILITIES,
    DOMAINS,
    domain,
    domain_capabilities_probe,
    unanswered,
)
from backends.domain.model import Machine
from backends.domain.parser import parse_document
from backends.domain.values import select
from backends.model.failures import cite
from backends.model.findings import Doubt, Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import (
    MIGRATION_RISKY,
    MIGRATION_UNKNOWN,
    RUN_UNKNOWN,
    Effect,
    Impact,
    Start,
)
from backends.model.replace import replace
from backends.model.text import any_of, some_of

_MAY_CRASH = "the guest may keep using instructions that the CPU there lacks, and crash"
_HAS_ALL = "which has every feature that the guest needs"
_NOT_IDENTICAL = (
    "a live migration is likely to work, but libvirt warns that the guest may hang or crash "
    "unless both hosts are identical"
)


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Check the emulators and CPUs of guests on the other nodes, each kind of guest once."""
    yield from machines.list_probes(_homes(context))
    for machine, homes in _homes(context).items():
        if machine.passthrough:
            yield domain_capabilities_probe(machine)
        elif homes - {node} and (probe := cpu_comparison.compare_guest(machine)):
            yield probe


def _host_probes(context: CheckContext, _node: str) -> Iterator[Probe]:
    """Before a move, the hosts' CPUs matter only to a guest that uses them."""
    for machine in _homes(context):
        if machine.passthrough:
            yield from (CAPABILITIES, domain_capabilities_probe(machine))


def last_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Compare the nodes that differ. If a node has refused a CPU, ask the guest's own node too."""
    kinds = _homes(context)
    yield from host_cpus.list_comparisons(context, (m for m in kinds if m.passthrough), node)
    for machine, homes in kinds.items():
        lacking = (cpu_comparison.list_lacking(context, machine, each) for each in context.nodes)
        if any(map(amd_features.HIDDEN.intersection, lacking)):
            yield amd_features.probe(machine)
        if node in homes and (probe := cpu_comparison.compare_guest(machine)):
            outputs = (context.output(other, probe.name) for other in context.nodes)
            if any(map(cpu_comparison.parse_refusal, outputs)):
                yield probe


@cached_per_context
def _homes(context: CheckContext) -> Mapping[Machine, set[str]]:
    """The nodes on which each kind of guest runs. There are few kinds, however many VMs
    there are."""
    found: dict[Machine, set[str]] = {}
    for _, home, machine in _running(context):
        found.setdefault(machine, set()).add(home)
    return found


@cached_per_context
def _running(context: CheckContext) -> tuple[tuple[str, str, Machine], ...]:
    """The VMs whose domain libvirt described, each with its node and its needs."""
    return tuple(
        (vm.id, vm.node, guest.machine)
        for vm, _ in context.vms
        if (guest := domain(context, vm.id)) is not None and vm.node is not None
    )


def judge(context: CheckContext) -> Iterator[Finding]:
    fits: dict[tuple[Machine, str], set[str]] = {}  # most guests are alike
    removals: dict[tuple[Machine, str], Finding | None] = {}
    for vm, home, machine in _running(context):
        fit = fits.setdefault((machine, home), set())
        targets = context.targets(vm)
        for target in filter(context.answered, filterfalse(fit.__contains__, targets)):
            if finding := _judge_target(context, vm, machine, home, target):
                yield finding
            else:
                fit.add(target)
        if machine.passthrough:
            yield from _judge_next_moves(context, vm, machine, home)
        if (machine, home) not in removals:
            removals[machine, home] = machines.judge_home(context, vm, machine, home)
        if removal := removals[machine, home]:
            yield replace(removal, vm=vm)
        elif good := [target for target in targets if target in fit]:
            text = (
                f"its CPU, {machine.type} and {machine.emulator} are available on {', '.join(good)}"
            )
            yield Finding(Topic.CPU, "cpu", State.OK, text, vm=vm)
    for known, _ in context.vms:
        if known.node and domain(context, known.id) is None and context.answered(known.node):
            output = context.output(known.node, DOMAINS)
            what = "the CPU of its domain"
            seen = unanswered(Topic.CPU, "cpu", known.node, what, output, RUN_UNKNOWN).seen
            yield _report_unknown(seen, known.id, known.node)


def _judge_target(
    context: CheckContext, vm: str, machine: Machine, home: str, target: str
) -> Finding | None:
    if finding := machines.judge_target(context, vm, machine, home, target):
        return finding  # libvirt does not compare the CPU for a machine type that is missing there.
    if machine.passthrough:
        return _judge_passthrough(context, vm, machine, home, target)
    if (probe := cpu_comparison.compare_guest(machine)) is None:
        return None
    output = context.output(target, probe.name)
    if output.ok:
        return None
    if cpu_comparison.parse_refusal(output) is None:
        cpus = host_cpus.processors(context)
        is_identical = home in cpus and cpus[home] == cpus.get(target)
        if is_identical and "not supported for arch" in output.stderr:
            return None  # libvirt compares the CPUs of x86 and s390 only.
        what = "whether its CPU can run"
        seen = unanswered(Topic.CPU, "cpu", target, what, output, RUN_UNKNOWN).seen
        return _report_unknown(seen, vm, target)
    faults = proof.find_lacks(home, target, partial(_list_faults, context, machine, probe, home))
    if not faults:
        return None
    is_in_doubt = amd_features.are_hidden(context, machine, home, target) is None
    if is_in_doubt and amd_features.HIDDEN.issuperset(faults):
        seen = f"it is not known whether {machine.emulator} there gives it {amd_features.REGISTER}"
        return _report_unknown(seen, vm, target)
    has_list = bool(cpu_comparison.parse_lacking_features(output))
    reason = f"that node lacks {some_of(faults)}" if has_list else cite(faults[0])
    return Finding(
        Topic.CPU,
        "cpu",
        State.WRONG,
        f"its CPU cannot run there: {reason}",
        "a migration fails at the moment the guest resumes there",
        target,
        vm,
        _advise_baseline(context, vm),
        impact=Impact(Effect.SENDING_FAILS, Start.UNKNOWN),
        paths=(MigrationPath(target=target),),
    )


def _list_faults(
    context: CheckContext, machine: Machine, probe: Probe, home: str, node: str
) -> list[str]:
    """Return the guest's features that a node lacks, or else libvirt's reason to refuse the CPU."""
    output = context.output(node, probe.name)
    if lacking := cpu_comparison.parse_lacking_features(output):
        if amd_features.are_hidden(context, machine, home, node):
            lacking = [name for name in lacking if name not in amd_features.HIDDEN]
        named = {each.get("name") for each in select(parse_document(machine.cpu or ""), "feature")}
        sent = named.difference(machine.disabled_features)
        nested = cpu_comparison.NESTED
        return [name for name in lacking if name in sent or not name.startswith(nested)]
    refusal = cpu_comparison.parse_refusal(output)
    return [refusal] if refusal else []


def _advise_baseline(context: CheckContext, vm: str) -> tuple[Fix, ...]:
    baseline = (
        "virsh hypervisor-cpu-baseline --migratable FILE, where FILE holds the output of `virsh "
        "domcapabilities` from every node"
    )
    change = "use the <cpu> that it prints; the guest loses the features that some node lacks"
    return Fix((baseline,)), edit_definition(context.configuration.resources[vm], change)


def _report_unknown(seen: str, vm: str, node: str) -> Finding:
    return Finding(Topic.CPU, "cpu", State.UNKNOWN, seen, node=node, vm=vm, impact=RUN_UNKNOWN)


def _judge_passthrough(
    context: CheckContext, vm: str, machine: Machine, home: str, target: str
) -> Finding | None:
    cpus = host_cpus.processors(context)
    if home not in cpus or target not in cpus:
        if host_cpus.offer_the_same(context, machine, home, target):
            return None  # On s390, only the hypervisor names a model.
        seen = "it uses its host's CPU, and the CPU of at least one of the nodes is not known"
        unknown = _report_unknown(seen, vm, target)
        return replace(unknown, doubt=Doubt.CANNOT_JUDGE, impact=MIGRATION_UNKNOWN)
    if host_cpus.are_alike(context, machine, home, target):
        return None
    if danger := host_cpus.describe_danger(context, machine, home, target):
        state, impact, why = State.WRONG, Impact(Effect.HARMS), _MAY_CRASH
    else:
        state, impact, why = State.WARNING, MIGRATION_RISKY, _NOT_IDENTICAL
        if host_cpus.describe_danger(context, machine, target, home):
            why += f". Afterwards it may use the new features, so it cannot return to {home} live"
    return Finding(
        Topic.CPU,
        "cpu",
        state,
        f"it uses its host's CPU ({cpus[home]}); that node has {cpus[target]}, "
        f"{danger or _HAS_ALL}",
        why,
        target,
        vm,
        _advise_baseline(context, vm),
        impact=impact,
        paths=(MigrationPath(target=target),),
    )


def _judge_next_moves(
    context: CheckContext, vm: str, machine: Machine, home: str
) -> Iterator[Finding]:
    """Find the migrations that become harmful once the guest has another node's CPU, so that a plan
    foresees them, such as the return in a rolling reboot."""
    cpus = host_cpus.processors(context)
    if home not in cpus:
        return
    hosts = [node for node in context.hosts(vm) if node in cpus]
    others = [node for node in hosts if not host_cpus.are_alike(context, machine, home, node)]
    if not others:
        return
    is_harmful = partial(host_cpus.describe_danger, context, machine)
    safe_now = [node for node in hosts if not is_harmful(home, node)]
    for source in others:
        if unsafe := [node for node in safe_now if is_harmful(source, node)]:
            yield Finding(
                Topic.CPU,
                "cpu",
                State.WARNING,
                f"once it runs on {source}, it uses that node's CPU ({cpus[source]}), and cannot "
                f"safely migrate to {any_of(unsafe)}",
                "its programs may begin to use features of that CPU, and crash without them",
                vm=vm,
                fixes=_advise_baseline(context, vm),
                impact=Impact(Effect.HARMS),
                paths=tuple(MigrationPath(source, node) for node in unsafe),
            )


def _judge_harm(context: CheckContext) -> Iterator[Finding]:
    """Find the harmful migrations again, since no failure would reveal one that a plan has missed:
    the guest may have come to its node, or booted there, since."""
    for vm, home, machine in _running(context):
        for target in context.targets(vm) if machine.passthrough else ():
            finding = _judge_passthrough(context, vm, machine, home, target)
            if finding is not None and finding.hinders:
                yield finding


CHECK = Check(
    Topic.CPU,
    "cpu",
    judge,
    further_probes=further_probes,
    last_probes=last_probes,
    before_move=Recheck((), _judge_harm, further_probes=_host_probes),
)
