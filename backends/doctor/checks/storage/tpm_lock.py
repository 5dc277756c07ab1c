"""An emulated TPM whose state all nodes share: the source has to release the lock on it.

Sources: qemu_tpm.c and qemu_migration.c of libvirt 8.10 and newer; swtpm(8).

If the state is on a file system that libvirt takes for shared, and the capabilities of swtpm
include `cmdarg-migration`, libvirt starts swtpm with `--migration release-lock-outgoing`. Without
that capability the source refuses to migrate ("the running swtpm does not support migration with
shared storage"), and so does the target. swtpm has `--migration` since 0.8.

If libvirt takes the state for local, it tries the migration. That fails at the lock, and the target
deletes the state even with `persistent_state` (seen with libvirt 9.0).
"""

from __future__ import annotations

import re
from collections.abc import Iterator

import msgspec

from backends.doctor.checks.guest.tpm import LOST
from backends.doctor.context import CheckContext
from backends.doctor.probes import PROCESSES, decode, libvirt_release
from backends.model.cluster import VM
from backends.model.commands import resource_commands
from backends.model.errors import BadAnswer
from backends.model.findings import Doubt, Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import MIGRATION_FAILS, MIGRATION_UNKNOWN, Effect, Impact

CAPABILITIES = Probe.of("swtpm", "swtpm", "socket", "--print-capabilities")
"""The command that libvirt uses as well."""
_CHECK = "guest state"
_HANDS_OVER = "cmdarg-migration"
_SINCE = (8, 10)
NEEDED = "swtpm 0.8 and libvirt 8.10, or newer"
_DELETES = Impact(Effect.HARMS, lost=LOST)
_CONSEQUENCES = {
    MIGRATION_FAILS: "libvirt refuses to migrate it",
    MIGRATION_UNKNOWN: f"a live migration needs {NEEDED}, to hand over the lock",
    _DELETES: "a live migration fails at the lock, and libvirt on the target then deletes the TPM",
}


class _Capabilities(msgspec.Struct, frozen=True):
    features: tuple[str, ...] = ()


def judge(context: CheckContext, vm: VM, path: str, seen: str, *, known: bool) -> Iterator[Finding]:
    """Whether the lock on a shared state can be handed over, from the VM's node to its targets.

    `known` says whether libvirt takes the file system for shared. If it does, it refuses a
    migration that cannot hand over the lock.
    """
    source = vm.node or ""
    leaves = _releases_lock(context, source, path)
    takes = {node: _waits_for_lock(context, node) for node in context.targets(vm.id)}
    if leaves and all(takes.values()):
        yield Finding(
            Topic.STORAGE, _CHECK, State.OK, f"{seen}, and its lock is handed over", vm=vm.id
        )
    leaving = MigrationPath(source=source)
    if leaves is False:
        why = f"{seen}; the swtpm that holds it was started without --migration"
        is_refused = known and _hands_over(context, source)
        yield _finding(vm, source, why, leaving, MIGRATION_FAILS if is_refused else _DELETES)
    elif leaves is None:
        why = f"{seen}; the swtpm that holds it was not seen"
        # A new resource gets allow-migrate only if libvirt would refuse a harmful attempt.
        is_unsafe = vm.id == context.new_vm and not (known and _hands_over(context, source))
        yield _finding(vm, source, why, leaving, _DELETES if is_unsafe else MIGRATION_UNKNOWN)
    for node, can in takes.items():
        if can is None:
            why = f"{seen}; the swtpm on {node} might not be able to take over its lock"
            yield _finding(vm, node, why, MigrationPath(target=node), MIGRATION_UNKNOWN)
        elif not can:
            why = f"{seen}; the swtpm on {node} cannot take over its lock"
            impact = MIGRATION_FAILS if known else _DELETES
            yield _finding(vm, node, why, MigrationPath(target=node), impact)


def _finding(vm: VM, node: str, seen: str, way: MigrationPath, impact: Impact) -> Finding:
    start = "" if way.source is None else "; it takes effect at the guest's next start"
    fixes = [Fix((f"# install {NEEDED}{start}",))]
    if impact is _DELETES:
        fixes += (
            Fix(("# on every node, name its directory in shared_filesystems of qemu.conf",)),
            Fix(("# until then, let each move reboot the guest",)),
            *Fix.of(resource_commands.set_meta(vm.id, "allow-migrate", "false")),
        )
    return Finding(
        Topic.STORAGE,
        _CHECK,
        State.WRONG if impact.hinders else State.UNKNOWN,
        seen,
        _CONSEQUENCES[impact],
        node,
        vm.id,
        tuple(fixes),
        impact=impact,
        paths=(way,),
        doubt=Doubt.CANNOT_JUDGE,
    )


def _releases_lock(context: CheckContext, node: str, path: str) -> bool | None:
    """Whether the swtpm that holds the state will release its lock; `None` if no such process is
    found."""
    its = re.compile(rf"(?:dir=|file://){re.escape(path)}(?=[/,\s]|$)")
    for line in context.output(node, PROCESSES.name).lines:
        if re.match(r"\s*\d+ swtpm\b", line) and its.search(line):
            return re.search(r"--migration \S*release-lock-outgoing", line) is not None
    return None


def _waits_for_lock(context: CheckContext, node: str) -> bool | None:
    """Whether an swtpm that is started there waits for the lock.

    `None` if that is not known, or if libvirt is too old: it then neither uses the option nor
    refuses to migrate.
    """
    output = context.output(node, CAPABILITIES.name)
    if _hands_over(context, node) is not True:
        return None
    if output.missing:
        return False
    try:
        said = decode(output.stdout, _Capabilities, "swtpm") if output.ok else None
    except BadAnswer:
        return None
    return _HANDS_OVER in said.features if said is not None else None


def _hands_over(context: CheckContext, node: str) -> bool | None:
    """Whether libvirt there makes swtpm hand over its lock; `None` if its release is not known."""
    release = libvirt_release(context, node)
    return release >= _SINCE if release is not None else None
