"""Whether each running guest's CPU, machine type and emulator are available on the other nodes.

`virsh hypervisor-cpu-compare` (libvirt 4.4 and newer) compares what QEMU on the target can provide
with the CPU that the guest has now, not with the one in its configuration.

With host-passthrough or maximum, libvirt does not preserve the guest's CPU: after a migration it
has that of the target. libvirt calls that dangerous unless both hosts are identical (formatdomain,
"CPU model and topology"). So the hosts' CPUs are compared. A target that has every feature of the
source gets a warning, and any other harms the guest. Where the guest has booted makes no
difference, since each program may look for features when it starts.
"""

from __future__ import annotations

import hashlib
import shlex
from collections.abc import Iterator, Mapping
from itertools import filterfalse

from lxml import etree
from msgspec import Struct

from backends.doctor.check import Check, Recheck
from backends.doctor.checks.resource.fixes import edit_definition
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import (
    CAPABILITIES,
    DOMAINS,
    capabilities,
    domain,
    qemu_release,
    unanswered,
)
from backends.domain.model import Machine
from backends.model.failures import cite
from backends.model.findings import (
    Doubt,
    Finding,
    Fix,
    MigrationPath,
    Probe,
    ProbeResult,
    State,
    Topic,
)
from backends.model.impact import (
    CANNOT_RUN,
    MIGRATION_RISKY,
    MIGRATION_UNKNOWN,
    RUN_UNKNOWN,
    Effect,
    Impact,
    Start,
)
from backends.model.text import any_of, some_of

_URI = "qemu:///system"
_MAY_CRASH = "the guest may keep using instructions that the CPU there lacks, and crash"
_HAS_ALL = "which has every feature that the guest needs"
_NOT_IDENTICAL = (
    "a live migration is likely to work, but libvirt warns that the guest may hang or crash "
    "unless both hosts are identical"
)


class _HostCpu(Struct, frozen=True):
    """A node's CPU, as `virsh capabilities` describes it."""

    arch: str
    vendor: str
    model: str
    features: frozenset[str]
    """Only those that the model does not include."""
    signature: tuple[str, ...] | None
    """Family, model and stepping. libvirt reports them since 6.0."""

    def __str__(self) -> str:
        return f"{self.vendor} {self.model}".strip()


def _comparison(machine: Machine) -> Probe | None:
    """Return the probe that compares the CPU; `None` if there is no model to compare."""
    if machine.cpu is None or machine.passthrough:
        return None
    options = (
        "--virttype", machine.kind, "--emulator", machine.emulator,
        "--arch", machine.arch, "--machine", machine.type,
    )  # fmt: skip
    return _compare("hypervisor-cpu-compare", machine.cpu, *options)


def _host_comparison(cpu: _HostCpu) -> Probe:
    """Return the probe that compares a node's CPU with this one. Only libvirt knows which features
    each model includes."""
    root = etree.Element("cpu")
    for tag, text in (("arch", cpu.arch), ("model", cpu.model), ("vendor", cpu.vendor)):
        if text:
            etree.SubElement(root, tag).text = text
    for name in sorted(cpu.features):
        etree.SubElement(root, "feature", name=name)
    return _compare("cpu-compare", etree.tostring(root, encoding="unicode"))


def _compare(command: str, xml: str, *options: str) -> Probe:
    """A text cannot contain its own digest, so that is a safe end for the here-document."""
    words = shlex.join(("virsh", "-q", "-c", _URI, command, "/dev/stdin", "--error", *options))
    digest = hashlib.sha256(f"{words}{xml}".encode()).hexdigest()[:16]
    return Probe(f"cpu {digest}", f"exec {words} <<'{digest}'\n{xml}\n{digest}")


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Check the emulators and CPUs of guests on the other nodes, each kind of guest once."""
    machines = [machine for machine, homes in _homes(context).items() if homes - {node}]
    emulators = sorted({machine.emulator for machine in machines} - {""})
    if emulators:
        script = f'for e in {shlex.join(emulators)}; do [ -x "$e" ] && echo "$e"; done; true'
        yield Probe("emulators", script, is_quick=True)
    yield from filter(None, map(_comparison, machines))
    yield from _host_comparisons(context, node)


def _capability_probes(context: CheckContext, _node: str) -> Iterator[Probe]:
    """Before a move, the hosts' CPUs matter only to a guest that uses them."""
    if any(machine.passthrough for machine in _homes(context)):
        yield CAPABILITIES


