"""An order of moves with which every VM fits into its node's memory. Pure.

A VM takes memory on both nodes while it migrates. So one VM may have to leave a node before another
can come.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct

from backends.analysis.moves.capacity import Capacity
from backends.model.cluster import VM, Cluster

MEASURED_WITHIN_S = 10.0
"""After this long, the cluster state shows the memory that a VM has left behind."""
_EFFORT = 1_000_000
"""The search gives up when it has tried this many placements, divided by the number of VMs."""


def order_that_fits(cluster: Cluster, targets: Mapping[str, str]) -> dict[str, str] | None:
    """The moves that bring these running VMs to their targets, in the given order as far as memory
    allows; `None` if no order was found."""
    vms = [vm for vm in map(cluster.vm, targets) if vm is not None]
    start = _Placement(tuple(vm.node or "" for vm in vms), Capacity(cluster))
    end = _Search(vms, targets).run(start)
    return None if end is None else {vms[index].id: node for index, node in end.moves}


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
    """Makes one move after the other, and takes the last back if nothing fits after it."""

    vms: Sequence[VM]
    targets: Mapping[str, str]

    def run(self, start: _Placement) -> _Placement | None:
        if not self._fits_in_the_end(start):
            return None
        seen: set[tuple[str, ...]] = set()
        untried: list[Iterator[_Placement]] = [iter([start])]
        while untried and len(seen) * len(self.vms) <= _EFFORT:
            now = next(untried[-1], None)
            if now is None:
                untried.pop()
            elif now.nodes not in seen:
                seen.add(now.nodes)
                if not self._away(now):
                    return now
                untried.append(self._arrivals(now))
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
