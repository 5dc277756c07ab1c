"""Where SELinux enforces, it must let QEMU open disks on NFS, SMB or a mount of Gluster.

Root can read such a disk whatever these booleans say, so no other check notices.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from backends.doctor.check import Check
from backends.doctor.checks.storage.suite import survey
from backends.doctor.context import CheckContext
from backends.doctor.probes import capabilities, unanswered
from backends.model.findings import Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import CANNOT_RUN, MIGRATION_RISKY, RUN_UNKNOWN
from backends.model.replace import replace

_CHECK = "selinux"
_BOOLEANS = {
    "virt_use_nfs": ("nfs", "nfs4"),
    "virt_use_samba": ("cifs", "smb1", "smb3"),
    "virt_use_fusefs": ("fuse.glusterfs",),
}
_FILES = (f"/sys/fs/selinux/{each}" for each in ("enforce", *map("booleans/{}".format, _BOOLEANS)))
SETTINGS = Probe.of(_CHECK, "grep", "-H", ".", *_FILES, is_quick=True)


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Ask only where libvirt confines its guests with SELinux."""
    host = capabilities(context).get(node)
    if host is not None and host.find("host/secmodel[model='selinux']") is not None:
        yield SETTINGS


def judge(context: CheckContext) -> Iterator[Finding]:
    for node in (each for each in context.nodes if any(further_probes(context, each))):
        output = context.output(node, SETTINGS.name)
        settings = dict(re.findall(r"(\w+):([01])", output.stdout))
        for boolean, types in _BOOLEANS.items():
            vms = _list_users(context, node, types)
            if not vms or settings.get("enforce") == "0" or settings.get(boolean) == "1":
                continue
            if "enforce" in settings and boolean in settings:
                finding = _report(context, node, boolean, vms)
            else:
                what = f"SELinux's {boolean} was not read"
                finding = unanswered(Topic.STORAGE, _CHECK, node, what, output, RUN_UNKNOWN)
            yield replace(finding, concerns=vms, paths=(MigrationPath(target=node),))


def _list_users(context: CheckContext, node: str, types: tuple[str, ...]) -> tuple[str, ...]:
    """List the VMs that may run on a node, and have a disk on a file system of these types."""
    storage, users = survey(context), []
    for vm, _ in context.vms:
        for own in storage.paths_of(vm) if node in context.hosts(vm.id) else ():
            there = storage.places.get(node, {}).get(own.path)
            mount = (there if there and there.exists else own).mount
            if mount and mount.fstype in types and not mount.has_labels:
                users.append(vm.id)
    return tuple(dict.fromkeys(users))


def _report(context: CheckContext, node: str, boolean: str, vms: tuple[str, ...]) -> Finding:
    # If such a guest runs there, the site's own policy may allow it.
    runs_there = any(vm.node == node for vm, _ in context.vms if vm.id in vms)
    return Finding(
        Topic.STORAGE,
        _CHECK,
        State.WARNING if runs_there else State.WRONG,
        f"SELinux is enforcing, and {boolean} is off",
        "the standard policy does not let QEMU open the guests' disks on that node",
        node,
        fixes=(Fix((f"setsebool -P {boolean} on",)),),
        impact=MIGRATION_RISKY if runs_there else CANNOT_RUN,
    )


CHECK = Check(Topic.STORAGE, _CHECK, judge, further_probes=further_probes)
