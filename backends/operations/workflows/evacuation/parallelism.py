"""Chooses how many VMs of an evacuation migrate in parallel."""

from __future__ import annotations

from backends.analysis.moves.estimate import (
    estimate_total_s,
    fit_options,
    fit_timeout_s,
)
from backends.model.cluster import VM
from backends.model.migration import AUTO_CONVERGE, Estimate
from backends.operations.checks.measurements import estimate_migrations
from backends.operations.planning.proposal import Context
from backends.operations.states import require_vm
from backends.operations.workflows.evacuation.plan import EvacuationPlan

MOST_AT_ONCE = 4
"""By default, Pacemaker runs no more actions than this on a node with two cores."""


async def choose_at_once(context: Context, plan: EvacuationPlan) -> int:
    """Return how many VMs migrate in parallel. That is more than the plan's number if the cluster
    has no `migration-limit`, and earlier migrations show that the network bears it and that it
    saves time."""
    backend, alone = context.backend, [each.vm for each in plan.vms if each.alone]
    trips = [(require_vm(backend.cluster, move.vm), move.node) for move in plan.moves]
    together = [vm for vm, _ in trips if vm.id not in alone]
    if backend.cluster.migration_limit is not None:
        return plan.at_once
    for width in range(min(MOST_AT_ONCE, len(together)), plan.at_once, -1):
        found = await estimate_migrations(backend, context.journal, trips, context.policy, width)
        wide_s = estimate_total_s(found, alone, width)
        usual_s = estimate_total_s(found, alone, plan.at_once)
        saves_time = wide_s and usual_s and wide_s < usual_s
        by_vm = {each.vm: each for each in found}
        if saves_time and all(_finishes_without_tuning(vm, by_vm[vm.id]) for vm in together):
            return width
    return plan.at_once


def _finishes_without_tuning(vm: VM, estimate: Estimate) -> bool:
    """Return whether the migration finishes even in the worst case, unthrottled and within the
    VM's own timeout."""
    if not estimate.finishes or estimate.worst is None or estimate.worst.stalls:
        return False
    if vm.migrate_to_timeout_s is None or fit_timeout_s(vm, estimate) is not None:
        return False
    return AUTO_CONVERGE not in fit_options(vm, estimate)
