"""An emulated TPM whose state all nodes share: the source has to release the lock on it.

Sources: qemu_tpm.c and qemu_migration.c of libvirt 8.10 and newer; swtpm(8).

If the state is on a file system that libvirt takes for shared, and the capabilities of swtpm
include `cmdarg-migration`, libvirt starts swtpm with `--migration release-lock-outgoing`. Without
that capability the source refuses to migrate ("the running swtpm does not support migration with
shared storage"), and so does the target. swtpm has `--migration` since 0.8.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

import msgspec

from backends.doctor.context import CheckContext
from backends.doctor.probes import PROCESSES, decode, libvirt_release
from backends.model.cluster import VM
from backends.model.errors import BadAnswer
from backends.model.findings import Doubt, Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import MIGRATION_FAILS, MIGRATION_UNKNOWN

CAPABILITIES = Probe.of("swtpm", "swtpm", "socket", "--print-capabilities")
"""The command that libvirt uses as well."""
_CHECK = "guest state"
_HANDS_OVER = "cmdarg-migration"
_SINCE = (8, 10)
_NEEDED = "swtpm 0.8 and libvirt 8.10, or newer"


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
    if leaves is None:
        why = f"{seen}; the swtpm that holds it was not seen"
        yield _finding(vm, source, why, MigrationPath(source=source), fails=False)
    elif not leaves:
        why = f"{seen}; the swtpm that holds it was started without --migration"
        fails = known and _hands_over(context, source) is True
        yield _finding(vm, source, why, MigrationPath(source=source), fails=fails)
    for node, can in takes.items():
        if not can:
            there = (
                "cannot take over its lock"
                if can is False
                else "might not be able to take over its lock"
            )
            why = f"{seen}; the swtpm on {node} {there}"
            yield _finding(vm, node, why, MigrationPath(target=node), fails=known and can is False)


def _finding(vm: VM, node: str, seen: str, way: MigrationPath, *, fails: bool) -> Finding:
    start = "" if way.source is None else "; it takes effect at the guest's next start"
    return Finding(
        Topic.STORAGE,
        _CHECK,
        State.WRONG if fails else State.UNKNOWN,
        seen,
        "libvirt refuses to migrate it"
        if fails
        else f"a live migration needs {_NEEDED}, to hand over the lock",
        node,
        vm.id,
        (Fix((f"{_NEEDED}{start}",)),),
        impact=MIGRATION_FAILS if fails else MIGRATION_UNKNOWN,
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
