"""The guests that end because a Filesystem resource is stopped under them.

The scheduler waits only for VMs that are ordered after the resource. The agent kills every other
process that has a file open there. With `force_unmount=false` its stop fails instead, and the node
is fenced (`heartbeat/Filesystem` of resource-agents 4.12).
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Mapping, Sequence
from pathlib import PurePosixPath

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.analysis.stops import INTERRUPTING
from backends.backend import Backend
from backends.domain.parser import parse_domain
from backends.model.cluster import VM, Cluster
from backends.model.findings import Probe, ProbeResult
from backends.model.plan import Action, ActionKind, Transition
from backends.pacemaker.cib.dependencies import read_dependencies
from backends.pacemaker.cib.locations import members_of
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.xml import parse, truth

_AGENT = ":Filesystem"


class _Mount(Struct, frozen=True):
    directory: str
    kills: bool
    unordered: frozenset[str]
    """The VMs for which its stop does not wait."""


async def add_killed_guests(backend: Backend, transitions: Sequence[Transition]) -> list[Action]:
    """The actions of these transitions, and one for each guest that an unmount ends."""
    cluster = backend.cluster
    actions = [action for transition in transitions for action in transition]
    if not any(_is_unmount(cluster, action) for action in actions):
        return actions
    mounts = await run_in_thread(_read_mounts, await backend.configuration(), cluster)
    places = {vm.id: vm.node for vm in cluster.vms}
    actions = []
    for transition in transitions:
        killed: dict[str, Action] = {}
        for unmount in transition:
            if _is_unmount(cluster, unmount) and unmount.primitive in mounts:
                killed |= await _find_killed(backend, unmount, mounts, places)
        actions += (_interrupt(action, killed.pop(action.resource, None)) for action in transition)
        actions += killed.values()
        places |= {each.resource: each.target for each in transition if not each.is_blocked}
    return actions


def _is_unmount(cluster: Cluster, action: Action) -> bool:
    resource = cluster.resource(action.primitive)
    stops = action.kind in INTERRUPTING and not action.is_blocked
    return stops and resource is not None and resource.agent.endswith(_AGENT)


def _interrupt(action: Action, kill: Action | None) -> Action:
    """What becomes of the scheduler's own action on a guest that is killed."""
    if kill is None:
        return action
    kind = ActionKind.MOVE if action.kind is ActionKind.MIGRATE else action.kind
    return Action(kind, action.resource, action.source, action.target, kill.reason)


def _read_mounts(cib: bytes, cluster: Cluster) -> dict[str, _Mount]:
    config = ResolvedConfig(parse(cib, "cibadmin"))
    dependencies = read_dependencies(config.root, members_of(config.root))
    earlier = {vm.id: dependencies.ordered_after(vm.id) for vm in cluster.vms}
    return {
        primitive.id: _Mount(
            primitive.parameters().get("directory", "/"),
            truth(primitive.parameters().get("force_unmount")) is not False,
            frozenset(vm for vm, resources in earlier.items() if primitive.id not in resources),
        )
        for primitive in config.primitives()
        if primitive.agent.endswith(_AGENT)
    }


async def _find_killed(
    backend: Backend,
    unmount: Action,
    mounts: Mapping[str, _Mount],
    places: Mapping[str, str | None],
) -> dict[str, Action]:
    cluster, name, node = backend.cluster, unmount.primitive, unmount.source or ""
    mount = mounts[name]
    guests = [vm for vm in cluster.vms if places[vm.id] == node and vm.node is not None]
    exposed = [vm for vm in guests if vm.id in mount.unordered]
    directories = {each.directory for each in mounts.values()}
    killed = {}
    for vm, used in (await _find_used_directories(backend, exposed, node, directories)).items():
        if used is not None and mount.directory not in used:
            continue
        if mount.kills:
            doubt = ", if it has a disk there (not checked)" if used is None else ""
            reason = f"{name} kills it to unmount {mount.directory}{doubt}: no order protects it"
            killed[vm] = Action(ActionKind.STOP, vm, node, None, reason)
        elif cluster.fencing_enabled:
            uses = "may use it (not checked)" if used is None else "uses it"
            reason = f"{name} cannot unmount {mount.directory} while {vm} {uses}"
            killed[node] = Action(ActionKind.FENCE, node, node, None, reason)
    return killed


async def _find_used_directories(
    backend: Backend, vms: Sequence[VM], node: str, directories: Collection[str]
) -> dict[str, set[str] | None]:
    """The mount points in which each VM has disks on this node; `None` if that is not known."""
    probes: dict[str, list[Probe]] = {}
    for vm in vms:
        script = f"virsh -c qemu:///system dumpxml {shlex.quote(vm.domain or vm.id)}"
        probes.setdefault(vm.node or node, []).append(Probe(f"disks of {vm.id}", script))
    facts = await backend.examine(probes)
    files = {
        vm.id: _disk_files(facts[vm.node or node].outputs.get(f"disks of {vm.id}")) for vm in vms
    }
    paths = {path for each in files.values() for path in each or ()}
    real = await _resolve_links(backend, node, sorted({*paths, *directories})) if paths else {}

    def mount_point(path: str) -> str:
        above = [each for each in directories if real[path].is_relative_to(real[each])]
        return max(above, key=lambda each: len(real[each].parts), default="")

    return {vm: None if each is None else {*map(mount_point, each)} for vm, each in files.items()}


def _disk_files(answer: ProbeResult | None) -> list[str] | None:
    """With backing files and UEFI variables. The path of a pool's volume is not in the XML."""
    domain = parse_domain(answer.stdout if answer else None)
    if domain is None or any(disk.volume for disk in domain.disks):
        return None
    files = [disk.path for disk in domain.disks if disk.kind == "file"]
    files += [disk.mirror for disk in domain.disks]
    return list(filter(None, [*files, *(each.path for each in domain.state)]))


async def _resolve_links(
    backend: Backend, node: str, paths: Sequence[str]
) -> dict[str, PurePosixPath]:
    probe = Probe.of("real paths", "realpath", "-m", "--", *paths)
    lines = (await backend.collect(node, [probe])).outputs.get(probe.name, ProbeResult()).lines
    resolved = lines if len(lines) == len(paths) else paths
    return dict(zip(paths, map(PurePosixPath, resolved), strict=True))
