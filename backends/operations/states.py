"""Ask whether a cluster is busy, and wait for Pacemaker."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Collection
from contextlib import aclosing

from backends.aio.limits import stretch
from backends.backend import Backend, ticking
from backends.model.cluster import VM, Cluster, Migration, Node, Phase, VMState
from backends.model.errors import Unknown, VmferryError, WorkflowFailed
from backends.model.text import span_text

WAITING = "waiting for other migrations to finish"

STUCK_AFTER_S = 60.0
"""How long to wait for a migration that Pacemaker does not finish."""
LOST_AFTER_S = 900.0
"""How long an operation waits for a cluster in which no node answers."""
SETTLED_WITHIN_S = 3600.0
"""Long, because a live migration of a large guest may follow."""
_UNDER_WAY = (VMState.STARTING, VMState.STOPPING, VMState.MIGRATING)


def is_busy(cluster: Cluster) -> bool:
    """Whether any operation, migration or fencing is running. Pacemaker begins nothing new before
    it has ended, and a guest or a database may take minutes to stop."""
    is_migrating = len(cluster.migrations) > len(list_stuck_migrations(cluster))
    if cluster.quorum is False and any(node.unclean for node in cluster.nodes):
        return is_migrating  # its fencing, and what it was doing, may be pending for ever
    fencing = any(event.status == "pending" for event in cluster.fencing)
    return bool(cluster.busy_resources or is_migrating or fencing)


def is_calm(cluster: Cluster) -> bool:
    """Return whether no action of Pacemaker runs, and no node awaits fencing. Until then, what it
    does about a failure may look like the effect of a change."""
    return not is_busy(cluster) and not any(node.unclean for node in cluster.nodes)


def has_no_migration(cluster: Cluster) -> bool:
    """Whether the cluster state is current and shows no migration."""
    return cluster.stale_pacemaker() is None and not cluster.migrations


def list_stuck_migrations(cluster: Cluster) -> list[str]:
    """Return the VMs whose migration Pacemaker does not finish, because they are in maintenance
    mode, or wait for a VM that Pacemaker leaves alone. A rescue finishes these within seconds."""
    vms = filter(None, (cluster.vm(each.vm) for each in cluster.migrations))
    stuck = [vm.id for vm in vms if vm.maintenance and not any(op.pending for op in vm.history)]
    if cluster.busy_resources:
        return stuck  # A stop that is due may only be waiting for one of these.
    waiting = [each.vm for each in list_due_stops(cluster)]
    if waiting and list_left_alone(cluster):
        return [*stuck, *waiting]
    return stuck


def list_due_stops(cluster: Cluster) -> list[Migration]:
    """Return the migrations that lack only their stop on the source, which has not begun. That stop
    waits for every VM that is ordered after the migrated one, as in a group."""
    due = []
    for migration in cluster.migrations:
        if migration.phase is not Phase.STOPPING:
            continue
        vm = cluster.vm(migration.vm)
        if vm is None or vm.maintenance:
            continue
        if not any(op.pending and op.task == "stop" for op in vm.history):
            due.append(migration)
    return due


def list_left_alone(cluster: Cluster) -> list[str]:
    """Return the VMs that are in maintenance mode, or blocked."""
    return [vm.id for vm in cluster.vms if vm.maintenance or vm.state is VMState.BLOCKED]


def require_node(cluster: Cluster, name: str) -> Node:
    """Return the node with this name. Raises `Unknown`."""
    node = cluster.node(name)
    if node is None:
        known = ", ".join(node.name for node in cluster.nodes)
        raise Unknown(f"no node {name!r} in this cluster", fix=f"the nodes are: {known}")
    return node


def require_vm(cluster: Cluster, vm_id: str) -> VM:
    """Return the VM with this id. Raises `Unknown`."""
    vm = cluster.vm(vm_id)
    if vm is None:
        raise Unknown(f"no VM {vm_id!r} in this cluster")
    return vm


class Silence:
    """Measures for how long Pacemaker has not answered on any node."""

    def __init__(self) -> None:
        self._answered_at = time.monotonic()

    def take(self, cluster: Cluster) -> None:
        """Note whether Pacemaker answers. Raise `WorkflowFailed` if it has not for
        `LOST_AFTER_S`."""
        if (silence := cluster.stale_pacemaker()) is None:
            self._answered_at = time.monotonic()
        elif (silent_s := time.monotonic() - self._answered_at) > stretch(LOST_AFTER_S):
            raise WorkflowFailed(
                f"no node has responded for {span_text(silent_s)}: {silence.reason}",
                fix="vmferry will finish this the next time it starts",
            )


class TimeLimit:
    """A span of time that begins now, and can begin again."""

    def __init__(self, limit_s: float) -> None:
        self._limit_s = limit_s
        self._began = time.monotonic()

    def restart(self) -> None:
        """Count from now."""
        self._began = time.monotonic()

    def is_over(self) -> bool:
        """Return whether the time has run out."""
        return time.monotonic() > self._began + self._limit_s


async def wait_for_pacemaker(
    backend: Backend,
    is_done: Callable[[Cluster], Awaitable[bool]],
    *,
    is_overdue: Callable[[], bool] = lambda: False,
    limits_silence: bool = True,
) -> bool:
    """Ask `is_done` with each cluster state, and each second without a new one. Return `True` as
    soon as it agrees, and `False` if it does not and the wait `is_overdue`.

    `is_done` also gets the old state while Pacemaker does not answer. Raises `WorkflowFailed` if
    the connection is closed, and after a long `Silence`. A caller with its own limit for that
    turns `limits_silence` off.
    """
    silence = Silence()
    async with aclosing(ticking(backend)) as states:
        async for cluster in states:
            if limits_silence:
                silence.take(cluster)
            if await is_done(cluster):
                return True
            if is_overdue():
                break
    return False


async def wait_until_settled(backend: Backend, resources: Collection[str]) -> None:
    """Wait until the scheduler is done with these resources. Between a change and its consequences
    no operation is running, so the scheduler is also asked what it would still do.

    Raises `WorkflowFailed` if this takes more than an hour.
    """
    busy: list[str] = []

    async def is_settled(cluster: Cluster) -> bool:
        nonlocal busy
        busy = _list_under_way(cluster, resources)
        if busy or cluster.stale_pacemaker() is not None:
            return False
        busy = await _list_planned(backend, resources)
        if busy:
            return False
        # The scheduler plans nothing for what has begun while it was being asked.
        await backend.refresh()
        busy = _list_under_way(backend.cluster, resources)
        return not busy

    limit = TimeLimit(SETTLED_WITHIN_S)
    if not await wait_for_pacemaker(backend, is_settled, is_overdue=limit.is_over):
        raise WorkflowFailed(
            f"Pacemaker is still busy with {', '.join(busy)} after {SETTLED_WITHIN_S:.0f} s"
        )


def _list_under_way(cluster: Cluster, resources: Collection[str]) -> list[str]:
    """Return those of these VMs that start, stop or migrate, unless they are stuck."""
    stuck = list_stuck_migrations(cluster)
    vms = [vm for vm in cluster.vms if vm.id in resources and vm.id not in stuck]
    return [vm.id for vm in vms if vm.state in _UNDER_WAY or cluster.migration(vm.id)]


async def _list_planned(backend: Backend, resources: Collection[str]) -> list[str]:
    """Return the resources that the scheduler would still act on; all if it does not answer."""
    try:
        actions = await backend.simulate(())
    except VmferryError:
        return list(resources)
    planned = (action.resource for action in actions if not action.is_blocked)
    return [name for name in planned if name in resources or name.partition(":")[0] in resources]
