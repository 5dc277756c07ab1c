"""Whether a VM's own parallel streams or compression corrupt its memory.

The migration succeeds, so no protection helps. Sources: QEMU's commits 5ef7e26bdb for memory in a
file, and cdc3970f85 for compression.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from backends.doctor.check import Check, Recheck
from backends.doctor.checks.resource.fixes import set_for_migrations
from backends.doctor.context import CheckContext
from backends.doctor.probes import VERSION, domain, name_of_domain
from backends.doctor.resources import Resource
from backends.model.cluster import VM
from backends.model.emulator import (
    Version,
    loses_cleared_pages,
    parse_emulator,
    parse_version,
    running_probe,
)
from backends.model.findings import Finding, MigrationPath, Probe, State, Topic
from backends.model.impact import MIGRATION_UNKNOWN, Effect, Impact
from backends.model.migration import is_compressing, uses_streams

_CHECK = "compression"
_COMPRESSION = re.compile(r"\s*--(compressed|comp-[\w-]+[ =]\S+)")
_STREAMS = re.compile(r"\s*--(parallel-connections[ =]\S+|parallel|zerocopy)")
_SPARED_MACHINE = re.compile(r"-[1-8]\.\d+$")
"""Up to 8.2, a machine type looks for empty pages in the old way."""
_FAULTY_SINCE = (9, 0)
_WHY = "pages that the guest has cleared arrive with old content"
_HARMS = Impact(Effect.HARMS)


def _list_streaming(context: CheckContext) -> Iterator[tuple[VM, Resource]]:
    for vm, resource in context.vms:
        is_live = vm.node is not None and resource.allow_migrate is not False
        options = resource.parameters.get("migrate_options", "")
        if is_live and (uses_streams(options) or is_compressing(options)):
            yield vm, resource


def probes(context: CheckContext, node: str) -> Iterator[Probe]:
    for vm, _ in _list_streaming(context):
        yield VERSION
        if vm.node == node:
            yield running_probe(name_of_domain(context, vm))


def judge(context: CheckContext) -> Iterator[Finding]:
    for vm, resource in _list_streaming(context):
        guest = domain(context, vm.id)
        if guest is None or not _SPARED_MACHINE.search(guest.machine.type):
            yield from _judge_options(context, vm, resource)


def _judge_options(context: CheckContext, vm: VM, resource: Resource) -> Iterator[Finding]:
    """Judge the QEMU that runs the guest, and those that it would get on the other nodes."""
    home, options = vm.node or "", resource.parameters["migrate_options"]
    uncompressed = _COMPRESSION.sub("", options)
    plain = _STREAMS.sub("", uncompressed)

    def report(source: str | None, state: State, seen: str, better: str) -> Finding:
        fixes = set_for_migrations(resource, "migrate_options", better.strip())
        impact = MIGRATION_UNKNOWN if state is State.UNKNOWN else _HARMS
        seen, paths = f"its migrate_options {seen}", (MigrationPath(source),)
        return Finding(
            Topic.MEMORY, _CHECK, state, seen, _WHY, None, vm.id, fixes, impact=impact, paths=paths
        )

    answer = context.output(home, running_probe(name_of_domain(context, vm)).name)
    qemu = parse_emulator(answer.stdout)
    version = qemu.version or _find_installed(context, home)
    may_be_faulty = version is None or version >= _FAULTY_SINCE
    if may_be_faulty and qemu.memory_files:
        seen = f"use parallel streams, which can corrupt memory in a file ({qemu.memory_files[0]})"
        yield report(None, State.WRONG, seen, plain)
        return
    if is_compressing(options) and version and loses_cleared_pages(version):
        seen = f"compress memory, and QEMU {_name(version)} then corrupts it"
        yield report(home, State.WRONG, seen, uncompressed)
    elif may_be_faulty and (qemu.version is None or qemu.memory_files is None):
        seen = "use parallel streams, and its QEMU process could not be checked for their faults"
        yield report(home, State.UNKNOWN, seen, plain)
    for node in context.targets(vm.id) if is_compressing(options) else ():
        if (version := _find_installed(context, node)) and loses_cleared_pages(version):
            harm = f"QEMU {_name(version)} on {node} would corrupt it when the VM leaves that node"
            yield report(node, State.WARNING, f"compress memory, and {harm}", uncompressed)


def _find_installed(context: CheckContext, node: str) -> Version | None:
    return parse_version(context.output(node, VERSION.name).stdout.partition("hypervisor:")[2])


def _name(version: Version) -> str:
    return ".".join(map(str, version))


CHECK = Check(
    Topic.MEMORY,
    _CHECK,
    judge,
    probes,
    before_move=Recheck((_CHECK,), judge, probes),
    unanswered=MIGRATION_UNKNOWN,
)
