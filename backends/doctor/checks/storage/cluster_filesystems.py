"""Storage: GFS2 and OCFS2 below the VMs' disks must be mounted, and their lock manager running."""

from __future__ import annotations

import re
from collections.abc import Iterator

from msgspec import Struct

from backends.doctor.checks.storage import fixes
from backends.doctor.checks.storage.disks import Storage, managed_mounts, may_use
from backends.doctor.checks.storage.filesystem_types import CLUSTERED
from backends.doctor.checks.storage.kind import Kind, Question
from backends.doctor.checks.storage.paths import Mount, parse_mounts
from backends.doctor.context import CheckContext
from backends.doctor.probes import unanswered
from backends.doctor.resources import Resource
from backends.model.errors import BadAnswer
from backends.model.failures import cite
from backends.model.findings import Code, Finding, Fix, Probe, ProbeResult, State, Topic
from backends.model.impact import CANNOT_RUN, DATA_UNKNOWN, STORAGE_DOWN
from backends.model.replace import replace

MOUNTS = Probe.of(
    "storage cluster mounts",
    *("findmnt", "--json", "--types", "gfs2,ocfs2", "--output", "SOURCE,FSTYPE,TARGET"),
    is_quick=True,
)
LOCKSPACES = Probe.of("storage dlm lockspaces", "dlm_tool", "ls")
DLM = Probe.of("storage dlm", "dlm_tool", "status")
WITHDRAWN = Probe(
    "storage gfs2 withdrawn",
    r"""for fs in /sys/fs/gfs2/*; do
  [ -e "$fs/withdraw" ] && [ "$(cat "$fs/withdraw" 2>/dev/null)" = 1 ] || continue
  printf '%s\t' "${fs##*/}"
  findmnt --list --noheadings --output TARGET --source "$(cat "$fs/id")" | tr '\n' '\t'
  echo
done""",
    is_quick=True,
)
"""A line for each GFS2 that has withdrawn: its name and its mount points, separated by tabs."""
O2CB = Probe(
    "storage o2cb",
    "cat /sys/fs/ocfs2/cluster_stack 2>/dev/null || exit 127\n"
    "export SYSTEMCTL_SKIP_REDIRECT=1\n"  # or the script would print `systemctl status`
    "for tool in /etc/init.d/o2cb /sbin/o2cb.init /usr/lib/ocfs2/o2cb.init; do\n"
    '  [ -x "$tool" ] && exec "$tool" status\n'
    "done",
)
_DLM = Resource("dlm", "ocf:pacemaker:controld", clone="dlm-clone")
_TIMEOUT_S = 120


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
        raise BadAnswer(f"dlm_tool gave an unexpected answer: {cite(repr(lines[0][:80]))}")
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
        raise BadAnswer(f"dlm_tool gave an unexpected answer: {cite(repr(text[:80]))}")
    return Dlm(running=True, quorate=match[1] == "1")


def parse_o2cb(text: str) -> O2cb:
    """Parse the output of `O2CB`: the cluster stack, then `o2cb status`. Raises `BadAnswer`."""
    stack, _, status = text.partition("\n")
    if not re.fullmatch(r"[a-z0-9_]{1,16}", stack.strip()):
        raise BadAnswer(f"OCFS2 named no cluster stack: {cite(repr(stack[:80]))}")
    online = re.search(r'^Checking O2CB cluster "?[^":\n]*"?: (\w+)', status, re.MULTILINE)
    heartbeat = re.search(r"^Checking O2CB heartbeat: (.+)$", status, re.MULTILINE)
    if stack.strip() == "o2cb" and online is None:
        if "Not loaded" in status or "Not mounted" in status:
            return O2cb("o2cb", online=False)
        raise BadAnswer(
            f"o2cb did not say whether its cluster is online: {cite(repr(status[:80]))}"
        )
    return O2cb(
        stack.strip(),
        online[1] == "Online" if online else None,
        heartbeat[1].strip() == "Active" if heartbeat else None,
    )


def probes(_case: CheckContext, _node: str) -> Iterator[Probe]:
    yield from (MOUNTS, LOCKSPACES, DLM, WITHDRAWN)


def last_probes(context: CheckContext, _node: str) -> Iterator[Probe]:
    if may_use(context, lambda place: place.mount is not None and place.mount.fstype == "ocfs2"):
        yield O2CB


def judge(context: CheckContext, storage: Storage) -> Iterator[Finding]:
    used: dict[str, tuple[Mount, str | None]] = {}
    users: dict[str, dict[str, None]] = {}
    for vm, _ in context.vms:
        for place in storage.paths_of(vm):
            if (mount := place.mount) and not place.is_block and mount.fstype in CLUSTERED:
                used[mount.target] = mount, place.stable_device
                users.setdefault(mount.target, {})[vm.id] = None
    # A fault of the lock manager is found for each file system, and reported once.
    findings: dict[Finding, dict[str, None]] = {}
    for mount, device in used.values():
        for node in filter(context.answered, context.nodes):
            for finding in _of_node(context, node, mount, device):
                findings.setdefault(finding, {}).update(users[mount.target])
    yield from (replace(finding, concerns=tuple(vms)) for finding, vms in findings.items())


def _of_node(context: CheckContext, node: str, mount: Mount, device: str | None) -> list[Finding]:
    """The lock manager comes first: without it nothing can be mounted."""
    problems: list[Finding] = []
    for part in (_of_stack(context, node, mount), _of_mount(context, node, mount, device)):
        try:
            problems += part
        except BadAnswer as error:
            problems.append(
                Finding(
                    Topic.STORAGE,
                    "file system",
                    State.UNKNOWN,
                    error.what,
                    node=node,
                    impact=DATA_UNKNOWN,
                )
            )
    seen = f"{mount.fstype} on {mount.target}: mounted, and its lock manager runs"
    return problems or [Finding(Topic.STORAGE, "file system", State.OK, seen, node=node)]


