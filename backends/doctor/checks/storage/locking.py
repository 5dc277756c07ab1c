"""Locking: lock managers prevent two nodes from opening a guest's disk, if all use the same one.

Sources: qemu.conf, qemu-sanlock.conf and qemu-lockd.conf of libvirt 9. Tests with that release
showed that guests migrate in every direction between sanlock, virtlockd and no lock manager, and
that each node then guards them in its own way. A migration fails only if the target's lock manager
has no running daemon.
"""

from __future__ import annotations

import re
import shlex
from collections import Counter
from collections.abc import Iterator, Mapping
from functools import partial

from msgspec import Struct, field

from backends.doctor import clones
from backends.doctor.check import Check
from backends.doctor.checks.network.listener import restart_of
from backends.doctor.checks.storage import disks, leases, providers, sanlock, virtlockd
from backends.doctor.checks.storage import paths as path_info
from backends.doctor.checks.storage.fixes import EMPTY_FIRST, FOR_ALL_LOCKS
from backends.doctor.checks.storage.paths import Sharing
from backends.doctor.context import CheckContext
from backends.doctor.probes import list_paths_between, unanswered
from backends.model.errors import BadAnswer
from backends.model.failures import cite
from backends.model.findings import Doubt, Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import CANNOT_RUN, NOW_UNKNOWN, RUN_UNKNOWN, UNPROTECTED, Impact
from backends.model.replace import replace

_FILES = ("/etc/libvirt/qemu.conf", sanlock.CONF, virtlockd.CONF)
_KEYS = (
    "lock_manager|auto_disk_leases|disk_lease_dir|host_id"
    "|file_lockspace_dir|lvm_lockspace_dir|scsi_lockspace_dir"
)
SETTINGS = Probe(
    "locking settings",
    f"grep -HsE '^[[:space:]]*({_KEYS})[[:space:]]*=' {' '.join(_FILES)}; true",
    is_quick=True,
)
PLACES = "locking places"

_SETTING = re.compile(r"(?P<file>/[^:]+):\s*(?P<key>\w+)\s*=\s*(?P<value>\"[^\"]*\"|'[^']*'|\S+).*")
_NAMES = {"lockd": "virtlockd", "sanlock": "sanlock", "": "none", "nop": "none"}


class Settings(Struct, frozen=True):
    """The lock settings of a node. If a key occurs more than once, the last line counts, as in
    libvirt."""

    manager: str
    sanlock: Mapping[str, str] = field(default_factory=dict)
    lockd: Mapping[str, str] = field(default_factory=dict)


def parse_settings(text: str) -> Settings:
    """Parse the output of `SETTINGS`. Raises `BadAnswer`."""
    found: dict[str, dict[str, str]] = {file: {} for file in _FILES}
    for line in filter(str.strip, text.splitlines()):
        match = _SETTING.fullmatch(line)
        if match is None or match["file"] not in found:
            raise BadAnswer(f"a setting in an unknown format: {cite(repr(line[:80]))}")
        found[match["file"]][match["key"]] = match["value"].strip("\"'")
    qemu, of_sanlock, of_lockd = (found[file] for file in _FILES)
    manager = qemu.get("lock_manager", "")
    return Settings(_NAMES.get(manager, manager), of_sanlock, of_lockd)


def probes(_case: CheckContext, _node: str) -> Iterator[Probe]:
    yield SETTINGS


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Examine the lock manager and the directories that the node's settings name."""
    own = _settings_by_node(context).get(node)
    if own and _uses(own, "virtlockd"):
        yield from (virtlockd.SOCKETS, leases.LOCKED_FILES, virtlockd.STARTS)
    if own and _uses(own, "sanlock"):
        yield from (sanlock.STATUS, sanlock.HOSTS)
    if paths := sorted(
        {path for each in _settings_by_node(context).values() for path in _directories(each)}
    ):
        yield path_info.probe(PLACES, paths)


