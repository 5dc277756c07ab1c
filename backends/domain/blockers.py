"""Finds the parts of a guest that block its migration: CPU, TPM, disks, directories, encryption.

Sources: `kvm_arch_init_vcpu` (invtsc), `hyperv_init_vcpu`, `hyperv_reenlightenment_post_load` and
the blockers of sev.c, 9p.c, ivshmem.c, virtio-gpu-base.c, dev-audio.c and the block drivers of QEMU
7 to 10; `qemuMigrationSrcIsAllowed` of libvirt 9 to 11; "TPM device" and "CPU model" of the domain
XML.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from lxml import etree

from backends.domain.model import Disk, MigrationBlocker
from backends.domain.values import select, texts

_FORMATS = frozenset({"parallels", "qcow", "vdi", "vhdx", "vmdk", "vpc"})
"""Disk formats whose drivers in QEMU (`block/*.c`) add a migration blocker."""
_DOUBTFUL = {
    "clipboard": ("devices/*[@type='qemu-vdagent']", "a qemu-vdagent channel"),
    "crypto": ("devices/crypto", "a virtio crypto device"),
    "nvme": ("devices/controller[@type='nvme']", "an emulated NVMe controller"),
}
_NEW_TPM = (
    "<backend type='emulator' version='2.0' persistent_state='yes'/> gives it an empty TPM: disks "
    "that the old one unlocks then need their recovery keys"
)
_ASKED_FOR = "cpu/feature[not(@policy) or @policy='require' or @policy='force']/@name"
_HIDDEN = "cpu/feature[@policy='disable' or @policy='forbid']/@name"
_NESTING = frozenset({"vmx", "svm"})
_ADD_FREQUENCY = "add <timer name='tsc' frequency='HZ' mode='native'/> to <clock>"
_NO_VIRTIOFS = 9
"""Up to this major release, libvirt refuses to migrate a guest with virtiofs. Later releases leave
that to virtiofsd."""


def find_blockers(xml: etree._Element, drives: Iterable[Disk]) -> tuple[MigrationBlocker, ...]:
    return (
        *_by_cpu(xml),
        *_by_hyperv(xml),
        *_by_encryption(xml),
        *_by_disks(drives),
        *_by_devices(xml),
    )


def _by_cpu(xml: etree._Element) -> Iterator[MigrationBlocker]:
    """An invariant TSC, which QEMU migrates only if the domain sets the frequency of the TSC.

    A guest has one if its domain asks for `invtsc`. With `migratable='off'`, it has one wherever
    the host supports it.
    """
    if _has_frequency(xml):
        return
    if "invtsc" in texts(xml, _ASKED_FOR):
        yield MigrationBlocker(
            "cpu",
            "its CPU has invtsc, but its clock has no TSC frequency",
            "QEMU refuses to migrate it: its clock could run differently on another host",
            f"{_ADD_FREQUENCY}, or remove invtsc",
        )
    elif select(xml, "cpu[@migratable='off']") and "invtsc" not in texts(xml, _HIDDEN):
        yield MigrationBlocker(
            "cpu",
            "its CPU has migratable='off'",
            "it has features of its host that QEMU refuses to migrate (invtsc)",
            f"set migratable='on', or {_ADD_FREQUENCY}",
        )


def _by_hyperv(xml: etree._Element) -> Iterator[MigrationBlocker]:
    if select(xml, "features/hyperv[@mode='passthrough']"):
        yield MigrationBlocker(
            "cpu",
            "it has all Hyper-V features of its host (mode='passthrough')",
            "QEMU refuses to migrate it",
            "<hyperv mode='custom'>, with the features that it needs",
        )
    is_notified = select(xml, "features/hyperv/reenlightenment[@state='on']")
    if is_notified and _may_run_hypervisor(xml) and not _has_frequency(xml):
        yield MigrationBlocker(
            "cpu",
            "it has Hyper-V reenlightenment, but its clock has no TSC frequency",
            "if the guest runs Hyper-V, as WSL 2 does, its migration fails at the very end",
            f"{_ADD_FREQUENCY}, or remove <reenlightenment>",
            sure=False,
        )


def _may_run_hypervisor(xml: etree._Element) -> bool:
    """The live XML lists the features of a CPU model, but not those of a CPU passed through."""
    if select(xml, "cpu[@mode='host-passthrough' or @mode='maximum']"):
        return _NESTING.isdisjoint(texts(xml, _HIDDEN))
    return not _NESTING.isdisjoint(texts(xml, _ASKED_FOR))


def _has_frequency(xml: etree._Element) -> bool:
    return bool(texts(xml, "clock/timer[@name='tsc']/@frequency"))


def _by_encryption(xml: etree._Element) -> Iterator[MigrationBlocker]:
    security = xml.find("launchSecurity")
    kind = security.get("type", "") if security is not None else ""
    if kind:
        yield MigrationBlocker(
            "encryption",
            f"its memory is encrypted for its host ({kind})",
            "QEMU refuses to migrate it",
            "without <launchSecurity> it can be moved, but its host can read its memory",
            sure=kind.startswith(("sev", "tdx")),
        )


def _by_disks(drives: Iterable[Disk]) -> Iterator[MigrationBlocker]:
    for disk in drives:
        if disk.transient:
            yield _with_trait(
                "transient disk",
                f"has a <transient/> disk ({disk.target})",
                "libvirt refuses to migrate it: what was written there would be lost",
                "without <transient/> it can be moved, but needs an image of its own to write to",
            )
        if layer := next((each for each in (disk, *disk.backing) if each.format in _FORMATS), None):
            what = "backing file" if layer.is_backing else "disk"
            yield _with_trait(
                "disk format",
                f"has a {what} in {layer.format} format ({disk.target})",
                "QEMU refuses to migrate it",
                f"qemu-img convert -f {disk.format} -O qcow2 OLD NEW, while the VM is stopped; "
                "then give the disk that source and the type qcow2",
            )


def _by_devices(xml: etree._Element) -> Iterator[MigrationBlocker]:
    for backend in select(xml, "devices/tpm/backend"):
        if backend.get("type") == "passthrough":
            yield _with_trait(
                "tpm",
                "uses the TPM of its host",
                "QEMU refuses to migrate it: the secrets in that TPM cannot leave its host",
                _NEW_TPM,
            )
        elif backend.get("type") == "external":
            yield MigrationBlocker(
                "tpm",
                "its TPM is emulated by a process that libvirt did not start",
                "whether its state is migrated depends on that process",
                _NEW_TPM,
                sure=False,
            )
    for directory in select(xml, "devices/filesystem"):
        target = directory.find("target")
        name = target.get("dir", "") if target is not None else ""
        driver = directory.find("driver")
        if driver is not None and driver.get("type") == "virtiofs":
            yield MigrationBlocker(
                "shared directory",
                f"it shares a directory of its host (virtiofs {name})",
                "it can be migrated only if libvirt and virtiofsd (1.11 or newer) support that",
                "use a network file system inside the guest, then remove the <filesystem>",
                sure=False,
                until_libvirt=_NO_VIRTIOFS,
            )
        elif directory.get("type", "mount") == "mount":
            yield MigrationBlocker(
                "shared directory",
                f"it shares a directory of its host (9p {name})",
                "QEMU refuses to migrate it while the guest has that mounted",
                "use a network file system inside the guest, then remove the <filesystem>",
                sure=False,
            )
    if select(xml, "devices/video/model/acceleration[@accel3d='yes']"):
        yield MigrationBlocker(
            "3D acceleration",
            "its graphics card uses the GPU of its host (accel3d)",
            "QEMU refuses to migrate it (virgl)",
            "without accel3d='yes' it can be moved, but has no 3D acceleration",
        )
    if select(xml, "devices/sound[@model='usb']"):
        yield _with_trait(
            "sound card",
            "has a USB sound card",
            "QEMU refuses to migrate it",
            "<sound model='ich9'/>",
        )
    if select(xml, "devices/interface[@type='vdpa']"):
        yield _with_trait(
            "vdpa",
            "uses a vDPA device of its host",
            "it can be migrated only if libvirt, QEMU and the device support that",
            "<interface type='bridge'> with a virtio model",
            sure=False,
            until_libvirt=7,
        )
    for memory in select(xml, "devices/shmem"):
        if memory.get("role") != "master":
            yield MigrationBlocker(
                "shared memory",
                f"it shares memory with others on its host ({memory.get('name', '')})",
                "libvirt refuses to migrate it",
                "without <shmem> it can be moved, but what uses that memory stops working",
            )
    for check, (path, name) in _DOUBTFUL.items():
        if select(xml, path):
            why = "many releases of QEMU refuse to migrate such a device"
            yield _with_trait(check, f"has {name}", why, "remove that device", sure=False)


def _with_trait(
    check: str,
    trait: str,
    why: str,
    fix: str,
    *,
    sure: bool = True,
    until_libvirt: int | None = None,
) -> MigrationBlocker:
    return MigrationBlocker(check, f"it {trait}", why, fix, sure, until_libvirt, trait)
