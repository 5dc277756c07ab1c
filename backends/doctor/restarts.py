"""Finds the starts that are sure to fail, before a guest is stopped for one.

Such a stop is refused, so only what was seen counts, and only if nothing can put it right in time.
"""

from __future__ import annotations

from collections.abc import Iterator

from backends.doctor.check import Check
from backends.doctor.checks.guest import daemons, drift, next_start, stored
from backends.doctor.checks.resource import domain_file
from backends.doctor.context import CheckContext
from backends.doctor.probes import domain
from backends.model.cluster import VM
from backends.model.findings import Probe, Report, State, Topic

_HOOKS = Probe.of(
    "libvirt hooks",
    *("find", "-L", "/etc/libvirt/hooks/qemu", "/etc/libvirt/hooks/qemu.d"),
    *("-type", "f", "-perm", "-u+x"),
    is_quick=True,
)


def _probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield _HOOKS
    yield from daemons.probes(context, node)
    yield from domain_file.probes(context, node)


# The last round asks again only where a node's file has turned out to differ.
PROBES = Check(
    Topic.RESOURCE,
    "next start",
    lambda _: (),
    _probes,
    further_probes=next_start.lack_probes,
    last_probes=next_start.lack_probes,
)


def why_start_fails(
    context: CheckContext, report: Report, vm: VM, node: str, *, is_ready: bool
) -> str | None:
    """Return why the VM cannot start on the node, if that is certain.

    `is_ready`: whether Pacemaker starts nothing else there first, such as a mount or a bridge.
    """
    resource = context.configuration.resources.get(vm.id)
    if resource is None or not stored.starts_from_file(resource):
        return None
    if node == vm.node and drift.is_saved_at_stop(resource):
        return None  # The stop overwrites the file.
    if stored.is_absent(context, vm, node):
        if is_ready or node == vm.node:
            return f"{resource.config} is missing on {node}"
        return _why_unusable(context, vm, vm.node or node)  # The file comes with its mount.
    if why := _why_unusable(context, vm, node):
        return why
    if not is_ready:
        return None
    file = stored.file_on(context, vm, node)
    if file is not None and (daemon := daemons.find_missing(context, file, node)):
        return f"{daemon} is stopped on {node}"
    if context.output(node, _HOOKS.name).stdout:
        return None  # A hook may activate a volume, or create a bridge.
    if lacks := next_start.list_lacks(context, vm, node):
        return lacks[0]
    return _why_storage_fails(context, report, vm, node)


def _why_unusable(context: CheckContext, vm: VM, node: str) -> str | None:
    why = stored.why_rejected(context, vm, node) or domain_file.why_nameless(context, vm, node)
    return why and f"on {node}, {why}"


def _why_storage_fails(context: CheckContext, report: Report, vm: VM, node: str) -> str | None:
    """Return a fault of the running guest's storage, if the file has all of its disks too."""
    guest, file = domain(context, vm.id), stored.file_on(context, vm, node)
    if guest is None or file is None:
        return None
    needed = {each.source for each in file.drives if not each.optional}
    if any(each.source and each.source not in needed for each in guest.drives):
        return None
    for fault in report.start_failures(vm.id, vm.node, node):
        if fault.topic is Topic.STORAGE and fault.state is State.WRONG and not fault.passes:
            return f"on {fault.node or node}, {fault.seen}"
    return None
