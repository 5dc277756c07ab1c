"""The guests that end because a resource is stopped under them.

An order protects a guest only if Pacemaker stops or moves its VM first. It does neither to a VM
that is unmanaged, blocked or in maintenance mode, and stops what that VM needs all the same.

The agent of a Filesystem resource kills every process that has a file open there. With
`force_unmount=false` its stop fails instead, and the node is fenced (`heartbeat/Filesystem` of
resource-agents 4.12). For other resources, only the constraints tell who uses them.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import PurePosixPath

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.analysis.states import immovable_text, locate_guest
from backends.analysis.stops import INTERRUPTING
from backends.backend import Backend
from backends.domain.model import Domain
from backends.domain.parser import parse_domain
from backends.model.cluster import LOST, VM, Cluster, VMState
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
    ordered: frozenset[str]
    """The VMs whose stop or migration comes before its stop."""


class _Guest(Struct, frozen=True):
    """A running domain. `name` is that of its VM, or its own if it has no resource."""

    name: str
    domain: str
    node: str


async def add_killed_guests(backend: Backend, transitions: Sequence[Transition]) -> list[Action]:
    """Return the actions of these transitions, and a stop for each guest under which they stop a
    resource that it uses."""
    cluster = backend.cluster
    actions = [action for transition in transitions for action in transition]
    lost = {node.name for node in cluster.nodes if node.state in LOST}  # No agent runs there.
    nodes = {vm.id: {*locate_guest(vm)} - lost for vm in cluster.vms}
    immovable = [vm.id for vm in cluster.vms if nodes[vm.id] and immovable_text(vm)]
    stops = [each for each in actions if _ends_service(cluster, each)]
    has_unmount = any(_is_unmount(cluster, each) for each in stops)
    if not has_unmount and not (stops and immovable):
        return actions
    cib = await backend.configuration()
    mounts = await run_in_thread(_read_mounts, cib, cluster) if has_unmount else {}
    needs = await run_in_thread(_read_needs, cib, cluster, immovable)
    actions = []
    for transition in transitions:
        handled = {each.resource: each.target for each in transition if not each.is_blocked}
        killed: dict[str, Action] = {}
        for vm in cluster.vms:
            if vm.id in needs and vm.id not in handled:
                for stop in _list_stops_below(cluster, vm, nodes[vm.id], needs[vm.id], transition):
                    killed.setdefault(vm.id, stop)
        for unmount in transition:
            if _is_unmount(cluster, unmount) and unmount.primitive in mounts:
                exposed = _list_exposed(cluster, unmount, mounts, nodes, handled)
                killed = await _find_killed(backend, unmount, mounts, exposed) | killed
        actions += (_apply_kill(action, killed.pop(action.resource, None)) for action in transition)
        actions += killed.values()
        nodes |= {name: {target} if target else set() for name, target in handled.items()}
    return actions


def _ends_service(cluster: Cluster, action: Action) -> bool:
    """Return whether the action stops or demotes a resource that is no VM."""
    if action.is_blocked or action.kind is ActionKind.FENCE or cluster.vm(action.resource):
        return False
    return action.kind in INTERRUPTING or action.kind is ActionKind.DEMOTE


def _read_needs(cib: bytes, cluster: Cluster, vms: Collection[str]) -> dict[str, dict[str, bool]]:
    """Return the primitives that each of these VMs is ordered after or colocated with, each with
    whether it must be promoted. What only another VM needs is left out."""
    dependencies, others = read_shared(cib).dependencies, {vm.id for vm in cluster.vms}
    return {vm: dependencies.needed_by(vm, but=others) for vm in vms}


def _list_stops_below(
    cluster: Cluster,
    vm: VM,
    nodes: Collection[str],
    needs: Mapping[str, bool],
    transition: Transition,
) -> Iterator[Action]:
    """Yield a stop of this immovable VM for each action that takes away something that it needs:
    on one of its `nodes`, or in the whole cluster."""
    for action in transition:
        if action.primitive not in needs or not _ends_service(cluster, action):
            continue
        is_demotion = action.kind is ActionKind.DEMOTE
        if is_demotion and not needs[action.primitive]:
            continue
        is_local = (action.source or action.target) in nodes
        if is_local or (nodes and _stops_everywhere(cluster, action.primitive, transition)):
            loss = f"{action.primitive} would be {'demoted' if is_demotion else 'stopped'}"
            reason = f"it is {immovable_text(vm)}, and {loss} under its running guest"
            yield Action(ActionKind.STOP, vm.id, vm.node, None, reason)


def _stops_everywhere(cluster: Cluster, name: str, transition: Transition) -> bool:
    """Return whether the resource is active now, and on no node after this transition."""
    resource = cluster.resource(name)
    active = {node for node, _ in resource.roles} if resource else set()
    own = [each for each in transition if each.primitive == name and not each.is_blocked]
    if not active or any(each.target for each in own):
        return False
    return active <= {each.source for each in own if each.kind is ActionKind.STOP}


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
    if action.is_blocked:
        return kill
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
            frozenset(vm for vm, resources in earlier.items() if primitive.id in resources),
        )
        for primitive in config.primitives()
        if primitive.agent.endswith(_AGENT)
    }


def _list_exposed(
    cluster: Cluster,
    unmount: Action,
    mounts: Mapping[str, _Mount],
    nodes: Mapping[str, Collection[str]],
    handled: Collection[str],
) -> list[_Guest]:
    """Return the guests that this unmount does not wait for. `nodes`: where each VM runs by then.
    `handled`: the resources on which Pacemaker acts in the same transition."""
    mount, exposed = mounts[unmount.primitive], []
    for vm in cluster.vms:
        present = locate_guest(vm)
        if unmount.source not in nodes[vm.id] or not present:
            continue
        if vm.id in mount.ordered and (vm.id in handled or _is_leaving(vm)):
            continue
        node = unmount.source if unmount.source in present else present[0]
        exposed.append(_Guest(vm.id, vm.domain or vm.id, node))
    if not mount.kills:  # otherwise they harm no VM, and `find_killed_domains` names them
        exposed += _list_unmanaged(cluster, unmount.source)
    return exposed


def _is_leaving(vm: VM) -> bool:
    """Return whether Pacemaker stops, moves or recovers the VM anyway. No prediction lists that."""
    if immovable_text(vm):
        return False
    return vm.is_disabled or vm.state in (VMState.MIGRATING, VMState.STOPPING, VMState.FAILED)


async def _find_killed(
    backend: Backend, unmount: Action, mounts: Mapping[str, _Mount], exposed: Sequence[_Guest]
) -> dict[str, Action]:
    """Return a stop for each of the `exposed` VMs that this unmount kills, or the fencing of the
    node if a guest makes it fail."""
    cluster, name, node = backend.cluster, unmount.primitive, unmount.source or ""
    mount = mounts[name]
    killed = {}
    for guest, is_certain in (await _find_users(backend, exposed, unmount, mounts)).items():
        if mount.kills:
            kill = _describe_kill(unmount, mount, is_certain=is_certain)
            vm = cluster.vm(guest)
            state = vm and immovable_text(vm)
            reason = (
                f"it is {state}, and {kill}"
                if state
                else f"{kill}: no order constraint protects it"
            )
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
