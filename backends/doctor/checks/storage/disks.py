"""Storage: the disks of the running VMs, and what their paths are on each node."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from msgspec import Struct, field

from backends.doctor import probes
from backends.doctor.checks.storage import paths as places
from backends.doctor.checks.storage import volumes
from backends.doctor.checks.storage.paths import PathInfo
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.resources import Resource
from backends.domain.model import Disk
from backends.model.cluster import VM

PLACES = "storage places"


class Storage(Struct, frozen=True):
    """The disks of each running VM, and what their paths are on each node."""

    disks: Mapping[str, tuple[Disk, ...]] = field(default_factory=dict)
    places: Mapping[str, Mapping[str, PathInfo]] = field(default_factory=dict)
    same_groups: frozenset[str] = frozenset()
    following: frozenset[str] = frozenset()
    """The paths that Pacemaker provides on one node at a time."""

    def where(self, path: str, hosts: Iterable[str]) -> dict[str, PathInfo]:
        """What a path is on each of these nodes, where that is known."""
        known = {node: self.places.get(node, {}) for node in hosts}
        return {node: places[path] for node, places in known.items() if path in places}

    def vms_on(self, context: CheckContext, holds: Callable[[PathInfo], bool]) -> tuple[str, ...]:
        """The VMs with a disk for whose path `holds` is true."""
        return tuple(vm.id for vm, _ in context.vms if any(map(holds, self.paths_of(vm))))

    def protocols_of(self, vm: VM) -> set[str]:
        """Return the protocols and file systems of a VM's disks."""
        found = {disk.protocol for disk in self.disks.get(vm.id, ()) if disk.protocol}
        known = self.places.get(vm.node or "", {})
        for place in filter(None, (known.get(d.path or "") for d in self.disks.get(vm.id, ()))):
            if any(device.name.startswith("/dev/rbd") for device in place.devices):
                found.add("rbd")
            elif place.mount is not None:
                found.add(place.mount.fstype)
        return found

    def paths_of(self, vm: VM) -> list[PathInfo]:
        """What a VM's disks are on the node where it runs. Missing ones are left out."""
        known = self.places.get(vm.node or "", {})
        places = (known.get(disk.path or "") for disk in self.disks.get(vm.id, ()))
        return [place for place in places if place is not None and place.exists]


@cached_per_context
def known_disks(context: CheckContext) -> dict[str, tuple[Disk, ...]]:
    """Return the disks of every VM whose domain libvirt described, with volumes resolved."""
    return {
        vm.id: tuple(
            volumes.resolve(context, disk, vm.node or "") if disk.volume else disk
            for disk in domain.disks
        )
        for vm, _ in context.vms
        if (domain := probes.domain(context, vm.id)) is not None
    }


@cached_per_context
def paths(context: CheckContext) -> list[str]:
    """List the paths that the domains name for their disks, without duplicates."""
    disks = (disk for each in probes.domains(context).values() for disk in each.disks)
    return list(dict.fromkeys(disk.path for disk in disks if disk.path))


@cached_per_context
def backing_paths(context: CheckContext) -> list[str]:
    """List the paths of the backing images of all domains."""
    disks = (disk for each in probes.domains(context).values() for disk in each.disks)
    return sorted({disk.path for disk in disks if disk.path and disk.is_backing})


@cached_per_context
def managed_mounts(context: CheckContext) -> dict[str, Resource]:
    """Return the Filesystem resources, by mount point."""
    resources = context.configuration.resources.values()
    return {each.mount_point: each for each in resources if each.mount_point}


@cached_per_context
def known_places(context: CheckContext) -> dict[str, dict[str, PathInfo]]:
    """Return what the paths are on each node that answered. A volume is listed under the path that
    it has on its guest's node."""
    found = {node: dict(places.read(context, node, PLACES)) for node in context.nodes}
    for vm, _ in context.vms:
        for disk in known_disks(context).get(vm.id, ()):
            if disk.volume and disk.path:
                for node, place in find_volume(context, vm, disk).items():
                    found[node].setdefault(disk.path, place)
    return {node: known for node, known in found.items() if known}


def may_use(context: CheckContext, is_of_kind: Callable[[PathInfo], bool]) -> bool:
    """Return whether a guest may use a kind of storage, by the answers of two rounds. Where the
    volumes of a pool are is known only after the third."""
    disks = (disk for each in probes.domains(context).values() for disk in each.disks)
    found = (place for its in known_places(context).values() for place in its.values())
    return any(disk.volume for disk in disks) or any(map(is_of_kind, found))


def find_volume(context: CheckContext, vm: VM, disk: Disk) -> dict[str, PathInfo]:
    """Return what the volume of a pool is on each of the VM's hosts, where that is known."""
    found = {n: volumes.find_place(context, disk, vm.node or "", n) for n in context.hosts(vm.id)}
    return {node: place for node, place in found.items() if place is not None}
