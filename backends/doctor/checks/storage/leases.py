"""Locking: each running guest must hold its leases, and they must outlast a standby and a boot.

libvirt takes leases when it starts or receives a guest. One that ran before the lock manager was
switched on has none.
"""

from __future__ import annotations

import hashlib
import re
import shlex
from collections.abc import Iterator, Mapping

from backends.doctor.checks.resource.fixes import set_operation
from backends.doctor.checks.storage import disks, fixes, providers, sanlock, virtlockd
from backends.doctor.checks.storage.paths import PathInfo
from backends.doctor.context import CheckContext
from backends.doctor.probes import name_of_domain, unanswered
from backends.doctor.resources import Resource
from backends.domain.model import Disk
from backends.model.cluster import VM
from backends.model.findings import Code, Finding, Fix, Probe, State, Topic
from backends.model.impact import NOW_UNKNOWN, UNPROTECTED
from backends.pacemaker.config.options import timeout_s

LOCKED_FILES = Probe(
    "locking virtlockd files",
    """[ -S /run/libvirt/virtlockd-sock ] || exit 127
for pid in $(pidof virtlockd); do
  cd "/proc/$pid/fd" || exit
  readlink ./*; stat -L -c %d:%i ./*
done; true""",
)
"""The names and the numbers of the files that virtlockd has open. It closes one to unlock it."""

MEMBER = Resource("libvirt-sanlock", "systemd:libvirt-sanlock", clone="libvirt-sanlock-clone")
_JOIN_S = 300
"""After a crash, sanlock waits 160 s before it takes its own host id again."""
_EXPIRY_S = 160
"""With the default `io_timeout`, a host is dead 140 s after its last renewal was seen. That is
read every 20 s."""


def of_sanlock(context: CheckContext, node: str, settings: sanlock.Settings) -> Iterator[Finding]:
    status = context.output(node, sanlock.STATUS.name)
    if not (settings.auto and status.ok and status.lines):
        return  # the check of the daemon reports that
    clients = re.findall(r"^p (\d+) (.*?) *$", status.stdout, re.MULTILINE)
    owners = set(re.findall(r"^r .* p (\d+)", status.stdout, re.MULTILINE))
    holders = {name[: sanlock.NAME_BYTES] for pid, name in clients if pid in owners}
    for vm, _ in _guests(context, node):
        if name_of_domain(context, vm)[: sanlock.NAME_BYTES] not in holders:
            yield _without_lease(vm, "sanlock")
        else:
            yield from _judge_start_timeout(context.configuration.resources[vm.id])


def _judge_start_timeout(resource: Resource) -> Iterator[Finding]:
    """Warn if a start cannot wait until the lease of a lost node has expired."""
    limit_s = timeout_s(resource.operations.get("start", {}))
    if limit_s is None or limit_s <= _EXPIRY_S:
        given = "set by a rule" if limit_s is None else f"{limit_s:.0f} s"
        yield Finding(
            Topic.LOCKING,
            "timeout of start",
            State.WARNING,
            f"{given}, but by default a lost node keeps its sanlock leases for up to {_EXPIRY_S} s",
            "after a fencing the start waits for the lease, and may time out first",
            vm=resource.id,
            fixes=set_operation(resource, "start", timeout=f"{_JOIN_S}s"),
            impact=UNPROTECTED,
            code=Code.LEASE_TIMEOUT,
        )


def of_virtlockd(
    context: CheckContext, node: str, settings: virtlockd.Settings
) -> Iterator[Finding]:
    """A lock is on the disk itself, or on a file named after the SHA-256 of its path.

    Locks that are named after a volume's UUID or a LUN's serial number are only seen to exist.
    """
    output, guests = context.output(node, LOCKED_FILES.name), list(_guests(context, node))
    if output.missing or not guests:
        return
    if not output.ok:
        yield unanswered(
            Topic.LOCKING, "leases", node, "the locks of virtlockd", output, NOW_UNKNOWN
        )
        return
    locked = {line.rpartition("/")[2] for line in output.lines}
    places = disks.known_places(context).get(node, {})
    by_serial = any(
        f"{directory.rstrip('/')}/" in output.stdout
        for key, directory in settings.directories
        if key != "file_lockspace_dir"
    )

    def is_locked(disk: Disk) -> bool:
        path = disk.path or ""
        names = {hashlib.sha256(path.encode()).hexdigest()}
        if path in places and (identity := places[path].identity):
            names.add(f"{identity[1]}:{identity[2]}")
        return bool(names & locked) or (by_serial and disk.kind == "block")

    for vm, writable in guests:
        if not all(map(is_locked, writable)):
            yield _without_lease(vm, "virtlockd")


