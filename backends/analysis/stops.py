"""Which guests the scheduler's actions stop, also by a migration that is bound to fail. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from backends.analysis.hosts import why_cannot_host, why_no_libvirt
from backends.analysis.op_history import places
from backends.model.cluster import Cluster
from backends.model.plan import Action, ActionKind

INTERRUPTING = frozenset(
    {ActionKind.MOVE, ActionKind.RESTART, ActionKind.STOP, ActionKind.RECOVER, ActionKind.FENCE}
)
"""The actions on a resource that end its guest."""


def stops_guest(cluster: Cluster, action: Action) -> bool:
    """Whether this action ends a guest. Pacemaker responds to a failed migration with a restart,
    unless on-fail is `block`."""
    vm = cluster.vm(action.resource)
    if vm is None:
        return False
    if action.kind in INTERRUPTING:
        return True
    return why_migration_fails(cluster, action) is not None and vm.migrate_to_on_fail != "block"


def stopped_guests(cluster: Cluster, actions: Iterable[Action]) -> tuple[str, ...]:
    """The VMs whose guests these actions stop. The fencing of a node stops all guests there."""
    found: dict[str, None] = {}
    for action in actions:
        if action.kind is ActionKind.FENCE:
            found |= dict.fromkeys(vm.id for vm in cluster.vms if action.resource in places(vm))
        elif stops_guest(cluster, action):
            found[action.resource] = None
    return tuple(found)


def why_migration_fails(cluster: Cluster, action: Action) -> str | None:
    """Why a migration that the scheduler plans is bound to fail. The scheduler does not check
    libvirt."""
    if action.kind is not ActionKind.MIGRATE:
        return None
    return (
        why_cannot_host(cluster, action.target)
        or why_no_libvirt(cluster, action.source)
        or why_no_libvirt(cluster, action.target)
    )
