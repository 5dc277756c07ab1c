"""Whether each running guest's CPU, machine type and emulator are available on the other nodes.

`virsh hypervisor-cpu-compare` (libvirt 4.4 and newer) compares what QEMU on the target can provide
with the CPU that the guest has now, not with the one in its configuration.
"""

from __future__ import annotations

import hashlib
import shlex
from collections.abc import Iterator, Mapping
from itertools import filterfalse

from backends.doctor.check import Check
from backends.doctor.checks.resource.fixes import edit_definition
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import DOMAINS, capabilities, domain, qemu_release, unanswered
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

_URI = "qemu:///system"


def _comparison(machine: Machine) -> Probe | None:
    """Return the probe that compares the CPU; `None` if there is no model to compare.

    A text cannot contain its own digest, so that is a safe end for the here-document.
    """
    if machine.cpu is None or machine.passthrough:
        return None
    digest = hashlib.sha256(repr(machine).encode()).hexdigest()[:16]
    words = (
        "virsh", "-q", "-c", _URI, "hypervisor-cpu-compare", "/dev/stdin", "--error",
        "--virttype", machine.kind, "--emulator", machine.emulator,
        "--arch", machine.arch, "--machine", machine.type,
    )  # fmt: skip
    script = f"exec {shlex.join(words)} <<'{digest}'\n{machine.cpu}\n{digest}"
    return Probe(f"cpu {digest}", script)


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Check the emulators and CPUs of guests on the other nodes, each kind of guest once."""
    machines = [machine for machine, homes in _homes(context).items() if homes - {node}]
    emulators = sorted({machine.emulator for machine in machines} - {""})
    if emulators:
        script = f'for e in {shlex.join(emulators)}; do [ -x "$e" ] && echo "$e"; done; true'
        yield Probe("emulators", script, is_quick=True)
    yield from filter(None, map(_comparison, machines))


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
        yield from _judge_passthrough(context, vm, home, target)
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


def _judge_passthrough(context: CheckContext, vm: str, home: str, target: str) -> Iterator[Finding]:
    ours, theirs = _host_cpu(context, home), _host_cpu(context, target)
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
    elif ours != theirs:
        # Two releases of libvirt may name the same CPU differently, and its list of features
        # depends on the name.
        same = _silicon(context, home) == _silicon(context, target) is not None
        renamed = same and ours[0] != theirs[0]
        lacking = [] if renamed else sorted(ours[1] - theirs[1])
        wrong = not renamed and (bool(lacking) or ours[0] != theirs[0])
        less = f", which lacks {', '.join(lacking)}" if lacking else ""
        yield Finding(
            Topic.CPU,
            "cpu",
            State.WRONG if wrong else State.WARNING,
            f"it uses its host's CPU ({ours[0]}); that node has {theirs[0]}{less}",
            "the guest may keep using instructions that the CPU there lacks, and crash",
            target,
            vm,
            _advise_baseline(context, vm),
            impact=Impact(Effect.HARMS) if wrong else MIGRATION_RISKY,
            paths=(MigrationPath(target=target),),
        )


def _silicon(context: CheckContext, node: str) -> tuple[str, ...] | None:
    """Vendor, family, model and stepping. libvirt reports them since 6.0."""
    root = capabilities(context).get(node)
    found = root.find("host/cpu/signature") if root is not None else None
    if root is None or found is None:
        return None
    numbers = (found.get(name, "") for name in ("family", "model", "stepping"))
    return (root.findtext("host/cpu/vendor", ""), *numbers)


def _host_cpu(context: CheckContext, node: str) -> tuple[str, frozenset[str]] | None:
    """Vendor and model, and the features that this model does not include."""
    root = capabilities(context).get(node)
    cpu = root.find("host/cpu") if root is not None else None
    if cpu is None:
        return None
    name = f"{cpu.findtext('vendor', '')} {cpu.findtext('model', '')}".strip()
    return name, frozenset(each.get("name", "") for each in cpu.iterfind("feature"))


CHECK = Check(Topic.CPU, "cpu", judge, further_probes=further_probes)
