"""Keeps Pacemaker from forcing a guest off early, and from fencing a node for its sake. Pure.

VirtualDomain destroys a guest shortly before the timeout of its stop, and a failed stop fences the
node with all its other guests. So both options are overridden until the guest is off.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping

from msgspec import Struct

from backends.model.cluster import LOST, VM, Cluster
from backends.model.commands import edit_marks, history_commands, op_commands
from backends.model.plan import Command
from backends.model.record import Record
from backends.model.replace import replace
from backends.model.vm_settings import Options
from backends.pacemaker.cib.shared import read_shared
from backends.pacemaker.cib.vm_settings import own_operation

_MARGIN_S = 8
"""Includes the 5 s that the agent keeps for itself."""
_PURPOSE = "extend the stop timeouts, and keep a failed stop from fencing a node"


class StopRules(Struct, frozen=True):
    """What the configuration says about stopping each resource."""

    stops_after: Mapping[str, frozenset[str]] = {}
    """The resources that its orders stop first."""
    stops: Mapping[str, Options] = {}
    """Its stop operation, if that can be overridden."""
    fencing_monitors: Mapping[str, Options] = {}
    """Its monitor, if that fences the node when the guest ends before Pacemaker stops it."""


def read_stop_rules(cib: bytes) -> StopRules:
    """Read the order of the stops, and the operations to override, from the CIB."""
    shared = read_shared(cib)
    config, dependencies = shared.resolve(), shared.dependencies
    stops_after: dict[str, frozenset[str]] = {}
    stops, monitors = {}, {}
    for each in config.primitives():
        for later in dependencies.ordered_after(each.id):
            stops_after[later] = stops_after.get(later, frozenset()) | {each.id}
        if stop := own_operation(each, "stop"):
            stops[each.id] = stop
        fences = each.operation("monitor").get("on-fail") == "fence"
        if fences and (monitor := own_operation(each, "monitor")):
            monitors[each.id] = monitor
    return StopRules(stops_after, stops, monitors)


def protect_stops(
    cluster: Cluster, vms: Iterable[VM], rules: StopRules, left_s: float
) -> Iterator[Command]:
    """Yield the temporary edits that extend these VMs' stop timeouts, and replace `on-fail=fence`
    by `block`. `left_s`: the time until guests are forced off."""
    members = {node.name for node in cluster.nodes if node.state not in LOST}
    for vm in vms:
        if members.isdisjoint(vm.nodes) and vm.id not in cluster.busy_resources:
            continue
        options = {}
        if vm.stop_on_fail == "fence":
            options["on-fail"] = "block"
        if vm.shutdown_limit_s is not None and vm.shutdown_limit_s < left_s:
            options["timeout"] = f"{math.ceil(left_s) + _MARGIN_S}s"
        if options and vm.id in rules.stops:
            yield _override_operation(vm, "stop", rules.stops[vm.id], options)
        if vm.id in rules.fencing_monitors:
            yield _override_operation(
                vm, "monitor", rules.fencing_monitors[vm.id], {"on-fail": "block"}
            )


def _override_operation(
    vm: VM, name: str, operation: Options, options: Mapping[str, str]
) -> Command:
    """Return the temporary edit that sets these options on one of the VM's operations."""
    command = op_commands.set_operation(vm.id, {**dict(operation), "name": name, **options})
    return edit_marks.for_now(replace(command, purpose=_PURPOSE))


def list_spent_records(cluster: Cluster) -> list[Record]:
    """Return the CIB records of a shutdown's temporary timeouts and `on-fail=block` that can be
    reverted, because their VMs have stopped and have no failed stop or monitor."""
    # Pacemaker applies on-fail to a failure for as long as that is in the history.
    failed = {each.resource for each in cluster.failures if each.task in ("stop", "monitor")}
    spent = []
    for record in cluster.records:
        vm = cluster.vm(record.resource)
        if vm and not vm.nodes and vm.id not in failed and _is_override(vm, record):
            spent.append(record)
    return spent


def list_failure_probes(cluster: Cluster) -> Iterator[Command]:
    """Yield the probes that clear the failures of stopped VMs, so that their temporary
    `on-fail=block` can be reverted without a fencing."""
    for record in cluster.records:
        vm = cluster.vm(record.resource)
        if vm and vm.is_disabled and not vm.nodes and _is_override(vm, record):
            nodes = {each.node for each in cluster.failures if each.resource == vm.id}
            yield from (history_commands.reprobe(vm.id, node) for node in sorted(nodes))


def _is_override(vm: VM, record: Record) -> bool:
    """Return whether these temporary settings come from a shutdown: they change another operation
    of the VM than `migrate_to` and `migrate_from`."""
    migrations = (vm.settings.migrate_to, vm.settings.migrate_from)
    of_moves = {None, *(dict(each)["id"] for each in migrations if each)}
    return any(each.operation not in of_moves for each in record.settings)