def _host_comparisons(context: CheckContext, node: str) -> Iterator[Probe]:
    cpus = _host_cpus(context)
    if node in cpus and any(machine.passthrough for machine in _homes(context)):
        for other in dict.fromkeys(cpus.values()):
            if other.vendor == cpus[node].vendor and other.model != cpus[node].model:
                yield _host_comparison(other)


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
    seen: set[str] = set()
    fits: dict[tuple[Machine, str | None], set[str]] = {}
    for vm, home, machine in _running(context):
        seen.add(vm)
        # The source matters only if the guest has the CPU of its host.
        fit = fits.setdefault((machine, home if machine.passthrough else None), set())
        targets = context.targets(vm)
        for target in filter(context.answered, filterfalse(fit.__contains__, targets)):
            found = [*_judge_target(context, vm, machine, home, target)]
            yield from found
            if not found:
                fit.add(target)
        if machine.passthrough:
            yield from _judge_next_moves(context, vm, machine, home)
        if good := [target for target in targets if target in fit]:
            text = (
                f"its CPU, {machine.type} and {machine.emulator} are available on {', '.join(good)}"
            )
            yield Finding(Topic.CPU, "cpu", State.OK, text, vm=vm)
    for known, _ in context.vms:
        if known.node and known.id not in seen and context.answered(known.node):
            output = context.output(known.node, DOMAINS)
            what = "the CPU of its domain"
            finding = unanswered(Topic.CPU, "cpu", known.node, what, output, RUN_UNKNOWN)
            yield Finding(
                Topic.CPU,
                "cpu",
                State.UNKNOWN,
                finding.seen,
                node=known.node,
                vm=known.id,
                impact=RUN_UNKNOWN,
            )


def _judge_target(
    context: CheckContext, vm: str, machine: Machine, home: str, target: str
) -> Iterator[Finding]:
    emulators = context.output(target, "emulators")
    if machine.emulator and emulators.ok and machine.emulator not in emulators.lines:
        yield Finding(
            Topic.CPU,
            "emulator",
            State.WRONG,
            f"{machine.emulator} is not installed there",
            "the guest can neither be migrated there nor started there",
            target,
            vm,
            (Fix((f"install the same QEMU as on {home}",)),),
            impact=CANNOT_RUN,
            paths=(MigrationPath(target=target),),
        )
        return
    if lacking := [*_judge_machine(context, vm, machine, target)]:
        # libvirt does not compare the CPU for a machine type that is missing there.
        yield from lacking
        return
    if machine.passthrough:
        yield from _judge_passthrough(context, vm, machine, home, target)
    elif (probe := _comparison(machine)) is not None:
        output = context.output(target, probe.name)
        if output.answered and not output.ok and "incompatible" in output.stderr:
            yield Finding(
                Topic.CPU,
                "cpu",
                State.WRONG,
                f"its CPU cannot run there: {cite(_lacking(output))}",
                "a migration fails at the moment the guest resumes there",
                target,
                vm,
                _advise_baseline(context, vm),
                impact=Impact(Effect.SENDING_FAILS, Start.UNKNOWN),
                paths=(MigrationPath(target=target),),
            )
        elif not output.ok:
            yield _unknown(
                unanswered(
                    Topic.CPU, "cpu", target, "whether its CPU can run", output, RUN_UNKNOWN
                ),
                vm,
            )


def _advise_baseline(context: CheckContext, vm: str) -> tuple[Fix, ...]:
    baseline = (
        "virsh hypervisor-cpu-baseline FILE, where FILE holds the output of `virsh "
        "domcapabilities` from every node"
    )
    change = "use the <cpu> that it prints; the guest loses the features that some node lacks"
    return Fix((baseline,)), edit_definition(context.configuration.resources[vm], change)


def _lacking(output: ProbeResult) -> str:
    return output.stderr.strip().splitlines()[-1].removeprefix("error: ").rpartition("CPU: ")[2]


def _unknown(finding: Finding, vm: str) -> Finding:
    return Finding(
        Topic.CPU,
        finding.check,
        State.UNKNOWN,
        finding.seen,
        node=finding.node,
        vm=vm,
        impact=finding.impact,
    )


_NEWER_QEMU = Fix(("update QEMU there to the version of the other nodes",))
_OTHER_MACHINE = "use a machine type that every node has: virsh capabilities lists them"


def _judge_machine(
    context: CheckContext, vm: str, machine: Machine, target: str
) -> Iterator[Finding]:
    root = capabilities(context).get(target)
    if root is None:
        return
    arch = next((a for a in root.iterfind("guest/arch") if a.get("name") == machine.arch), None)
    kinds = [each.get("type") for each in arch.iterfind("domain")] if arch is not None else []
    if machine.kind not in kinds:
        yield Finding(
            Topic.CPU,
            "virtualisation",
            State.WRONG,
            f"{machine.kind} guests of {machine.arch} cannot run there",
            "the guest can neither be migrated there nor started there",
            target,
            vm,
            (Fix(("virt-host-validate qemu",)),),
            impact=CANNOT_RUN,
            paths=(MigrationPath(target=target),),
        )
        return
    listed = list(arch.iterfind(".//machine")) if arch is not None else []
    types = {each.text for each in listed} | {each.get("canonical") for each in listed}
    if machine.type and machine.type not in types:
        home = known.node if (known := context.cluster.vm(vm)) is not None else None
        ours, theirs = qemu_release(context, home or ""), qemu_release(context, target)
        older = ours is not None and theirs is not None and theirs < ours
        newer = ours is not None and theirs is not None and theirs > ours
        why = "is older than the one that runs it now" if older else "does not know it"
        if newer:
            why = "is newer, and no longer supports it"
        resource = context.configuration.resources[vm]
        yield Finding(
            Topic.CPU,
            "machine type",
            State.WRONG,
            f"no machine type {machine.type} there",
            f"the QEMU there {why}: the migration fails",
            target,
            vm,
            (_NEWER_QEMU if older else edit_definition(resource, _OTHER_MACHINE),),
            impact=CANNOT_RUN,
            paths=(MigrationPath(target=target),),
        )