def judge(context: CheckContext) -> Iterator[Finding]:
    known = _settings_by_node(context)
    for node in filter(context.answered, context.hosting):
        if node not in known:
            output = context.output(node, SETTINGS.name)
            yield unanswered(
                Topic.LOCKING, "manager", node, "the lock manager", output, RUN_UNKNOWN
            )
    yield from _same(context, known)
    on_block = _vms_on_block(context)
    managers = {each.manager for each in known.values()}
    if managers <= {"none"}:
        yield _none(context, on_block)
        return
    of_sanlock = {
        n: sanlock.settings_of(s.sanlock) for n, s in known.items() if _uses(s, "sanlock")
    }
    of_lockd = {
        n: virtlockd.settings_of(s.lockd) for n, s in known.items() if _uses(s, "virtlockd")
    }
    statuses = {node: context.output(node, sanlock.STATUS.name) for node in of_sanlock}
    hosts = {node: context.output(node, sanlock.HOSTS.name) for node in of_sanlock}
    sockets = {node: context.output(node, virtlockd.SOCKETS.name) for node in of_lockd}
    restart = partial(restart_of, context)
    yield from sanlock.judge(of_sanlock, statuses, hosts, restart)
    yield from virtlockd.judge(of_lockd, sockets, on_block, restart)
    yield from _shared_directories(context, known)
    for node, settings in of_sanlock.items():
        yield from leases.of_sanlock(context, node, settings)
    for node, directories in of_lockd.items():
        yield from leases.of_virtlockd(context, node, directories)
        if virtlockd.listens(sockets[node]):
            starts = context.output(node, virtlockd.STARTS.name)
            locked = context.output(node, leases.LOCKED_FILES.name)
            yield from virtlockd.judge_lockspace(node, directories, starts, locked, restart(node))
    for path in sorted({each.directory for each in of_sanlock.values() if each.auto}):
        places = (_places(context, node).get(path) for node in of_sanlock)
        place = next((each for each in places if each and each.exists), path_info.PathInfo(path))
        yield from leases.of_lockspace(context, place, of_sanlock)


def _places(context: CheckContext, node: str) -> dict[str, path_info.PathInfo]:
    try:
        return path_info.parse(context.output(node, PLACES).stdout)
    except BadAnswer:
        return {}


def _settings_by_node(context: CheckContext) -> dict[str, Settings]:
    found = {}
    for node in context.hosting:
        output = context.output(node, SETTINGS.name)
        if output.ok:
            try:
                found[node] = parse_settings(output.stdout)
            except BadAnswer:
                continue
    return found


def _uses(settings: Settings, manager: str) -> bool:
    return settings.manager == manager


def _directories(settings: Settings) -> tuple[str, ...]:
    """The directories of the node's lock manager, which all nodes must share."""
    if settings.manager == "sanlock":
        conf = sanlock.settings_of(settings.sanlock)
        return (conf.directory,) if conf.auto else ()
    if settings.manager == "virtlockd":
        return virtlockd.settings_of(settings.lockd).paths
    return ()


def _same(context: CheckContext, known: Mapping[str, Settings]) -> Iterator[Finding]:
    """Find the nodes whose lock manager differs from that of most nodes. In a tie, the nodes
    without a lock manager are the ones to change."""
    count = Counter(each.manager for each in known.values())
    if len(count) < 2:
        return
    usual = max(count, key=lambda manager: (count[manager], manager != "none", manager))
    word = {"virtlockd": "lockd"}.get(usual, usual)
    prepare = Fix((f"# set {usual} up as on the other nodes, or no guest starts here",))
    change = [prepare, Fix((f'lock_manager = "{word}"',), "/etc/libvirt/qemu.conf")]
    if usual == "none":
        change = [Fix(("# remove lock_manager, which ends all locking",), "/etc/libvirt/qemu.conf")]
    why = (
        "each node sees only its own locks: nothing prevents a guest from being started a second "
        "time there"
    )
    for node, settings in known.items():
        if settings.manager != usual:
            others = (other for other, its in known.items() if its.manager != settings.manager)
            yield Finding(
                Topic.LOCKING,
                "manager",
                State.WRONG,
                f"its lock manager is {settings.manager}, the others' is {usual}",
                why,
                node,
                fixes=(EMPTY_FIRST, *change, restart_of(context, node)),
                paths=list_paths_between(node, others),
                impact=UNPROTECTED,
            )


def _vms_on_block(context: CheckContext) -> frozenset[str]:
    """The VMs that write to a block device of their node."""
    known = disks.known_disks(context)
    return frozenset(
        vm
        for vm, each in known.items()
        if any(disk.kind == "block" and disk.writable and disk.path for disk in each)
    )


