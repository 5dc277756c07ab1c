"""Storage: where each node has the volumes of libvirt's pools.

libvirt looks a volume up when it starts or receives a guest. The pool has to be active, and has to
list the volume: one that another node has created is listed only after a refresh.
"""

from __future__ import annotations

import posixpath
import shlex
from collections.abc import Iterator, Mapping

from lxml import etree
from msgspec import Struct

from backends.doctor.checks.storage import paths
from backends.doctor.checks.storage.paths import PathInfo
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.inventory import POOLS, VIRSH, Lack, starts_resources
from backends.doctor.probes import domains, unanswered
from backends.doctor.resources import Resource
from backends.domain.model import Disk
from backends.model.findings import Code, Doubt, Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import CANNOT_RUN, DATA_UNKNOWN
from backends.model.replace import replace
from backends.model.text import with_label

PLACES = "storage volume places"
_SCRIPT = r"""
ask() { virsh -q -c qemu:///system "$@"; }
pool=$1; shift
rows=$(ask vol-list --pool "$pool" | grep -E '^ [^ \\]+ +[^ \\]+ *$')
printf '%s' "$rows"
for volume; do
  case $rows in *" $volume "*) continue ;; esac
  path=$(ask vol-path --pool "$pool" --vol "$volume" 2>&1)
  printf '\0%s\0%s' "$volume" "$path"
  case $path in *" is not active"* | *"failed to get pool"* | *"failed to connect"*) break ;; esac
done
"""
"""One list answers for most volumes. Those with spaces or escapes in it are asked for singly."""

_NAMED_BY_VOLUME = frozenset({"dir", "fs", "netfs", "logical", "zfs", "vstorage"})
"""The types of pools in whose target directory each volume has its own name."""
_ON_A_SERVER = frozenset({"netfs", "iscsi", "iscsi-direct", "rbd", "gluster"})


class Location(Struct, frozen=True):
    """A volume on one node."""

    path: str | None = None
    """Where it is, or where it will be once its pool is started or refreshed."""
    is_listed: bool | None = None
    """Whether libvirt finds it now."""
    is_detached: bool = False
    """Whether the pool has yet to mount, activate or log in to its storage."""
    server: str | None = None
    """The type of the pool, and what it attaches over the network."""


def probes(context: CheckContext, _node: str) -> Iterator[Probe]:
    if pools := _volumes_by_pool(context):
        yield POOLS.probe(pools)
    for pool, names in pools.items():
        yield Probe(_probe_name(pool), f"set -- {shlex.join((pool, *sorted(names)))}{_SCRIPT}")


def last_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Examine the paths that the volumes have on this node."""
    located = _locations(context).get(node, {}).values()
    if found := sorted({each.path for each in located if each.path}):
        yield paths.probe(PLACES, found)


def resolve(context: CheckContext, disk: Disk, home: str) -> Disk:
    """Return a volume as the file, block device or network disk that it is on the guest's node."""
    location = _get_location(context, home, disk)
    if location.path is not None:
        place = paths.read(context, home, PLACES).get(location.path)
        return replace(
            disk, kind="block" if place and place.is_block else "file", path=location.path
        )
    if location.is_listed and location.server:
        return replace(disk, kind="network", remote=f"{location.server}/{disk.volume}")
    return disk


def find_place(context: CheckContext, disk: Disk, home: str, node: str) -> PathInfo | None:
    """Return what the volume is on a node, or will be once its pool is active there."""
    location = _get_location(context, node, disk)
    place = paths.read(context, node, PLACES).get(location.path or "")
    if node == home or not location.is_detached:
        return place
    own = find_place(context, disk, home, home)
    if _has_same_server(context, disk, home, node):
        return own
    return place if place and (place.exists or (own and paths.own_file_system(own))) else None


def judge(
    context: CheckContext, resource: Resource, disk: Disk, home: str, *, follows: bool
) -> Iterator[Finding]:
    """Find the nodes on which libvirt would not find the volume. `follows`: whether Pacemaker
    provides its storage on one node at a time."""
    for node in filter(context.answered, context.hosts(resource.id)):
        arrivals = (MigrationPath(target=node),)
        if lack := _find_lack(context, resource, disk, home, node, follows=follows):
            yield Finding(
                Topic.STORAGE,
                "disks",
                State.WRONG,
                with_label(disk.target, lack.seen),
                "libvirt neither starts nor receives a guest there whose volume it cannot look up",
                node,
                resource.id,
                lack.fixes,
                impact=CANNOT_RUN,
                paths=arrivals,
                code=Code.POOL,
            )
        elif doubt := _find_doubt(context, disk, home, node):
            yield replace(doubt, vm=resource.id, paths=() if node == home else arrivals)


