"""Everything that has happened."""

from __future__ import annotations

from backends.model.cluster import Cluster
from tui.views.base import Tab, View
from widgets.bars.tabs import Count
from widgets.base.marks import Tone
from widgets.base.selection import Selection
from widgets.tables.timeline import Timeline


class EventsView(View[Timeline]):
    NAME, TAB, TITLE = "timeline", Tab.HISTORY, "Events"
    ABOUT = "Everything that has happened, with causes"

    def make_widget(self) -> Timeline:
        return Timeline()

    def draw(self, cluster: Cluster) -> None:
        """This marks the events as read."""
        events = self.services.session_events
        log = events.log
        self.widget.show_events(events.recorded, log.dropped, log.events, cluster.taken_at)
        events.listed()
        self.services.session_history.explain_all()

    def highlighted(self) -> Selection:
        event = self.widget.selected_event
        if event is None:
            return Selection()
        return Selection(vm=event.vm, node=event.node, happening=(event.at, event.kind))

    def open_row(self) -> None:
        """Show the board at the time of a recorded event; for one of this session, what it
        concerns."""
        event, moment = self.widget.selected_event, self.widget.selected_moment
        if event is None:
            return
        chosen = Selection(vm=event.vm, node=event.node)
        if moment is not None:
            self.show_on_board(chosen, moment)
        else:
            self.show_text("What happened at that time", self.widget.whole(event), chosen)

    def count(self) -> Count | None:
        unread = len(self.services.health_monitor.unread)
        return Count(unread, Tone.ACCENT) if unread else None
