"""Notes which VMs have just arrived by live migration, and what it took."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial

from backends.analysis.moves.outcome import MoveOutcome, outcome_so_far
from backends.analysis.op_history import Call, calls
from backends.model.cluster import VM, Cluster, Migration
from backends.model.errors import VmferryError
from backends.model.migration import Arrival
from backends.operations.checks.measurements import read_result
from tui.session.runner import ActionRunner

SHOWN_S = 10.0


class ArrivalWatch:
    """Follows every migration to its end, whoever has started it."""

    def __init__(self, runner: ActionRunner, clock: Callable[[], float]) -> None:
        self._runner = runner
        self._clock = clock
        self._last = Cluster()
        self._begun: dict[str, tuple[Migration, tuple[Call, ...]]] = {}
        """Each migration, with the history that its VM had before."""
        self._arrivals: dict[str, Arrival] = {}

    @property
    def recent(self) -> Mapping[str, Arrival]:
        now = self._clock()
        return {vm: each for vm, each in self._arrivals.items() if now - each.at < SHOWN_S}

    def follow(self, cluster: Cluster) -> None:
        """Take a new state. Only the operation history proves that a guest has arrived live."""
        if cluster.history_position is not None:
            self._begun, self._arrivals = {}, {}
            return
        last, self._last = self._last, cluster
        ended, self._begun = self._begun, {}
        for migration in cluster.migrations:
            if (vm := last.vm(migration.vm) or cluster.vm(migration.vm)) is not None:
                _, before = ended.pop(vm.id, (None, calls(vm)))
                self._begun[vm.id] = migration, before
                self._arrivals.pop(vm.id, None)
        for migration, before in ended.values():
            vm, target = cluster.vm(migration.vm), migration.target
            if vm is None or target is None:
                continue
            if outcome_so_far(before, vm, target, in_flight=False) is MoveOutcome.MOVED:
                self._arrivals = {**self.recent, vm.id: Arrival(self._clock())}
                measure = partial(self._measure, vm, migration.source, target)
                self._runner.ui.run_in_background("arrivals", measure)

    async def _measure(self, vm: VM, source: str, target: str) -> None:
        with suppress(VmferryError):  # The card then has its mark without figures.
            result = await read_result(self._runner.backend, vm, source, target)
            if result is not None and vm.id in self._arrivals:
                self._arrivals[vm.id] = Arrival(self._clock(), result)
                self._runner.ui.redraw()
