"""Parts of a running guest that block its migration: CPU, TPM, disks, directories, encryption.

Sources: `kvm_arch_init_vcpu` (invtsc) and the blockers of sev.c, 9p.c, ivshmem.c,
virtio-gpu-base.c, dev-audio.c and the block drivers of QEMU 7 to 10; `qemuMigrationSrcIsAllowed` of
libvirt 9 to 11; "TPM device" and "CPU model" of the domain XML.
"""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree
from msgspec import Struct

from backends.doctor.check import Check, Recheck
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import Release, domain, domains, libvirt_release
from backends.model.findings import Doubt, Finding, Fix, State, Topic
from backends.model.impact import MIGRATION_FAILS, MIGRATION_UNKNOWN
from backends.model.replace import replace

_TOPICS = {"cpu": Topic.CPU, "transient disk": Topic.STORAGE, "disk format": Topic.STORAGE}
_FORMATS = frozenset({"parallels", "qcow", "vdi", "vhdx", "vmdk", "vpc"})
"""Disk formats whose drivers in QEMU (`block/*.c`) add a migration blocker."""
_ASKED_FOR = frozenset({"require", "force"})
_NO_VIRTIOFS = 9
"""Up to this major release, libvirt refuses to migrate a guest with virtiofs. Later releases leave
that to virtiofsd."""


class MigrationBlocker(Struct, frozen=True):
    """Why a guest cannot be migrated, and what would allow it."""

    check: str
    seen: str
    why: str
    fix: str
    sure: bool = True
    """Whether every release refuses the migration."""
    until_libvirt: int | None = None
    """The last major release of libvirt that is known to refuse, where not every release does."""


def blockers_of(xml: etree._Element) -> tuple[MigrationBlocker, ...]:
    """Find the blockers in the live XML of a domain."""
    return (*_by_cpu(xml), *_by_encryption(xml), *_by_disks(xml), *_by_devices(xml))


@cached_per_context
def _running(context: CheckContext) -> tuple[tuple[str, str, tuple[MigrationBlocker, ...]], ...]:
    return tuple(
        (vm.id, vm.node, kept)
        for vm, _ in context.vms
        if vm.node is not None
        and (xml := domain(context, vm.id)) is not None
        and (kept := blockers_of(xml))
    )


def judge(context: CheckContext) -> Iterator[Finding]:
    for vm, home, kept in _running(context):
        for each in kept:
            yield replace(_finding(each, libvirt_release(context, home)), vm=vm)
    yield from _judge_emulated_tpms(context)


def _judge_emulated_tpms(context: CheckContext) -> Iterator[Finding]:
    """Source: swtpm's issue 525. Both ends of a migration count."""
    for node in context.nodes:
        if (release := libvirt_release(context, node)) not in ((6, 10), (7, 0)) or release is None:
            continue
        for vm, xml in domains(context).items():
            if xml.find("devices/tpm/backend[@type='emulator']") is not None:
                seen = f"it has an emulated TPM, and libvirt is {release[0]}.{release[1]}"
                why = "libvirt 6.10 and 7.0 fail to migrate such a guest: update to 7.1 or newer"
                yield Finding(
                    Topic.DEVICES,
                    "tpm",
                    State.WRONG,
                    seen,
                    why,
                    node,
                    vm,
                    impact=MIGRATION_FAILS,
                )


def _finding(kept: MigrationBlocker, libvirt: Release | None) -> Finding:
    old = (
        kept.until_libvirt is not None and libvirt is not None and libvirt[0] <= kept.until_libvirt
    )
    wrong = kept.sure or old
    return Finding(
        _TOPICS.get(kept.check, Topic.DEVICES),
        kept.check,
        State.WRONG if wrong else State.UNKNOWN,
        kept.seen,
        kept.why,
        fixes=(Fix((kept.fix,)),),
        impact=MIGRATION_FAILS if wrong else MIGRATION_UNKNOWN,
        doubt=Doubt.CANNOT_JUDGE,
    )


def _by_cpu(xml: etree._Element) -> Iterator[MigrationBlocker]:
    """An invariant TSC, which QEMU migrates only if the domain sets the frequency of the TSC.

    A guest has one if its domain asks for `invtsc`. With `migratable='off'`, it has one wherever
    the host supports it.
    """
    cpu = xml.find("cpu")
    if cpu is None or _has_frequency(xml):
        return
    clock = "add <timer name='tsc' frequency='HZ' mode='native'/> to <clock>"
    asked = {
        feature.get("name")
        for feature in cpu.iterfind("feature")
        if feature.get("policy", "require") in _ASKED_FOR
    }
    if "invtsc" in asked:
        yield MigrationBlocker(
            "cpu",
            "its CPU has invtsc, but its clock has no TSC frequency",
            "QEMU refuses to migrate it: its clock could run differently on another host",
            f"{clock}, or remove invtsc",
        )
    elif cpu.get("migratable") == "off":
        yield MigrationBlocker(
            "cpu",
            "its CPU has migratable='off'",
            "it has features of its host that QEMU refuses to migrate (invtsc)",
            f"set migratable='on', or {clock}",
        )


