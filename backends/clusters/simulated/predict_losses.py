"""What the simulated scheduler would do if nodes failed, now or after planned moves."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import replace

from backends.clusters.simulated import commands, node_faults, operations, scheduler
from backends.clusters.simulated.other_resources import has_to_stop
from backends.clusters.simulated.scheduler import Placement
from backends.clusters.simulated.state import State
from backends.model.node_loss import Loss, PlannedMoves
from backends.model.plan import Action


def responses(state: State, losses: Iterable[Loss]) -> Iterator[tuple[Loss, tuple[Action, ...]]]:
    """For each loss, the actions once its nodes have failed and, with quorum, have been fenced."""
    settled: defaultdict[str, list[int]] = defaultdict(list)
    homes = dict(_settled(state))
    for name, node in homes.items():
        settled[node].append(state.guests[name].memory_bytes)
    for loss in losses:
        remaining = settled.keys() - loss.nodes if loss.quorum else set()
        guests = {name: g for name, g in state.guests.items() if homes.get(name) not in remaining}
        after = replace(state, guests=guests).kept()
        for node in loss.nodes:
            node_faults.kill(after, node)
        if loss.quorum:
            node_faults.fence(after, loss.nodes)
        others = [(node, len(settled[node]), sum(settled[node])) for node in remaining]
        yield loss, tuple(scheduler.decide(after, replace(scheduler.present(after), others=others)))


def _settled(state: State) -> Iterator[tuple[str, str]]:
    """The VMs that stay where they are if another node fails, each with its node."""
    related: set[str | None] = {each.vm for each in state.constraints}
    for each in state.guests.values():
        if each.colocated_with or each.apart_from or each.after or each.preferences:
            related |= {each.id, each.colocated_with, each.apart_from, *each.after}
    able = {host.name for host in state.hosts.values() if host.can_host}
    for each in state.guests.values():
        busy = each.activity or each.failed or each.changed or each.half_on or each.cannot_start_on
        if each.host in able and not (busy or each.id in related or has_to_stop(state, each)):
            yield each.id, each.host


def carry_out(state: State, planned: PlannedMoves) -> tuple[Action, ...]:
    """Change this copy of the state as the plan would, at once, and return the actions."""
    done = scheduler.under_way(state, scheduler.present(state))
    _arrive(state, done)
    for command in planned.commands:
        commands.execute(state, command.argv)
        operations.end_probes(state)
    for moves in ([commands.prefer(*move) for move in planned.places.items()], []):
        now = scheduler.present(state)
        actions = scheduler.decide(state, Placement(now.places, [*now.constraints, *moves]))
        _arrive(state, actions)
        done += actions
    return tuple(done)


def _arrive(state: State, actions: list[Action]) -> None:
    for action in actions:
        if (guest := state.guests.get(action.resource)) is not None:
            state.engage(guest, None)
            guest.host = action.target
            guest.failed, guest.started_with = False, guest.parameters
