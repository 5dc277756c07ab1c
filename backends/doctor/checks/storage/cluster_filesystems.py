"""Storage: GFS2 and OCFS2 below the VMs' disks must be mounted, and their lock manager running."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator

from msgspec import Struct

from backends.doctor.checks.storage.disks import Storage
from backends.doctor.checks.storage.filesystem_types import CLUSTERED
from backends.doctor.checks.storage.paths import Mount, PathInfo, parse_mounts
from backends.doctor.context import CheckContext
from backends.model.errors import BadAnswer
from backends.model.findings import Effect, Family, Finding, Fix, Probe, ProbeResult, State, Topic
from backends.model.replace import replace

MOUNTS = Probe.of(
    "storage cluster mounts",
    *("findmnt", "--json", "--types", "gfs2,ocfs2", "--output", "SOURCE,FSTYPE,TARGET"),
)
LOCKSPACES = Probe.of("storage dlm lockspaces", "dlm_tool", "ls")
DLM = Probe.of("storage dlm", "dlm_tool", "status")
WITHDRAWN = Probe(
    "storage gfs2 withdrawn",
    r"""for fs in /sys/fs/gfs2/*; do
  [ "$(cat "$fs/withdraw" 2>/dev/null)" = 1 ] || continue
  printf '%s\t' "${fs##*/}"
  findmnt --list --noheadings --output TARGET --source "$(cat "$fs/id")" | tr '\n' '\t'
  echo
