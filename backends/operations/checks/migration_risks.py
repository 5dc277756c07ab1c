"""Finds the guests that a failed migration would stop in spite of its safeguards. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from backends.model.cluster import Cluster
from backends.model.consent import MigrationTerms, Risk
from backends.model.errors import Refused
from backends.model.text import with_reason
from backends.operations.checks.safeguards import Safeguards


def list_exposed(cluster: Cluster, safeguards: Safeguards) -> list[str]:
    """Return the migrating VMs that have no lasting `on-fail=block`."""
    exposed = []
    for vm in filter(None, (cluster.vm(each.vm) for each in safeguards.vms)):
        blocks_anyway = vm.blocks_on_failure and not vm.settings.blocks_for_now
        if not blocks_anyway and vm.id not in safeguards.permanent:
            exposed.append(vm.id)
    return exposed


def list_known_risks(safeguards: Safeguards) -> tuple[Risk, ...]:
    """Return the pairs of migrating VM and resource that its failed migration may stop, which the
    operator accepts with the plan.

    Dependent resources count, since it is not known yet whether they can be put into maintenance
    mode.
    """
    risks = []
    for each in safeguards.vms:
        if not each.protect or safeguards.doubt:
            risks.append(Risk(each.vm, each.vm))
        safe = _list_safe_companions(safeguards, each.vm)
        risks += (Risk(each.vm, name) for name in each.dependents if name not in safe)
    return tuple(risks)


def _list_safe_companions(safeguards: Safeguards, vm: str) -> tuple[str, ...]:
    """Return the VMs that migrate together with this colocation primary, provided that its failed
    migration would stop none of them."""
    for companions in safeguards.companions:
        if vm in companions.primaries and vm not in dict(companions.losses):
            return companions.vms
    return ()


def require_known_risks(
    cluster: Cluster,
    safeguards: Safeguards,
    terms: MigrationTerms,
    held: Collection[str],
    stoppable: Collection[str],
) -> None:
    """Raise `Refused` if a failed migration would now stop a guest that the confirmed plan did not
    put at risk. `held`: the resources that are about to enter maintenance mode."""
    if terms.risks is None or not terms.policy.protect:
        return
    for risk, why in _find_risks(cluster, safeguards, held):
        if risk not in terms.risks and risk.guest not in stoppable:
            whom = "its guest" if risk.guest == risk.vm else risk.guest
            what = f"a failed migration of {risk.vm} would stop {whom}, which was not in the plan"
            raise Refused(with_reason(what, why), fix="repeat the command, and check the new plan")


def _find_risks(
    cluster: Cluster, safeguards: Safeguards, held: Collection[str]
) -> Iterator[tuple[Risk, str]]:
    """Yield each guest that a failed migration would stop, and why neither `on-fail=block` nor
    maintenance mode prevents that."""
    exposed = list_exposed(cluster, safeguards)
    for each in safeguards.vms:
        obstacle = each.obstacle or safeguards.doubt
        if obstacle and each.vm in exposed:
            yield Risk(each.vm, each.vm), obstacle
        for guest in filter(None, map(cluster.vm, each.dependents)):
            is_safe = not guest.nodes or guest.maintenance or guest.id in held
            is_companion = safeguards.of(guest.id) is not None
            if not is_safe and not is_companion:
                yield (
                    Risk(each.vm, guest.id),
                    f"{guest.id} depends on it, and cannot be put into maintenance mode",
                )
    for companions in safeguards.companions:
        for vm, other in companions.losses:
            yield Risk(vm, other), f"{other} depends on it, and migrates too"
