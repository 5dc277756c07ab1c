"""Which VMs may go back to their former nodes, as far as that is known without the scheduler. Pure.

Failback and the rolling reboot share these rules, in their plans and when they move the VMs.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from msgspec import Struct

from backends.analysis.constraints import (
    as_group,
    attracts,
    find_ban,
    list_preferences,
    prefers,
    still_moved,
)
from backends.analysis.moves.outcome import is_preferred_on
from backends.analysis.moves.placement import Demand, place
from backends.analysis.states import unmanaged_text
from backends.model.cluster import VM, Cluster, Constraint, ConstraintKind
from backends.model.plan import Action

Homes = Mapping[str, str]
"""The former node of each VM."""


class Stay(Struct, frozen=True):
    """Why a VM does not go back to its former node."""

    home: str
    why: str
    is_fault: bool = False
    """Whether it is kept away by more than its configuration or a lack of memory."""


def find_vms_away(cluster: Cluster, homes: Homes) -> dict[str, str]:
    """Return each VM that runs on another node than its home, with that home."""
    return {
        vm.id: home
        for vm in cluster.vms
        if (home := homes.get(vm.id)) is not None and vm.node not in (None, home)
    }


def find_held(cluster: Cluster, homes: Homes) -> dict[str, Stay]:
    """Return the VMs that somebody keeps from their homes. No return overrides that."""
    held = {}
    for vm in filter(None, map(cluster.vm, homes)):
        if (stay := _find_hold(cluster, vm, homes[vm.id])) is not None:
            held[vm.id] = stay
    return held


def _find_hold(cluster: Cluster, vm: VM, home: str) -> Stay | None:
    if ban := find_ban(cluster, vm, home):
        return Stay(home, f"{ban.id} bans it from {home}")
    wish = _find_wish(cluster, vm)
    if wish is not None and wish.node != home and attracts(cluster, wish):
        return Stay(home, f"{wish.id} keeps it on {wish.node or 'another node'}")
    if vm.maintenance:
        return Stay(home, "it is in maintenance mode", is_fault=True)
    if not vm.managed:
        return Stay(home, f"it is {unmanaged_text(cluster, vm)}", is_fault=True)
    return None


def _find_wish(cluster: Cluster, vm: VM) -> Constraint | None:
    """Return the preference of the VM or its group, or else the constraint of a running move."""
    own = next(iter(list_preferences(cluster, vm)), None)
    if own is None and vm.id in still_moved(cluster):
        return next((each for each in vm.constraints if each.kind is ConstraintKind.PREFER), None)
    return own


def find_drawn_home(cluster: Cluster, node: str) -> dict[str, str]:
    """Return the VMs that their preference would take to this node, each with its present one."""
    places = {}
    for vm in cluster.vms:
        if vm.node in (None, node) or not prefers(cluster, vm, node):
            continue
        if is_preferred_on(vm, node) or is_preferred_on(as_group(vm), node):
            places[vm.id] = vm.node or ""
    return places


def find_misfits(cluster: Cluster, homes: Homes) -> dict[str, Stay]:
    """Return the VMs for which their homes have no memory left, once the others are back."""
    vms = filter(None, map(cluster.vm, homes))
    placed = place(cluster, [Demand((vm,), (homes[vm.id],)) for vm in vms]).targets
    return {vm: lack_of_memory(home) for vm, home in homes.items() if placed.get(vm) != home}


def lack_of_memory(home: str) -> Stay:
    """Return the reason of a VM that does not fit on its former node."""
    return Stay(home, f"{home} does not have enough free memory for it")


def find_unaided(cluster: Cluster, homes: Homes, actions: Iterable[Action]) -> tuple[str, ...]:
    """Return the VMs that Pacemaker brings home by itself when a standby ends. `actions`: what the
    scheduler predicts for that. It predicts nothing for a node that is down, or whose storage is
    yet to be promoted, so a preference for the home counts too."""
    arrivals = {(each.resource, each.target) for each in actions}
    for vm in filter(None, map(cluster.vm, homes)):
        if prefers(cluster, vm, homes[vm.id]):
            arrivals.add((vm.id, homes[vm.id]))
    held = find_held(cluster, homes)
    return tuple(vm for vm, home in homes.items() if (vm, home) in arrivals and vm not in held)
