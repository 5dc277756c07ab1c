"""The node with most capacity for a VM, and a few live moves that even out the nodes. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from msgspec import Struct

from backends.analysis.moves.queue import Move
from backends.analysis.moves.verdict import free_memory_bytes, ordinary_memory_bytes
from backends.model.cluster import VM, Cluster, Node, VMState
from backends.model.plan import Verdict, VerdictKind
from backends.model.replace import replace

MOST_PROPOSALS = 5
LEAST_GAIN = 0.002
"""The smallest reduction of `_imbalance` that is worth a migration."""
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
    sizes = [ordinary_memory_bytes(vm) for vm in vms]
    if free is None or not node.memory_bytes or None in sizes:
        return None
    left = free - sum(size or 0 for size in sizes)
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


class _Load(Struct, frozen=True):
    """Memory and cores in use on a node, and how much of both it has."""

    node: str
    memory: float
    memory_bytes: int
    cores: float
    cpus: int

    @property
    def shares(self) -> tuple[float, float]:
        return self.memory / self.memory_bytes, self.cores / self.cpus

    def plus(self, vm: VM, sign: int) -> _Load:
        memory = self.memory + sign * (ordinary_memory_bytes(vm) or 0)
        return replace(self, memory=memory, cores=self.cores + sign * (_work(vm) or 0.0))


def _imbalance(loads: Mapping[str, _Load]) -> float:
    """The variance of the nodes' shares of memory and of CPU: 0 if all are used alike."""
    if not loads:
        return 0.0
    total = 0.0
    for shares in zip(*(load.shares for load in loads.values()), strict=True):
        mean = sum(shares) / len(shares)
        total += sum((share - mean) ** 2 for share in shares) / len(shares)
    return total


def _loads(cluster: Cluster) -> dict[str, _Load]:
    return {
        node.name: _Load(
            node.name,
            node.memory_used_bytes,
            node.memory_bytes,
            node.cpu_percent / 100 * node.cpus,
            node.cpus,
        )
        for node in sorted(cluster.nodes, key=lambda node: node.name)
        if node.can_host
        if node.memory_bytes and node.memory_used_bytes is not None
        if node.cpus and node.cpu_percent is not None
    }


def proposals(cluster: Cluster, most: int = MOST_PROPOSALS) -> tuple[Move, ...]:
    """A few live moves, the best first. Each evens out the nodes, given those before it.

    Only the scheduler knows whether a move would be live, so ask it before a proposal is shown as
    such. No VM is moved more than once.
    """
    loads = _loads(cluster)
    vms = {vm.id: vm for vm in cluster.vms if _movable(cluster, vm)}
    moves: list[Move] = []
    while len(moves) < most:
        now = _imbalance(loads)
        gains = [(now - _imbalance(after), move) for move, after in _options(loads, vms)]
        gain, move = max(
            gains, key=lambda each: (each[0], each[1].vm, each[1].node), default=(0.0, None)
        )
        if move is None or gain < LEAST_GAIN:
            break
        moves.append(move)
        loads = _moved(loads, vms.pop(move.vm), move.node)
    return tuple(moves)


def cpu_percents_after(cluster: Cluster, moves: Iterable[Move]) -> dict[str, float]:
    """The CPU load that each node would have after these moves, as far as it is known."""
    loads = _loads(cluster)
    for move in moves:
        vm = cluster.vm(move.vm)
        if vm is not None and vm.node in loads and move.node in loads:
            loads = _moved(loads, vm, move.node)
    return {name: 100 * load.shares[1] for name, load in loads.items()}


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
        and _work(vm) is not None
    )


def _options(
    loads: Mapping[str, _Load], vms: Mapping[str, VM]
) -> Iterator[tuple[Move, dict[str, _Load]]]:
    for vm in vms.values():
        if vm.node not in loads:
            continue
        for name in loads:
            after = _moved(loads, vm, name) if name != vm.node else None
            if after is not None and max(after[name].shares[0], 0) <= FULL:
                yield Move(vm.id, name), after


def _moved(loads: Mapping[str, _Load], vm: VM, target: str) -> dict[str, _Load]:
    source = vm.node or ""
    after = dict(loads)
    after[source] = after[source].plus(vm, -1)
    after[target] = after[target].plus(vm, 1)
    return after
