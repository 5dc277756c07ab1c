"""Plan a wave: the queued moves that are sent in one write."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from backends.analysis.moves.batches import needs_own_batch
from backends.analysis.moves.capacity import Capacity
from backends.analysis.moves.queue import QueueItem
from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.errors import (
    MoveRefused,
    VmferryError,
)
from backends.model.plan import Plan, Verdict
from backends.model.replace import replace
from backends.operations.core.run import Run
from backends.operations.core.safeguards import Safeguards, derive_safeguards
from backends.operations.core.steps import (
    require_vm,
)
from backends.operations.move.delays import (
    find_restart,
)
from backends.operations.move.start import (
    can_run_together,
    require_no_new_ban,
)

Advice = Callable[[Verdict], Verdict]
"""Adjusts a verdict to the doctor's findings."""


async def plan_wave(
    run: Run,
    items: Sequence[QueueItem],
    queued: Sequence[str],
    is_due: Callable[[QueueItem], bool],
    advised: Advice | None,
) -> list[Plan]:
    """Return the plans of the moves that begin now, from the first on. Raises the reason if the
    first cannot begin. `queued`: all VMs of the queue."""
    plans: list[Plan] = []
    expected = Safeguards()
    if len(items) > 1:  # Only protected VMs without companions share a write.
        expected = await derive_safeguards(run.backend, run.terms, run.forecasts, queued)
    for item in items:
        try:
            if not is_due(item):
                continue
            plan = await _plan_move(run.backend, item, advised)
            require_no_new_ban(plan.verdict, run.bans)
        except VmferryError:
            if plans:
                break  # it is tried again when these have arrived
            raise
        vm = require_vm(expected.apply_to(run.cluster), item.vm)
        alone = plan.reboots or needs_own_batch(vm) or vm.id in expected.tied
        alone = alone or item.move.waits_for_room
        if plans and (alone or plan.keep != plans[0].keep):
            break
        plans.append(plan)
        if alone:
            break
    if len(plans) > 1 and not await can_run_together(run.backend, plans):
        del plans[1:]
    return plans


async def _plan_move(backend: Backend, item: QueueItem, advised: Advice | None) -> Plan:
    """Plan a move again. Raises `MoveRefused` if it is worse than what was confirmed."""
    if restart := find_restart(backend.cluster, item.vm):
        raise restart
    plan = await backend.plan([item.vm], item.move.node, keep=item.move.keep)
    verdict = advised(plan.verdict) if advised else plan.verdict
    is_only_busy = verdict.busy and verdict.busy == verdict.expected_failures
    # The job may have ended since the doctor's report. The write asks again.
    if not is_only_busy or item.move.allows(verdict):
        plan = replace(plan, verdict=verdict)
    if not item.move.allows(plan.verdict):
        reason = f" ({plan.verdict.reasons[0]})" if plan.verdict.reasons else ""
        raise MoveRefused(
            item.vm,
            (
                f"moving {item.vm} to {item.move.node} is now "
                f"{plan.verdict.kind.value}{reason}, but {item.move.confirmed.value} was "
                "confirmed"
            ),
            fix="check the new plan",
        )
    return plan


def has_room(item: QueueItem, cluster: Cluster) -> bool:
    node, vm = cluster.node(item.move.node), cluster.vm(item.vm)
    if node is None or vm is None:
        return True  # There is nothing to wait for: the move will be refused.
    capacity = Capacity(cluster)
    return capacity.is_known(vm, node.name) and capacity.fits([vm], node.name)
