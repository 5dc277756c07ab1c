"""Choose targets with room for several VMs, on ordinary and on huge pages. Pure.

A few greedy placements come first. If each leaves a VM out, `_TightFit` looks for any way to fit
them all. A branch-and-bound search then improves on the best so far. Both searches are exhaustive
on a small cluster, and give up on a large one.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import accumulate, product

from msgspec import Struct

from backends.analysis.moves.capacity import NO_PAGES, Capacity, Pool, pool
from backends.analysis.moves.footprint import grow_to_maximum, needed_bytes, occupied_bytes
from backends.model.cluster import VM, Cluster, Node
from backends.model.huge_pages import PageBudget
from backends.model.replace import replace

_HEADROOMS = (0.1, 0.05, 0.02, 0.01)
"""Shares of each node's memory to leave free. The first with which all VMs fit is used."""
_EFFORT = 100_000
"""Enough for every placement of 8 VMs on 3 nodes, even if no branch is cut."""
QUICK_EFFORT = 1_000
"""For questions that are asked of every node, or while drawing."""
_MOST_SEARCHED = 16
"""With more VMs than this, the search would only ever vary the smallest."""
_TIGHT_EFFORT = 20_000
"""How often `_TightFit` may try a VM on a node."""
_MOST_FITTED = 200
"""`_TightFit` recurses once for each demand."""


class Demand(Struct, frozen=True):
    """VMs that have to move together, and the nodes that they may move to."""

    vms: tuple[VM, ...]
    nodes: tuple[str, ...]
    preferred: str | None = None
    priority: int = 0
    """If not all fit, one VM of a higher priority outweighs all of a lower one."""

    @property
    def memory_bytes(self) -> int:
        return sum(needed_bytes(vm) or 0 for vm in self.vms)


class Placement(Struct, frozen=True):
    targets: Mapping[str, str]
    """The node of each VM that fits."""
    misfits: Mapping[str, str | None]
    """The other VMs, each with the node that it would overfill least."""


def place(
    cluster: Cluster, demands: Sequence[Demand], pages: PageBudget = NO_PAGES, effort: int = _EFFORT
) -> Placement:
    """Place as many of these VMs as fit.

    If all fit on their preferred nodes, they go there. Otherwise the nodes keep some headroom if
    they can, and few VMs are diverted. If not all fit, the cheapest to migrate are placed.
    Nodes on which the guests could not grow to their maximum are used only if that is necessary.
    """
    if any(needed_bytes(vm) != vm.memory_bytes for each in demands for vm in each.vms):
        grown = [replace(each, vms=tuple(map(grow_to_maximum, each.vms))) for each in demands]
        roomy = _place(cluster, grown, pages, min(effort, QUICK_EFFORT))
        if not roomy.misfits:
            return roomy
    return _place(cluster, demands, pages, effort)


def _place(
    cluster: Cluster, demands: Sequence[Demand], pages: PageBudget, effort: int
) -> Placement:
    demands = sorted(demands, key=lambda d: (-d.priority, len(d.nodes) > 1, -d.memory_bytes))
    chosen = _Search(cluster, demands, pages).run(effort)
    capacity = Capacity(cluster, pages)
    for index, node in chosen.items():
        capacity.take(demands[index].vms, node)
    misfits: dict[str, str | None] = {}
    for demand in (each for index, each in enumerate(demands) if index not in chosen):
        left = {node: capacity.left_bytes(demand.vms[0], node) for node in demand.nodes}
        if (roomiest := max(left, key=left.__getitem__, default=None)) is not None:
            capacity.take(demand.vms, roomiest)
        misfits |= {vm.id: roomiest for vm in demand.vms}
    return Placement({vm.id: to for n, to in chosen.items() for vm in demands[n].vms}, misfits)


def sort_largest_first(cluster: Cluster, targets: Mapping[str, str]) -> dict[str, str]:
    """Order moves by the memory that they copy."""
    sizes = {vm.id: occupied_bytes(vm) for vm in cluster.vms}
    return dict(sorted(targets.items(), key=lambda move: -(sizes.get(move[0]) or 0)))


