"""Advice for a disk that is local, missing, or not the same on every node."""

from __future__ import annotations

import shlex

from backends.doctor.checks.resource.fixes import set_for_migrations
from backends.doctor.checks.storage.filesystem_types import MOUNTED_AS, SHARED
from backends.doctor.checks.storage.fixes import probe_again
from backends.doctor.checks.storage.paths import PathInfo
from backends.doctor.resources import Resource
from backends.domain.model import Disk
from backends.model.cluster import VM
from backends.model.findings import Fix
from backends.model.replace import replace

AT_NEXT_START = Fix(("# on every node; it takes effect once the VM is stopped and started",))
_UNTIL_REBOOT = Fix(("# that lasts until the node reboots",))


def advise_allowing_migration(resource: Resource) -> tuple[Fix, ...]:
    """Return the ways to make libvirt migrate with a disk that it takes for a local one."""
    options = f"{resource.parameters.get('migrate_options', '')} --unsafe".strip()
    unsafe = set_for_migrations(resource, "migrate_options", options)
    setting = "set shared_filesystems in qemu.conf"
    return (
        Fix(("# --unsafe turns off libvirt's check of all its disks: each needs cache='none'",)),
        *(replace(fix, command=None) for fix in unsafe),
        Fix((f"# or, if libvirt has it, {setting} on every node, and restart libvirt",)),
    )


def get_domain_name(vm: VM) -> str:
    """Return the name of the VM's domain, or its id if that is not known."""
    return vm.domain or vm.id


def advise_shared_storage(vm: VM, resource: Resource, disk: Disk) -> tuple[Fix, ...]:
    """Return the steps that move a local disk to shared storage."""
    words = ("blockcopy", get_domain_name(vm), disk.target, "SHARED-PATH", "--wait", "--pivot")
    copy = shlex.join(("virsh", "-c", "qemu:///system", *words, "--transient-job"))
    return (
        Fix((copy,), node=vm.node),
        Fix(_edit_source(disk, "file", "file='SHARED-PATH'"), resource.config),
        Fix(("# edit that file at once, on every node, or the next start uses the outdated disk",)),
    )


def advise_on_missing_disk(
    home: PathInfo, disk: Disk, vm: VM, mount: Resource | None, node: str
) -> tuple[Fix, ...]:
    """Return how to make a disk available on `node`, or to eject it if it is only a medium."""
    if disk.device in ("cdrom", "floppy") and not disk.is_backing:
        words = ("change-media", get_domain_name(vm), disk.target, "--eject")
        eject = shlex.join(("virsh", "-c", "qemu:///system", *words))
        lasting = "# remove the medium from the VM's config file too, on every node"
        return Fix((eject,), node=vm.node), Fix((lasting,), node=vm.node)
    if mount is not None:
        return (Fix(probe_again(mount, node)),)
    if home.mount is not None and not home.is_block:
        if home.mount.fstype not in SHARED or home.stable_device is None:
            return ()  # a second mount would destroy it, or might be of another disk
        if (fstype := MOUNTED_AS.get(home.mount.fstype)) is None:
            hint = f"# this needs an entry in /etc/fstab that mounts it as on {vm.node}"
            return (Fix((hint, shlex.join(("mount", home.mount.target)))),)
        command = ("mount", "-t", fstype, home.stable_device, home.mount.target)
        return Fix((shlex.join(command),)), _UNTIL_REBOOT
    if logical := home.logical_volumes:
        if len({each.name for each in home.devices if each.kind == "lvm"}) > 1:
            return ()  # a thin pool, a snapshot or RAID is destroyed if two nodes activate it
        return Fix((shlex.join(("lvchange", "-asy", "/".join(logical[0]))),)), _UNTIL_REBOOT
    return (Fix(("lsblk --paths --output NAME,WWN,TRAN",)),)


def advise_stable_path(vm: VM, resource: Resource, disk: Disk, home: PathInfo) -> tuple[Fix, ...]:
    """Return how to name a disk so that every node finds the same one."""
    if disk.pool:
        dump = f"virsh -c qemu:///system pool-dumpxml {shlex.quote(disk.pool)}"
        return (Fix((f"{dump}    # compare the nodes",)),)
    if home.stable_device in (None, home.path):
        return (Fix(("ls -l /dev/disk/by-id/",), node=vm.node),)
    edit = _edit_source(disk, "block", f"dev='{home.stable_device}'")
    return Fix(edit, resource.config, restarts=True), AT_NEXT_START


def _edit_source(disk: Disk, kind: str, attribute: str) -> tuple[str, ...]:
    """Return the edit for a new source. libvirt ignores one that does not fit the disk's type."""
    source = f"<source {attribute}/>"
    if disk.kind == kind and not disk.volume:
        return (source,)
    return (f"{source}, and type='{kind}' in the <disk> of {disk.target}",)
