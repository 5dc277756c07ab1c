"""What else a guest uses of its host: bridges, networks, firmware and passed-through devices.

Sources: "Domain XML format" of libvirt; `qemuMigrationSrcIsAllowed` (qemu_migration.c) of libvirt 9
to 11. If QEMU can report what blocks a migration, libvirt asks it. Otherwise libvirt refuses every
device of the host, except USB devices and PCI devices that a `<teaming>` partner replaces.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping

from msgspec import Struct

from backends.doctor import proof
from backends.doctor.check import Check
from backends.doctor.checks.guest import networks
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.inventory import Lack
from backends.doctor.probes import (
    Release,
    domain,
    domains,
    libvirt_release,
    qemu_release,
    unanswered,
)
from backends.domain.model import Domain
from backends.model.findings import (
    Doubt,
    Finding,
    Fix,
    MigrationPath,
    Probe,
    State,
    Topic,
)
from backends.model.impact import MIGRATION_UNKNOWN, RUN_UNKNOWN, Effect, Impact, Start
from backends.model.replace import replace

THINGS = "devices"
_ASKS_QEMU = (8, 5)
"""Since this release, libvirt lets QEMU decide, if QEMU can report what blocks a migration."""
_SAYS_WHY = (6, 0)
"""The first QEMU that reports what blocks a migration."""
_MIGRATES_VFIO = (8, 0)
"""The first QEMU that may migrate PCI and mediated devices, if their driver supports it. Upstream
does since 8.1, and the 8.0 of RHEL 9.3 has those patches."""
_VFIO = frozenset({"pci", "mdev"})


class Needs(Struct, frozen=True):
    """What the target must provide for a guest, by name."""

    links: tuple[str, ...] = ()
    networks: tuple[str, ...] = ()
    files: tuple[str, ...] = ()
    handed: tuple[str, ...] = ()
    """The kinds of the host's devices that are passed through to the guest."""


def needs_of(guest: Domain) -> Needs:
    return Needs(guest.links, guest.networks, guest.boot_files, guest.host_devices)


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Look for everything that guests need on this node."""
    needs = [
        each
        for each, vms in _needed(context).items()
        if any(node in context.hosts(vm) for vm in vms)
    ]
    links = sorted({name for each in needs for name in each.links})
    files = sorted({name for each in needs for name in each.files})
    if links or files:
        yield Probe(
            THINGS,
            f"for n in {shlex.join(links)}; do"
            ' { [ -e "/sys/class/net/$n" ] || ip link show dev "$n" >/dev/null 2>&1; } &&'
            " printf 'link %s\\n' \"$n\"; done\n"
            f"for f in {shlex.join(files)}; do"
            ' [ -e "$f" ] && printf \'file %s\\n\' "$f"; done; true',
            is_quick=not files,
        )
    yield from networks.probes(context, node)


@cached_per_context
def _needed(context: CheckContext) -> Mapping[Needs, list[str]]:
    """The VMs by what they need. Many VMs need the same."""
    found: dict[Needs, list[str]] = {}
    for vm, _, needs in _running(context):
        found.setdefault(needs, []).append(vm)
    return found


@cached_per_context
def _running(context: CheckContext) -> tuple[tuple[str, str, Needs], ...]:
    return tuple(
        (vm.id, vm.node, needs_of(guest))
        for vm, _ in context.vms
        if (guest := domain(context, vm.id)) is not None and vm.node is not None
    )


def judge(context: CheckContext) -> Iterator[Finding]:
    met: set[tuple[Needs, str, tuple[str, ...]]] = set()  # most VMs need the same
    for vm, home, needs in _running(context):
        asked = needs, home, tuple(context.targets(vm))
        missing = () if asked in met else tuple(_missing(context, vm, home, needs))
        if not missing:
            met.add(asked)
        good = True
        for finding in (
            *_judge_passed_through(context, vm, home, needs),
            *missing,
            *networks.judge(
                context, context.configuration.resources[vm], domains(context)[vm], home
            ),
        ):
            good = False
            yield finding
        if good:
            told = ", ".join((*needs.links, *needs.networks, *needs.files)) or "nothing special"
            seen = f"needs {told} on its host"
            yield Finding(Topic.DEVICES, "devices", State.OK, seen, vm=vm)


def _is_forbidden(kind: str, libvirt: Release | None, qemu: Release | None) -> bool:
    """Whether a device of this kind prevents any migration, whatever the target has."""
    if kind == "usb" or libvirt is None or qemu is None:
        return False
    if libvirt < _ASKS_QEMU or qemu < _SAYS_WHY or kind == "scsi_host":
        return True
    return kind in _VFIO and qemu < _MIGRATES_VFIO


def _missing(context: CheckContext, vm: str, home: str, needs: Needs) -> Iterator[Finding]:
    lacks = {f"link {name}": networks.describe_missing_link(name) for name in needs.links}
    files = {f"file {name}": name for name in needs.files}
    for line, name in files.items():
        fix = Fix((f"# install or copy {shlex.quote(name)}, as on the guest's node",))
        lacks[line] = Lack(f"there is no {name}", (fix,))

    def list_missing(node: str) -> list[str]:
        output = context.output(node, THINGS)
        found = {line.strip() for line in output.lines}
        return [line for line in lacks if output.ok and line not in found]

    for line in list_missing(home):
        removal = proof.report_removal(Topic.DEVICES, "devices", lacks[line].seen, vm, home)
        yield replace(removal, file=files.get(line))
    for target in filter(context.answered, context.targets(vm)) if lacks else ():
        output = context.output(target, THINGS)
        if not output.ok:
            what = f"what {vm} needs there"
            unknown = unanswered(Topic.DEVICES, "devices", target, what, output, RUN_UNKNOWN)
            yield replace(unknown, vm=vm)
            continue
        for line in proof.find_lacks(home, target, list_missing):
            finding = replace(networks.report_lack(lacks[line]), file=files.get(line))
            yield replace(finding, node=target, vm=vm, paths=(MigrationPath(target=target),))


def _judge_passed_through(
    context: CheckContext, vm: str, home: str, needs: Needs
) -> Iterator[Finding]:
    for kind in dict.fromkeys(needs.handed):
        forbidden = _is_forbidden(kind, libvirt_release(context, home), qemu_release(context, home))
        trait = f"uses a device of its host ({kind})"
        yield Finding(
            Topic.DEVICES,
            "devices",
            State.WRONG if forbidden else State.UNKNOWN,
            f"it {trait}",
            "libvirt or QEMU refuses to migrate it"
            if forbidden
            else "it can be migrated only if the other node has such a device and QEMU supports it",
            vm=vm,
            impact=Impact(Effect.SENDING_FAILS, Start.UNKNOWN) if forbidden else MIGRATION_UNKNOWN,
            doubt=Doubt.CANNOT_JUDGE,
            trait=trait,
        )


CHECK = Check(Topic.DEVICES, "devices", judge, further_probes=further_probes)
