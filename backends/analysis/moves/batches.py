"""Which moves run in parallel, and the commands for them. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping

from backends.analysis.constraints import (
    find_preference,
    is_group_moved,
    list_bans,
    plan_clearing,
    plan_unbanning,
)
from backends.analysis.moves.ties import list_joint_moves
from backends.analysis.op_history import ran_on_before
from backends.model.cluster import VM, Cluster
from backends.model.commands import constraint_commands, edit_marks, history_commands
from backends.model.commands.resource_commands import forbid_migration
from backends.model.plan import Action, ActionKind, Command

AT_ONCE = 2
"""How many VMs are expected to share a link if the cluster has no migration-limit."""

Trip = tuple[str, str]
"""Source and target node."""


def at_once(cluster: Cluster) -> int:
    """In how many migrations a node is expected to take part at once, before a pace is chosen."""
    return cluster.migration_limit or AT_ONCE


def needs_own_batch(vm: VM) -> bool:
    """Whether the VM must migrate alone. Parallel migrations share the link, and each takes
    longer: that is only for VMs that a timeout does not restart."""
    return not vm.blocks_on_failure


def lifts_ban(vm: VM, target: str) -> bool:
    """Whether the move removes a ban. It then shares no write with independent moves."""
    return bool(list_bans(vm, target))


def batches(
    trips: Mapping[str, Trip], alone: Collection[str], limit: int
) -> Iterator[tuple[str, ...]]:
    """Groups of VMs that migrate in parallel, in the given order. VMs in `alone` get a group of
    their own, and no node takes part in more than `limit` migrations at once."""
    wave: tuple[str, ...] = ()
    load: Counter[str] = Counter()
    for vm, trip in trips.items():
        ends = set(trip)
        full = any(load[node] >= limit for node in ends)
        if wave and (full or vm in alone or wave[-1] in alone):
            yield wave
            wave, load = (), Counter()
        wave = (*wave, vm)
        load.update(ends)
    if wave:
        yield wave


def group_into_writes(
    cluster: Cluster, trips: Mapping[str, Trip], alone: Collection[str], limit: int
) -> Iterator[tuple[str, ...]]:
    """Like `batches`, but VMs that can only move together form a group, whatever the limit."""
    targets = {vm: target for vm, (_, target) in trips.items()}
    moves = {vms[0]: vms for vms in list_joint_moves(cluster, targets)}
    tied = [first for first, vms in moves.items() if len(vms) > 1]
    for batch in batches({first: trips[first] for first in moves}, {*alone, *tied}, limit):
        yield tuple(vm for first in batch for vm in moves[first])


def list_move_edits(
    cluster: Cluster, targets: Mapping[str, str], *, keep: bool = False
) -> tuple[Command, ...]:
    """The edits of the one write that moves these VMs. `keep`: leave their constraints in place."""
    move = constraint_commands.moves(targets, keep=keep)
    if len(targets) == 1:
        return (move,)  # That lifts a ban by itself.
    lifts = []
    for vm in filter(None, map(cluster.vm, targets)):
        bans = list_bans(vm, targets[vm.id])
        lifts += [constraint_commands.delete_constraint(ban.id) for ban in bans]
    return edit_marks.together("move", (move, *lifts)) if lifts else (move,)


def list_restart_edits(actions: Iterable[Action]) -> tuple[Command, ...]:
    """Return the edits without which Pacemaker would make these restarts live migrations."""
    return tuple(dict.fromkeys(forbid_migration(a.resource) for a in actions if a.avoids_harm))


def move_commands(
    cluster: Cluster,
    places: Mapping[str, str],
    *,
    alone: Collection[str] = (),
    limit: int | None = None,
    keep: bool = False,
) -> tuple[Command, ...]:
    """The exact commands that move these VMs to these nodes. `alone`: those that the move restarts,
    or that need the link. `limit`: how many migrate at once. `keep`: leave their constraints."""
    vms = {vm.id: vm for vm in map(cluster.vm, places) if vm is not None}
    trips = {name: (vm.node or places[name], places[name]) for name, vm in vms.items()}
    apart = {name for name, vm in vms.items() if needs_own_batch(vm) or lifts_ban(vm, places[name])}
    commands = []
    for wave in group_into_writes(cluster, trips, {*alone, *apart}, limit or at_once(cluster)):
        targets = {name: places[name] for name in wave}
        for name, target in targets.items():
            if ran_on_before(vms[name], target):
                commands.append(history_commands.clear_node_history(name, target))
        commands += list_move_edits(cluster, targets, keep=keep)
        for name, target in targets.items():
            if not keep:
                commands += plan_clearing(cluster, vms[name], target)
                continue
            if find_preference(cluster, vms[name]):
                commands.append(constraint_commands.keep_move(name, target))
            else:
                commands += plan_unbanning(cluster, vms[name], target)
            if is_group_moved(vms[name], target):
                commands.append(constraint_commands.keep_move(vms[name].group or "", target))
    return tuple(commands)


def with_history_cleared(
    sent: Iterable[Command], cluster: Cluster, predicted: Iterable[Action]
) -> tuple[Command, ...]:
    """The commands in `sent`, after those that delete the history of earlier stays. `predicted`:
    what the scheduler would do in response."""
    forgets = (
        history_commands.clear_node_history(*stay) for stay in earlier_stays(cluster, predicted)
    )
    return (*forgets, *sent)


def earlier_stays(cluster: Cluster, actions: Iterable[Action]) -> Iterator[tuple[str, str]]:
    """VM and target of each live migration to a node where the VM ran before."""
    for action in actions:
        vm, target = cluster.vm(action.resource), action.target
        live = action.kind is ActionKind.MIGRATE
        if live and vm is not None and target is not None and ran_on_before(vm, target):
            yield vm.id, target
