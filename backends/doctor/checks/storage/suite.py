"""Storage: every disk of every running VM must exist on every node, and be the same there."""

from __future__ import annotations

from collections.abc import Iterator

from backends.doctor.checks.storage import (
    cluster_filesystems,
    constraints,
    disks,
    drbd,
    guest_files,
    iscsi,
    lvm,
    secrets,
)
from backends.doctor.checks.storage import paths as path_info
from backends.doctor.checks.storage.disks import Storage
from backends.doctor.context import CheckContext
from backends.doctor.probes import VERSION
from backends.model.findings import Finding, Probe, State, Topic

_PARTS = (drbd, iscsi, lvm, cluster_filesystems)


def probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield VERSION
    for part in _PARTS:
        yield from part.probes(context, node)


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Examine paths that are known only from the domains' XML of the first round."""
    if paths := dict.fromkeys((*disks.paths(context), *guest_files.paths(context))):
        yield path_info.probe(disks.PLACES, list(paths))
    yield from secrets.further_probes(context, node)
    yield from guest_files.further_probes(context, node)


def judge(context: CheckContext) -> Iterator[Finding]:
    if not any(vm.node for vm, _ in context.vms):
        seen = "no VM runs, so no disk is in use"
        yield Finding(Topic.STORAGE, "disks", State.NOT_USED, seen)
        return
    storage = Storage(
        disks.known_disks(context), disks.known_places(context), lvm.same_groups(context)
    )
    yield from disks.judge(context, storage)
    yield from secrets.judge(context)
    yield from constraints.judge(context, storage)
    yield from guest_files.judge(context, storage)
    for part in _PARTS:
        yield from part.judge(context, storage)
