"""Storage: volume groups below the VMs' disks, shared by lvmlockd or, in old clusters, clvmd."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator

import msgspec

from backends.doctor.checks.storage.disks import Storage, may_use, paths
from backends.doctor.checks.storage.kind import Kind, Question
from backends.doctor.checks.storage.paths import own_file_system
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import decode, unanswered
from backends.model.distribution import Package, install_fixes
from backends.model.errors import BadAnswer
from backends.model.findings import (
    Code,
    Finding,
    Fix,
    MigrationPath,
    Probe,
    State,
    Topic,
)
from backends.model.impact import (
    CANNOT_RUN,
    DATA_UNKNOWN,
    MIGRATION_FAILS,
    MIGRATION_UNKNOWN,
    UNPROTECTED,
)
from backends.model.replace import replace

# LVM before 2.03 does not have all these fields, and fails if it is asked for one that it lacks.
_GROUPS = (
    "out=$(vgs {option} --reportformat json -o vg_name,vg_uuid,vg_lock_type,vg_shared,vg_clustered)"
    " || out=$(vgs --reportformat json -o vg_name,vg_uuid,vg_clustered) || exit\n"
    "printf '%s\\n' \"$out\""
)
GROUPS = Probe("storage vgs", _GROUPS.format(option=""), needs=("vgs",))
SHARED = Probe("storage vgs shared", _GROUPS.format(option="--shared"), needs=("vgs",))
"""Without `--shared`, a node that does not use lvmlockd does not list shared groups."""
VOLUMES = Probe.of(
    "storage lvs",
    *("lvs", "--reportformat", "json", "-o", "vg_name,lv_name,lv_uuid,lv_active_exclusively"),
)
LOCKS = Probe.of("storage lvm locks", "lvmlockctl", "--info")
"""For groups that lvmlockd shares, only its locks show who uses a volume exclusively. lvs reports
every active volume as `active exclusively`: LVM 2.03 always, 2.02 in groups that are not clustered
(`_lvactiveexclusively_disp`, lib/report)."""

_PROBES = (GROUPS, SHARED, VOLUMES, LOCKS)

_ACTIVATE = "ocf:heartbeat:LVM-activate"
_SHARED_MODE = "vg_access_mode=lvmlockd activation_mode=shared"
"""The agent refuses a `vg_access_mode` that does not match the group's lock type."""
_Users = dict[tuple[str, str], list[str]]
"""The VMs on each logical volume, by (group, volume)."""


class Group(msgspec.Struct, frozen=True, rename=lambda name: f"vg_{name}"):
    name: str
    uuid: str = ""
    lock_type: str = ""
    shared: str = ""
    clustered: str = ""

    @property
    def guarded(self) -> bool:
        """Whether a lock manager prevents nodes from changing it at the same time."""
        return bool(self.shared or self.clustered)


class Volume(msgspec.Struct, frozen=True):
    vg_name: str
    lv_name: str
    lv_uuid: str = ""
    lv_active_exclusively: str = ""


class _Groups(msgspec.Struct, frozen=True):
    vg: tuple[Group, ...] = ()


class _Volumes(msgspec.Struct, frozen=True):
    lv: tuple[Volume, ...] = ()


class _GroupReport(msgspec.Struct, frozen=True):
    report: tuple[_Groups, ...]


class _VolumeReport(msgspec.Struct, frozen=True):
    report: tuple[_Volumes, ...]


def parse_groups(text: str) -> dict[str, Group]:
    """Parse `vgs --reportformat json`, by name. Raises `BadAnswer`."""
    return {
        group.name: group for part in decode(text, _GroupReport, "vgs").report for group in part.vg
    }


def parse_volumes(text: str) -> tuple[Volume, ...]:
    """Parse `lvs --reportformat json`. Raises `BadAnswer`."""
    return tuple(each for part in decode(text, _VolumeReport, "lvs").report for each in part.lv)


def parse_locks(text: str) -> frozenset[str]:
    """Parse `lvmlockctl --info`: the UUIDs of volumes that this node has locked exclusively."""
    words = (line.split() for line in text.splitlines())
    return frozenset(each[3] for each in words if each[:3] == ["LK", "LV", "ex"] and each[3:])


