"""Finds the resources that must be in maintenance while another one has no operation history.

Until it is probed again, such a resource counts as stopped. In maintenance it is assigned to no
node, and what must run with it or after it is stopped without waiting for the probe
(`pcmk__primitive_assign` of 2.1.5 and 3.0.0). Others move into the room that it seems to leave.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence

from msgspec import Struct

from backends.analysis.stops import INTERRUPTING
from backends.backend import Backend
from backends.model.change import Hold
from backends.model.cluster import Cluster
from backends.model.plan import Action, Command, drop_pending
from backends.model.resources import ResourceKind
from backends.operations.core.simulation import predict_lasting_effects, predict_side_effects

_MOST_ROUNDS = 4
"""Once a resource is held, the scheduler may move another one instead."""


class Bystanders(Struct, frozen=True):
    holds: tuple[Hold, ...]
    actions: tuple[Action, ...]
    """What Pacemaker does in spite of the holds."""
    disturbed: bool
    """Whether some of these actions are only due to a state in between."""


async def find_bystanders(
    backend: Backend,
    resource: str,
    commands_with: Callable[[Sequence[Hold]], Sequence[Command]],
    *,
    most: int | None = None,
) -> Bystanders:
    """`commands_with`: the commands that probe the resource, with these holds around them. Gives
    up rather than hold more than `most`. Raises what `Backend.simulate` raises."""
    cluster = backend.cluster
    holds: tuple[Hold, ...] = ()
    actions = await predict_side_effects(backend, commands_with(holds))
    lasting = await predict_lasting_effects(backend, commands_with(holds)) if actions else []
    for _ in range(_MOST_ROUNDS):
        names = _disturbed(cluster, actions, lasting) - {resource}
        needed = filter(None, (_plan_hold(cluster, name) for name in sorted(names)))
        more = tuple(dict.fromkeys((*holds, *needed)))
        if more == holds or (most is not None and len(more) > most):
            break
        holds = more
        actions = await predict_side_effects(backend, commands_with(holds))
    return Bystanders(holds, actions, bool(_disturbed(cluster, actions, lasting)))


def _disturbed(
    cluster: Cluster, actions: Collection[Action], lasting: Iterable[Action]
) -> set[str]:
    """The resources with an action that the end state does not call for, and the VMs whose
    migration would turn into a restart. Where a fence device runs does not matter."""
    broken = (a for a in actions if a.kind in INTERRUPTING and cluster.migration(a.resource))
    names = {a.primitive for a in (*drop_pending(actions, lasting), *broken) if not a.is_blocked}
    return names - {each.id for each in cluster.resources if each.is_fence_device}


def _plan_hold(cluster: Cluster, name: str) -> Hold | None:
    """`None` if no command can put it into maintenance."""
    if (vm := cluster.vm(name)) is not None:
        if vm.orphan or vm.maintenance or vm.settings.maintenance_in_the_way:
            return None
        migration = cluster.migration(name)
        trip = (migration.source, migration.target) if migration else None
        return Hold(name, vm.own_maintenance, trip)
    resource = outer = cluster.resource(name)
    while outer is not None:
        if outer.kind in (ResourceKind.CLONE, ResourceKind.BUNDLE):
            resource = outer
        outer = cluster.resource(outer.parent or "")
    if resource is None or resource.orphan or resource.maintenance:
        return None
    return Hold(resource.id, resource.own_maintenance)