def _judge_passthrough(
    context: CheckContext, vm: str, machine: Machine, home: str, target: str
) -> Iterator[Finding]:
    ours, theirs = _host_cpus(context).get(home), _host_cpus(context).get(target)
    if ours is None or theirs is None:
        seen = "it uses its host's CPU, and the CPU of at least one of the nodes is not known"
        yield Finding(
            Topic.CPU,
            "cpu",
            State.UNKNOWN,
            seen,
            node=target,
            vm=vm,
            doubt=Doubt.CANNOT_JUDGE,
            impact=MIGRATION_UNKNOWN,
        )
        return
    if _are_alike(ours, theirs):
        return
    if danger := _describe_danger(context, machine, home, target):
        state, impact, why = State.WRONG, Impact(Effect.HARMS), _MAY_CRASH
    else:
        state, impact, why = State.WARNING, MIGRATION_RISKY, _NOT_IDENTICAL
        if _describe_danger(context, machine, target, home):
            why += f". Afterwards it may use the new features, so it cannot return to {home} live"
    yield Finding(
        Topic.CPU,
        "cpu",
        state,
        f"it uses its host's CPU ({ours}); that node has {theirs}, {danger or _HAS_ALL}",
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
    cpus = _host_cpus(context)
    hosts = [node for node in context.hosts(vm) if node in cpus]
    others = [node for node in hosts if home in cpus and not _are_alike(cpus[home], cpus[node])]
    if not others:
        return
    safe_now = [node for node in hosts if not _describe_danger(context, machine, home, node)]
    for source in others:
        if unsafe := [n for n in safe_now if _describe_danger(context, machine, source, n)]:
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


def _are_alike(ours: _HostCpu, theirs: _HostCpu) -> bool:
    """A libvirt that is older than a CPU gives it the name of an earlier one, so family and model
    have to match too."""
    if ours.signature and theirs.signature and ours.signature[:2] != theirs.signature[:2]:
        return False
    return (str(ours), ours.features) == (str(theirs), theirs.features)


def _describe_danger(
    context: CheckContext, machine: Machine, source: str, target: str
) -> str | None:
    """Say why the CPU of `target` cannot replace that of `source` below a running guest."""
    ours, theirs = _host_cpus(context)[source], _host_cpus(context)[target]
    if (ours.arch, ours.vendor) != (theirs.arch, theirs.vendor):
        return "which is from another vendor"
    lacking = ours.features - theirs.features
    if ours.model != theirs.model:
        output = context.output(target, _host_comparison(ours).name)
        if output.ok:
            return None
        _, has_list, names = output.said.partition("does not provide required features: ")
        if not has_list:
            if ours.signature is not None and ours.signature == theirs.signature:
                return None  # A newer libvirt has a name for this CPU that the older one lacks.
            return (
                "and libvirt there has not confirmed that it has every feature that the guest needs"
            )
        lacking = frozenset(names.split(", "))
    used = sorted(lacking.difference(machine.disabled_features))
    return f"which lacks {some_of(used)}" if used else None


@cached_per_context
def _host_cpus(context: CheckContext) -> Mapping[str, _HostCpu]:
    """By node, where libvirt has recognized the CPU."""
    found = {}
    for node, root in capabilities(context).items():
        cpu = root.find("host/cpu")
        if cpu is None or not cpu.findtext("model"):
            continue
        signature = None
        if (numbers := cpu.find("signature")) is not None:
            signature = tuple(numbers.get(name, "") for name in ("family", "model", "stepping"))
        found[node] = _HostCpu(
            cpu.findtext("arch", ""),
            cpu.findtext("vendor", ""),
            cpu.findtext("model", ""),
            frozenset(each.get("name", "") for each in cpu.iterfind("feature")),
            signature,
        )
    return found


def _judge_harm(context: CheckContext) -> Iterator[Finding]:
    """Find the harmful migrations again, since no failure would reveal one that a plan has missed:
    the guest may have come to its node, or booted there, since."""
    for vm, home, machine in _running(context):
        for target in context.targets(vm) if machine.passthrough else ():
            found = _judge_passthrough(context, vm, machine, home, target)
            yield from (each for each in found if each.hinders)


CHECK = Check(
    Topic.CPU,
    "cpu",
    judge,
    further_probes=further_probes,
    last_probes=_host_comparisons,
    before_move=Recheck((), _judge_harm, further_probes=_capability_probes),
)