def find_stranded(cluster: Cluster, node: Node) -> tuple[str, ...] | None:
    """Return the VMs of this node that the others have no memory to start; `None` if not known."""
    others = tuple(each.name for each in cluster.nodes if each is not node and each.can_host)
    vms = [vm for vm in cluster.vms if vm.node == node.name]
    capacity = Capacity(cluster)
    for vm in vms:
        if vm.memory_bytes is None or not all(capacity.is_known(vm, each) for each in others):
            return None
    demands = [Demand((grow_to_maximum(vm),), others) for vm in vms]
    return tuple(place(cluster, demands, effort=QUICK_EFFORT).misfits)


_Choice = dict[int, str]
"""Nodes by the index of a demand. Demands that do not fit are missing."""
_Cost = tuple[int, int, int]
"""The weight of the VMs that do not fit, the number of diverted demands, and the bytes to migrate
as a difference from those of all VMs."""


class _TightFit:
    """Searches for any placement of all demands.

    It ignores preferences, priorities and the caller's effort. So the doctor, which knows no
    preferences and has little time, finds what an evacuation finds.
    """

    def __init__(self, capacity: Capacity, demands: Mapping[int, Demand]) -> None:
        self._capacity = capacity
        self._largest_first = sorted(demands.items(), key=lambda each: -each[1].memory_bytes)
        self._sizes = [demand.memory_bytes for _, demand in self._largest_first]
        vms = [vm for demand in demands.values() for vm in demand.vms]
        self._smallest_bytes = min(needed_bytes(vm) or 0 for vm in vms)
        self._pools = _find_pools(demands.values())
        self._visited: set[tuple[float, ...]] = set()
        self._chosen: _Choice = {}
        self._tries_left = _TIGHT_EFFORT

    def run(self) -> _Choice:
        """Return a node for every demand, or for none."""
        return self._chosen if self._fit_from(0) else {}

    def _fit_from(self, depth: int) -> bool:
        if depth == len(self._largest_first):
            return True
        if self._tries_left <= 0:
            return False
        capacity = self._capacity
        self._tries_left -= len(self._pools)
        left = [capacity.left_bytes(vm, node) for vm, node in self._pools]
        usable_bytes = sum(size for size in left if size >= self._smallest_bytes)
        if usable_bytes < sum(self._sizes[depth:]):
            return False
        if (depth, *left) in self._visited:
            return False  # Other VMs have left the same room before, and the rest did not fit.
        self._visited.add((depth, *left))

        index, demand = self._largest_first[depth]
        nodes = sorted(node for node in demand.nodes if capacity.fits(demand.vms, node))
        for node in sorted(nodes, key=lambda node: -capacity.left_bytes(demand.vms[0], node)):
            capacity.take(demand.vms, node)
            self._chosen[index] = node
            if self._fit_from(depth + 1):
                return True
            capacity.release(demand.vms, node)
        return False


def _find_pools(demands: Iterable[Demand]) -> list[tuple[VM, str]]:
    """Return each pool that these demands may use, as one of its VMs and its node."""
    pools: dict[Pool, tuple[VM, str]] = {}
    for demand in demands:
        for vm, node in product(demand.vms, demand.nodes):
            pools[pool(vm, node)] = vm, node
    return list(pools.values())


