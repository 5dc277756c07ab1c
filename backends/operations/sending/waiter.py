"""How an operation waits for a cluster, and for which migrations."""

from __future__ import annotations

import time
from collections.abc import (
    Awaitable,
    Callable,
    Iterable,
)

from msgspec import Struct

from backends.analysis.op_history import ran_on_before
from backends.analysis.states import standing_text
from backends.backend import Backend
from backends.model.cluster import VM, Cluster, Phase, VMState
from backends.model.errors import (
    Refused,
    WorkflowFailed,
)
from backends.model.plan import Action, ActionKind
from backends.operations.states import (
    is_busy,
    list_left_alone,
    list_stuck_migrations,
    require_vm,
    wait_for_pacemaker,
)

SHOWN_WITHIN_S = 15.0
"""How long the cluster state may take to show the effect of a write."""
_NOT_BEGUN = (Phase.REQUESTED, Phase.WAITING)


class Waiter(Struct, frozen=True):
    """The part of a `Run` that only reads."""

    backend: Backend

    @property
    def cluster(self) -> Cluster:
        """The newest cluster state."""
        return self.backend.cluster

    async def until(
        self,
        condition: Callable[[Cluster], bool],
        *,
        within_s: float = float("inf"),
        idle: bool = False,
        meanwhile: Callable[[], Awaitable[object]] | None = None,
    ) -> bool:
        """Wait until the condition holds in a current cluster state. `False` if time runs out.

        Slow nodes get more time. Time in which no node answers does not count, nor, with `idle`,
        time in which the cluster is busy. `meanwhile` is called with each other current state.
        Raises `WorkflowFailed` if the cluster stays silent.
        """
        left_s = self.backend.limit_s(within_s)
        looked_at = time.monotonic()

        async def is_met(cluster: Cluster) -> bool:
            nonlocal left_s, looked_at
            if cluster.stale_pacemaker() is None:
                if condition(cluster):
                    return True
                is_excused = idle and is_busy(cluster)
                if not is_excused:
                    left_s -= time.monotonic() - looked_at
                if meanwhile is not None:
                    await meanwhile()
            looked_at = time.monotonic()
            return False

        return await wait_for_pacemaker(self.backend, is_met, is_overdue=lambda: left_s <= 0)

    async def until_vm(
        self,
        vm: str,
        condition: Callable[[VM], bool],
        what: str,
        *,
        within_s: float,
        idle: bool = False,
        meanwhile: Callable[[], Awaitable[object]] | None = None,
    ) -> VM:
        """Wait like `until` for a condition of one VM, and return that VM. If time runs out, raise
        `WorkflowFailed`, which names `what` was awaited."""
        seen: list[VM] = []

        def holds(cluster: Cluster) -> bool:
            seen[:] = [require_vm(cluster, vm)]
            return condition(seen[0])

        if await self.until(holds, within_s=within_s, idle=idle, meanwhile=meanwhile):
            return seen[0]
        raise WorkflowFailed(
            f"timed out after {self.backend.limit_s(within_s):.0f} s, waiting for {what}: "
            f"{standing_text(require_vm(self.cluster, vm))}"
        )

    async def let_migrations_begin(self, concerns: Callable[[str, str | None], bool]) -> None:
        """If the scheduler plans migrations that `concerns` selects by VM and target, wait briefly
        until the cluster state shows that one has begun."""
        due = {
            each.resource
            for each in await self.backend.simulate(())
            if each.kind is ActionKind.MIGRATE and not each.is_blocked
            if concerns(each.resource, each.target)
        }
        if due:
            await self.until(
                lambda now: any(m.vm in due and m.phase not in _NOT_BEGUN for m in now.migrations),
                within_s=SHOWN_WITHIN_S,
            )


def expects_migration(cluster: Cluster, own_run: str) -> bool:
    """Whether a colleague has sent a move that Pacemaker has not begun yet."""
    if cluster.migrations:
        return False
    for record in cluster.records:
        if record.run == own_run or record.is_abandoned:
            continue
        vm = cluster.vm(record.resource)
        if vm is None or vm.state is not VMState.RUNNING or vm.maintenance:
            continue
        if record.prefers not in (None, vm.node):
            return True
    return False


def is_fragile(cluster: Cluster, name: str, target: str | None) -> bool:
    """Return whether a CIB change during this migration would restart the guest: the VM is not in
    maintenance mode, and has run on the target before."""
    vm = cluster.vm(name)
    return vm is not None and not vm.maintenance and ran_on_before(vm, target or "")


def has_fragile_copy(cluster: Cluster) -> bool:
    """Return whether a change now would restart a guest whose memory is being copied."""
    copies = (each for each in cluster.migrations if each.phase is Phase.COPYING)
    return any(is_fragile(cluster, each.vm, each.target) for each in copies)


def require_progress(cluster: Cluster) -> None:
    """Raise `Refused` if a migration is stuck, and name the VM that holds it up."""
    for vm in list_stuck_migrations(cluster):
        causes = [vm] if require_vm(cluster, vm).maintenance else list_left_alone(cluster)
        recorded = {each.resource for each in cluster.records}
        # A VM that an operation has left behind is the likeliest cause.
        likeliest = next((name for name in causes if name in recorded), causes[0])
        cause = require_vm(cluster, likeliest)
        state = "in maintenance mode" if cause.maintenance else "blocked"
        raise Refused(
            f"the migration of {vm} cannot finish, because {cause.id} is {state}",
            fix=f"`vmferry abort {cause.id}` finds out where it is running",
        )


def why_unpredictable(cluster: Cluster, actions: Iterable[Action]) -> str | None:
    """Return a refusal if these actions concern a migrating VM. During a migration the scheduler
    predicts a restart for any change to that VM, so the plan would be wrong."""
    for action in actions:
        if cluster.migration(action.resource) is not None:
            return f"this affects {action.resource}, which is migrating; wait until it has arrived"
    return None