def _of_mount(
    context: CheckContext, node: str, mount: Mount, device: str | None
) -> Iterator[Finding]:
    mounted = {each.target for each in parse_cluster_mounts(context.output(node, MOUNTS.name))}
    if mount.target not in mounted:
        why = "a guest with a disk on it cannot run on this node"
        seen = f"{mount.fstype} is not mounted on {mount.target}"
        if resource := managed_mounts(context).get(mount.target):
            advice: tuple[Fix, ...] = (Fix(fixes.probe_again(resource, node)),)
        else:
            advice = _create_mount(context, mount, device)
        yield replace(_wrong(node, seen, why, *advice, code=Code.NOT_MOUNTED), file=mount.target)
    elif mount.fstype == "gfs2":
        yield from _withdrawn(context, node, mount.target)


def _of_stack(context: CheckContext, node: str, mount: Mount) -> Iterator[Finding]:
    if _uses_dlm(context, mount):
        yield from _of_dlm(context, node)
        return
    output = context.output(node, O2CB.name)
    state = O2cb("none", online=False) if output.missing else parse_o2cb(output.stdout)
    # With a local heartbeat, it begins with the first mount.
    mounted = mount.target in context.output(node, MOUNTS.name).stdout
    if not state.online or (mounted and state.heartbeat is False):
        why = "OCFS2 cannot be mounted without its cluster stack, or fences the node"
        fix = Fix(("systemctl enable o2cb.service", "systemctl restart o2cb.service"))
        first = Fix(("# first move all guests off this node, and unmount OCFS2 there",))
        advice = (first, fix) if mounted else (fix,)
        yield _wrong(node, "the cluster stack of OCFS2 is not online", why, *advice)


def _uses_dlm(context: CheckContext, mount: Mount) -> bool:
    stacks = {line for node in context.nodes for line in context.output(node, O2CB.name).lines[:1]}
    return mount.fstype == "gfs2" or not stacks.isdisjoint(("pcmk", "cman"))


def _withdrawn(context: CheckContext, node: str, target: str) -> Iterator[Finding]:
    """One whose mount point is not known may be any."""
    for line in context.output(node, WITHDRAWN.name).lines:
        name, *targets = line.strip().split("\t")
        if target in targets or not targets:
            why = "all I/O on it fails until the storage is repaired and it is mounted again"
            fix = Fix(("journalctl -k | grep -i gfs2",))
            yield _wrong(node, f"gfs2 {name} has withdrawn", why, fix, code=None)


def _of_dlm(context: CheckContext, node: str) -> Iterator[Finding]:
    output = context.output(node, DLM.name)
    state = Dlm(running=False) if output.missing else parse_dlm(output.stdout)
    why = "without the dlm the file system hangs, with every guest on it"
    if not output.answered:
        yield Finding(
            Topic.STORAGE,
            "file system",
            State.UNKNOWN,
            "dlm_tool: no answer",
            node=node,
            impact=DATA_UNKNOWN,
        )
    elif not state.running:
        yield _wrong(node, "the dlm is not running", why, _start_dlm(context, node))
    elif not state.quorate:
        yield _wrong(node, "the dlm has no quorum", why, Fix(("corosync-quorumtool -s",)))
    elif not (lockspaces := context.output(node, LOCKSPACES.name)).answered:
        yield unanswered(
            Topic.STORAGE, "file system", node, "the dlm's lockspaces", lockspaces, DATA_UNKNOWN
        )
    else:
        for space in parse_lockspaces(lockspaces.stdout):
            if space.stopped:
                seen = f"lockspace {space.name} is stopped: it is waiting for fencing"
                fix = Fix(("dlm_tool ls -n", "stonith_admin --history '*'"))
                yield _wrong(node, seen, why, fix)


def _start_dlm(context: CheckContext, node: str) -> Fix:
    if configured := context.configuration.of_agent(_DLM.agent):
        return Fix(fixes.probe_again(configured[0], node))
    price = "# once for the cluster, and only with working fencing: the dlm has failed nodes fenced"
    return Fix((price, fixes.create_clone(_DLM, _TIMEOUT_S)))


def _create_mount(context: CheckContext, mount: Mount, device: str | None) -> tuple[Fix, ...]:
    """No advice without a name that means the same disk on every node."""
    if device is None:
        return ()
    name = "fs" + re.sub(r"[^A-Za-z0-9]+", "-", mount.target)
    parameters = {"device": device, "directory": mount.target, "fstype": mount.fstype}
    if not all(value.isprintable() for value in parameters.values()):
        return ()
    resource = Resource(name, "ocf:heartbeat:Filesystem", parameters, clone=f"{name}-clone")
    price = "# once for the cluster; order the VMs after it, or a standby kills them to unmount it"
    lines = [price, fixes.create_clone(resource, _TIMEOUT_S)]
    if _uses_dlm(context, mount) and (dlm := context.configuration.of_agent(_DLM.agent)):
        lines += (str(link(resource, dlm[0])) for link in (fixes.order, fixes.colocate))
    return (Fix(tuple(lines)),)


def _wrong(
    node: str, seen: str, why: str, *advice: Fix, code: Code | None = Code.LOCK_MANAGER
) -> Finding:
    return Finding(
        Topic.STORAGE,
        "file system",
        State.WRONG,
        seen,
        why,
        node,
        fixes=advice,
        impact=CANNOT_RUN if code is Code.NOT_MOUNTED else STORAGE_DOWN,
        code=code,
    )


KIND = Kind(
    "GFS2 or OCFS2", opens=Question(("file system",), judge, probes, last_probes=last_probes)
)
