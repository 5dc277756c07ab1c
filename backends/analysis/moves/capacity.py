"""The account of memory: what each node has left while VMs arrive and leave. Pure."""

from __future__ import annotations

import copy
import math
from collections.abc import Iterator, Sequence

from backends.analysis.moves.footprint import needed_bytes, occupied_bytes
from backends.model.cluster import VM, Cluster, Node
from backends.model.huge_pages import PageBudget
from backends.model.overview import Memory

NO_PAGES = PageBudget()

Pool = tuple[str, bool]
"""A node, and whether its huge pages are meant or its ordinary ones."""


def pool(vm: VM, node: str) -> Pool:
    """Return the pool from which this VM takes its memory on a node."""
    return node, bool(vm.on_huge_pages)


def free_memory_bytes(node: Node, *, huge_pages: bool = False) -> int | None:
    """Return what the node has free for guests now; `None` if it is not known."""
    if huge_pages:
        return node.free_huge_pages_bytes
    if node.memory_bytes is None or node.memory_used_bytes is None:
        return None
    return node.memory_bytes - node.memory_used_bytes


class Capacity:
    """The memory that nodes have left while VMs are assigned to them.

    A VM frees nothing on its source until `vacate` says so. Without that, the moves fit in any
    order. Memory that is not known is no limit: ask `is_known` before promising that a VM fits.
    Pass a guest that boots on its target through `on_arrival` first.
    """

    def __init__(self, cluster: Cluster, pages: PageBudget = NO_PAGES) -> None:
        self._nodes = cluster.nodes
        self._pages = pages
        self._on_pages: dict[str, str] = {}
        self._added: dict[Pool, int] = {}
        self._free: dict[Pool, int] = {}
        for node in cluster.nodes:
            for huge_pages in (False, True):
                free = free_memory_bytes(node, huge_pages=huge_pages)
                if free is not None:
                    self._free[node.name, huge_pages] = free

    def copy(self) -> Capacity:
        """Return an account that goes on from here without changing this one."""
        other = copy.copy(self)
        other._added = dict(self._added)
        other._on_pages = dict(self._on_pages)
        return other

    def is_known(self, vm: VM, node: str) -> bool:
        """Return whether both the VM's size and the node's free memory are known."""
        return vm.memory_bytes is not None and pool(vm, node) in self._free

    def left_bytes(self, vm: VM, node: str) -> float:
        """Return what the node has left of the kind of memory that this VM uses."""
        key = pool(vm, node)
        return self._free.get(key, math.inf) - self._added.get(key, 0)

    def fits(self, vms: Sequence[VM], node: str, headroom_bytes: float = 0) -> bool:
        """Return whether these VMs fit together, and leave this much ordinary memory free."""
        needed = {False: headroom_bytes, True: 0.0}
        placed = self._on_pages
        for vm in vms:
            huge_pages = bool(vm.on_huge_pages)
            needed[huge_pages] += needed_bytes(vm) or 0
            if needed[huge_pages] > self.left_bytes(vm, node):
                return False
            if vm.id in self._pages.needs:
                placed = {**placed, vm.id: node}
        if not placed:
            return True
        return not any(self._pages.describe_shortage(vm.id, node, placed) for vm in vms)

    def take(self, vms: Sequence[VM], node: str) -> None:
        """Reserve what these VMs need to arrive, even if they do not fit."""
        for vm in vms:
            self._add(vm, node, needed_bytes(vm) or 0)
            if vm.id in self._pages.needs:
                self._on_pages[vm.id] = node

    def release(self, vms: Sequence[VM], node: str) -> None:
        """Undo `take`."""
        for vm in vms:
            self._add(vm, node, -(needed_bytes(vm) or 0))
            self._on_pages.pop(vm.id, None)

    def occupy(self, vm: VM, node: str) -> None:
        """Count a VM that has arrived. Unlike `take`, that has no margin."""
        self._add(vm, node, occupied_bytes(vm) or 0)

    def vacate(self, vm: VM, node: str, share: float = 1) -> None:
        """Free the memory of a VM that has run on this node, or the `share` copied to it."""
        self._add(vm, node, -round(share * (occupied_bytes(vm) or 0)))

    def list_changes(self) -> Iterator[Memory]:
        """Yield each pool that has gained or lost a VM. VMs of unknown size count as 0."""
        for node in self._nodes:
            for huge_pages in (False, True):
                key = node.name, huge_pages
                if key not in self._added:
                    continue
                total = None if huge_pages else node.memory_bytes
                yield Memory(node.name, total, self._free.get(key), self._added[key], huge_pages)

    def _add(self, vm: VM, node: str, size_bytes: int) -> None:
        key = pool(vm, node)
        self._added[key] = self._added.get(key, 0) + size_bytes
