"""The guests that end because a Filesystem resource is stopped under them.

The scheduler waits only for VMs that are ordered after the resource. The agent kills every other
process that has a file open there. With `force_unmount=false` its stop fails instead, and the node
is fenced (`heartbeat/Filesystem` of resource-agents 4.12).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import PurePosixPath

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.analysis.stops import INTERRUPTING
from backends.backend import Backend
from backends.domain.model import Domain
from backends.domain.parser import parse_domain
from backends.model.cluster import LOST, Cluster
from backends.model.findings import Probe, ProbeResult
from backends.model.plan import Action, ActionKind, Transition
from backends.pacemaker.cib.shared import read_shared
from backends.pacemaker.xml import truth

_AGENT = ":Filesystem"
_VIRSH = ("virsh", "-c", "qemu:///system")


class _Mount(Struct, frozen=True):
    """A Filesystem resource."""

    directory: str
    kills: bool
    """Whether its stop kills the processes that use it. Otherwise the stop fails."""
    unordered: frozenset[str]
    """The VMs for which its stop does not wait."""


class _Guest(Struct, frozen=True):
    """A running domain. `name` is that of its VM, or its own if it has no resource."""

    name: str
    domain: str
    node: str


async def add_killed_guests(backend: Backend, transitions: Sequence[Transition]) -> list[Action]:
    """Return the actions of these transitions, and one for each guest that an unmount ends."""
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
        actions += (_apply_kill(action, killed.pop(action.resource, None)) for action in transition)
        actions += killed.values()
        places |= {each.resource: each.target for each in transition if not each.is_blocked}
    return actions


async def find_killed_domains(backend: Backend, actions: Sequence[Action]) -> dict[str, str]:
    """Return the domains without a resource that an unmount or a fencing ends, with the reason."""
    cluster = backend.cluster
    killed = {}
    for action in actions:
        if action.kind is ActionKind.FENCE:
            for guest in _list_unmanaged(cluster, action.resource):
                killed[guest.name] = f"{guest.node} is fenced"
    unmounts = [
        a for a in actions if _is_unmount(cluster, a) and _list_unmanaged(cluster, a.source)
    ]
    if not unmounts:
        return killed
    mounts = await run_in_thread(_read_mounts, await backend.configuration(), cluster)
    for unmount in unmounts:
        if (mount := mounts.get(unmount.primitive)) is not None and mount.kills:
            guests = _list_unmanaged(cluster, unmount.source)
            for name, is_certain in (await _find_users(backend, guests, unmount, mounts)).items():
                killed[name] = _describe_kill(unmount, mount, is_certain=is_certain)
    return killed


def _list_unmanaged(cluster: Cluster, name: str | None) -> list[_Guest]:
    """Return the guests without a resource on this node; none if the node is lost."""
    node = cluster.node(name or "")
    if node is None or node.state in LOST:
        return []
    return [_Guest(each.name, each.name, node.name) for each in node.unmanaged_domains]


def _is_unmount(cluster: Cluster, action: Action) -> bool:
    """Return whether the action stops a Filesystem resource on its node."""
    resource = cluster.resource(action.primitive)
    stops = action.kind in INTERRUPTING and not action.is_blocked
    return stops and resource is not None and resource.agent.endswith(_AGENT)


def _apply_kill(action: Action, kill: Action | None) -> Action:
    """Return the scheduler's action as it turns out if the guest is killed: a live migration
    becomes a restart on its target."""
    if kill is None:
        return action
    kind = ActionKind.MOVE if action.kind is ActionKind.MIGRATE else action.kind
    return Action(kind, action.resource, action.source, action.target, kill.reason)


def _read_mounts(cib: bytes, cluster: Cluster) -> dict[str, _Mount]:
    """Return the Filesystem resources of this CIB by id."""
    shared = read_shared(cib)
    config, dependencies = shared.resolve(), shared.dependencies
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
    """Return a stop for each VM that this unmount kills, or the fencing of the node if a guest
    makes it fail. `places`: where each VM runs by then."""
    cluster, name, node = backend.cluster, unmount.primitive, unmount.source or ""
    mount = mounts[name]
    exposed = [
        _Guest(vm.id, vm.domain or vm.id, vm.node)
        for vm in cluster.vms
        if places[vm.id] == node and vm.node is not None and vm.id in mount.unordered
    ]
    if not mount.kills:  # otherwise they harm no VM, and `find_killed_domains` names them
        exposed += _list_unmanaged(cluster, node)
    killed = {}
    for guest, is_certain in (await _find_users(backend, exposed, unmount, mounts)).items():
        if mount.kills:
            kill = _describe_kill(unmount, mount, is_certain=is_certain)
            reason = f"{kill}: no order protects it"
            killed[guest] = Action(ActionKind.STOP, guest, node, None, reason)
        elif cluster.fencing_enabled:
            uses = "uses it" if is_certain else "may use it (not checked)"
            reason = f"{name} cannot unmount {mount.directory} while {guest} {uses}"
            killed[node] = Action(ActionKind.FENCE, node, node, None, reason)
    return killed


def _describe_kill(unmount: Action, mount: _Mount, *, is_certain: bool) -> str:
    """Say that this unmount kills a guest, and whether that was checked."""
    doubt = "" if is_certain else ", if it has a disk there (not checked)"
    return f"{unmount.primitive} kills it to unmount {mount.directory}{doubt}"


async def _find_users(
    backend: Backend, guests: Sequence[_Guest], unmount: Action, mounts: Mapping[str, _Mount]
) -> dict[str, bool]:
    """Return the guests that may have files on this file system, and whether that is certain."""
    node, directories = unmount.source or "", {each.directory for each in mounts.values()}
    files = await _list_files(backend, guests)
    paths = {path for each in files.values() for path in each or ()}
    real = await _resolve_links(backend, node, sorted({*paths, *directories})) if paths else {}
    if real is None:
        return dict.fromkeys(files, False)  # Any of their paths may be a link to that file system.

    def mount_point(path: str) -> str:
        """Return the innermost of the cluster's mounts that contains this path."""
        above = [each for each in directories if real[path].is_relative_to(real[each])]
        return max(above, key=lambda each: len(real[each].parts), default="")

    is_certain = {}
    for guest, own_files in files.items():
        if own_files is None:
            is_certain[guest] = False
        elif mounts[unmount.primitive].directory in map(mount_point, own_files):
            is_certain[guest] = True
    return is_certain


