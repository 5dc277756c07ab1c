"""Storage: every disk of every running VM must exist on every node, and be the same there."""

from __future__ import annotations

from collections.abc import Iterator

from backends.doctor import clones
from backends.doctor.check import Check, Recheck
from backends.doctor.checks.storage import (
    backing,
    constraints,
    disks,
    drbd,
    guest_files,
    lvm,
    providers,
    secrets,
    sharing,
    volumes,
)
from backends.doctor.checks.storage import paths as path_info
from backends.doctor.checks.storage.disks import Storage
from backends.doctor.checks.storage.kind import Judge
from backends.doctor.checks.storage.kinds import KINDS
from backends.doctor.checks.storage.paths import PathInfo
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import VERSION
from backends.model.findings import TROUBLE, Code, Doubt, Finding, Probe, Report, State, Topic
from backends.model.impact import DATA_UNKNOWN, MIGRATION_FAILS, RUN_UNKNOWN, Now
from backends.model.replace import replace
from backends.model.replicas import DrbdDisks, ReplicaSet

_PARTS = tuple(kind.opens for kind in KINDS)


def probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield VERSION
    for part in _PARTS:
        yield from part.probes(context, node)


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Examine paths that are known only from the domains' XML of the first round."""
    if paths := dict.fromkeys((*disks.paths(context), *guest_files.paths(context))):
        yield path_info.probe(disks.PLACES, list(paths))
    yield from _image_probes(context, node)
    yield from secrets.further_probes(context, node)
    yield from guest_files.further_probes(context, node)
    for part in _PARTS:
        yield from part.further_probes(context, node)


def last_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield from volumes.last_probes(context, node)
    for part in _PARTS:
        yield from part.last_probes(context, node)


def _image_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield from volumes.probes(context, node)
    if paths := disks.backing_paths(context):
        yield backing.probe(paths)


def judge(context: CheckContext) -> Iterator[Finding]:
    if not any(vm.node for vm, _ in context.vms):
        seen = "no VM runs, so no disk is in use"
        yield Finding(Topic.STORAGE, "disks", State.NOT_USED, seen)
        return
    storage = survey(context)
    yield from _judge_disks(context, storage)
    yield from constraints.judge(context, storage)
    yield from guest_files.judge(context, storage)
    for part in _PARTS:
        yield from _judge_part(context, storage, part.judge)


def _judge_disks(context: CheckContext, storage: Storage) -> Iterator[Finding]:
    """Judge the disks and their secrets. A network disk passes only if its kind has examined it."""
    own = [*_find_unexamined(storage), *secrets.judge(context)]
    tried = (each for k in KINDS if k.protocols for each in k.opens.judge(context, storage))
    trouble = Report(tuple(each for each in (*own, *tried) if each.state in TROUBLE))
    for finding in sharing.judge(context, storage):
        if finding.state is not State.OK or not trouble.affecting(finding.vm or ""):
            yield finding
    yield from own


def _find_unexamined(storage: Storage) -> Iterator[Finding]:
    examined = {protocol for kind in KINDS for protocol in kind.protocols}
    for vm, own in storage.disks.items():
        for disk in own:
            # libvirt lists a volume on each node, and a disk that the node serves is an error.
            if disk.protocol and not (disk.protocol in examined or disk.volume or disk.only_here):
                yield Finding(
                    Topic.STORAGE,
                    "disks",
                    State.UNKNOWN,
                    f"{disk.target}: {disk.remote} was not checked",
                    "the guest cannot migrate to a node that does not reach its server",
                    vm=vm,
                    impact=RUN_UNKNOWN,
                    doubt=Doubt.CANNOT_JUDGE,
                )


def replica_sets(context: CheckContext) -> tuple[ReplicaSet, ...]:
    return tuple(each for kind in KINDS for each in kind.replica_sets(context, survey(context)))


def list_drbd_disks(context: CheckContext) -> dict[str, DrbdDisks]:
    """Return the DRBD devices of each VM, unless it is not known whether the VM has any."""
    storage, found = survey(context), {}
    for vm, _ in context.vms:
        if vm.node is not None and vm.id in storage.disks:
            places = storage.paths_of(vm)
            minors = sorted({minor for place in places for minor in place.drbd_minors})
            if minors or len(places) == sum(bool(disk.path) for disk in storage.disks[vm.id]):
                configuration = context.output(vm.node, drbd.CONFIGURED.name).stdout
                found[vm.id] = DrbdDisks(tuple(minors), configuration)
    return found


@cached_per_context
def survey(context: CheckContext) -> Storage:
    storage = Storage(
        disks.known_disks(context), disks.known_places(context), lvm.same_groups(context)
    )
    following = frozenset(
        place.path
        for vm, _ in context.vms
        for place in storage.paths_of(vm)
        if any(each.on_one_node for each in providers.layers(context, vm.node or "", place))
    )
    return replace(storage, following=following, places=_hide_covered(context, storage))


def _hide_covered(context: CheckContext, storage: Storage) -> dict[str, dict[str, PathInfo]]:
    """Return the places without the files below a mount point at which Pacemaker has yet to mount
    something. No guest will see those."""
    places = {node: dict(known) for node, known in storage.places.items()}
    for node in places.keys() & clones.list_stopped(context).keys():
        for vm, _ in context.vms:
            for own in storage.paths_of(vm):
                mount = None if own.is_block else providers.filesystem(context, own)
                if mount and clones.why_not_provided(context, vm, node, [mount]):
                    places[node][own.path] = PathInfo(own.path)
    return places


def _judge_part(context: CheckContext, storage: Storage, part: Judge) -> Iterator[Finding]:
    """What another node lacks below disks that follow their VM, Pacemaker starts there."""
    for finding in part(context, storage):
        if finding.code in (Code.GROUP_MISSING, Code.ISCSI, Code.NOT_MOUNTED) and finding.hinders:
            vms = [vm for vm, _ in context.vms if finding.may_affect(vm.id)]
            paths = {place.path for vm in vms for place in storage.paths_of(vm) if place.devices}
            if paths and paths <= storage.following and all(vm.node != finding.node for vm in vms):
                finding = replace(finding, impact=MIGRATION_FAILS)
        yield finding


def state_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Yield the probes before a move. Those of the first round are only needed for paths."""
    asked = list(_image_probes(context, node))
    if paths := disks.paths(context):
        asked.append(path_info.probe(disks.PLACES, paths))
    if asked:
        yield from asked
        for part in _PARTS:
            yield from part.probes(context, node)
    yield from secrets.further_probes(context, node)
    for part in _PARTS:
        yield from part.further_probes(context, node)


def _judge_state(context: CheckContext) -> Iterator[Finding]:
    storage = survey(context)
    for part in (_judge_disks, *(each.judge for each in _PARTS)):
        yield from _judge_part(context, storage, part)


CHECK = Check(
    Topic.STORAGE,
    "disks",
    judge,
    probes,
    further_probes,
    before_move=Recheck(
        ("disks", "cache", "secrets", *(name for part in _PARTS for name in part.findings)),
        _judge_state,
        further_probes=state_probes,
    ),
    last_probes=last_probes,
    code=Code.DISKS,
    unanswered=replace(DATA_UNKNOWN, now=Now.UNKNOWN),
)
