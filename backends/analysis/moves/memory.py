"""An order of moves with which every VM fits into its node's memory. Pure.

A VM takes memory on both nodes while it migrates. So one VM may have to leave a node before another
can come, and two VMs that change places may need a third node.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterator, Mapping, Sequence
from itertools import count
from types import MappingProxyType

from msgspec import Struct

from backends.analysis.moves.capacity import Capacity
from backends.model.cluster import VM, Cluster

MEASURED_WITHIN_S = 10.0
"""After this long, the cluster state shows the memory that a VM has left behind."""
_EFFORT = 1_000_000
"""The search gives up when it has tried this many placements, divided by the number of VMs."""

Wave = dict[str, str]
"""Targets by VM. These moves fit even if all of them run at once."""


def order_that_fits(
    cluster: Cluster,
    targets: Mapping[str, str],
    detours: Mapping[str, Sequence[str]] = MappingProxyType({}),
) -> list[Wave] | None:
    """The moves that bring these running VMs to their targets, in the given order as far as memory
    allows; `None` if no order was found. `detours`: the nodes on which each VM may wait."""
    vms = [vm for vm in map(cluster.vm, targets) if vm is not None]
    start = _Placement(tuple(vm.node or "" for vm in vms), Capacity(cluster))
    end = _Search(vms, targets, detours).run(start)
    return None if end is None else list(_waves(vms, start, end.moves))


class _Placement(Struct, frozen=True):
    nodes: tuple[str, ...]
    capacity: Capacity
    moves: tuple[tuple[int, str], ...] = ()
    """How it came about: the index of a VM, and its target."""

    def after(self, index: int, vm: VM, node: str) -> _Placement:
        capacity = self.capacity.copy()
        capacity.vacate(vm, self.nodes[index])
        capacity.occupy(vm, node)
        nodes = (*self.nodes[:index], node, *self.nodes[index + 1 :])
        return _Placement(nodes, capacity, (*self.moves, (index, node)))


class _Search(Struct, frozen=True):
    """Always continues where the fewest VMs are away, and of those after the fewest moves."""

    vms: Sequence[VM]
    targets: Mapping[str, str]
    detours: Mapping[str, Sequence[str]]

    def run(self, start: _Placement) -> _Placement | None:
        if not self._fits_in_the_end(start):
            return None
        seen: set[tuple[str, ...]] = set()
        serial = count()
        untried: list[tuple[int, int, int, Iterator[_Placement]]] = [(0, 0, -1, iter([start]))]
        while untried and len(seen) * len(self.vms) <= _EFFORT:
            now = next(untried[0][-1], None)
            if now is None:
                heapq.heappop(untried)
            elif now.nodes not in seen:
                seen.add(now.nodes)
                if not (away := len(self._away(now))):
                    return now
                for left, following in ((away - 1, self._arrivals), (away, self._detours)):
                    heapq.heappush(untried, (left, len(now.moves), next(serial), following(now)))
        return None

    def _away(self, now: _Placement) -> list[tuple[int, VM]]:
        return [(n, vm) for n, vm in enumerate(self.vms) if now.nodes[n] != self.targets[vm.id]]

    def _fits_in_the_end(self, now: _Placement) -> bool:
        for index, vm in self._away(now):
            now = now.after(index, vm, self.targets[vm.id])
        return not any(each.shortage for each in now.capacity.list_changes())

    def _most_in_the_way(self, now: _Placement) -> list[tuple[int, VM]]:
        """The VMs that are away; first those whose node lacks most for the VMs that come there."""
        away = self._away(now)
        capacity = now.capacity.copy()
        for _, vm in away:
            capacity.take([vm], self.targets[vm.id])
        left = {index: capacity.left_bytes(vm, now.nodes[index]) for index, vm in away}
        return sorted(away, key=lambda each: min(0, left[each[0]]))

    def _arrivals(self, now: _Placement) -> Iterator[_Placement]:
        for index, vm in self._most_in_the_way(now):
            if now.capacity.fits([vm], self.targets[vm.id]):
                yield now.after(index, vm, self.targets[vm.id])

    def _detours(self, now: _Placement) -> Iterator[_Placement]:
        for index, vm in self._away(now):
            for node in self.detours.get(vm.id, ()):
                if node != now.nodes[index] and now.capacity.fits([vm], node):
                    yield now.after(index, vm, node)


def _waves(vms: Sequence[VM], now: _Placement, moves: Sequence[tuple[int, str]]) -> Iterator[Wave]:
    wave: Wave = {}
    capacity = now.capacity.copy()
    for index, node in moves:
        vm = vms[index]
        if vm.id in wave or not capacity.fits([vm], node):
            yield wave
            wave, capacity = {}, now.capacity.copy()
        wave[vm.id] = node
        capacity.take([vm], node)
        now = now.after(index, vm, node)
    if wave:
        yield wave