def _has_frequency(xml: etree._Element) -> bool:
    return any(
        timer.get("name") == "tsc" and timer.get("frequency")
        for timer in xml.iterfind("clock/timer")
    )


def _by_encryption(xml: etree._Element) -> Iterator[MigrationBlocker]:
    security = xml.find("launchSecurity")
    kind = security.get("type", "") if security is not None else ""
    if kind.startswith(("sev", "tdx")):
        yield MigrationBlocker(
            "encryption",
            f"its memory is encrypted for its host ({kind})",
            "QEMU refuses to migrate it",
            "without <launchSecurity> it can be moved",
        )


def _by_disks(xml: etree._Element) -> Iterator[MigrationBlocker]:
    for disk in xml.iterfind("devices/disk"):
        target = disk.find("target")
        if disk.find("transient") is not None:
            yield MigrationBlocker(
                "transient disk",
                f"it has a <transient/> disk ({'' if target is None else target.get('dev', '')})",
                "libvirt refuses to migrate it: what was written there would be lost",
                "without <transient/> it can be moved",
            )
        driver = disk.find("driver")
        kind = driver.get("type", "") if driver is not None else ""
        if kind in _FORMATS:
            yield MigrationBlocker(
                "disk format",
                f"it has a disk in {kind} format"
                f" ({'' if target is None else target.get('dev', '')})",
                "QEMU refuses to migrate it",
                f"qemu-img convert -f {kind} -O qcow2 OLD NEW, while the VM is stopped",
            )


def _by_devices(xml: etree._Element) -> Iterator[MigrationBlocker]:
    for backend in xml.iterfind("devices/tpm/backend"):
        if backend.get("type") == "passthrough":
            yield MigrationBlocker(
                "tpm",
                "it uses the TPM of its host",
                "QEMU refuses to migrate it: the secrets in that TPM cannot leave its host",
                "<backend type='emulator' version='2.0'/>",
            )
        elif backend.get("type") == "external":
            yield MigrationBlocker(
                "tpm",
                "its TPM is emulated by a process that libvirt did not start",
                "whether its state is migrated depends on that process",
                "<backend type='emulator' version='2.0'/>",
                sure=False,
            )
    for directory in xml.iterfind("devices/filesystem"):
        target = directory.find("target")
        name = target.get("dir", "") if target is not None else ""
        driver = directory.find("driver")
        if driver is not None and driver.get("type") == "virtiofs":
            yield MigrationBlocker(
                "shared directory",
                f"it shares a directory of its host (virtiofs {name})",
                "it can be migrated only if libvirt and virtiofsd (1.11 or newer) support that",
                "use a network file system inside the guest",
                sure=False,
                until_libvirt=_NO_VIRTIOFS,
            )
        elif directory.get("type", "mount") == "mount":
            yield MigrationBlocker(
                "shared directory",
                f"it shares a directory of its host (9p {name})",
                "QEMU refuses to migrate it while the guest has that mounted",
                "use a network file system inside the guest",
                sure=False,
            )
    if xml.find("devices/video/model/acceleration[@accel3d='yes']") is not None:
        yield MigrationBlocker(
            "3D acceleration",
            "its graphics card uses the GPU of its host (accel3d)",
            "QEMU refuses to migrate it (virgl)",
            "without accel3d='yes' it can be moved",
        )
    if xml.find("devices/sound[@model='usb']") is not None:
        yield MigrationBlocker(
            "sound card",
            "it has a USB sound card",
            "QEMU refuses to migrate it",
            "<sound model='ich9'/>",
        )
    if xml.find("devices/interface[@type='vdpa']") is not None:
        yield MigrationBlocker(
            "vdpa",
            "it uses a vDPA device of its host",
            "it can be migrated only if libvirt, QEMU and the device support that",
            "<interface type='bridge'> with a virtio model",
            sure=False,
            until_libvirt=7,
        )
    for memory in xml.iterfind("devices/shmem"):
        if memory.get("role") != "master":
            yield MigrationBlocker(
                "shared memory",
                f"it shares memory with others on its host ({memory.get('name', '')})",
                "libvirt refuses to migrate it",
                "without <shmem> it can be moved",
            )


CHECK = Check(
    Topic.DEVICES,
    "devices",
    judge,
    before_move=Recheck(("disk format", "transient disk"), judge),
    unanswered=MIGRATION_UNKNOWN,
)
