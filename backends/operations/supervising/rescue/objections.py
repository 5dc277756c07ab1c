"""Decide whether a VM can be rescued now, and in which mode."""

from __future__ import annotations

from backends.analysis.op_history import failed_migration
from backends.analysis.preconditions import Workflow, unmet, why_unsupported
from backends.analysis.states import state_text
from backends.backend import Backend
from backends.journal.intents import MoveIntent, RescueIntent
from backends.journal.store import Journal
from backends.model.cluster import (
    VM,
    Cluster,
    Migration,
    NodeState,
    Phase,
    VMState,
)
from backends.model.record import Life
from backends.operations.states import list_stuck_migrations
from backends.operations.supervising.rescue.hand_back import (
    find_guard,
)
from backends.operations.supervising.rescue.mode import RescueMode


def find_objection(backend: Backend, vm: VM, mode: RescueMode) -> str | None:
    """Return why the VM cannot be rescued in this mode now; `None` if it can."""
    cluster = backend.cluster
    migration = cluster.migration(vm.id)
    if (reason := why_unsupported(cluster)) is not None:
        return reason
    if cluster.stale_pacemaker() is not None:
        return "Pacemaker is not responding on any node"
    if any(each.resource == vm.id and each.is_of_release for each in cluster.records):
        return (
            f"{vm.id} is only partly removed from the cluster: "
            f"run `vmferry release {vm.id}` to finish removing it"
        )
    if mode is RescueMode.RECOVER:
        failed = vm.state in (VMState.BLOCKED, VMState.FAILED) and failed_migration(vm)
        is_due = failed or is_left_in_maintenance(cluster, vm)
        return _find_unmet_need(cluster, vm, mode) if is_due else f"{vm.id} {state_text(vm)}"
    if migration is None:
        return f"{vm.id} is not being migrated"
    return _why_wrong_moment(cluster, vm, migration, mode) or _find_unmet_need(cluster, vm, mode)


def _why_wrong_moment(
    cluster: Cluster, vm: VM, migration: Migration, mode: RescueMode
) -> str | None:
    """Return why it is too early, too late or futile to abort this migration, or to let it go on
    under maintenance mode."""
    if migration.phase in (Phase.REQUESTED, Phase.WAITING):
        return f"the migration of {vm.id} has not started yet: abort it once it has"
    if migration.phase is not Phase.COPYING:
        return f"the guest has already switched over ({migration.phase.value}): let it finish"
    source = cluster.node(migration.source)
    is_abort = mode in (RescueMode.ABORT, RescueMode.CUT)
    if is_abort and source is not None and source.shutting_down:
        return f"{source.name} is leaving the cluster, so {vm.id} cannot stay there: let it arrive"
    if is_abort and source is not None and source.state is NodeState.STANDBY:
        return (
            f"{source.name} is in standby: Pacemaker would migrate {vm.id} again immediately; "
            f"let it arrive, then run `vmferry unstandby {source.name}` and move it back"
        )
    return None


def _find_unmet_need(cluster: Cluster, vm: VM, mode: RescueMode) -> str | None:
    """Return the first requirement of this kind of rescue that the VM or the cluster lacks."""
    return next(map(str, unmet(cluster, vm, Workflow(mode.value))), None)


def is_left_in_maintenance(cluster: Cluster, vm: VM) -> bool:
    """Return whether the VM's maintenance mode is abandoned, with no migration left to abort."""
    guard = find_guard(cluster, vm.id)
    if vm.maintenance and vm.id in list_stuck_migrations(cluster):
        return guard is None or guard.is_abandoned
    return guard is not None and guard.is_abandoned and cluster.migration(vm.id) is None


def is_guarded(journal: Journal, cluster: Cluster, vm: VM) -> bool:
    """Return whether a running operation has put the VM into maintenance, and will end that."""
    if (guard := find_guard(cluster, vm.id)) is not None:
        return guard.cause == vm.id and guard.life is not Life.ABANDONED
    return vm.own_maintenance is not None and any(
        isinstance(intent, RescueIntent | MoveIntent)
        and intent.vm == vm.id
        and intent.maintenance != vm.own_maintenance
        for _, intent in journal.unfinished(cluster)
    )


def choose_mode(journal: Journal, cluster: Cluster, vm: VM, mode: RescueMode) -> RescueMode:
    """Adapt a requested abort to the VM's state: `RECOVER` if it was abandoned in maintenance mode,
    `CUT` (only abort libvirt's job) if a running operation keeps it in that mode."""
    if mode is not RescueMode.ABORT:
        return mode
    if is_left_in_maintenance(cluster, vm):
        return RescueMode.RECOVER
    if is_guarded(journal, cluster, vm):
        return RescueMode.CUT
    return mode