class _Search:
    def __init__(self, cluster: Cluster, demands: Sequence[Demand], pages: PageBudget) -> None:
        self._cluster, self._demands, self._pages = cluster, demands, pages
        self._sizes = {node.name: node.memory_bytes or 0 for node in cluster.nodes}
        base = 1 + sum(len(each.vms) for each in demands)
        self._weights = [len(each.vms) * base**each.priority for each in demands]
        empty = Capacity(cluster, pages)
        self._nodes = [[n for n in each.nodes if empty.fits(each.vms, n)] for each in demands]
        self._possible = [index for index, nodes in enumerate(self._nodes) if nodes]
        self._best = self._fill(self._possible)
        self._least = self._cost(self._best)
        self._steps_left = 0

    def run(self, effort: int) -> _Choice:
        self._steps_left = effort
        if not any(self._least):
            return self._best
        for headroom in _HEADROOMS:
            for tightly in (False, True):
                chosen = self._fill(self._possible, headroom, tightly=tightly)
                if len(chosen) == len(self._possible):
                    return chosen
        for order in self._list_orders():
            self._consider(self._fill(order))
            self._consider(self._fill(order, tightly=True))
        if len(self._best) < len(self._possible) <= _MOST_FITTED:
            demands = {index: self._demands[index] for index in self._possible}
            self._consider(_TightFit(Capacity(self._cluster, self._pages), demands).run())
        if len(self._possible) <= _MOST_SEARCHED:
            self._branch(0, {}, Capacity(self._cluster, self._pages), 0, 0)
        return self._best

    def _list_orders(self) -> Iterator[list[int]]:
        """Yield orders in which ever more of the largest VMs come last, while that can help."""
        largest = sorted(self._possible, key=lambda n: -self._demands[n].memory_bytes)
        yield self._possible
        fewest = max(1, self._count_excess(largest))
        for count in range(fewest, fewest + _MOST_SEARCHED):
            if count > len(self._possible) - len(self._best):
                return
            last = largest[:count]
            order = [*(n for n in self._possible if n not in last), *reversed(last)]
            yield sorted(order, key=lambda n: -self._demands[n].priority)

    def _count_excess(self, largest: Sequence[int]) -> int:
        """Count the demands that would not fit even if all free memory were on one node."""
        capacity, demands = Capacity(self._cluster), self._demands
        pools = _find_pools(replace(demands[n], nodes=tuple(self._nodes[n])) for n in largest)
        total = sum(capacity.left_bytes(vm, node) for vm, node in pools)
        return sum(s > total for s in accumulate(demands[n].memory_bytes for n in largest[::-1]))

    def _fill(self, order: Sequence[int], headroom: float = 0, *, tightly: bool = False) -> _Choice:
        """Give each demand its preferred node, and the rest the node with most room. `tightly`:
        give each the node with least room instead, which wastes less."""
        capacity = Capacity(self._cluster, self._pages)
        chosen: _Choice = {}

        def assign(index: int, nodes: Sequence[str]) -> None:
            vms, share = self._demands[index].vms, headroom if self._nodes[index][1:] else 0
            if index in chosen:
                capacity.release(vms, chosen[index])
            if roomy := [n for n in nodes if capacity.fits(vms, n, share * self._sizes.get(n, 0))]:
                roomy.sort(key=lambda node: capacity.left_bytes(vms[0], node), reverse=not tightly)
                chosen[index] = roomy[0]
            if index in chosen:
                capacity.take(vms, chosen[index])

        def prefer(index: int) -> None:
            nodes = self._nodes[index]
            assign(
                index, [n for n in nodes if n == self._demands[index].preferred or not nodes[1:]]
            )

        for index in () if tightly else order:
            prefer(index)
        for index in order:
            if index not in chosen:
                assign(index, self._nodes[index])
        for index in order if tightly else ():
            prefer(index)
        return chosen

    def _is_diverted(self, index: int, node: str) -> bool:
        return self._demands[index].preferred not in (None, node)

    def _cost(self, chosen: _Choice) -> _Cost:
        missing = [index for index in self._possible if index not in chosen]
        return (
            sum(self._weights[index] for index in missing),
            sum(self._is_diverted(*each) for each in chosen.items()),
            -sum(self._demands[index].memory_bytes for index in missing),
        )

    def _consider(self, chosen: _Choice) -> None:
        if (cost := self._cost(chosen)) < self._least:
            self._best, self._least = dict(chosen), cost

    def _branch(
        self, depth: int, chosen: _Choice, capacity: Capacity, missing: int, diverted: int
    ) -> None:
        self._steps_left -= 1
        if self._steps_left < 0 or (missing, diverted, -math.inf if missing else 0) >= self._least:
            return
        if depth == len(self._possible):
            self._consider(chosen)
            return
        index = self._possible[depth]
        vms = self._demands[index].vms
        for node in sorted(self._nodes[index], key=lambda n: self._is_diverted(index, n)):
            if capacity.fits(vms, node):
                capacity.take(vms, node)
                more = diverted + self._is_diverted(index, node)
                self._branch(depth + 1, {**chosen, index: node}, capacity, missing, more)
                capacity.release(vms, node)
        self._branch(depth + 1, chosen, capacity, missing + self._weights[index], diverted)
