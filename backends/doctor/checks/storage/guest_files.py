"""Files of a guest other than its disks: UEFI variables, an emulated TPM, saved memory.

A live migration transfers the first two, wherever they are. A start on another node finds only what
is on shared storage.

Sources: "BIOS bootloader" and "TPM device" of libvirt's domain XML; `start` and `stop` of
VirtualDomain 4.12 (`snapshot`).
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from backends.doctor import probes
from backends.doctor.checks.storage import paths as path_info
from backends.doctor.checks.storage import tpm_lock
from backends.doctor.checks.storage.disks import Storage
from backends.doctor.checks.storage.paths import Sharing
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.resources import Resource
from backends.domain.model import Domain, StateKind
from backends.model.cluster import VM
from backends.model.findings import Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import Impact, Start

_CHECK = "guest state"
_TEXTS = {
    StateKind.NVRAM: ("its UEFI variables", "it has lost its boot entries and keys"),
    StateKind.TPM: (
        "the state of its TPM",
        "its TPM is empty, so disks that it unlocks stay locked",
    ),
    StateKind.NVDIMM: ("the content of its NVDIMM", "its persistent memory has other content"),
    StateKind.PSTORE: ("its crash log", "the records of its last crashes are gone"),
}


class GuestFile(Struct, frozen=True):
    """A file or directory of a guest. `lost` says what happens if the guest starts without it."""

    what: str
    path: str
    lost: str
    returns: bool = False
    """Whether a guest that comes back to this node uses the old file again."""
    is_locked: bool = False
    """Whether a process on the source locks it until the guest is gone."""


@cached_per_context
def states(context: CheckContext) -> tuple[tuple[VM, tuple[GuestFile, ...]], ...]:
    """The files of each VM. VMs without any are left out."""
    found = ((vm, tuple(_of_vm(context, vm, resource))) for vm, resource in context.vms)
    return tuple((vm, its) for vm, its in found if its)


def _of_vm(context: CheckContext, vm: VM, resource: Resource) -> Iterator[GuestFile]:
    domain = probes.domain(context, vm.id)
    if domain is not None:
        yield from _of_domain(domain)
    if snapshot := resource.parameters.get("snapshot"):
        lost = "it boots, instead of resuming where it was saved"
        yield GuestFile("the file it is saved to (snapshot)", snapshot, lost, returns=True)


def _of_domain(domain: Domain) -> Iterator[GuestFile]:
    for each in domain.state:
        if each.path:
            what, lost = _TEXTS[each.kind]
            yield GuestFile(what, each.path, lost, is_locked=each.kind is StateKind.TPM)


def further_probes(context: CheckContext, _node: str) -> Iterator[Probe]:
    """If a guest has a file that swtpm locks, check whether swtpm can hand over the lock."""
    if any(each.is_locked for _, its in states(context) for each in its):
        yield tpm_lock.CAPABILITIES


@cached_per_context
def paths(context: CheckContext) -> list[str]:
    """The paths of all files, without duplicates."""
    return list(dict.fromkeys(each.path for _, its in states(context) for each in its))


def judge(context: CheckContext, storage: Storage) -> Iterator[Finding]:
    for vm, its in states(context):
        for each in its:
            where = storage.where(each.path, context.hosts(vm.id))
            there = {node: place for node, place in where.items() if place.exists}
            if vm.node in there and context.targets(vm.id):
                how, evidence = path_info.sharing(there, storage.same_groups)
                own = path_info.own_file_system(there[vm.node])
                if own and len(there) == 1:
                    how, evidence = Sharing.LOCAL, f"on a local file system ({own})"
                if how is Sharing.SHARED and each.is_locked:
                    seen = f"{each.what}: {each.path} is {evidence}"
                    mount = there[vm.node].mount
                    known = mount is not None and mount.known_to(
                        probes.libvirt_release(context, vm.node)
                    )
                    yield from tpm_lock.judge(context, vm, each.path, seen, known=known)
                else:
                    yield from _finding(vm, each, how, evidence)


def _finding(vm: VM, it: GuestFile, how: Sharing, evidence: str) -> Iterator[Finding]:
    if how is Sharing.LOCAL:
        why = f"if it is started on another node, {it.lost}"
        if it.returns:
            why += "; if it returns here, it resumes from stale memory and corrupts its disks"
        yield Finding(
            Topic.STORAGE,
            _CHECK,
            State.WRONG if it.returns else State.WARNING,
            f"{it.what}: {it.path} is {evidence}",
            why,
            vm.node,
            vm.id,
            (Fix((f"use a file system that all nodes share for {it.path}",)),),
            impact=Impact(start=Start.LOSES_STATE, lost=it.what),
            paths=(MigrationPath(),),
        )
