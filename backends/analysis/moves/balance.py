"""The node with most capacity for a VM, and a few live moves that even out the nodes. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from msgspec import Struct

from backends.analysis.moves.capacity import NO_PAGES, Capacity, free_memory_bytes
from backends.analysis.moves.footprint import needed_bytes, ordinary_memory_bytes
from backends.analysis.moves.memory import order_that_fits
from backends.model.cluster import VM, Cluster, Node, VMState
from backends.model.huge_pages import PageBudget
from backends.model.plan import Verdict, VerdictKind

EVEN_ENOUGH = 0.1
"""Nothing is proposed while the nodes' shares of used memory differ by no more than this."""
_GOAL = 0.03
"""A balance ends at this difference, so that it takes more than a small change to need another."""
_LEAST_GAIN = 0.005
"""A move has to reduce the strain by this much for each share of a node's memory that it copies."""
_NEARLY_BEST = 0.9
"""Of the moves with this share of the best gain, the cheapest is made."""
_HOT, _COOL = 0.8, 0.6
"""Shares of CPU time. It fluctuates, so it counts only if one node is hot and another cool."""
FULL = 0.9
"""No proposal fills more than this share of a node's memory."""


def best_target(cluster: Cluster, verdicts: Mapping[str, Verdict]) -> str | None:
    """The node that would have most capacity left with these VMs; `None` if no node qualifies.

    A node qualifies if its verdict is LIVE and its free memory is known and sufficient. What counts
    is the share of memory or of CPU that would be left, whichever is smaller.
    """
    room = {
        name: left
        for name, verdict in verdicts.items()
        if verdict.kind is VerdictKind.LIVE
        and (node := cluster.node(name)) is not None
        and node.can_host
        and (left := _room(node, [vm for vm in map(cluster.vm, verdict.vms) if vm])) is not None
    }
    return max(sorted(room), key=lambda name: room[name], default=None)


def _room(node: Node, vms: list[VM]) -> float | None:
    free = free_memory_bytes(node)
    ordinary = [vm for vm in vms if not vm.on_huge_pages]
    if free is None or not node.memory_bytes or any(vm.memory_bytes is None for vm in ordinary):
        return None
    left = free - sum(needed_bytes(vm) or 0 for vm in ordinary)
    if left < 0:
        return None
    memory = left / node.memory_bytes
    if node.cpu_percent is None or not node.cpus:
        return memory
    work = sum(_work(vm) or 0.0 for vm in vms)
    return min(memory, 1 - (node.cpu_percent / 100 + work / node.cpus))


def _work(vm: VM) -> float | None:
    """The CPU time that the VM uses, in cores."""
    if vm.cpu_percent is None or not vm.vcpus:
        return None
    return vm.cpu_percent / 100 * vm.vcpus


class _Load(Struct):
    """The shares of a node's memory and CPU time that are in use."""

    node: Node
    memory: float
    cpu: float
    used_bytes: int

    def shares_of(self, vm: VM) -> tuple[float, float]:
        memory = (ordinary_memory_bytes(vm) or 0) / (self.node.memory_bytes or 1)
        return memory, (_work(vm) or 0) / self.node.cpus if self.node.cpus else 0

    def add(self, vm: VM, sign: int) -> None:
        self.used_bytes += sign * (ordinary_memory_bytes(vm) or 0)
        memory, cpu = self.shares_of(vm)
        self.memory += sign * memory
        self.cpu += sign * cpu

    def strain_of(self, shares: tuple[float, float], sign: int, mean: float) -> float:
        """Return how the node's strain changes if a VM arrives (1) or leaves (-1). The strain is
        the squared distance from the mean memory use, plus that of the CPU time above `_HOT`."""
        memory, excess = sign * shares[0], self.cpu - _HOT
        heat = max(0, excess + sign * shares[1]) ** 2 - max(0, excess) ** 2
        return memory * (memory + 2 * (self.memory - mean)) + heat


def _read_loads(cluster: Cluster) -> dict[str, _Load]:
    return {
        node.name: _Load(node, used / node.memory_bytes, (node.cpu_percent or 0) / 100, used)
        for node in sorted(cluster.nodes, key=lambda node: node.name)
        if node.can_host and node.memory_bytes and (used := node.memory_used_bytes) is not None
    }


def is_even(cluster: Cluster) -> bool:
    """Return whether the nodes whose load is known are used evenly enough."""
    return _is_within(_read_loads(cluster).values(), EVEN_ENOUGH)


def find_most_loaded(cluster: Cluster) -> str:
    """Return the node of an uneven cluster that most needs to lose a VM."""
    loads = _read_loads(cluster)
    return max(loads, key=lambda name: (loads[name].cpu > _HOT, loads[name].memory))


def _is_within(loads: Collection[_Load], spread: float) -> bool:
    memory = [each.memory for each in loads] or [0]
    cpu = [each.cpu for each in loads if each.node.cpu_percent is not None] or [0]
    return max(memory) - min(memory) <= spread and not (max(cpu) > _HOT and min(cpu) < _COOL)


def list_candidates(cluster: Cluster) -> dict[str, list[str]]:
    """Return the VMs that a balance may move, each with the nodes that nothing keeps it from."""
    nodes = _read_loads(cluster).keys()
    return {
        vm.id: sorted(nodes - {vm.node, *(each.node for each in vm.obstacles)})
        for vm in cluster.vms
        if vm.node in nodes and _movable(cluster, vm)
    }


