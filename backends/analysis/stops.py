"""Which guests the scheduler's actions stop, and how long they have to shut down. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator

from backends.analysis.hosts import why_cannot_host, why_no_libvirt, why_start_fails
from backends.analysis.op_history import places
from backends.model.cluster import LOST, VM, Cluster
from backends.model.plan import Action, ActionKind
from backends.model.text import all_of, some_of

INTERRUPTING = frozenset(
    {ActionKind.MOVE, ActionKind.RESTART, ActionKind.STOP, ActionKind.RECOVER, ActionKind.FENCE}
)
"""The actions on a resource that end its guest."""
_ENOUGH_TO_SHUT_DOWN_S = 55.0
"""What a guest has with the shortest stop timeout that the doctor accepts."""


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


def drop_stops(actions: Iterable[Action], dead: Collection[str]) -> tuple[Action, ...]:
    """Return the actions without the stops of these VMs, whose guests have ended already."""
    return tuple(a for a in actions if a.resource not in dead or a.kind is not ActionKind.STOP)


def why_fenced(cluster: Cluster, stopped: Collection[str]) -> str | None:
    """A message if the stop of one of these guests would fail, and so cost all others there."""
    lost = {node.name for node in cluster.nodes if node.state in LOST}
    for vm in (each for each in cluster.vms if each.id in stopped and each.node not in lost):
        if (down := why_no_libvirt(cluster, vm.node)) is not None:
            return f"{down}: {vm.id} could not be shut down there, and the node would be fenced"
    return None


def why_start_fences(cluster: Cluster, actions: Iterable[Action]) -> str | None:
    """Without libvirt a start times out, and the stop after it fails. This names only nodes
    with guests, since a failover is worth the fencing of an empty one."""
    for action in actions:
        guests = [vm.id for vm in cluster.vms if action.target in vm.nodes and not vm.missing]
        if guests and why_start_fails(cluster, action):
            return (
                f"{why_no_libvirt(cluster, action.target)}: the start of {action.resource} would "
                f"fail there, and the node would be fenced with {all_of(guests)}"
            )
    return None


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


def has_time_to_shut_down(vm: VM | None) -> bool:
    """Return whether the stop timeout is known to be long enough for an ordinary guest."""
    if vm is None or vm.shutdown_limit_s is None:
        return False
    return vm.shutdown_limit_s >= _ENOUGH_TO_SHUT_DOWN_S


def limits_of(cluster: Cluster, stopped: Iterable[str]) -> Iterator[str]:
    """`shutdown_warnings` of these VMs."""
    vms = (cluster.vm(name) for name in dict.fromkeys(stopped))
    return shutdown_warnings((vm.id, vm.shutdown_limit_s) for vm in vms if vm is not None)


def shutdown_warnings(stopped: Iterable[tuple[str, float | None]]) -> Iterator[str]:
    """One sentence for each shutdown limit, the shortest first. `stopped`: VMs and their limits in
    seconds."""
    by_limit: dict[float | None, list[str]] = defaultdict(list)
    for vm, limit_s in stopped:
        by_limit[limit_s].append(vm)
    for limit_s in sorted(by_limit, key=lambda each: float("inf") if each is None else each):
        names = some_of(by_limit[limit_s])
        have = "has" if len(by_limit[limit_s]) == 1 else "have"
        if limit_s is None:
            yield f"it is not known how much time {names} {have} to shut down"
        elif limit_s <= 0:
            yield f"{names} {have} no time to shut down; the power is cut immediately"
        else:
            yield f"{names} {have} {limit_s:.0f} s to shut down before the power is cut"
