"""What the logs of a node lack, judged from the remarks of `script`. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import datetime
from itertools import pairwise
from math import inf

from backends.logs.parser import LineParser
from backends.model.logs import Gap, Level, LogRequest, Source
from backends.model.text import all_of, moment_text

_AS_ROOT = "log in as root, or use --sudo"
_GROUPS = {"pacemaker": "haclient", "journal": "systemd-journal"}
"""Groups whose members may read the log."""
_BOOT_TIME = re.compile(r"(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d) UTC")
_SAME_START_S = 120.0
"""Logs that begin within this time are named together."""


class Coverage:
    """Collects the remarks of one reading. `now`: epoch seconds; times of that day get no date."""

    def __init__(self, parser: LineParser, request: LogRequest, now: float) -> None:
        self._parser = parser
        self._request = request
        self._now = now
        self._begins: dict[str, float] = {}
        """By origin."""
        self._denied: dict[str, str] = {}
        """The first file of each origin that may not be read."""
        self._unjournaled: set[str] = set()
        self._boots: list[list[float]] = []
        self._losses: dict[str, Gap] = {}
        self.has_past = False
        """Whether all that was logged before the reading began has arrived."""

    def note(self, remark: str) -> None:
        kind, _, rest = remark.removeprefix("#:").partition(" ")
        name, _, detail = rest.partition(" ")
        match kind:
            case "begins":
                changed, _, first_line = detail.partition(" ")
                if changed.isdecimal():
                    at = int(changed) - self._parser.ahead_s
                    self._begins[name] = min(at, self._parser.time_of(first_line) or inf)
            case "denied":
                self._denied.setdefault(name, detail)
            case "unjournaled":
                self._unjournaled.add(name)
            case "boot" if times := _BOOT_TIME.findall(rest):
                moments = (datetime.fromisoformat(f"{each}Z").timestamp() for each in times)
                self._boots.append([at - self._parser.ahead_s for at in moments])
            case "damaged":
                self._losses[detail] = self._gap(
                    f"{detail} cannot be read to its end",
                    f"it is damaged, or {name} is not installed there",
                )
            case "failed":
                self._losses.setdefault(kind, self._gap(f"lines may be missing: {rest[1:]}"))
            case "limit":
                self._note_limit(rest)
            case "suppressed":
                time = self._text(self._parser.time_of(rest))
                self._losses[kind] = self._gap(
                    f"journald dropped lines that came too fast, most recently before {time}",
                    "raise RateLimitBurst in journald.conf",
                )
            case "read":
                self.has_past = True

    def _note_limit(self, line: str) -> None:
        origin, time = line.partition(":")[0], self._text(self._parser.time_of(line))
        log = "the journal" if origin == "journal" else f"the log of {origin}"
        self._losses[origin] = self._gap(
            f"lines before {time} were left out: {log} has more than the limit of "
            f"{self._request.most_lines:,}",
            "choose a shorter period, or filter the lines",
        )

    def unread(self) -> Iterator[Gap]:
        """The gaps that came from permissions, damage or limits."""
        for origin, file in self._denied.items():
            if self._journal_begins(origin) > self._request.since:
                group = _GROUPS.get(origin)
                joining = (
                    f", or add your account on that node to the group {group}" if group else ""
                )
                yield self._gap(f"your account is not allowed to read {file}", _AS_ROOT + joining)
        yield from self._losses.values()

    def gaps(self) -> Iterator[Gap]:
        yield from self.unread()
        if self.has_past:
            yield from self._late_starts()
            yield from self._reboots()
            yield from self._guessed_levels()

    def _journal_begins(self, origin: str) -> float:
        """From when on the journal has the requested lines of this log."""
        if origin == Source.QEMU or origin in self._unjournaled or self._needs_file(origin):
            return inf
        return self._begins.get("journal", inf)

    def _needs_file(self, origin: str) -> bool:
        """Pacemaker gives only notices and worse to syslog."""
        has_file = origin in self._begins or origin in self._denied
        return origin == Source.PACEMAKER and self._request.level > Level.NOTICE and has_file

    def _late_starts(self) -> Iterator[Gap]:
        starts = {
            source: min(
                self._begins.get(source, inf),
                self._journal_begins(source),
                inf if self._needs_file(source) else self._begins.get("syslog", inf),
            )
            for source in self._request.sources
            if source is not Source.QEMU and source not in self._denied
        }
        late = {source: at for source, at in starts.items() if at > self._request.since}
        while late:
            first = min(late.values())
            together = [source for source, at in late.items() if at <= first + _SAME_START_S]
            last, names = max(late.pop(source) for source in together), all_of(together)
            if last < inf:
                logs = "its logs" if len(together) == len(starts) else f"the logs of {names}"
                yield self._gap(f"{logs} begin at {self._text(last)}: earlier lines are missing")
            elif "journal" not in self._denied:
                yield self._gap(f"no log of {names} was found, in the journal or in a file")

    def _reboots(self) -> Iterator[Gap]:
        for (*_, ended), (began, *_) in pairwise(self._boots):
            if began > self._request.since and ended < (self._request.until or inf):
                yield self._gap(
                    f"the journal has nothing from {self._text(ended)} until the boot at "
                    f"{self._text(began)}"
                )

    def _guessed_levels(self) -> Iterator[Gap]:
        if "syslog" in self._begins and self._request.level < Level.NOTICE:
            journal = self._begins.get("journal")
            lines = "lines" if journal is None else f"lines before {self._text(journal)}"
            yield self._gap(
                f"{lines} are from syslog's files, which record no level, so vmferry guesses it",
                "choose the level notice to see all of them",
            )

    def _gap(self, reason: str, fix: str = "") -> Gap:
        return Gap(self._parser.node, reason, fix)

    def _text(self, at: float | None) -> str:
        return moment_text(at, self._now)