done""",
)
"""A line for each GFS2 that has withdrawn: its name and its mount points, separated by tabs."""
O2CB = Probe(
    "storage o2cb",
    "cat /sys/fs/ocfs2/cluster_stack 2>/dev/null || exit 127\n"
    "for tool in /etc/init.d/o2cb /sbin/o2cb.init /usr/lib/ocfs2/o2cb.init; do\n"
    '  [ -x "$tool" ] && exec "$tool" status\n'
    "done",
)


class Lockspace(Struct, frozen=True):
    name: str
    members: tuple[str, ...]
    stopped: bool
    """It waits for fencing or quorum. Everything that uses it hangs."""


class Dlm(Struct, frozen=True):
    running: bool
    quorate: bool = False


class O2cb(Struct, frozen=True):
    stack: str
    """`o2cb`, or a stack that uses the dlm (`pcmk`)."""
    online: bool | None = None
    heartbeat: bool | None = None


def parse_cluster_mounts(output: ProbeResult) -> tuple[Mount, ...]:
    """Parse `findmnt --json`. Without such mounts it prints an empty list and ends with 0, or
    prints nothing and ends with 1. Raises `BadAnswer`."""
    if not output.stdout.strip() and output.exit_status in (0, 1):
        return ()
    return parse_mounts(output.stdout)


def parse_lockspaces(text: str) -> tuple[Lockspace, ...]:
    """Parse `dlm_tool ls`. Without a daemon it prints nothing. Raises `BadAnswer`."""
    found: list[dict[str, str]] = []
    lines = [line for line in text.splitlines() if line.strip()]
    if lines and lines[0].strip() != "dlm lockspaces":
        raise BadAnswer(f"dlm_tool gave an unexpected answer: {lines[0][:80]!r}")
    for line in lines[1:]:
        key, *rest = line.split(None, 1)
        if key == "name":
            found.append({})
        if found:
            found[-1].setdefault(key, rest[0].strip() if rest else "")
    return tuple(
        Lockspace(
            name=each["name"],
            members=tuple(each.get("members", "").split()),
            stopped="kern_stop" in each.get("flags", ""),
        )
        for each in found
    )


def parse_dlm(text: str) -> Dlm:
    """Parse `dlm_tool status`. Without a daemon it prints a message and ends with 0. Raises
    `BadAnswer`."""
    if not text.strip() or "cannot connect to dlm_controld" in text:
        return Dlm(running=False)
    match = re.match(r"cluster nodeid \d+ quorate ([01]) ", text.lstrip())
    if match is None:
        raise BadAnswer(f"dlm_tool gave an unexpected answer: {text[:80]!r}")
    return Dlm(running=True, quorate=match[1] == "1")


def parse_o2cb(text: str) -> O2cb:
    """Parse the output of `O2CB`: the cluster stack, then `o2cb status`. Raises `BadAnswer`."""
    stack, _, status = text.partition("\n")
    if not re.fullmatch(r"[a-z0-9_]{1,16}", stack.strip()):
        raise BadAnswer(f"OCFS2 named no cluster stack: {stack[:80]!r}")
    online = re.search(r'^Checking O2CB cluster "?[^":\n]*"?: (\w+)', status, re.MULTILINE)
    heartbeat = re.search(r"^Checking O2CB heartbeat: (.+)$", status, re.MULTILINE)
    return O2cb(
        stack.strip(),
        online[1] == "Online" if online else None,
        heartbeat[1].strip() == "Active" if heartbeat else None,
    )


def probes(_case: CheckContext, _node: str) -> Iterator[Probe]:
    yield from (MOUNTS, LOCKSPACES, DLM, O2CB, WITHDRAWN)


def judge(context: CheckContext, storage: Storage) -> Iterator[Finding]:
    used: dict[str, Mount] = {}
    users: dict[str, dict[str, None]] = {}
    for vm, _ in context.vms:
        for mount in filter(None, map(_cluster_mount, storage.paths_of(vm))):
            used[mount.target] = mount
            users.setdefault(mount.target, {})[vm.id] = None
    # A fault of the lock manager is found for each file system, and reported once.
    found: dict[Finding, dict[str, None]] = {}
    for target, mount in used.items():
        for finding in _judge(context, {target: mount}):
            found.setdefault(finding, {}).update(users[target])
    yield from (replace(finding, concerns=tuple(vms)) for finding, vms in found.items())


def _cluster_mount(place: PathInfo) -> Mount | None:
    mount = None if place.is_block else place.mount
    return mount if mount is not None and mount.fstype in CLUSTERED else None


def _judge(context: CheckContext, used: dict[str, Mount]) -> Iterator[Finding]:
    for node in filter(context.answered, context.nodes):
        try:
            problems = list(_of_node(context, node, used))
        except BadAnswer as error:
            yield Finding(Topic.STORAGE, "file system", State.UNKNOWN, error.what, node=node)
            continue
        listed = ", ".join(f"{mount.fstype} on {target}" for target, mount in used.items())
        seen = f"{listed}: mounted, and its lock manager runs"
        yield from problems or [Finding(Topic.STORAGE, "file system", State.OK, seen, node=node)]


def _of_node(context: CheckContext, node: str, used: dict[str, Mount]) -> Iterator[Finding]:
    mounted = {mount.target for mount in parse_cluster_mounts(context.output(node, MOUNTS.name))}
    for target, mount in used.items():
        if target not in mounted:
            why = "a guest with a disk on it cannot run on this node"
            seen = f"{mount.fstype} is not mounted on {target}"
            yield _wrong(node, seen, why, *(_of_resource(context, node, target) or _clone(mount)))
        elif mount.fstype == "gfs2":
            yield from _withdrawn(context, node, target)
    stacks = {mount.fstype for mount in used.values()}
    if "ocfs2" in stacks:
        output = context.output(node, O2CB.name)
        state = O2cb("none") if output.missing else parse_o2cb(output.stdout)
        if state.stack == "none" or state.online is False or state.heartbeat is False:
            why = "without its cluster stack OCFS2 cannot be mounted, or fences the node"
            fix = Fix(("systemctl enable --now o2cb.service ocfs2.service",))
            yield _wrong(node, "the cluster stack of OCFS2 is not online", why, fix)
        if state.stack in ("o2cb", "none"):
            stacks.discard("ocfs2")
    if stacks:
        yield from _of_dlm(context, node)


def _withdrawn(context: CheckContext, node: str, target: str) -> Iterator[Finding]:
    """One whose mount point is not known may be any."""
    for line in context.output(node, WITHDRAWN.name).lines:
        name, *targets = line.strip().split("\t")
        if target in targets or not targets:
            why = "all I/O on it fails until the storage is repaired and it is mounted again"
            fix = Fix(("journalctl -k | grep -i gfs2",))
            yield _wrong(node, f"gfs2 {name} has withdrawn", why, fix)


def _of_dlm(context: CheckContext, node: str) -> Iterator[Finding]:
    output = context.output(node, DLM.name)
    state = Dlm(running=False) if output.missing else parse_dlm(output.stdout)
    why = "without the dlm the file system hangs, with every guest on it"
    if not output.answered:
        yield Finding(Topic.STORAGE, "file system", State.UNKNOWN, "dlm_tool: no answer", node=node)
    elif not state.running:
        yield _wrong(node, "the dlm is not running", why, *_controld())
    elif not state.quorate:
        yield _wrong(node, "the dlm has no quorum", why, Fix(("corosync-quorumtool -s",)))
    else:
        for space in parse_lockspaces(context.output(node, LOCKSPACES.name).stdout):
            if space.stopped:
                seen = f"lockspace {space.name} is stopped: it is waiting for fencing"
                fix = Fix(("dlm_tool ls -n", "stonith_admin --history '*'"))
                yield _wrong(node, seen, why, fix)


def _controld() -> tuple[Fix, ...]:
    """Create a clone of the dlm, with the command-line tool of each distribution."""
    crm = (
        "crm configure primitive dlm ocf:pacemaker:controld op monitor interval=30s on-fail=fence",
        "crm configure clone dlm-clone dlm meta interleave=true",
    )
    pcs = "pcs resource create dlm ocf:pacemaker:controld op monitor interval=30s on-fail=fence"
    return (
        Fix((f"{pcs} clone interleave=true ordered=true",), family=Family.RHEL),
        Fix(crm, family=Family.SUSE),
        Fix(crm, family=Family.DEBIAN),
    )


def _of_resource(context: CheckContext, node: str, target: str) -> tuple[Fix, ...]:
    """If the cluster should already mount it: find out why it does not, and make it try again."""
    for resource in context.configuration.of_agent("ocf:heartbeat:Filesystem"):
        if resource.parameters.get("directory", "").rstrip("/") == target.rstrip("/"):
            name, where = shlex.quote(resource.clone or resource.id), shlex.quote(node)
            why = f"crm_resource --why --resource {name} --node {where}"
            return (Fix((why, f"crm_resource --cleanup --resource {name} --node {where}")),)
    return ()


def _clone(mount: Mount) -> tuple[Fix, ...]:
    device, directory = shlex.quote(mount.source), shlex.quote(mount.target)
    words = f"device={device} directory={directory} fstype={mount.fstype}"
    crm = (
        f"crm configure primitive vm-storage ocf:heartbeat:Filesystem params {words}",
        "crm configure clone vm-storage-clone vm-storage meta interleave=true",
        "crm configure order dlm-then-storage Mandatory: dlm-clone vm-storage-clone",
        "crm configure colocation storage-with-dlm inf: vm-storage-clone dlm-clone",
    )
    pcs = (
        f"pcs resource create vm-storage ocf:heartbeat:Filesystem {words} clone interleave=true",
        "pcs constraint order start dlm-clone then vm-storage-clone",
        "pcs constraint colocation add vm-storage-clone with dlm-clone",
    )
    return (
        Fix(pcs, family=Family.RHEL),
        Fix(crm, family=Family.SUSE),
        Fix(crm, family=Family.DEBIAN),
    )


def _wrong(node: str, seen: str, why: str, *fixes: Fix) -> Finding:
    return Finding(
        Topic.STORAGE,
        "file system",
        State.WRONG,
        seen,
        why,
        node,
        fixes=fixes,
        effect=Effect.SENDING_FAILS,
    )
