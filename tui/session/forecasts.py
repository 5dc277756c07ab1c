"""Follows the migrations under way, and warns of those that will not arrive in time."""

from __future__ import annotations

from collections.abc import Iterator

from backends.analysis.health.events import Event
from backends.analysis.moves.forecast import Forecast, ForecastKind, forecast_copy, reboots_in_s
from backends.analysis.preconditions import unprotected
from backends.model.cluster import Cluster
from backends.model.text import clock_text
from backends.model.timeline import Severity
from backends.operations.rescue.recovery import is_protected
from tui.session.runner import ActionRunner
from widgets.base.text import escape_control


class MigrationWarnings:
    def __init__(self, runner: ActionRunner) -> None:
        self._runner = runner
        self.forecasts: dict[str, Forecast] = {}
        self._told: frozenset[str] = frozenset()

    def follow(self, cluster: Cluster) -> Iterator[Event]:
        """Take a new state; returns a warning once for each migration."""
        self.forecasts = {each.vm: forecast_copy(each) for each in cluster.migrations}
        self._told &= self.forecasts.keys()
        for vm, forecast in self.forecasts.items():
            if forecast.bad and vm not in self._told:
                self._told |= {vm}
                self._warn(cluster, vm, forecast)
                kind = "stalled" if forecast.kind is ForecastKind.STALLED else "late"
                yield Event(cluster.taken_at, kind, Severity.WARNING, forecast.text, vm)

    def _warn(self, cluster: Cluster, vm: str, forecast: Forecast) -> None:
        known = cluster.vm(vm)
        migration = cluster.migration(vm)
        if known is None or migration is None:
            return
        if is_protected(self._runner.journal, cluster, vm):
            return  # vmferry converges or aborts it by itself
        left_s = reboots_in_s(known, migration)
        end = "If the migration fails, the guest stays where it is"
        if left_s is not None:
            end = f"Pacemaker will REBOOT its guest at {clock_text(cluster.taken_at + left_s)}"
        barred = unprotected(cluster, known)
        ways = "Press D to finish it with a longer pause, abort it, or keep copying."
        if barred is not None:
            ways = f"It can be neither guarded nor aborted: {barred.option}. D allows a pause."
        self._runner.ui.notify(
            f"{end}. {ways}",
            f"The migration of {escape_control(vm)} is {forecast.kind.value}",
            severity="warning",
            timeout_s=min(20, migration.deadline_s or 20),  # it must not outlive the copy
        )
