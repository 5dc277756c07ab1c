"""Reads the logs of all nodes while the view of them is on the screen."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from msgspec import Struct

from backends.logs.merge import FoldedLine, LogFilter, MergedLog, fold
from backends.model.keys import own_key
from backends.model.logs import Level, LogRequest, Source
from backends.model.replace import replace
from backends.model.text import moment_text
from tui.session.runner import ActionRunner
from widgets.tables.logs import LogContents

if TYPE_CHECKING:
    from backends.logs.reader import LogPortion

GROUP = "logs"
KEPT = 5_000
"""The number of lines that are kept."""
_BEFORE_S = 900.0
"""How far back the log begins when it follows."""
_AROUND_S = 300.0
"""How long before and after a moment lines are read."""
_MOST_STRETCH = 4**7
_TYPING_S = 0.3
"""A new filter waits this long for the next key, before the nodes are asked."""
_SOURCES = (None, *Source)
_LEVELS = (Level.NOTICE, Level.WARNING, Level.INFO)


class LogSubject(Struct, frozen=True):
    """What the log was opened for. `at`: the lines around this moment, epoch seconds; `None`: the
    newest lines."""

    vm: str | None = None
    node: str | None = None
    at: float | None = None


@dataclass(slots=True)
class _Read:
    """What has been read. `only`: the filter that was applied before any limit."""

    only: LogFilter = field(default_factory=LogFilter)
    log: MergedLog = field(default_factory=lambda: MergedLog(KEPT))
    portion: LogPortion | None = None

    @property
    def has_everything(self) -> bool:
        """Whether any filter can be applied without reading again."""
        portion = self.portion
        is_whole = portion is not None and portion.has_past and not portion.dropped
        return is_whole and self.only == LogFilter() and len(self.log.lines) < KEPT


class LogService:
    """`changed` is called when there is something new to draw."""

    def __init__(self, runner: ActionRunner, clock: Callable[[], float]) -> None:
        self._runner = runner
        self._clock = clock
        self.changed: Callable[[], None] = lambda: None
        self.subject = LogSubject()
        self.only = LogFilter()
        self.level = Level.NOTICE
        self._read = _Read()
        self._stretch = 1
        """How many times as far back as usual is read."""
        self._since = clock()
        self._watched = False
        self._began_at: float | None = None

    @property
    def moment(self) -> float | None:
        """The moment around which lines are shown, epoch seconds: that of the subject, or the one
        that the board shows; `None` for the newest lines."""
        then = self._runner.backend.cluster.history_position
        return self.subject.at if self.subject.at is not None or then is None else then.at

    def follow_history(self) -> None:
        """Read again if the board shows another moment of the past."""
        if self._watched and self.moment != self._began_at:
            self._begin()

    def watch(self, on: bool) -> None:
        """The view was opened or closed. After it is closed, nothing is read on any node."""
        if on == self._watched:
            return
        self._watched = on
        if on:
            self._begin()
        else:
            self._runner.ui.cancel_background(GROUP)

    def open(self, subject: LogSubject) -> None:
        """Show the log for this. Around a moment, the lines of all nodes and VMs are shown."""
        self.subject, self._stretch = subject, 1
        whole = subject.at is not None
        self.only = LogFilter(
            vm=None if whole else subject.vm,
            node=None if whole or subject.vm is not None else subject.node,
        )
        self._begin()

    def filter(self, only: LogFilter) -> None:
        is_same, self.only = only == self.only, only
        if is_same or self._read.has_everything:
            self.changed()
        else:
            self._begin()

    def look_further_back(self) -> None:
        self._stretch = min(4 * self._stretch, _MOST_STRETCH)
        self._begin()

    def next_source(self) -> None:
        """Show another source only, or all again."""
        at = _SOURCES.index(self.only.source)
        self.filter(replace(self.only, source=_SOURCES[(at + 1) % len(_SOURCES)]))

    def next_level(self) -> None:
        """Read less or more, since the nodes send only lines of the wanted level."""
        self.level = _LEVELS[(_LEVELS.index(self.level) + 1) % len(_LEVELS)]
        self._begin()

    def _begin(self) -> None:
        self._read, self._began_at = _Read(self.only), self.moment
        if self._began_at is None:
            self._since = self._clock() - _BEFORE_S * self._stretch
        else:
            self._since = self._began_at - _AROUND_S * self._stretch
        self.changed()
        if self._watched and not self._runner.backend.cluster.report:
            self._runner.ui.run_in_background(GROUP, self._follow, exclusive=True)

    async def _follow(self) -> None:
        # Imported late: the board is shown before.
        from backends.logs.reader import read_logs, readable_nodes

        backend, at, read = self._runner.backend.present, self.moment, self._read
        if read.only.text:
            await asyncio.sleep(_TYPING_S)
        request = LogRequest(
            since=self._since,
            until=None if at is None else at + _AROUND_S,
            follow=at is None,
            level=self.level,
            most_lines=KEPT,
        )

        def take(portion: LogPortion) -> None:
            read.log.add(filter(read.only.passes, portion.lines))
            read.portion = portion
            if read is self._read:
                self.changed()

        nodes = readable_nodes(backend.cluster)
        request = read.only.narrow(request, backend.cluster)
        await read_logs(backend, nodes, request, take, may_drop=True)

    @property
    def contents(self) -> LogContents:
        """What there is to see."""
        read, portion = self._read, self._read.portion
        lines: list[FoldedLine] = list(fold(filter(self.only.passes, read.log.lines)))
        return LogContents(
            lines,
            self._title(len(read.log.lines)),
            tuple(map(str, portion.gaps)) if portion is not None else (),
            self._why_empty(),
            self.subject.vm,
            self.moment,
            self._clock(),
        )

    def _title(self, kept: int) -> str:
        at, portion = self.moment, self._read.portion
        words = ["now" if at is None else f"around {moment_text(at, self._clock())}"]
        words.append({Level.WARNING: "warnings and errors", Level.INFO: "everything"}.get(
            self.level, "notices and worse"))  # fmt: skip
        words.append(f"{kept} line{'s' * (kept != 1)}")
        dropped = portion.dropped if portion is not None else 0
        if dropped:
            words.append(f"{dropped} arrived too fast and were skipped")
        if self._read.log.dropped:
            first = moment_text(self._read.log.lines[0].at, self._clock())
            words.append(f"{self._read.log.dropped} older ones were dropped, before {first}")
        return " · ".join(words)

    def _why_empty(self) -> str:
        if self._runner.backend.cluster.report:
            return "This tab needs a live cluster. Unpack the report to read its logs."
        if self._read.portion is None or not self._read.portion.has_past:
            return "Reading the logs …"
        since = moment_text(self._since, self._clock())
        period = f"since {since}" if self.moment is None else f"in this period, from {since}"
        lines = "No lines" if self.only == LogFilter() else "No matching lines"
        return f"{lines} {period}. Press {own_key('-')} to read further back."