class View(msgspec.Struct, frozen=True):
    """A node's volume groups. `hidden` are shared groups that it cannot use."""

    groups: dict[str, Group]
    hidden: dict[str, Group]


def further_probes(context: CheckContext, _node: str) -> Iterator[Probe]:
    """LVM scans all devices, so it is asked only if a disk may be on it."""
    if any(path.startswith("/dev/") for path in paths(context)):
        yield from _PROBES


def last_probes(context: CheckContext, _node: str) -> Iterator[Probe]:
    """Whether a file is on LVM is known only after the second round."""
    if may_use(context, lambda place: bool(place.volume_groups)):
        yield from _PROBES


@cached_per_context
def views(context: CheckContext) -> dict[str, View]:
    """By node. Nodes that gave no answer, or none that can be parsed, are left out."""
    found = {}
    for node in context.nodes:
        try:
            groups = parse_groups(context.output(node, GROUPS.name).stdout)
            shared = parse_groups(context.output(node, SHARED.name).stdout)
        except BadAnswer:
            continue
        hidden = {name: group for name, group in shared.items() if name not in groups}
        found[node] = View(groups, hidden)
    return found


def same_groups(context: CheckContext, nodes: Iterable[str] | None = None) -> frozenset[str]:
    """The volume groups that have the same UUID on all of these nodes that have such a group."""
    uuids: dict[str, set[str]] = {}
    for view in filter(None, map(views(context).get, nodes or context.nodes)):
        for group in (*view.groups.values(), *view.hidden.values()):
            uuids.setdefault(group.name, set()).add(group.uuid)
    return frozenset(name for name, known in uuids.items() if len(known) == 1 and "" not in known)


def judge(context: CheckContext, storage: Storage) -> Iterator[Finding]:
    vms = storage.vms_on(context, lambda place: bool(place.volume_groups))
    volumes: _Users = {}
    for vm, _ in context.vms:
        for place in storage.paths_of(vm):
            # A volume below XFS or ext4 has to stay with one node.
            for volume in () if own_file_system(place) else place.logical_volumes:
                volumes.setdefault(volume, []).append(vm.id)
    if volumes:
        yield from (
            replace(finding, concerns=finding.concerns or vms)
            for finding in _judge(context, volumes)
        )


def _judge(context: CheckContext, volumes: _Users) -> Iterator[Finding]:
    known = views(context)
    used = list(dict.fromkeys(group for group, _ in volumes))
    for node in filter(context.answered, context.nodes):
        if node not in known:
            seen = "LVM did not list its volume groups"
            yield Finding(Topic.STORAGE, "lvm", State.UNKNOWN, seen, node=node, impact=DATA_UNKNOWN)
            continue
        problems = [
            _failing(problem, [vm for key, vms in volumes.items() if key[0] == group for vm in vms])
            for group in used
            if (problem := _of_node(node, group, known[node])) is not None
        ]
        problems += _exclusive(context, node, volumes, known[node])
        seen = f"volume group{'s are' if len(used) > 1 else ' is'} there: {', '.join(used)}"
        yield from problems or [Finding(Topic.STORAGE, "lvm", State.OK, seen, node=node)]
    for name in used:
        groups = [view.groups[name] for view in known.values() if name in view.groups]
        if groups and not any(group.guarded for group in groups):
            yield _unguarded(name)


def _failing(finding: Finding, vms: list[str]) -> Finding:
    return replace(finding, concerns=tuple(dict.fromkeys(vms)))


def _of_node(node: str, name: str, view: View) -> Finding | None:
    if name in view.groups:
        return None
    group = shlex.quote(name)
    if name in view.hidden:
        kind = view.hidden[name].lock_type
        return Finding(
            Topic.STORAGE,
            "lvm",
            State.WRONG,
            f"volume group {name} is shared through {kind}, but this node does not use lvmlockd",
            (
                "its logical volumes cannot be activated there, so a guest that needs one "
                "cannot run there"
            ),
            node,
            fixes=(
                Fix(("global {", "    use_lvmlockd = 1", "}"), "/etc/lvm/lvm.conf"),
                *install_fixes(Package.LVMLOCKD, None),
                Fix((f"# start {kind} and lvmlockd, and activate {name}, as the other nodes do",)),
            ),
            impact=CANNOT_RUN,
            code=Code.LOCK_MANAGER,
        )
    return Finding(
        Topic.STORAGE,
        "lvm",
        State.WRONG,
        f"there is no volume group {name}",
        "a guest with a disk in it cannot run on this node",
        node,
        fixes=(Fix(("pvscan --cache", f"vgs {group}")),),
        impact=CANNOT_RUN,
        code=Code.GROUP_MISSING,
    )


