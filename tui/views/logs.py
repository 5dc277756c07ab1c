"""The logs of all nodes as one."""

from __future__ import annotations

from textual.content import Content
from textual.geometry import Offset

from backends.logs.merge import FoldedLine, LogFilter
from backends.model.cluster import Cluster
from backends.model.replace import replace
from backends.model.text import moment_text
from tui.session.logs import LogService
from tui.views.base import Count, Opened, Tab, text_filter
from widgets.base.content import styled
from widgets.base.marks import Tone
from widgets.base.selection import Selection
from widgets.base.text import escape_control
from widgets.tables.logs import LogView

LOGS = Tab("9", "logs", "Logs", "Logs", "What the nodes log, in chronological order")
_AROUND = 8
"""How many lines before and after one are shown with it."""


class LogsView:
    def __init__(self, logs: LogService) -> None:
        self.widget = LogView(id=LOGS.name)
        self._logs = logs
        self._is_behind = False
        logs.changed = self._changed

    def _changed(self) -> None:
        """New lines are drawn at once, not with the next state of the cluster."""
        self._is_behind = True
        if self.widget.is_attached and not self.widget.screen.has_class("-paused"):
            self._draw()

    def _draw(self) -> None:
        if self._is_behind:
            self._is_behind = False
            self.widget.show(self._logs.contents)

    def draw(self, cluster: Cluster) -> None:
        """The log depends only on the moment that the board shows. This also draws what came
        during a pause."""
        self._logs.follow_history()
        self._draw()

    def enter(self) -> None:
        self.widget.focus()

    def highlighted(self) -> Selection:
        """The first VM that the line names, otherwise its node. Nothing while the cursor moves
        with new lines: a key would act on whatever is named last."""
        folded = self.widget.selected
        if folded is None or (self.widget.at_end and self._logs.moment is None):
            return Selection()
        return Selection(folded.line.node, next(iter(folded.line.vms), None))

    def opened(self) -> Opened:
        """The whole line, with those around it."""
        chosen, now = self.widget.selected, self._logs.contents.now
        if chosen is None:
            return Opened()
        lines = (_whole(each, now, each is chosen) for each in self.widget.around(_AROUND))
        return Opened(title=f"Logged on {chosen.line.node}", text=Content("\n").join(lines))

    @property
    def filter_text(self) -> str:
        return self._logs.only.text

    @property
    def filters(self) -> tuple[str, ...]:
        only = self._logs.only
        names = (
            only.vm and f"VM {only.vm}",
            only.node and f"node {only.node}",
            only.source and f"s {only.source.value} only",
        )
        return (*text_filter(only.text), *filter(None, names))

    @property
    def found(self) -> int:
        return self.widget.count

    def filter(self, text: str) -> None:
        self._logs.filter(replace(self._logs.only, text=text))

    def show_all(self) -> None:
        self._logs.filter(LogFilter())

    def cursor_at(self) -> Offset | None:
        return None

    def counts(self) -> tuple[Count, ...]:
        return ()


def _whole(folded: FoldedLine, now: float, chosen: bool) -> Content:
    line = folded.line
    head = f"{moment_text(line.at, now)} {line.node} {line.program}: "
    text = f"{escape_control(line.text)}{folded.ending}"
    tone = Tone.STRONG if chosen else Tone.TEXT
    return Content.assemble(styled(escape_control(head), Tone.MUTED), styled(text, tone))
