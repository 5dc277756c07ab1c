"""The logs of all nodes as one."""

from __future__ import annotations

from textual import on
from textual.content import Content

from backends.logs.merge import FoldedLine, LogFilter
from backends.model.cluster import Cluster
from backends.model.keys import own_key
from backends.model.replace import replace
from backends.model.text import moment_text
from tui.session.logs import LogSubject
from tui.views.base import Tab, View
from widgets.base.content import styled
from widgets.base.marks import Tone
from widgets.base.selection import Selection
from widgets.base.text import escape_control
from widgets.tables.logs import LogView

_AROUND = 8
"""How many lines before and after one are shown with it."""


class LogsView(View[LogView]):
    NAME, TAB, TITLE = "logs", Tab.LOGS, "Logs"
    ABOUT = "The logs of all nodes, in chronological order"

    _is_behind = False

    def make_widget(self) -> LogView:
        self.services.logs.changed = self._changed
        return LogView()

    def _changed(self) -> None:
        """New lines are drawn at once, not with the next state of the cluster."""
        self._is_behind = True
        if self.widget.is_attached and not self.widget.screen.has_class("-paused"):
            self._draw()

    def _draw(self) -> None:
        if self._is_behind:
            self._is_behind = False
            self.widget.show(self.services.logs.contents)

    def draw(self, cluster: Cluster) -> None:
        """The log depends only on the moment that the board shows. This also draws what came
        during a pause."""
        self.services.logs.follow_history()
        self._draw()

    def highlighted(self) -> Selection:
        """The first VM that the line names, otherwise its node. Nothing while the cursor moves
        with new lines: a key would act on whatever is named last."""
        folded = self.widget.selected
        if folded is None or (self.widget.at_end and self.services.logs.moment is None):
            return Selection()
        return Selection(folded.line.node, next(iter(folded.line.vms), None))

    @on(LogView.Opened)
    def open_row(self) -> None:
        """Show the whole line, with those around it."""
        chosen, now = self.widget.selected, self.services.logs.contents.now
        if chosen is None:
            return
        lines = (_whole(each, now, each is chosen) for each in self.widget.around(_AROUND))
        self.show_text(f"Logged on {chosen.line.node}", Content("\n").join(lines))

    @property
    def filter_text(self) -> str:
        return self.services.logs.only.text

    @property
    def filters(self) -> tuple[str, ...]:
        only = self.services.logs.only
        names = (
            only.vm and f"VM {only.vm}",
            only.node and f"node {only.node}",
            only.source and f"{own_key('o')} {only.source.value} only",
        )
        return (*super().filters, *filter(None, names))

    @property
    def row_count(self) -> int:
        return self.widget.count

    def filter(self, text: str) -> None:
        self.services.logs.filter(replace(self.services.logs.only, text=text))

    def show_all(self) -> None:
        self.services.logs.filter(LogFilter())

    def reset(self) -> None:
        self.services.logs.open(LogSubject())

    def on_log_view_highlighted(self) -> None:
        self.selection_changed()

    def on_log_view_watched(self, event: LogView.Watched) -> None:
        self.services.logs.watch(event.on)

    def on_log_view_changed(self, event: LogView.Changed) -> None:
        if event.what == "source":
            self.services.logs.next_source()
        elif event.what == "period":
            self.services.logs.look_further_back()
        else:
            self.services.logs.next_level()


def _whole(folded: FoldedLine, now: float, chosen: bool) -> Content:
    line = folded.line
    head = f"{moment_text(line.at, now)} {line.node} {line.program}: "
    text = f"{escape_control(line.text)}{folded.ending}"
    tone = Tone.STRONG if chosen else Tone.TEXT
    return Content.assemble(styled(escape_control(head), Tone.MUTED), styled(text, tone))
