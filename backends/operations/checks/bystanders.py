"""Finds the resources that must be in maintenance while another one migrates, or has no history.

What is ordered after a blocked VM is stopped.

Until it is probed again, a resource counts as stopped. In maintenance it is assigned to no
node, and what must run with it or after it is stopped without waiting for the probe
(`pcmk__primitive_assign` of 2.1.5 and 3.0.0). Others move into the room that it seems to leave.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from itertools import product

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.analysis.moves.exclusions import is_vacated, list_departing
from backends.analysis.op_history import failed_migration
from backends.analysis.stops import INTERRUPTING
from backends.backend import Backend
from backends.model.change import Hold
from backends.model.cluster import LOST, Cluster, Phase
from backends.model.plan import Action, ActionKind, Command, drop_pending
from backends.model.resources import ResourceKind
from backends.model.text import some_of
from backends.operations.checks.side_effects import predict_lasting_effects, predict_side_effects
from backends.pacemaker.cib.shared import read_shared

_MOST_ROUNDS = 4
"""Once a resource is held, the scheduler may move another one instead."""


class Bystanders(Struct, frozen=True):
    """The resources that need maintenance mode while another one is reprobed, and what Pacemaker
    does even so."""

    holds: tuple[Hold, ...]
    actions: tuple[Action, ...]
    """What Pacemaker does in spite of the holds."""


async def find_bystanders(
    backend: Backend,
    resource: str,
    commands_with: Callable[[Sequence[Hold]], Sequence[Command]],
    *,
    holds_migrations: bool = False,
) -> Bystanders:
    """Find the other resources that need temporary maintenance mode, because Pacemaker would stop
    or move them while `resource` is reprobed.

    `commands_with` wraps the probe commands in maintenance mode for the given resources.
    `holds_migrations`: include VMs that would begin to migrate, so that they can be checked first.
    Raises what `Backend.simulate` raises.
    """
    cluster = backend.cluster
    holds: tuple[Hold, ...] = ()
    departing = await _find_about_to_depart(backend) - {resource}

    async def predict() -> tuple[Action, ...]:
        predicted = await predict_side_effects(backend, commands_with(holds))
        return tuple(each for each in predicted if each.resource not in departing)

    actions = await predict()
    lasting = await predict_lasting_effects(backend, commands_with(holds)) if actions else []
    for _ in range(_MOST_ROUNDS):
        names = _find_disturbed(cluster, actions, lasting)
        if holds_migrations:
            names |= {each.resource for each in actions if each.kind is ActionKind.MIGRATE}
        names.discard(resource)
        needed = filter(None, (plan_hold(cluster, name) for name in sorted(names)))
        more = tuple(dict.fromkeys((*holds, *needed)))
        if more == holds:
            break
        holds = more
        actions = await predict()
    return Bystanders(holds, actions)


async def find_departing(backend: Backend) -> list[str]:
    """Return the VMs that have to leave their nodes before a rescue may probe."""
    cluster = backend.cluster
    if not any(is_vacated(cluster, node.name) for node in cluster.nodes):
        return list_departing(cluster)
    in_trouble = (vm for vm in cluster.vms if vm.maintenance or failed_migration(vm))
    rescued = [*(vm.id for vm in in_trouble), *(each.vm for each in cluster.migrations)]
    dependents = await find_dependents(backend, rescued)
    return list_departing(backend.cluster, {name for each in dependents.values() for name in each})


async def _find_about_to_depart(backend: Backend) -> set[str]:
    """Return the VMs that Pacemaker is about to take off a node, as after its standby. If one
    were held, its storage would stop under it. A rescue lets them leave first."""
    cluster = backend.cluster
    begun = {m.vm for m in cluster.migrations if m.phase not in (Phase.REQUESTED, Phase.WAITING)}
    if not (waiting := {*await find_departing(backend)} - begun):
        return set()
    return waiting & {each.resource for each in await backend.simulate(()) if not each.is_blocked}


def _find_disturbed(
    cluster: Cluster, actions: Collection[Action], lasting: Iterable[Action]
) -> set[str]:
    """Return the resources that Pacemaker acts on only because of an intermediate state, and the
    VMs whose migration would turn into a restart. Fence devices are ignored.

    `lasting`: the actions that the final state calls for.
    """
    broken = (a for a in actions if a.kind in INTERRUPTING and cluster.migration(a.resource))
    names = {a.primitive for a in (*drop_pending(actions, lasting), *broken) if not a.is_blocked}
    return names - {each.id for each in cluster.resources if each.is_fence_device}


def plan_hold(cluster: Cluster, name: str) -> Hold | None:
    """Plan temporary maintenance mode for a resource, or for its clone or bundle. Return `None` if
    it is in maintenance mode already, or cannot be put into it."""
    if (vm := cluster.vm(name)) is not None:
        if vm.orphan or vm.maintenance or vm.settings.maintenance_in_the_way:
            return None
        migration = cluster.migration(name)
        trip = (migration.source, migration.target) if migration else None
        return Hold(name, vm.own_maintenance, trip)
    resource = cluster.resource(find_outermost(cluster, name))
    if resource is None or resource.orphan or resource.maintenance:
        return None
    return Hold(resource.id, resource.own_maintenance)


def find_outermost(cluster: Cluster, name: str) -> str:
    """Return the outermost clone or bundle of a resource, through which it is held; or else the
    resource itself."""
    outer = cluster.resource(name)
    while outer is not None:
        if outer.kind in (ResourceKind.CLONE, ResourceKind.BUNDLE):
            name = outer.id
        outer = cluster.resource(outer.parent or "")
    return name


def list_active_nodes(cluster: Cluster, name: str) -> set[str]:
    """Return the nodes that are not lost, and on which the resource or one of its members runs."""
    lost = {node.name for node in cluster.nodes if node.state in LOST}
    if (vm := cluster.vm(name)) is not None:
        return {*vm.nodes} if lost.isdisjoint(vm.nodes) else set()
    nodes: set[str] = set()
    for each in cluster.resources:
        if each.id == name:
            nodes.update(node for node, _ in each.roles)
        elif each.parent == name:
            nodes |= list_active_nodes(cluster, each.id)
    return nodes - lost


def is_active(cluster: Cluster, name: str) -> bool:
    return bool(list_active_nodes(cluster, name))


async def find_dependents(backend: Backend, vms: Sequence[str]) -> dict[str, tuple[str, ...]]:
    """Return for each VM the primitives that are ordered after it or colocated with it."""
    return await run_in_thread(_read_dependents, await backend.configuration(), vms)


async def warn_of_stopped_storage(
    backend: Backend, actions: Sequence[Action], moved: Collection[str]
) -> list[str]:
    """Name the migrations whose source also stops a resource that the VM needs, as in a standby.
    That stop does not wait for a blocked VM. `moved`: the VMs that leave in an earlier write."""
    cluster = backend.cluster
    migrations = [a for a in actions if a.kind is ActionKind.MIGRATE and a.resource not in moved]
    stops = [a for a in actions if a.kind is ActionKind.STOP and cluster.vm(a.resource) is None]
    if not migrations or not stops:
        return []
    dependents = await find_dependents(backend, [each.primitive for each in stops])
    vms: dict[str, None] = {}
    needed: dict[str, None] = {}
    for migration, stop in product(migrations, stops):
        if stop.source == migration.source and migration.resource in dependents[stop.primitive]:
            vms[migration.resource] = needed[stop.primitive] = None
    if not vms:
        return []
    return [
        f"if a migration of {some_of([*vms])} fails, Pacemaker still stops {some_of([*needed])} "
        "while the guest is running, which may kill it. To avoid that, move each VM first"
    ]


def _read_dependents(cib: bytes, vms: Sequence[str]) -> dict[str, tuple[str, ...]]:
    """Return for each VM the primitives that depend on it in this CIB."""
    dependents = read_shared(cib).dependents
    return {vm: dependents.get(vm, ()) for vm in vms}