def _find_lack(
    context: CheckContext, resource: Resource, disk: Disk, home: str, node: str, *, follows: bool
) -> Lack | None:
    inventory, pool = POOLS.read(context, node), disk.pool or ""
    if inventory is None:
        return None
    if lack := POOLS.find_lack(inventory, pool, resource, home if home != node else None):
        return lack
    if starts_resources(resource) or _get_location(context, node, disk).is_listed is not False:
        return None
    place = find_place(context, disk, home, node)
    if place is not None and not place.exists and not follows:
        return None  # it is reported as a missing disk
    fix = Fix((f"{VIRSH} pool-refresh {shlex.quote(pool)}",))
    if follows and node != home:  # there is nothing to list until it is mounted
        fix = Fix((f"# set start_resources=true on {resource.id}",), restarts=True)
    return Lack(f"the storage pool {pool} does not list {disk.volume}", (fix,))


def _find_doubt(context: CheckContext, disk: Disk, home: str, node: str) -> Finding | None:
    location, what = _get_location(context, node, disk), f"{disk.target}: {disk.pool}/{disk.volume}"
    for probe in (POOLS.probe_name, _probe_name(disk.pool or "")):
        if not (output := context.output(node, probe)).ok:
            return unanswered(Topic.STORAGE, "disks", node, what, output, DATA_UNKNOWN)
    has_path = location.path is not None and not location.is_detached
    if disk.kind == "network":
        if _has_same_server(context, disk, home, node):
            return None
        seen = f"{what}: the pool has another source than on {home}"
    elif has_path or find_place(context, disk, home, node):
        return None
    elif location.is_listed is False:
        seen = f"{what} cannot be checked until the agent has started or refreshed its pool"
    else:
        seen = f"{what}: libvirt gave no path for it"
    doubt = Doubt.NO_ANSWER if location.is_listed is None else Doubt.CANNOT_JUDGE
    return Finding(
        Topic.STORAGE, "disks", State.UNKNOWN, seen, node=node, impact=DATA_UNKNOWN, doubt=doubt
    )


def _has_same_server(context: CheckContext, disk: Disk, home: str, node: str) -> bool:
    own, other = (_get_location(context, each, disk).server for each in (home, node))
    return own is not None and own == other


def _get_location(context: CheckContext, node: str, disk: Disk) -> Location:
    return _locations(context).get(node, {}).get((disk.pool or "", disk.volume or ""), Location())


@cached_per_context
def _locations(context: CheckContext) -> Mapping[str, Mapping[tuple[str, str], Location]]:
    """Locate all volumes: by node, then by pool and name."""
    used = [(pool, name) for pool, names in _volumes_by_pool(context).items() for name in names]
    return {node: {each: _locate(context, node, *each) for each in used} for node in context.nodes}


def _probe_name(pool: str) -> str:
    return f"volumes of {pool}"


@cached_per_context
def _volumes_by_pool(context: CheckContext) -> Mapping[str, set[str]]:
    pools: dict[str, set[str]] = {}
    for domain in domains(context).values():
        for disk in domain.disks:
            if disk.pool and disk.volume:
                pools.setdefault(disk.pool, set()).add(disk.volume)
    return pools


def _locate(context: CheckContext, node: str, pool: str, volume: str) -> Location:
    inventory = POOLS.read(context, node)
    if inventory is None:
        return Location()
    definition = inventory.definitions.get(pool)
    expected, server = _predict_path(definition, volume), _read_server(definition)
    if pool not in inventory.active:
        is_detached = definition is not None and definition.get("type") != "dir"
        return Location(expected, False, is_detached, server)
    output = context.output(node, _probe_name(pool))
    answer = context.parse_once(_parse, output.stdout).get(volume) if output.ok else None
    if answer and not answer.startswith("error:"):
        return Location(answer if answer.startswith("/") else None, True, server=server)
    return Location(expected, False) if _is_not_found(answer or "") else Location()


def _is_not_found(error: str) -> bool:
    """Go by virsh's own line too, since the daemon's is in the node's language."""
    if "access denied" in error:
        return False
    return "volume not found" in error or "failed to get vol" in error


def _parse(text: str) -> dict[str, str]:
    """Return the path of each volume, or libvirt's error."""
    table, *single = text.split("\0")
    rows = (line.split() for line in table.splitlines())
    listed = {row[0]: row[-1] for row in rows if row}
    return listed | dict(zip(single[::2], single[1::2], strict=False))


def _predict_path(pool: etree._Element | None, volume: str) -> str | None:
    if pool is None or pool.get("type") not in _NAMED_BY_VOLUME:
        return None
    directory = pool.findtext("target/path")
    return posixpath.join(directory, volume) if directory else None


def _read_server(pool: etree._Element | None) -> str | None:
    if pool is None or pool.get("type") not in _ON_A_SERVER:
        return None
    hosts = sorted(each.get("name", "") for each in pool.iterfind("source/host"))
    exports = (each.get("path", "") for each in pool.iterfind("source/*[@path]"))
    return " ".join((pool.get("type", ""), *hosts, *exports, pool.findtext("source/name", "")))
