"""Shortens a state for predictions: in a large cluster most VMs stay where they are. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Mapping

from backends.clusters.simulated.resources import has_to_stop
from backends.clusters.simulated.state import Guest, State
from backends.model.replace import replace


class SettledVMs:
    """The VMs that stay on their node when other VMs move, and when other nodes fail."""

    def __init__(self, state: State, moving: Collection[str] = ()) -> None:
        self._state = state
        self._by_node = _settled(state, moving)
        self._usage = {
            node: (len(guests), sum(each.memory_bytes for each in guests.values()))
            for node, guests in self._by_node.items()
        }
        settled = {name for guests in self._by_node.values() for name in guests}
        self._others = state.guests.keys() - settled
        self._places = {name: place for place, name in enumerate(state.guests)}

    def state_without(self, except_on: Collection[str] = ()) -> State:
        """A copy without the settled VMs, except those on these nodes. `left_out` counts them."""
        names = self._others.union(*(self._by_node.get(node, ()) for node in except_on))
        guests = {
            name: self._state.guests[name] for name in sorted(names, key=self._places.__getitem__)
        }
        left_out = {node: each for node, each in self._usage.items() if node not in except_on}
        return replace(self._state, guests=guests, left_out=left_out).kept()


def _settled(state: State, moving: Collection[str]) -> Mapping[str, Mapping[str, Guest]]:
    related: set[str | None] = {*moving, *(each.vm for each in state.constraints)}
    for each in state.guests.values():
        if each.colocated_with or each.apart_from or each.after or each.preferences or each.group:
            related |= {each.id, each.colocated_with, each.apart_from, *each.after}
    able = {host.name for host in state.hosts.values() if host.can_host}
    found: defaultdict[str, dict[str, Guest]] = defaultdict(dict)
    for each in state.guests.values():
        busy = each.activity or each.failed or each.changed or each.half_on or each.cannot_start_on
        if each.host in able and not (busy or each.id in related or has_to_stop(state, each)):
            found[each.host][each.id] = each
    return found
