"""Opens the logs for what is selected: around an event or a failure, or the newest lines."""

from __future__ import annotations

from collections.abc import Callable

from backends.analysis.health.incidents import is_alarm
from backends.model.cluster import LOST, Cluster
from tui.action import ActionSpec, Scope
from tui.session.events import SessionEvents
from tui.session.logs import LogSubject
from tui.session.runner import ActionRunner
from widgets.base.selection import Selection

OPEN_LOGS = ActionSpec(
    "open_logs",
    "Logs",
    "What the nodes logged around the selected event or failure, or about a VM or node",
    Scope.ANY,
    key="L",
    changes=False,
)


class OpenLogsAction:
    """`show` opens the view of the logs."""

    def __init__(
        self,
        runner: ActionRunner,
        session_events: SessionEvents,
        show: Callable[[LogSubject], None],
    ) -> None:
        self._runner = runner
        self._session_events = session_events
        self._show = show

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return True

    def objection(self, chosen: Selection) -> str | None:
        return None

    def begin(self, chosen: Selection) -> None:
        at = chosen.happening[0] if chosen.happening else self._failed_at(chosen)
        self._show(LogSubject(chosen.vm, chosen.node, at))

    def _failed_at(self, chosen: Selection) -> float | None:
        """When the selected VM failed last, or when the selected node was lost; `None` if it is
        well."""
        cluster = self._runner.backend.cluster
        if chosen.vm is not None:
            failures = (each for each in cluster.failures if each.resource == chosen.vm)
            return max((each.at for each in failures if each.at is not None), default=None)
        node = cluster.node(chosen.node) if chosen.node is not None else None
        if node is None or node.state not in LOST:
            return None
        events = (*self._session_events.recorded, *self._session_events.log.events)
        losses = (each for each in events if each.node == node.name and is_alarm(each))
        return max((each.at for each in losses), default=None)
