"""Follows the migrations under way, and warns of those that will not arrive in time."""

from __future__ import annotations

from collections.abc import Iterator

from backends.analysis.health.events import Event
from backends.analysis.moves.forecast import Forecast, ForecastKind, forecast_copies
from backends.analysis.preconditions import unprotected
from backends.model.cluster import Cluster
from backends.model.event_kind import EventKind
from backends.model.keys import own_key
from backends.model.timeline import Severity
from backends.operations.supervising.rescue.recovery import is_protected
from tui.session.runner import ActionRunner


class MigrationWarnings:
    def __init__(self, runner: ActionRunner) -> None:
        self._runner = runner
        self.forecasts: dict[str, Forecast] = {}
        self._told: frozenset[str] = frozenset()

    def follow(self, cluster: Cluster) -> Iterator[Event]:
        """Take a new state; returns a warning once for each migration."""
        self.forecasts = forecast_copies(cluster)
        self._told &= self.forecasts.keys()
        for vm, forecast in self.forecasts.items():
            if forecast.bad and vm not in self._told:
                self._told |= {vm}
                self._warn(cluster, vm)
                kind = (
                    EventKind.STALLED if forecast.kind is ForecastKind.STALLED else EventKind.LATE
                )
                yield Event(cluster.taken_at, kind, Severity.WARNING, forecast.text, vm)

    def _warn(self, cluster: Cluster, vm: str) -> None:
        """Say why the usual ways out are closed. The line of the migration shows the rest."""
        known = cluster.vm(vm)
        migration = cluster.migration(vm)
        if known is None or migration is None:
            return
        if is_protected(self._runner.journal, cluster, vm):
            return  # vmferry converges or aborts it by itself
        if (barred := unprotected(cluster, known)) is None:
            return
        self._runner.ui.notify(
            f"The migration of {vm} cannot be guarded or aborted: {barred.option}. "
            f"Press {own_key('D')} to allow more downtime.",
            severity="warning",
            timeout_s=min(20, migration.deadline_s or 20),  # it must not outlive the copy
        )
