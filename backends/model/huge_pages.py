"""The huge pages that guests need and that nodes have free. Guests cannot share them.

Source: "HugeTLB Pages" in the admin guide of Linux.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping

from msgspec import Struct, field

from backends.model.text import all_of

_GiB = 1 << 30
POOL_FILES = "/sys/kernel/mm/hugepages/hugepages-*kB/*_hugepages"
_COUNTER = re.compile(r"/mm/hugepages/hugepages-(\d{1,12})kB/(\w+)_hugepages:(\d{1,20})")


class HugePages(Struct, frozen=True):
    """A part of a guest's memory that is on huge pages."""

    memory_bytes: int
    size_kib: int = 0
    """0 is the default size of the host."""
    cells: frozenset[int] = frozenset()
    """The NUMA nodes of the host to which it is strictly bound; empty if any will do."""


class FreePages(Struct, frozen=True):
    """The free huge pages of a node. Sizes of pages are in KiB."""

    bytes_by_size: Mapping[int, int] = field(default_factory=dict)
    default_kib: int | None = None
    bytes_by_cell: Mapping[tuple[int, int], int] = field(default_factory=dict)
    """By size and NUMA node. Empty if that is not known."""
    surplus_bytes_by_size: Mapping[int, int] = field(default_factory=dict)
    """What the kernel would add to a pool on demand, from the ordinary memory of any NUMA node."""

    @property
    def total_bytes(self) -> int:
        """Return the bytes of all sizes. Their surplus pages come from the same memory."""
        surplus_bytes = max(self.surplus_bytes_by_size.values(), default=0)
        return sum(self.bytes_by_size.values()) + surplus_bytes

    def describe_shortage(
        self, node: str, needs: Iterable[HugePages], taken: Iterable[HugePages] = ()
    ) -> str | None:
        """Say which pages a guest lacks here, once other guests have `taken` theirs."""
        needs, taken = tuple(needs), tuple(taken)
        bound = (each.cells for each in (*needs, *taken) if self.bytes_by_cell)
        scopes = dict.fromkeys((*bound, frozenset[int]()))
        for size in dict.fromkeys(map(self._size_of, needs)):
            for cells in scopes:
                needed, gone = (self._count(each, size, cells) for each in (needs, taken))
                left = max(0, self._count_free(size, cells) - gone)
                if needed > left:
                    where = f" on NUMA node {all_of(map(str, sorted(cells)))}" if cells else ""
                    return (
                        f"{needed / _GiB:.1f} GiB of huge pages needed{where}, but {node} has only "
                        f"{left / _GiB:.1f} GiB {'left after the other VMs' if gone else 'free'}"
                    )
        return None

    def _size_of(self, pages: HugePages) -> int:
        return pages.size_kib or self.default_kib or 0

    def _count(self, parts: Iterable[HugePages], size: int, cells: frozenset[int]) -> int:
        """Count the bytes that can only come from these NUMA nodes, or from the whole host."""
        return sum(
            each.memory_bytes
            for each in parts
            if self._size_of(each) == size and (not cells or frozenset() < each.cells <= cells)
        )

    def _count_free(self, size: int, cells: frozenset[int]) -> int:
        surplus_bytes = self.surplus_bytes_by_size.get(size, 0)
        if not cells:
            return surplus_bytes + self.bytes_by_size.get(size, 0)
        return surplus_bytes + sum(self.bytes_by_cell.get((size, cell), 0) for cell in cells)


def parse_pools(text: str, available_bytes: int) -> FreePages:
    """Parse the output of `grep -H` for `POOL_FILES`. `available_bytes`: of ordinary memory."""
    pools = defaultdict[int, defaultdict[str, int]](lambda: defaultdict(int))
    for size, counter, count in _COUNTER.findall(text):
        pools[int(size)][counter] = int(count) * int(size) * 1024
    free, surplus = {}, {}
    for size, pool in pools.items():
        # The kernel counts a page as free until the process that has reserved it writes to it.
        free[size] = max(0, pool["free"] - pool["resv"])
        surplus[size] = min(max(0, pool["nr_overcommit"] - pool["surplus"]), available_bytes)
    return FreePages(free, surplus_bytes_by_size=surplus)


class PageBudget(Struct, frozen=True):
    """What each guest on huge pages needs, and what each node has, as far as that is known."""

    needs: Mapping[str, tuple[HugePages, ...]] = field(default_factory=dict)
    free: Mapping[str, FreePages] = field(default_factory=dict)

    def describe_shortage(self, vm: str, node: str, placed: Mapping[str, str]) -> str | None:
        """Say which pages the VM lacks on a node. `placed`: the targets of VMs that come first."""
        if vm not in self.needs or node not in self.free:
            return None
        others = (other for other, target in placed.items() if target == node and other != vm)
        taken = (each for other in others for each in self.needs.get(other, ()))
        return self.free[node].describe_shortage(node, self.needs[vm], taken)

    def keep_fitting(self, targets: Mapping[str, str]) -> dict[str, str]:
        """Return the targets of those VMs that get their pages if they arrive in this order."""
        placed: dict[str, str] = {}
        for vm, node in targets.items():
            if self.describe_shortage(vm, node, placed) is None:
                placed[vm] = node
        return placed