def _none(context: CheckContext, on_block: frozenset[str]) -> Finding:
    if not on_block:
        return Finding(
            Topic.LOCKING, "manager", State.NOT_USED, "no lock manager, and no VM on a block device"
        )
    return Finding(
        Topic.LOCKING,
        "manager",
        State.WARNING,
        "no lock manager protects the block devices of the VMs",
        "a guest that is started a second time, by hand or after a split, destroys its own disk",
        fixes=(
            FOR_ALL_LOCKS,
            Fix(('lock_manager = "lockd"',), "/etc/libvirt/qemu.conf"),
            Fix(('file_lockspace_dir = "A-SHARED-DIRECTORY"',), virtlockd.CONF),
            Fix(("systemctl enable --now virtlockd.socket",)),
            restart_of(context, None),
        ),
        concerns=tuple(sorted(on_block)),
        impact=UNPROTECTED,
    )


def _shared_directories(context: CheckContext, known: Mapping[str, Settings]) -> Iterator[Finding]:
    looked: dict[str, dict[str, path_info.PathInfo]] = {}
    for node, settings in known.items():
        answered = _places(context, node)
        for path in _directories(settings):
            if path in answered and _is_unmounted(context, node, path):
                looked.setdefault(path, {})[node] = path_info.PathInfo(path)  # A mount hides it.
            elif path in answered:
                looked.setdefault(path, {})[node] = answered[path]
            else:
                seen = f"{path} could not be checked"
                yield Finding(
                    Topic.LOCKING,
                    "directory",
                    State.UNKNOWN,
                    seen,
                    node=node,
                    impact=RUN_UNKNOWN,
                    file=path,
                )
    for path, where in looked.items():
        missing = [node for node, place in where.items() if not place.exists]
        there = {node: place for node, place in where.items() if place.exists}
        for node in missing:
            if error := where[node].error:
                seen, why = f"{path} cannot be read: {cite(error)}", "no disk can be locked there"
                yield Finding(
                    Topic.LOCKING,
                    "directory",
                    State.WRONG,
                    seen,
                    why,
                    node,
                    impact=CANNOT_RUN,
                    file=path,
                )
                continue
            fault = where[node].fault
            seen = f"{path} cannot be read: {cite(fault)}" if fault else f"there is no {path}"
            finding = _bad_directory(node, seen, path, CANNOT_RUN)
            # Another mount there would hide the locks of the other nodes.
            managed = providers.filesystem(context, path_info.PathInfo(path))
            yield replace(finding, fixes=()) if fault or managed else finding
        if len(there) > 1:
            how, evidence = path_info.sharing(there, frozenset())
            if how is Sharing.UNKNOWN:
                seen = f"{path} is {evidence}"
                yield Finding(
                    Topic.LOCKING,
                    "directory",
                    State.UNKNOWN,
                    seen,
                    doubt=Doubt.CANNOT_JUDGE,
                    impact=NOW_UNKNOWN,
                    paths=tuple(way for node in there for way in _list_unshared(node, there)),
                )
            elif how in (Sharing.LOCAL, Sharing.DIFFERENT):
                for node in there:
                    finding = _bad_directory(node, f"{path} is {evidence}", path, UNPROTECTED)
                    yield replace(finding, paths=_list_unshared(node, there))


def _list_unshared(node: str, there: Mapping[str, path_info.PathInfo]) -> tuple[MigrationPath, ...]:
    """List the migrations between a node and those that may not see the same directory."""
    how = {n: path_info.sharing({node: there[node], n: there[n]}, frozenset())[0] for n in there}
    return list_paths_between(node, (n for n in how if n != node and how[n] is not Sharing.SHARED))


def _is_unmounted(context: CheckContext, node: str, path: str) -> bool:
    """Return whether Pacemaker mounts this path, but is not meant to do so on the node now."""
    mount = providers.filesystem(context, path_info.PathInfo(path))
    return mount in clones.list_stopped(context).get(node, ())


def _bad_directory(node: str, seen: str, path: str, impact: Impact) -> Finding:
    why = "locks that only one node sees do not protect a disk from the other nodes"
    lines = (f"SERVER:/EXPORT {path} nfs hard,_netdev 0 0",)
    folder = shlex.quote(path)
    mount = f"mkdir -p {folder} && mount {folder}    # then reboot the node, to renew its locks"
    return Finding(
        Topic.LOCKING,
        "directory",
        State.WRONG,
        seen,
        why,
        node,
        fixes=(EMPTY_FIRST, Fix(lines, "/etc/fstab"), Fix((mount,))),
        impact=impact,
        file=path,
    )


CHECK = Check(Topic.LOCKING, "manager", judge, probes, further_probes)
