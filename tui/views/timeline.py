"""Everything that has happened."""

from __future__ import annotations

from backends.analysis.health.events import Event
from backends.model.cluster import Cluster
from tui.session.events import SessionEvents
from tui.session.health import HealthMonitor
from tui.session.history import SessionHistory
from tui.views.base import Count, Opened, Tab, TableView
from widgets.base.marks import Tone
from widgets.base.selection import Selection
from widgets.tables.timeline import Timeline

TIMELINE = Tab("4", "timeline", "Events", "Evts", "Everything that has happened, with causes")


class TimelineView(TableView[Timeline]):
    """Opening it marks events as read."""

    def __init__(
        self, session_events: SessionEvents, history: SessionHistory, health_monitor: HealthMonitor
    ) -> None:
        super().__init__(Timeline(id=TIMELINE.name))
        self._session_events = session_events
        self._history = history
        self._health_monitor = health_monitor

    def draw(self, cluster: Cluster) -> None:
        log = self._session_events.log
        self.widget.show_events(
            self._session_events.recorded, log.dropped, log.events, cluster.taken_at
        )
        self._session_events.listed()
        self._history.explain_all()

    @property
    def event(self) -> Event | None:
        """The event under the cursor."""
        return self.widget.selected_event

    def highlighted(self) -> Selection:
        event = self.widget.selected_event
        if event is None:
            return Selection()
        return Selection(vm=event.vm, node=event.node, happening=(event.at, event.kind))

    def opened(self) -> Opened:
        """The board at the time of a recorded event; for one of this session, what it concerns."""
        event, moment = self.widget.selected_event, self.widget.selected_moment
        if event is None:
            return Opened()
        chosen = Selection(vm=event.vm, node=event.node)
        if moment is not None:
            return Opened(chosen, moment)
        return Opened(chosen, title="What happened then", text=self.widget.whole(event))

    def counts(self) -> tuple[Count, ...]:
        unread = len(self._health_monitor.unread)
        return ((f"•{unread}", Tone.ACCENT),) if unread else ()