async def _list_files(backend: Backend, guests: Sequence[_Guest]) -> dict[str, list[str] | None]:
    """Return the files that each guest has open; `None` if they are not known."""
    dumps = {g: [Probe.of(f"disks of {g.name}", *_VIRSH, "dumpxml", g.domain)] for g in guests}
    definitions = await _run_probes(backend, dumps)
    domains = {guest: parse_domain(xml) for guest, [xml] in definitions.items()}
    lookups = {guest: _make_volume_probes(domain) for guest, domain in domains.items() if domain}
    volumes = await _run_probes(backend, lookups)
    files: dict[str, list[str] | None] = {}
    for guest, domain in domains.items():
        if domain and all(volumes[guest]):
            files[guest.name] = [*_list_named_files(domain), *volumes[guest]]
        else:
            files[guest.name] = None
    return files


def _list_named_files(domain: Domain) -> list[str]:
    """Return the file paths in a domain's XML, including backing files and UEFI variables."""
    files = [disk.path for disk in domain.disks if disk.kind == "file"]
    files += [disk.mirror for disk in domain.disks]
    return list(filter(None, [*files, *(each.path for each in domain.state)]))


def _make_volume_probes(domain: Domain) -> list[Probe]:
    """Return a probe for the path of each disk that is a volume in a storage pool."""
    return [
        Probe.of(f"path of {d.source}", *_VIRSH, "vol-path", "--pool", d.pool, "--vol", d.volume)
        for d in domain.disks
        if d.pool and d.volume
    ]


async def _run_probes(
    backend: Backend, probes: Mapping[_Guest, Sequence[Probe]]
) -> dict[_Guest, list[str]]:
    """Run the probes of each guest on its node, and return what each has printed."""
    by_node: dict[str, list[Probe]] = {}
    for guest, own in probes.items():
        if own:
            by_node.setdefault(guest.node, []).extend(own)
    facts = await backend.examine(by_node)
    return {
        guest: [facts[guest.node].outputs.get(p.name, ProbeResult()).stdout.strip() for p in own]
        for guest, own in probes.items()
    }


async def _resolve_links(
    backend: Backend, node: str, paths: Sequence[str]
) -> dict[str, PurePosixPath] | None:
    """Resolve the symbolic links in these paths on the node; `None` if it does not answer."""
    probe = Probe.of("real paths", "realpath", "-m", "--", *paths)
    lines = (await backend.collect(node, [probe])).outputs.get(probe.name, ProbeResult()).lines
    if len(lines) != len(paths):
        return None
    return dict(zip(paths, map(PurePosixPath, lines), strict=True))
