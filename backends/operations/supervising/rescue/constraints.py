"""Choose the location constraints that a rescue removes. Pure.

If a VM was moved with its whole group, the constraint belongs to the group.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from backends.analysis.constraints import clearing_only, clearing_own
from backends.analysis.moves.outcome import is_wanted_elsewhere
from backends.journal.intents import RescueIntent
from backends.model.cluster import VM, Cluster, Constraint, ConstraintKind
from backends.model.plan import Command
from backends.model.record import TURN, Record
from backends.model.replace import replace
from backends.operations.states import require_vm
from backends.operations.supervising.rescue.mode import RescueMode


def list_removable(intent: RescueIntent, cluster: Cluster) -> tuple[Constraint, ...]:
    """Return the location constraints that an abort or a recovery proposes to remove, so that
    Pacemaker does not repeat the migration."""
    vm = require_vm(cluster, intent.vm)

    def is_cause(each: Constraint) -> bool:
        return each.kind is ConstraintKind.PREFER or each.node == intent.source

    of_group = tuple(filter(is_cause, vm.group_constraints))
    if intent.keep or is_wanted_elsewhere(vm, intent.target):
        return of_group
    removable = [*filter(is_cause, vm.constraints)]
    for leader, target in _list_leaders(cluster, vm.id):
        for each in leader.constraints:
            if each.kind is ConstraintKind.PREFER and each.node == target and each.expires is None:
                removable.append(each)
    return (*removable, *of_group)


def list_clearing(intent: RescueIntent, cluster: Cluster) -> list[Command]:
    """Return the CIB edits that remove the location constraints of the VM's move. For an abort,
    include those of the VMs whose move takes this one along."""
    vm = require_vm(cluster, intent.vm)
    if intent.keep or is_wanted_elsewhere(vm, intent.target):
        return []
    if intent.kind == RescueMode.GUARD and _is_evacuated(cluster, vm):
        return []  # Its own preference would take it back. The evacuation restores that.
    edits = _list_clearing_of(cluster, intent, vm, intent.target)
    if intent.kind == RescueMode.ABORT:
        for leader, target in _list_leaders(cluster, vm.id):
            edits = [*edits, *_list_clearing_of(cluster, intent, leader, target)]
    return edits


def _is_evacuated(cluster: Cluster, vm: VM) -> bool:
    """Return whether the VM has reached the target of an evacuation that has displaced its
    preference, and is on no other node."""
    moves = (each for each in cluster.records if each.resource == vm.id and each.evacuates)
    return any(each.displaced and vm.nodes == (each.prefers,) for each in moves)


def list_group_clearing(intent: RescueIntent, cluster: Cluster) -> list[Command]:
    """Return the CIB edits that remove a move's location constraints from the VM's resource
    group."""
    vm = require_vm(cluster, intent.vm)
    group = replace(vm, id=vm.group or "", constraints=vm.group_constraints)
    return _list_clearing_of(cluster, intent, group, intent.target)


def _list_clearing_of(
    cluster: Cluster, intent: RescueIntent, vm: VM, target: str | None
) -> list[Command]:
    """Return the CIB edits that remove one VM's location constraints: those that the confirmed plan
    has shown, or without a plan those that caused its migration."""
    if intent.shown is None:
        return clearing_own(cluster, vm, target, intent.earlier or ())
    return clearing_only(cluster, vm, intent.shown)


def _list_leaders(cluster: Cluster, name: str) -> Iterator[tuple[VM, str]]:
    """Yield the VMs whose move makes this VM migrate too, as by a colocation, with their targets.
    Yield none if this VM has a move of its own."""
    own = [each for each in cluster.records if each.resource == name]
    if any(each.prefers for each in own):
        return  # It has a move of its own.
    runs = {each.run for each in own}
    ahead = _list_vms_ahead(own)
    for record in cluster.records:
        if record.run not in runs or not record.prefers:
            continue
        vm = cluster.vm(record.resource)
        if vm and (vm.node != record.prefers or vm.id in ahead):
            yield vm, record.prefers


def _list_vms_ahead(records: Iterable[Record]) -> set[str | None]:
    """Return the VMs that migrate first, by the temporary order constraints in these records."""
    settings = (setting for record in records for setting in record.settings)
    return {each.value for each in settings if each.name == TURN}