def _guests(context: CheckContext, node: str) -> Iterator[tuple[VM, list[Disk]]]:
    """The VMs on a node with disks that libvirt locks. A migration hands the lease over."""
    for vm, _ in context.vms:
        if vm.node == node and context.cluster.migration(vm.id) is None:
            own = disks.known_disks(context).get(vm.id, ())
            if writable := [disk for disk in own if disk.path and disk.writable]:
                yield vm, writable


def _without_lease(vm: VM, manager: str) -> Finding:
    why = (
        "nothing keeps a second guest from its disks; a live migration or a restart gives it a "
        "lease, and a paused guest takes it when it is resumed"
    )
    seen = f"its guest holds no lease of {manager}"
    return Finding(Topic.LOCKING, "leases", State.WARNING, seen, why, vm=vm.id, impact=UNPROTECTED)


def of_lockspace(
    context: CheckContext, directory: PathInfo, settings: Mapping[str, sanlock.Settings]
) -> Iterator[Finding]:
    """sanlock keeps its lockspace open, and libvirt joins it only when its daemon starts."""
    mount = providers.filesystem(context, directory)
    if mount is None:
        return
    configuration = context.configuration
    followers = " ".join(
        each.agent
        for each in configuration.resources.values()
        if not each.is_vm and mount.id in configuration.dependencies.ordered_after(each.id)
    )
    if "sanlock" in followers and ("libvirt" in followers or "virtqemud" in followers):
        return
    yield Finding(
        Topic.LOCKING,
        "lockspace",
        State.WARNING,
        f"{directory.path} is on {mount.outer_id}; sanlock and libvirt are not ordered after it",
        "a standby kills sanlock to unmount it, and the watchdog may then reset the node; after a "
        "boot libvirt is in no lockspace, and no guest starts",
        at_boot=True,
        fixes=tuple(_follow_mount(context, mount, settings)),
        impact=UNPROTECTED,
    )


def _follow_mount(
    context: CheckContext, mount: Resource, settings: Mapping[str, sanlock.Settings]
) -> Iterator[Fix]:
    """A unit that joins and leaves the lockspace, between the file system and the VMs.

    It is active before anything is ordered after it: its start would restart the VMs.
    """
    on_mount = (str(fixes.order(MEMBER, mount)), str(fixes.colocate(MEMBER, mount)))
    if MEMBER.id in context.configuration.resources:
        yield Fix(on_mount[:1])
        return
    for node, own in settings.items():
        name = sanlock.LIBVIRT
        lockspace = shlex.quote(f"{name}:{own.host_id}:{own.directory}/{name}:0")
        unit = (
            *("[Unit]", "Wants=sanlock.service", "After=sanlock.service"),
            *("[Service]", "Type=oneshot", "RemainAfterExit=yes"),
            f"ExecStart=-sanlock client add_lockspace -s {lockspace}",
            f"ExecStart=sanlock client inq_lockspace -s {lockspace}",
            f"ExecStop=sanlock client rem_lockspace -s {lockspace}",
        )
        yield Fix(unit, f"/etc/systemd/system/{MEMBER.id}.service", node=node)
    for node in settings:
        yield Fix(("systemctl daemon-reload", f"systemctl start {MEMBER.id}"), node=node)
    vms = {resource.outer_id: resource for _, resource in context.vms}.values()
    of_vms = (str(link(vm, MEMBER)) for vm in vms for link in (fixes.order, fixes.colocate))
    check = f"# continue only if {MEMBER.outer_id} runs on every node, or VMs are stopped"
    yield Fix(
        (fixes.create_clone(MEMBER, _JOIN_S), *on_mount, "crm_resource --wait", check, *of_vms)
    )