def _exclusive(context: CheckContext, node: str, used: _Users, view: View) -> Iterator[Finding]:
    """Find volumes below the VMs' disks that are active exclusively.

    Groups of lvmlockd are checked by its locks, those of clvmd by lvs.
    """
    guarded = {name: group for name, group in view.groups.items() if group.guarded}
    if not any(group in guarded for group, _ in used):
        return
    try:
        volumes = parse_volumes(context.output(node, VOLUMES.name).stdout)
    except BadAnswer:
        seen = "LVM did not list its active logical volumes"
        yield Finding(
            Topic.STORAGE, "lvm", State.UNKNOWN, seen, node=node, impact=MIGRATION_UNKNOWN
        )
        return
    locks = context.output(node, LOCKS.name)
    if not locks.ok and any(group in guarded and guarded[group].shared for group, _ in used):
        yield unanswered(
            Topic.STORAGE,
            "lvm",
            node,
            "which volumes are locked exclusively",
            locks,
            MIGRATION_UNKNOWN,
        )
    locked = parse_locks(locks.stdout)
    for volume in volumes:
        group = guarded.get(volume.vg_name)
        if group is None or (volume.vg_name, volume.lv_name) not in used:
            continue
        if volume.lv_uuid in locked if group.shared else volume.lv_active_exclusively:
            vms = used[volume.vg_name, volume.lv_name]
            yield _failing(_exclusively_active(context, node, volume, group), vms)


def _exclusively_active(context: CheckContext, node: str, volume: Volume, group: Group) -> Finding:
    name = shlex.quote(f"{volume.vg_name}/{volume.lv_name}")
    agents = (each.parameters for each in context.configuration.of_agent(_ACTIVATE))
    modes = {each.get("activation_mode") for each in agents if each.get("vgname") == group.name}
    # LVM-activate refuses vg_access_mode=lvmlockd for a group with the lock type sanlock.
    is_lasting = group.shared and group.lock_type != "sanlock" and modes != {"shared"}
    lasting = (
        f"# to make it last, clone its LVM-activate resource, with {_SHARED_MODE};",
        "# that restarts every VM that depends on it, and rules out LVM snapshots",
    )
    return Finding(
        Topic.STORAGE,
        "lvm",
        State.WRONG,
        f"{volume.vg_name}/{volume.lv_name} is active exclusively",
        "during a migration both nodes have the disk open, but this one locks it for itself",
        node,
        fixes=(
            Fix((f"lvchange -a{'s' if group.shared else ''}y {name}",)),
            *([Fix(lasting)] if is_lasting else []),
        ),
        impact=MIGRATION_FAILS,
        paths=(MigrationPath(),),  # no other node can activate it
        code=Code.VOLUME_EXCLUSIVE,
    )


def _unguarded(name: str) -> Finding:
    group = shlex.quote(name)
    return Finding(
        Topic.STORAGE,
        "lvm",
        State.WARNING,
        f"volume group {name} is shared without a lock manager",
        "two nodes that change it at the same time (a snapshot, a resize) destroy its metadata",
        fixes=(
            Fix(
                (
                    "# first stop all guests in the group, and deactivate it on every node;",
                    "# set use_lvmlockd = 1 there, and clone dlm and lvmlockd, which need fencing",
                    f"vgchange --lock-type dlm {group}",
                )
            ),
            Fix((f"# then activate it by a clone of LVM-activate, with {_SHARED_MODE}",)),
        ),
        impact=UNPROTECTED,
    )


KIND = Kind(
    "LVM", opens=Question(("lvm",), judge, further_probes=further_probes, last_probes=last_probes)
)
