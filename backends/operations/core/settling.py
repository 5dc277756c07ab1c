"""Wait until Pacemaker has finished with some resources, and plans nothing more for them."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Collection
from contextlib import aclosing

from backends.backend import Backend, ticking
from backends.model.cluster import Cluster, VMState
from backends.model.errors import VmferryError, WorkflowFailed

SETTLED_WITHIN_S = 3600.0
"""Long, because a live migration of a large guest may follow."""
_UNDER_WAY = (VMState.STARTING, VMState.STOPPING, VMState.MIGRATING)


async def settled(
    backend: Backend,
    resources: Collection[str],
    meanwhile: Callable[[], Awaitable[None]] | None = None,
) -> None:
    """Wait until the scheduler is done with these resources. Between a change and its consequences
    no operation is running, so the scheduler is also asked what it would still do.

    `meanwhile` is called with each state. Raises `WorkflowFailed` if this takes more than an hour.
    """
    end = time.monotonic() + SETTLED_WITHIN_S
    async with aclosing(ticking(backend)) as states:
        async for cluster in states:
            if meanwhile is not None:
                await meanwhile()
            busy = _under_way(cluster, resources)
            if not busy and cluster.stale_pacemaker() is None:
                busy = await _planned(backend, resources)
                if not busy:
                    # The scheduler plans nothing for what has begun while it was being asked.
                    await backend.refresh()
                    busy = _under_way(backend.cluster, resources)
                if not busy:
                    return
            if time.monotonic() > end:
                raise WorkflowFailed(
                    f"Pacemaker is still busy with {', '.join(busy)} after {SETTLED_WITHIN_S:.0f} s"
                )


def _under_way(cluster: Cluster, resources: Collection[str]) -> list[str]:
    vms = [vm for vm in cluster.vms if vm.id in resources]
    return [vm.id for vm in vms if vm.state in _UNDER_WAY or cluster.migration(vm.id)]


async def _planned(backend: Backend, resources: Collection[str]) -> list[str]:
    """The resources that the scheduler would still act on; all of them if it gives no answer."""
    try:
        actions = await backend.simulate(())
    except VmferryError:
        return list(resources)
    planned = (action.resource for action in actions if not action.is_blocked)
    return [name for name in planned if name in resources or name.partition(":")[0] in resources]