def balance(
    cluster: Cluster, candidates: Mapping[str, Sequence[str]], pages: PageBudget = NO_PAGES
) -> dict[str, str]:
    """Return the targets of the moves that even out the nodes, in an order in which they fit.

    A second run has nothing to add, because the descent ends only where that would not begin. So
    a move may need the memory that earlier ones free: see `find_waiting`.
    """
    if is_even(cluster):
        return {}
    targets = _Descent(cluster, candidates, pages).run()
    if not find_waiting(cluster, targets):
        return targets
    return order_that_fits(cluster, targets) or {}


def find_waiting(cluster: Cluster, targets: Mapping[str, str]) -> frozenset[str]:
    """Return the VMs that do not fit on their targets unless others leave those first."""
    capacity, waiting = Capacity(cluster), set()
    for vm in filter(None, map(cluster.vm, targets)):
        capacity.take([vm], targets[vm.id])
        if capacity.left_bytes(vm, targets[vm.id]) < 0:
            waiting.add(vm.id)
    return frozenset(waiting)


class _Descent:
    """Moves VMs on paper. One that is moved twice migrates only to its last target."""

    def __init__(
        self, cluster: Cluster, candidates: Mapping[str, Sequence[str]], pages: PageBudget
    ) -> None:
        self.targets: dict[str, str] = {}
        self._capacity = Capacity(cluster, pages)
        self._loads = loads = _read_loads(cluster)
        nodes = [each.node for each in loads.values()]
        used = sum(node.memory_used_bytes or 0 for node in nodes)
        self._mean = used / sum(node.memory_bytes or 0 for node in nodes)
        self._vms = sorted(filter(None, map(cluster.vm, candidates)), key=_estimate_cost)
        self._shares = {
            vm.id: {name: loads[name].shares_of(vm) for name in (*vm.nodes, *candidates[vm.id])}
            for vm in self._vms
        }
        self._held = {vm.id: vm.nodes[0] for vm in self._vms}
        """The node on which each VM takes memory, even if it has a target."""

    def run(self) -> dict[str, str]:
        """Descend until a second run would not begin. It ends, as each step reduces the strain."""
        loads = self._loads.values()
        while True:
            while not _is_within(loads, _GOAL) and (step := self._choose_step()):
                self._move(*step)
            self._settle()
            if _is_within(loads, EVEN_ENOUGH) or self._choose_step() is None:
                return self.targets

    def _settle(self) -> None:
        """Take the state that a second run would read: without rounding errors, and with the memory
        free that VMs have left. Huge pages stay taken, because the doctor expects a move to fail if
        they are not free now."""
        for load in self._loads.values():
            load.memory = load.used_bytes / (load.node.memory_bytes or 1)
        for vm in self._vms:
            place, held = self.targets.get(vm.id, vm.nodes[0]), self._held[vm.id]
            if place != held and not vm.on_huge_pages:
                self._capacity.vacate(vm, held)
                self._held[vm.id] = place

    def _choose_step(self) -> tuple[VM, str] | None:
        steps = [*self._list_steps()]
        enough = _NEARLY_BEST * max((gain for gain, _, _ in steps), default=0)
        good = [(vm, node) for gain, vm, node in steps if gain >= enough]
        return min(good, key=lambda step: step[0].id not in self.targets, default=None)

    def _list_steps(self) -> Iterator[tuple[float, VM, str]]:
        """Yield the best move of each VM with its gain, the cheapest VM first."""
        by_use = sorted(self._loads.items(), key=lambda each: each[1].memory)
        for vm in self._vms:
            shares, source = self._shares[vm.id], self.targets.get(vm.id, vm.nodes[0])
            relief = -self._loads[source].strain_of(shares[source], -1, self._mean)
            best, target = _LEAST_GAIN * (shares[source][0] or 1), None
            for name, load in by_use:
                if load.memory >= self._mean and relief <= best:
                    break
                if name == source or name not in shares or load.memory + shares[name][0] > FULL:
                    continue
                gain = relief - load.strain_of(shares[name], 1, self._mean)
                if gain > best and (name == self._held[vm.id] or self._capacity.fits([vm], name)):
                    best, target = gain, name
            if target is not None:
                yield best, vm, target

    def _move(self, vm: VM, target: str) -> None:
        source = self.targets.pop(vm.id, vm.nodes[0])
        self._loads[source].add(vm, -1)
        self._loads[target].add(vm, 1)
        if source != self._held[vm.id]:
            self._capacity.release([vm], source)
        if target != self._held[vm.id]:
            self._capacity.take([vm], target)
        if target != vm.node:
            self.targets[vm.id] = target


def _estimate_cost(vm: VM) -> tuple[float, str]:
    """Rank a VM by what its migration copies. A busy guest dirties pages, which are sent again."""
    return (vm.memory_bytes or 0) * (1 + (vm.cpu_percent or 0) / 50), vm.id


def _movable(cluster: Cluster, vm: VM) -> bool:
    """Whether the VM is at rest, free to move, and would migrate live as far as the cluster state
    tells."""
    return (
        vm.state is VMState.RUNNING
        and vm.node is not None
        and vm.nodes == (vm.node,)
        and vm.managed
        and not vm.failed
        and not vm.maintenance
        and vm.live_migration.possible is True
        and vm.group is None
        and not vm.constraints
        and cluster.migration(vm.id) is None
        and vm.memory_bytes is not None
    )
