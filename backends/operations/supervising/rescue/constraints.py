"""Choose the location constraints that a rescue removes. Pure.

If a VM was moved with its whole group, the constraint belongs to the group. Without a confirmed
plan, a rescue removes no preference of the site. It pins the VM to its node instead.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator

from backends.analysis.constraints import (
    as_group,
    attracts,
    clearing_only,
    clearing_own,
    find_group_move,
    find_preference,
    list_own_bans,
)
from backends.analysis.moves.outcome import is_wanted_elsewhere
from backends.analysis.op_history import runs_on_after_failure
from backends.journal.intents import RescueIntent
from backends.model.cluster import VM, Cluster, Constraint, ConstraintKind
from backends.model.commands import constraint_commands
from backends.model.plan import Command
from backends.model.record import MIGRATES_AFTER, Record
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.states import require_vm
from backends.operations.supervising.rescue.mode import RescueMode


def list_removable(intent: RescueIntent, cluster: Cluster) -> tuple[Constraint, ...]:
    """Return the location constraints that an abort or a recovery proposes to remove, so that
    Pacemaker does not repeat the migration."""
    vm = require_vm(cluster, intent.vm)

    def is_cause(each: Constraint) -> bool:
        is_from_source = each.kind is ConstraintKind.BAN and each.node == intent.source
        return each.kind is ConstraintKind.PREFER or is_from_source

    of_group = tuple(filter(is_cause, vm.group_constraints))
    if intent.keep or is_wanted_elsewhere(vm, intent.target):
        return of_group
    removable = [*filter(is_cause, vm.constraints)]
    if runs_on_after_failure(vm) != intent.target:
        removable += list_tied_moves(cluster, vm.id, intent.target)
    for leader, target in _list_leaders(cluster, vm.id):
        removable += (each for each in leader.constraints if each.is_move_to(target))
    return tuple(dict.fromkeys((*removable, *of_group)))


def list_tied_moves(cluster: Cluster, name: str, target: str | None) -> list[Constraint]:
    """Return the constraints that draw the VMs which must run with this one to its target."""
    tied = (require_vm(cluster, each) for each in cluster.tied_to(name))
    return [each for vm in tied for each in vm.constraints if each.is_move_to(target)]


def list_clearing(intent: RescueIntent, cluster: Cluster) -> list[Command]:
    """Return the CIB edits that remove location constraints before the VM is probed."""
    vm = require_vm(cluster, intent.vm)
    if intent.kind == RescueMode.GUARD:
        return []  # If its date passed before the probe, a guest that has arrived would restart.
    has_arrived = runs_on_after_failure(vm) == intent.target
    if has_arrived and intent.shown is None and _is_evacuated(cluster, vm):
        return []  # It could return without its constraint, which the evacuation removes.
    return _list_move_clearing(intent, cluster)


def list_late_clearing(intent: RescueIntent, cluster: Cluster) -> list[Command]:
    """Return the CIB edits that had to wait until the probe has shown where the guest runs. After a
    guard, what stood in the way of a move goes only if the VM has arrived, and the constraint of an
    evacuation only if not."""
    vm = require_vm(cluster, intent.vm)
    if intent.kind != RescueMode.GUARD:
        return _list_suspension(intent, cluster)
    if vm.node != intent.target:
        return _list_move_clearing(replace(intent, earlier=()), cluster)
    return [] if _is_evacuated(cluster, vm) else _list_move_clearing(intent, cluster)


def _is_evacuated(cluster: Cluster, vm: VM) -> bool:
    """Return whether the VM has the location constraint of an evacuation."""
    return any(r.resource == vm.id and r.evacuates and r.prefers for r in cluster.records)


def _list_move_clearing(intent: RescueIntent, cluster: Cluster) -> list[Command]:
    """Return the CIB edits that remove the location constraints of the VM's move, and those of
    tied VMs that move with it. For an abort, include any move that takes this VM along."""
    vm = require_vm(cluster, intent.vm)
    if intent.keep or is_wanted_elsewhere(vm, intent.target):
        return []
    edits = _list_clearing_of(cluster, intent, vm, intent.target)
    if intent.kind == RescueMode.ABORT:
        for leader, target in _list_leaders(cluster, vm.id):
            edits = [*edits, *_list_clearing_of(cluster, intent, leader, target)]
    causes = intent.earlier if intent.shown is None else intent.shown
    for name in cluster.tied_to(vm.id):
        edits += clearing_only(cluster, require_vm(cluster, name), causes or ())
    return [*dict.fromkeys(edits)]


def _list_suspension(intent: RescueIntent, cluster: Cluster) -> list[Command]:
    """Return the pin that keeps Pacemaker from repeating a migration to the home of the VM or its
    group. It displaces the VM's preference. It ties with the group's, so that the VM stays."""
    vm = require_vm(cluster, intent.vm)
    node = runs_on_after_failure(vm) or vm.node
    if intent.kind == RescueMode.GUARD or node is None or node == intent.target:
        return []
    if is_wanted_elsewhere(vm, intent.target):
        return []  # The pin is there already, or somebody has moved the VM.
    for owner in (vm, as_group(vm)):
        home = _find_home(cluster, intent, owner)
        if home is not None and attracts(cluster, home):
            return [suspend_preference(vm.id, node, home)]
    return []


def suspend_preference(vm: str, node: str, preference: Constraint) -> Command:
    """Return the pin that keeps a VM on its node. `vmferry clear` puts the preference in force
    again."""
    purpose = f"suspend {preference.id} until `vmferry clear {shlex.quote(vm)}`"
    return replace(constraint_commands.pin({vm: node}), purpose=purpose)


def _find_home(cluster: Cluster, intent: RescueIntent, owner: VM) -> Constraint | None:
    """Return the site's own preference of a VM or group for the migration's target, if this rescue
    has no plan that lets it remove that."""
    if intent.shown is not None or intent.earlier is None:
        return None
    own = find_preference(cluster, owner)
    if own is None or own.node != intent.target or own in intent.earlier:
        return None
    return own if own in owner.constraints else None


def list_site_constraints(cluster: Cluster, name: str) -> list[Constraint]:
    """Return the bans and preferences of a VM and its group, without those of recorded moves."""
    vm = require_vm(cluster, name)
    found = []
    for owner in (vm, as_group(vm)):
        found += list_own_bans(owner)
        if (preference := find_preference(cluster, owner)) is not None:
            found.append(preference)
    return found


def describe_removed(before: Iterable[Constraint], cluster: Cluster, name: str) -> str:
    """Return a clause that names those of the VM's earlier constraints that are gone, or else an
    empty string."""
    left = {each.id for each in list_site_constraints(cluster, name)}
    gone = [each.id for each in before if each.id not in left]
    return f"{all_of(gone)} {'was' if len(gone) == 1 else 'were'} removed" if gone else ""


def list_group_clearing(intent: RescueIntent, cluster: Cluster) -> list[Command]:
    """Return the CIB edits that remove a move's location constraints from the VM's resource
    group."""
    vm = require_vm(cluster, intent.vm)
    if intent.shown is None and find_group_move(cluster, vm, intent.target):
        return []  # It stays or goes with the constraint of the VM's own move.
    group = as_group(vm)
    is_unplanned_guard = intent.kind == RescueMode.GUARD and intent.shown is None
    if is_unplanned_guard and find_preference(cluster, group) in group.constraints:
        return []  # No move has set it.
    return _list_clearing_of(cluster, intent, group, intent.target)


def _list_clearing_of(
    cluster: Cluster, intent: RescueIntent, vm: VM, target: str | None
) -> list[Command]:
    """Return the CIB edits that remove one VM's location constraints: those that the confirmed plan
    has shown, or without a plan those that caused its migration."""
    if intent.shown is not None:
        return clearing_only(cluster, vm, intent.shown)
    if intent.kind != RescueMode.GUARD and _find_home(cluster, intent, vm) is not None:
        return clearing_only(cluster, vm, intent.earlier or ())
    return clearing_own(cluster, vm, target, intent.earlier or ())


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
    return {each.value for each in settings if each.name == MIGRATES_AFTER}
