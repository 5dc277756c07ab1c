"""Whether libvirt would delete the state of an emulated TPM.

Without `persistent_state='yes'`, libvirt deletes it when the domain is undefined, and when a
transient domain stops. VirtualDomain undefines a domain before each start, and both its starts and
its migrations create transient domains. Its undefine fails if the domain has UEFI variables.

Sources: `qemuTPMEmulatorCleanupHost` of libvirt; `verify_undefined` of VirtualDomain.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from msgspec import Struct

from backends.doctor import probes
from backends.doctor.check import Check
from backends.doctor.checks.guest import stored
from backends.doctor.context import CheckContext
from backends.doctor.resources import Resource
from backends.domain.model import Domain
from backends.model.cluster import VM
from backends.model.commands.guest_commands import VIRSH
from backends.model.findings import Finding, Fix, MigrationPath, State, Topic
from backends.model.impact import Effect, Impact, Now, Start, Stop
from backends.model.loss import Loss, LossKind
from backends.model.text import all_of
from backends.pacemaker.agents import ALTEEVE_SERVER

ATTRIBUTE = "persistent_state='yes'"
LOST = Loss(LossKind.TPM)
_CHECK = "TPM"
_SINCE = (7, 0)
_WHY = "libvirt deletes the TPM {}, and disks that it unlocks then need their recovery keys"


def is_volatile(domain: Domain | None) -> bool:
    """Return whether the domain has a TPM without `ATTRIBUTE`."""
    return domain is not None and domain.tpm is not None and not domain.tpm.persistent


def is_too_old(context: CheckContext, node: str | None) -> bool:
    """Return whether the node's libvirt is known to ignore `ATTRIBUTE`."""
    return (probes.libvirt_release(context, node or "") or _SINCE) < _SINCE


def judge(context: CheckContext) -> Iterator[Finding]:
    """Report each VM whose TPM state libvirt would delete."""
    for vm, resource in context.vms:
        if vm.id == context.new_vm:
            yield from _judge_new(context, vm)
        elif resource.agent != ALTEEVE_SERVER:
            yield from _judge_vm(context, vm, resource)


def _judge_new(context: CheckContext, vm: VM) -> Iterator[Finding]:
    """Judge only the running guest, since `adopt` corrects the definitions."""
    guest = probes.domain(context, vm.id)
    if guest and is_volatile(guest) and (guest.is_running or is_too_old(context, vm.node)):
        seen = f"its TPM lacks {ATTRIBUTE} in the running guest"
        why = _WHY.format("at the first stop after a live migration")
        impact = Impact(start=Start.LOSES_STATE, lost=LOST)
        yield Finding(Topic.DEVICES, _CHECK, State.WARNING, seen, why, vm=vm.id, impact=impact)


class _Exposure(Struct, frozen=True):
    """Where the TPM of a VM lacks `ATTRIBUTE`, and where libvirt would delete its state."""

    in_guest: bool
    """Whether the running guest lacks it."""
    files: list[str]
    """The nodes whose XML file lacks it."""
    defined: list[str]
    """The nodes whose definition in libvirt lacks it."""
    undefining: list[str]
    """Those of `defined` on which the agent's undefine would succeed, at the next start."""
    transient: list[str]
    """The guest's node, if the guest lacks it and is not defined there."""


def _judge_vm(context: CheckContext, vm: VM, resource: Resource) -> Iterator[Finding]:
    """Warn if the TPM lacks `ATTRIBUTE` in the running guest, its file or a definition."""
    exposure = _find_exposure(context, vm)
    places = []
    if exposure.in_guest:
        places.append("the running guest")
    if exposure.files:
        places.append(str(resource.config))
    if exposure.defined:
        places.append(f"libvirt's definition on {all_of(exposure.defined)}")
    if not places:
        return
    to_define = [*exposure.transient, *exposure.defined]
    yield Finding(
        Topic.DEVICES,
        _CHECK,
        State.WARNING,
        f"its TPM lacks {ATTRIBUTE} in {all_of(places)}",
        _WHY.format(_say_when_deleted(exposure)),
        vm=vm.id,
        fixes=tuple(_advise(context, vm, resource, to_define, exposure.files)),
        impact=_judge_impact(vm, exposure),
        paths=tuple(MigrationPath(target=node) for node in exposure.undefining),
    )


def _find_exposure(context: CheckContext, vm: VM) -> _Exposure:
    """Look at the TPM in the running guest, and in the file and the definition on each host."""
    in_guest = is_volatile(probes.domain(context, vm.id))
    hosts = context.hosts(vm.id)
    definitions = {}
    for node in hosts:
        if definition := stored.definition_on(context, vm, node):
            definitions[node] = definition
    defined = [node for node, each in definitions.items() if is_volatile(each)]
    return _Exposure(
        in_guest=in_guest,
        files=[node for node in hosts if is_volatile(stored.file_on(context, vm, node))],
        defined=defined,
        undefining=[node for node in defined if definitions[node].nvram is None],
        transient=[vm.node] if in_guest and vm.node and vm.node not in definitions else [],
    )


def _say_when_deleted(exposure: _Exposure) -> str:
    """Name the earliest occasion on which libvirt would delete the state."""
    if exposure.transient:
        return "at the guest's next stop"
    if exposure.undefining:
        return f"when Pacemaker starts the guest on {all_of(exposure.undefining)}"
    if exposure.in_guest:
        return "at the first stop after a live migration"
    return "at a stop once the guest was started from that definition"


def _judge_impact(vm: VM, exposure: _Exposure) -> Impact:
    """Return what a migration, a start and a stop would do to the state."""
    migration_makes_transient = exposure.in_guest and not exposure.transient
    is_lost_by_start = bool(exposure.undefining)
    is_lost_by_stop = bool(exposure.transient) or vm.node in exposure.undefining
    return Impact(
        Effect.RISKY if migration_makes_transient else Effect.NONE,
        Start.LOSES_STATE if is_lost_by_start else Start.WORKS,
        Stop.LOSES_STATE if is_lost_by_stop else Stop.HARMLESS,
        Now.AT_RISK,
        LOST if is_lost_by_start or is_lost_by_stop else None,
    )


def _advise(
    context: CheckContext, vm: VM, resource: Resource, to_define: list[str], files: list[str]
) -> Iterator[Fix]:
    """Yield the steps that keep the state. A definition protects a running guest on that node."""
    if is_too_old(context, vm.node):
        yield Fix(("# first upgrade libvirt to 7.1 or newer",))
    name = probes.name_of_domain(context, vm)
    dump = shlex.join((*VIRSH, "dumpxml", "--inactive", "--security-info", name))
    edit = f"sed \"s/<backend type='emulator'/& {ATTRIBUTE}/\""
    for node in to_define:
        yield Fix((f"{dump} | {edit} | {shlex.join(VIRSH)} define /dev/stdin",), node=node)
    if files:
        yield Fix((f"# on {all_of(files)}, add {ATTRIBUTE} to its <backend> in {resource.config}",))
    if is_volatile(probes.domain(context, vm.id)):
        yield Fix((f"# then, before it is moved: vmferry restart {shlex.quote(vm.id)}",))


CHECK = Check(
    Topic.DEVICES,
    _CHECK,
    judge,
    stored.probes,
    stored.further_probes,
    unanswered=Impact(stop=Stop.UNKNOWN),
)
