"""Follow a path down to the Pacemaker resources that provide it. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise

from backends.doctor.checks.storage import drbd
from backends.doctor.checks.storage.disks import managed_mounts
from backends.doctor.checks.storage.drbd_config import View
from backends.doctor.checks.storage.paths import PathInfo, drbd_minor, logical_volume
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.resources import Resource


def layers(context: CheckContext, node: str, place: PathInfo) -> list[Resource]:
    """From the file system down to the login at the SAN, as far as Pacemaker manages them.

    Of a path that was not examined, only the file system is found.
    """
    mount = None if place.is_block else filesystem(context, place)
    device = mount.parameters.get("device", "") if mount else place.path
    resources = [mount] if mount else []
    for each in place.devices:
        if (minor := drbd_minor(each.name)) is not None:
            resources += _replica(context, node, minor)
        elif each.kind == "lvm" and (volume := logical_volume(each.name)):
            resources += _activation(context, *volume)
    dataset = place.mount.source if place.mount and place.mount.fstype == "zfs" else device
    pool = dataset.removeprefix("/dev/zvol/").partition("/")[0]
    resources += (each for each in _of_type(context, "ZFS") if each.parameters.get("pool") == pool)
    resources += _login(context, place, device)
    return list({each.id: each for each in resources}.values())


def needs(context: CheckContext, stack: list[Resource]) -> Iterator[tuple[Resource, Resource]]:
    """Each resource of a stack with what it cannot work without: the next, and its lock manager."""
    yield from pairwise(stack)
    dlm = _of_type(context, "controld")[:1]
    for each in stack:
        if each.parameters.get("fstype") == "gfs2":
            yield from pairwise((each, *dlm))
        elif each.parameters.get("vg_access_mode") == "lvmlockd":
            yield from pairwise((each, *_of_type(context, "lvmlockd")[:1], *dlm))


def filesystem(context: CheckContext, place: PathInfo) -> Resource | None:
    """The resource that mounts the file system of a path."""
    mounts = managed_mounts(context)
    if place.mount is not None:
        return mounts.get(place.mount.target)
    path = place.path
    while path and path not in mounts:
        path = path.rpartition("/")[0]
    return mounts.get(path)


def _replica(context: CheckContext, node: str, minor: int) -> Iterator[Resource]:
    view = _drbd_views(context).get(node, {}).get(minor)
    for each in _of_type(context, "drbd"):
        if view and each.parameters.get("drbd_resource") == view.resource.name:
            yield each


def _activation(context: CheckContext, group: str, volume: str) -> Iterator[Resource]:
    for each in (*_of_type(context, "LVM-activate"), *_of_type(context, "LVM")):
        name = each.parameters.get("vgname") or each.parameters.get("volgrpname")
        if name == group and each.parameters.get("lvname", volume) == volume:
            yield each


def _login(context: CheckContext, place: PathInfo, device: str) -> list[Resource]:
    """The one that `/dev/disk/by-path` names, or the only one. Several may be paths to one LUN."""
    logins = _of_type(context, "iscsi")
    if "-iscsi-" in device:
        logins = [each for each in logins if f"-{each.parameters.get('target')}-lun-" in device]
    elif not place.carried_by("iscsi"):
        return []
    return logins if len(logins) == 1 else []


def _of_type(context: CheckContext, agent_type: str) -> list[Resource]:
    return _by_type(context).get(agent_type, [])


@cached_per_context
def _by_type(context: CheckContext) -> dict[str, list[Resource]]:
    resources: dict[str, list[Resource]] = {}
    for each in context.configuration.resources.values():
        resources.setdefault(each.agent.rpartition(":")[2], []).append(each)
    return resources


@cached_per_context
def _drbd_views(context: CheckContext) -> dict[str, dict[int, View]]:
    return {node: drbd.views(context, node) for node in context.nodes}
