"""Limits how often states are drawn: changes at once, numbers alone at a readable pace."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import fields
from operator import attrgetter

from backends.model.cluster import VM, Cluster, Node

LOADS_S = 1.0
"""Seconds between two drawings if only loads differ."""
COPY_S = 0.5
"""The same if migrations have progressed too: their bars move by about a cell."""
GATHER_S = 0.25
"""All nodes are sampled at about the same time. Their loads wait this long for each other."""
FIRST_LOAD_S = 0.1
"""The first load of a node waits no longer than this."""


class RedrawLimiter:
    """Passes states on; of those that wait, only the newest.

    `show` also gets whether only numbers differ from the state that it got before. `later` calls a
    function after so many seconds, like `App.set_timer`.
    """

    def __init__(
        self,
        show: Callable[[Cluster, bool], None],
        later: Callable[[float, Callable[[], None]], object],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._show = show
        self._later = later
        self._clock = clock
        self._shown: Cluster | None = None
        self._shown_at = float("-inf")
        self._waiting: Cluster | None = None
        self._due = float("inf")

    def take(self, cluster: Cluster) -> None:
        """Show a state, now or soon."""
        now = self._clock()
        before = self._waiting or self._shown  # the newest has the most in common with it
        rest = rest_s(before, cluster) if before else 0.0
        gathered_at = now + GATHER_S if rest == LOADS_S else now
        due = min(self._due, max(self._shown_at + rest, gathered_at))
        if due <= now:
            self._pass_on(cluster, only_numbers=rest > 0)
            return
        self._waiting = cluster
        if due < self._due:
            self._due = due
            self._later(due - now, self._overdue)

    def _overdue(self) -> None:
        if self._waiting is not None:
            self._pass_on(self._waiting, only_numbers=True)

    def _pass_on(self, cluster: Cluster, *, only_numbers: bool) -> None:
        self._shown, self._shown_at = cluster, self._clock()
        self._waiting, self._due = None, float("inf")
        self._show(cluster, only_numbers)


def rest_s(before: Cluster, now: Cluster) -> float:
    """How long the shown state may stay before the new one is drawn."""
    if not numbers_only(before, now):
        return 0.0
    if _nodes_without_load(now) < _nodes_without_load(before):
        return FIRST_LOAD_S
    return LOADS_S if before.migrations == now.migrations else COPY_S


def _nodes_without_load(cluster: Cluster) -> int:
    return sum(node.cpu_percent is None for node in cluster.nodes)


def _all_but(names: Iterable[str], *ignored: str) -> Callable[[object], object]:
    return attrgetter(*(name for name in names if name not in ignored))


_of_cluster = _all_but((f.name for f in fields(Cluster) if f.compare), "nodes", "vms", "migrations")
_of_node = _all_but(Node.__struct_fields__, "cpu_percent", "memory_used_bytes")
_of_vm = _all_but(VM.__struct_fields__, "cpu_percent", "resident_bytes")
_of_migration = attrgetter("vm", "source", "target", "phase", "iteration")


def numbers_only(before: Cluster, now: Cluster) -> bool:
    """Whether only loads and the progress of migrations differ."""
    return (
        before.version == now.version
        and _of_cluster(before) == _of_cluster(now)
        and _same(_of_node, before.nodes, now.nodes)
        and _same(_of_vm, before.vms, now.vms)
        and _same(_of_migration, before.migrations, now.migrations)
    )


def _same(key: Callable[[object], object], before: Sequence[object], now: Sequence[object]) -> bool:
    return len(before) == len(now) and all(
        old is new or key(old) == key(new) for old, new in zip(before, now, strict=True)
    )
