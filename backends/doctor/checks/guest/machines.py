"""What a guest needs of a node's QEMU: the emulator, KVM, and its machine type."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator
from enum import StrEnum
from functools import partial

from backends.doctor import proof
from backends.doctor.checks.resource.fixes import edit_definition
from backends.doctor.context import CheckContext
from backends.doctor.probes import capabilities, qemu_release
from backends.domain.model import Machine
from backends.domain.values import select, texts
from backends.model.findings import Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import CANNOT_RUN

_EMULATORS = "emulators"
_NEWER_QEMU = Fix(("update QEMU there to the version of the other nodes",))
_OTHER_MACHINE = "use a machine type that every node has: virsh capabilities lists them"


class _Lack(StrEnum):
    """The values are the names of the findings."""

    EMULATOR = "emulator"
    KIND = "virtualisation"
    TYPE = "machine type"


def list_probes(machines: Iterable[Machine]) -> Iterator[Probe]:
    if emulators := sorted({machine.emulator for machine in machines} - {""}):
        script = f'for e in {shlex.join(emulators)}; do [ -x "$e" ] && echo "$e"; done; true'
        yield Probe(_EMULATORS, script, is_quick=True)


def _list_lacks(context: CheckContext, machine: Machine, node: str) -> Iterator[_Lack]:
    emulators = context.output(node, _EMULATORS)
    if machine.emulator and emulators.ok and machine.emulator not in emulators.lines:
        yield _Lack.EMULATOR
    if (root := capabilities(context).get(node)) is None:
        return
    listed = [each for each in select(root, "guest/arch") if each.get("name") == machine.arch]
    if not any(machine.kind in texts(arch, "domain/@type") for arch in listed):
        yield _Lack.KIND
    names = ".//machine/text() | .//machine/@canonical"
    if machine.type and not any(machine.type in texts(arch, names) for arch in listed):
        yield _Lack.TYPE


def judge_target(
    context: CheckContext, vm: str, machine: Machine, home: str, target: str
) -> Finding | None:
    """Report the first thing that the target lacks. The rest follows from it."""
    lacks = proof.find_lacks(home, target, partial(_list_lacks, context, machine))
    if not lacks:
        return None
    why = "the guest can neither be migrated there nor started there"
    if lacks[0] is _Lack.EMULATOR:
        fix = Fix((f"install the same QEMU as on {home}",))
    elif lacks[0] is _Lack.KIND:
        fix = Fix(("virt-host-validate qemu",))
    else:
        ours, theirs = qemu_release(context, home), qemu_release(context, target)
        fix = edit_definition(context.configuration.resources[vm], _OTHER_MACHINE)
        if ours is None or theirs is None or ours == theirs:
            reason = "does not know it"
        elif theirs < ours:
            reason, fix = "is older than the one that runs it now", _NEWER_QEMU
        else:
            reason = "is newer, and no longer supports it"
        why = f"the QEMU there {reason}: the migration fails"
    return Finding(
        Topic.CPU,
        lacks[0].value,
        State.WRONG,
        _describe(lacks[0], machine),
        why,
        target,
        vm,
        (fix,),
        impact=CANNOT_RUN,
        paths=(MigrationPath(target=target),),
    )


def judge_home(context: CheckContext, vm: str, machine: Machine, home: str) -> Finding | None:
    """Report what the guest's own node has lost since the guest started, as by an update."""
    lack = next(_list_lacks(context, machine, home), None)
    root = capabilities(context).get(home)
    # libvirt lists only the machine types of its default emulator.
    is_described = root is not None and machine.emulator in texts(root, ".//emulator/text()")
    if lack is _Lack.EMULATOR or (lack is not None and is_described):
        return proof.report_removal(Topic.CPU, lack.value, _describe(lack, machine), vm, home)
    return None


def _describe(lack: _Lack, machine: Machine) -> str:
    match lack:
        case _Lack.EMULATOR:
            return f"{machine.emulator} is not installed there"
        case _Lack.KIND:
            return f"{machine.kind} guests of {machine.arch} cannot run there"
        case _Lack.TYPE:
            return f"no machine type {machine.type} there"
