"""What a path is on a node: which file or device, on which file system and disks. Pure.

A path counts as shared by two nodes only if there is evidence for it. That it exists on both is no
evidence.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import StrEnum

import msgspec

from backends.doctor.checks.storage.filesystem_types import (
    CLUSTERED,
    KNOWN_TO_LIBVIRT,
    LOCAL,
    NUMBERED,
    SHARED,
)
from backends.doctor.context import CheckContext
from backends.doctor.probes import decode
from backends.model.errors import BadAnswer
from backends.model.findings import Probe
from backends.model.replace import replace

SCRIPT = r"""
cat /proc/sys/kernel/random/boot_id
last=
for path; do
  place=
  if kind=$(stat -L -c '%F:%d:%i' -- "$path" 2>&1) && [ -f "$path" ] && [ ! -L "$path" ]; then
    number=${kind#*:}
    place="${number%:*} ${path%/*}"
  fi
  if [ -z "$place" ] || [ "$place" != "$last" ]; then
    mount=$(findmnt --json --output SOURCE,FSTYPE,TARGET,FS-OPTIONS --target "$path" 2>/dev/null)
    device=${mount##*\"source\":}; device=${device#*\"}; device=${device%%[\"\[]*}
    case $kind in block*) device=$path ;; esac
    disks=
    case $device in
      /dev/*) disks=$(lsblk --json --inverse --paths --output NAME,TYPE,WWN,TRAN,STATE -- "$device" 2>/dev/null) ;;
    esac
  fi
  last=$place
  printf '%s\0%s\0%s\0%s\0' "$path" "$kind" "$mount" "$disks"
done
"""  # noqa: E501
"""For a POSIX shell. Prints the boot id on a line, then four fields for each path, each followed by
NUL. Files of one directory and one device share the answers about their mount and its disks.
Of several mounts on a directory, the last hides the others."""

_ABSENT = ("", "No such file or directory", "Not a directory")
_PATHLESS = "without a path"
_OFFLINE = ("offline", "transport-offline", "blocked", "dead", "connecting", _PATHLESS)
"""States of a disk. An NVMe controller is `connecting` while it has lost its fabric."""
_PLACEHOLDER = re.compile(r"(0x5?|eui\.|uuid\.)[0-]*1?")
"""What some disks and enclosures report in place of a world wide name."""
_OF_ONE_HOST = ("sata", "ata", "usb")


class Mount(msgspec.Struct, frozen=True):
    """`fstype` is findmnt's name for the file system, except that SMB 1 is `smb1`."""

    source: str
    fstype: str
    target: str
    is_read_only: bool = False
    has_labels: bool = False
    """Whether its files have SELinux labels of their own, or that of the option `context`."""

    def known_to(self, libvirt: tuple[int, int] | None) -> bool:
        """Whether this release of libvirt takes the file system for shared."""
        since = KNOWN_TO_LIBVIRT.get(self.fstype)
        return since is not None and since <= (libvirt or (0, 0))


class Device(msgspec.Struct, frozen=True):
    """A block device, as lsblk names it. `tran` and `wwn` are known only for some devices."""

    name: str
    kind: str
    wwn: str | None = None
    tran: str | None = None
    state: str | None = None


class PathInfo(msgspec.Struct, frozen=True):
    """A path on one node. `kind` is the file type that stat(1) prints, empty if nothing
    is there."""

    path: str
    kind: str = ""
    identity: tuple[str, int, int] | None = None
    """Boot id, device number and inode number. If all are equal, it is the same file."""
    mount: Mount | None = None
    devices: tuple[Device, ...] = ()
    """From the device of the path, or of its file system, down to the disks."""
    error: str | None = None
    """Why stat(1) failed, unless it is because nothing is there."""

    @property
    def fault(self) -> str | None:
        """Why it cannot be read: all paths to one of its disks are down, or stat(1) failed."""
        disks = [device for device in self.devices if device.kind == "disk"]
        working = {disk.wwn for disk in disks if disk.state not in _OFFLINE}
        if working and any(device.kind.startswith("raid") for device in self.devices):
            return self.error
        lost = (f"{disk.name} is {disk.state}" for disk in disks if disk.wwn not in working)
        return ", ".join(lost) or self.error

    @property
    def exists(self) -> bool:
        return bool(self.kind)

    @property
    def is_block(self) -> bool:
        return self.kind.startswith("block")

    @property
    def drbd_minors(self) -> tuple[int, ...]:
        return tuple(minor for each in self.devices if (minor := drbd_minor(each.name)) is not None)

    @property
    def logical_volumes(self) -> tuple[tuple[str, str], ...]:
        """The logical volumes below the path, each as (group, volume)."""
        names = (logical_volume(device.name) for device in self.devices if device.kind == "lvm")
        return tuple(dict.fromkeys(name for name in names if name))

    @property
    def volume_groups(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(group for group, _ in self.logical_volumes))

    @property
    def wwns(self) -> frozenset[str]:
        """The world wide names of the disks below the path, as far as they have one."""
        return frozenset(device.wwn for device in self.devices if device.wwn)

    @property
    def stable_device(self) -> str | None:
        """A name of its device that holds on every node and after a boot, unlike `/dev/sdb`."""
        name = self.path if self.is_block or self.mount is None else self.mount.source
        top = self.devices[0] if self.devices else Device(name, "")
        if not re.match(r"/dev/(sd|vd|xvd|nvme|dm-|mapper/mpath)", top.name):
            return top.name
        if len(self.wwns) != 1:
            return None
        (wwn,) = self.wwns
        number = re.search(r"\d+$", top.name) if top.kind == "part" else None
        prefix = "wwn" if wwn.startswith("0x") else "nvme"
        return f"/dev/disk/by-id/{prefix}-{wwn}{f'-part{number[0]}' if number else ''}"

    def carried_by(self, tran: str) -> bool:
        """Whether a disk below the path is attached by this transport (`iscsi`, `fc`)."""
        return any(device.tran == tran for device in self.devices)

    def paths_by(self, tran: str) -> int:
        """How many disks below the path are attached by this transport. Multipath has several for a
        LUN."""
        return sum(device.tran == tran for device in self.devices)


class Sharing(StrEnum):
    SHARED = "shared"
    LOCAL = "local"
    DIFFERENT = "different"
    UNKNOWN = "unknown"


def probe(name: str, paths: Sequence[str]) -> Probe:
    return Probe.of(name, "sh", "-c", SCRIPT, "vmferry", *sorted(paths, key=posixpath.dirname))


def read(context: CheckContext, node: str, name: str) -> dict[str, PathInfo]:
    """Return a node's answer to the probe of this name; empty if it gave no usable one."""
    output = context.output(node, name)
    try:
        return context.parse_once(parse, output.stdout) if output.answered else {}
    except BadAnswer:
        return {}


def drbd_minor(name: str) -> int | None:
    """The minor in `/dev/drbd1`; `None` for other names."""
    found = re.fullmatch(r"/dev/drbd(\d{1,7})", name)
    return int(found[1]) if found else None


def logical_volume(name: str) -> tuple[str, str] | None:
    """Group and volume in `/dev/mapper/VG-LV`. Device-mapper doubles hyphens in their names.

    A layer of a volume has a suffix (`VG-POOL-tpool`).
    """
    found = re.fullmatch(r"/dev/mapper/((?:[^-]|--)+)-((?:[^-]|--)+)(?:-[a-z]+)?", name)
    return (found[1].replace("--", "-"), found[2].replace("--", "-")) if found else None


class _Mounts(msgspec.Struct, frozen=True):
    class Row(msgspec.Struct, frozen=True):
        source: str | None = None
        fstype: str | None = None
        target: str | None = None
        options: str | None = msgspec.field(name="fs-options", default=None)

        @property
        def kind(self) -> str:
            smb1 = self.fstype == "cifs" and "vers=1.0" in (self.options or "").split(",")
            return "smb1" if smb1 else self.fstype or ""

        @property
        def mount(self) -> Mount:
            options = {each.partition("=")[0] for each in (self.options or "").split(",")}
            labels = not options.isdisjoint(("context", "seclabel"))
            return Mount(self.source or "", self.kind, self.target or "", "ro" in options, labels)

    filesystems: tuple[Row, ...]


class _Block(msgspec.Struct, frozen=True):
    name: str
    type: str | None = None
    wwn: str | None = None
    tran: str | None = None
    state: str | None = None
    children: tuple[_Block, ...] = ()


class _Blocks(msgspec.Struct, frozen=True):
    blockdevices: tuple[_Block, ...]


def parse_mounts(text: str) -> tuple[Mount, ...]:
    """Parse `findmnt --json --output SOURCE,FSTYPE,TARGET,FS-OPTIONS`. Raises `BadAnswer`."""
    rows = decode(text, _Mounts, "findmnt").filesystems
    return tuple(row.mount for row in rows)


def parse_devices(text: str) -> tuple[Device, ...]:
    """Parse `lsblk --json --inverse --paths --output …` into a flat sequence.

    Devices below a DRBD device are left out, because they are this node's own replica. Raises
    `BadAnswer`.
    """
    return tuple(_flat(decode(text, _Blocks, "lsblk").blockdevices))


def _flat(blocks: Iterable[_Block]) -> Iterator[Device]:
    for block in blocks:
        yield Device(block.name, block.type or "", block.wwn, block.tran, block.state)
        if block.type == "mpath":
            yield from _list_paths(block)
        elif drbd_minor(block.name) is None:
            yield from _flat(block.children)


def _list_paths(multipath: _Block) -> Iterator[Device]:
    """Yield the paths of a multipath device, which all lead to one LUN.

    A path that is down may have lost its name in udev, and Fibre Channel removes it after a while.
    """
    if not multipath.children:
        yield Device(multipath.name, "disk", state=_PATHLESS)
    wwn = next((path.wwn for path in multipath.children if path.wwn), None)
    yield from _flat(replace(path, wwn=path.wwn or wwn) for path in multipath.children)


def parse(text: str) -> dict[str, PathInfo]:
    """Parse the output of `SCRIPT`, by path. Raises `BadAnswer`."""
    boot_id, newline, rest = text.partition("\n")
    fields = rest.split("\0")
    if not newline or len(fields) % 4 != 1 or fields[-1].strip():
        raise BadAnswer("the answer about the disks was cut off")
    places = (_place(boot_id, *fields[start : start + 4]) for start in range(0, len(fields) - 1, 4))
    return {place.path: place for place in places}


def _place(boot_id: str, path: str, stat: str, mounts: str, blocks: str) -> PathInfo:
    found = re.fullmatch(r"([a-z -]+):(\d{1,20}):(\d{1,20})\s*", stat)
    mount = parse_mounts(mounts)[-1:] if mounts.strip() else ()
    error = stat.rpartition(": ")[2].strip()
    return PathInfo(
        path=path,
        kind=found[1] if found else "",
        identity=(boot_id, int(found[2]), int(found[3])) if found else None,
        mount=mount[0] if mount else None,
        devices=parse_devices(blocks) if blocks.strip() else (),
        error=None if found or error in _ABSENT else error,
    )


def own_file_system(place: PathInfo) -> str | None:
    """The type of the file system that a path is on, if it is local to one node."""
    fstype = place.mount.fstype if place.mount and not place.is_block else ""
    return fstype if fstype in LOCAL else None


def sharing(places: Mapping[str, PathInfo], same_groups: frozenset[str]) -> tuple[Sharing, str]:
    """Whether a path is the same file or device on all nodes, and the evidence for that.

    `places` are by node; the path exists on all of them. `same_groups` are the volume groups with
    the same UUID on every node.
    """
    all_places = list(places.values())
    if len({place.identity for place in all_places}) == 1 and all_places[0].identity:
        return Sharing.SHARED, "the same file on every node"
    if _are_distinct(all_places):
        listed = "; ".join(f"{place.path} on {node}" for node, place in places.items())
        return Sharing.DIFFERENT, f"a different disk on each node ({listed})"
    if all(place.is_block for place in all_places):
        return _sharing_of_devices(places, same_groups)
    return _sharing_of_files(places)


def _are_distinct(places: Sequence[PathInfo]) -> bool:
    """Return whether a pool, or a name like `/dev/dm-3`, leads the nodes to different volumes or
    files on shared storage."""
    if all(place.is_block and place.logical_volumes for place in places):
        return len({place.logical_volumes[0] for place in places}) > 1
    if len({place.path for place in places}) < 2:
        return False
    names, numbers = set(), set()
    for place in places:
        if place.mount is None or place.mount.fstype not in SHARED or place.identity is None:
            return False
        names.add(place.path.removeprefix(place.mount.target))
        numbers.add(place.identity[2])
    return len(names) > 1 and len(numbers) > 1


def _sharing_of_devices(
    places: Mapping[str, PathInfo], same_groups: frozenset[str]
) -> tuple[Sharing, str]:
    all_places = list(places.values())
    if all(place.drbd_minors for place in all_places):
        return Sharing.SHARED, "DRBD"
    if all(re.match(r"/dev/rbd\d", p.devices[0].name) if p.devices else False for p in all_places):
        return Sharing.SHARED, "Ceph RBD"
    groups = [set(place.volume_groups) for place in all_places]
    wwns = [place.wwns for place in all_places]
    common = frozenset.intersection(*wwns)
    if all(groups) and set.union(*groups) <= same_groups:
        group = f"in volume group {', '.join(sorted(set.union(*groups)))}"
        # Nodes installed from one image have groups with one UUID. But a node that exports its
        # disk also knows that by another name than the others do.
        is_exported = any(place.carried_by("iscsi") for place in all_places)
        if all(wwns) and not common and not is_exported:
            return Sharing.UNKNOWN, f"{group}, whose disks differ between the nodes"
        return Sharing.SHARED, group
    if not all(wwns):
        return Sharing.UNKNOWN, "a disk without a world wide name"
    if common:
        named = ", ".join(sorted(common))
        is_local = all(any(map(place.carried_by, _OF_ONE_HOST)) for place in all_places)
        if is_local or all(map(_PLACEHOLDER.fullmatch, common)):
            return Sharing.UNKNOWN, f"on a disk whose world wide name {named} may not be unique"
        return Sharing.SHARED, f"on the LUN {named}"
    listed = "; ".join(f"{', '.join(sorted(p.wwns))} on {node}" for node, p in places.items())
    return Sharing.DIFFERENT, f"a different disk on each node ({listed})"


def _sharing_of_files(places: Mapping[str, PathInfo]) -> tuple[Sharing, str]:
    types = {place.mount.fstype if place.mount else "" for place in places.values()}
    sources = {place.mount.source if place.mount else "" for place in places.values()}
    known = ", ".join(sorted(filter(None, types))) or "type not known"
    if types & LOCAL:
        return Sharing.LOCAL, f"on a local file system ({known})"
    if not types <= SHARED:
        return Sharing.UNKNOWN, f"on a file system that may or may not be shared ({known})"
    numbers = {place.identity[2] if place.identity else None for place in places.values()}
    same = types <= NUMBERED and len(numbers) == 1 and None not in numbers
    if len(sources) > 1 and not types <= CLUSTERED and not same:
        return Sharing.UNKNOWN, f"mounted from different places ({', '.join(sorted(sources))})"
    return Sharing.SHARED, f"on {known} from {', '.join(sorted(sources))}"
