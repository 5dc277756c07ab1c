"""The logs in a report, with their years and time zones. Pure.

Most logs name neither. The scheduler logs the name of each input that it saves, and the input has
its time in epoch seconds, so the difference is the node's zone at that time.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from functools import cached_property

from backends.history.inputs import fencings
from backends.history.inputs.pe_files import PeFile
from backends.logs.duplicates import Duplicates
from backends.logs.parser import LineParser, split_time
from backends.model.logs import LogRequest
from backends.model.replace import replace
from backends.model.timeline import Entry

QEMU_LOG = re.compile(r"libvirt/qemu/([^/]+)\.log[^/]*$")
_ORIGINS = {
    "pacemaker": "pacemaker",
    "corosync": "corosync",
    "libvirtd": "libvirt",
    "virtqemud": "libvirt",
}
"""By the name of a file, up to its first dot. Others are syslog, or copies of Pacemaker's log."""
_OF_SYSLOG = re.compile(r"\S+ \S+: ")
_SAVED = re.compile(r"saving inputs in \S*/(pe-[\w.-]+)")
_ZONE_STEP_S = 900
_MOST_OFFSET_S = 14 * 3600
_SAVING_S = 5.0
"""The scheduler logs an input within this time."""
_TIED_S = 0.02
"""The reader sets the inputs of one second a millisecond apart."""
_YEAR_S = 365 * 86400
_AFTER_END_S = 2 * 86400
"""Logs go on while the report is collected, and their zone may be ahead of UTC."""


class ReportLogs:
    """`logs`: as in `ReportContents`."""

    def __init__(
        self, logs: Mapping[str, Mapping[str, bytes]], files: Iterable[PeFile], ended_at: float
    ) -> None:
        self._logs = logs
        self._near = ended_at + _AFTER_END_S - _YEAR_S / 2
        self._zones: dict[str, list[tuple[float, float]]] = {}
        """By node: local times, each with its offset from UTC."""
        self._saved_at: dict[PeFile, float] = {}
        by_name = {(file.node, file.name): file for file in files}
        for node in logs:
            for _, at, has_zone, text in self._search(node, _SAVED):
                saved = _SAVED.search(text)
                file = by_name.get((node, saved[1] if saved else ""))
                # An unchanged input is logged again later, under the same name.
                if file is not None and file not in self._saved_at:
                    self._note_saving(file, at, has_zone=has_zone)

    def _note_saving(self, file: PeFile, at: float, *, has_zone: bool) -> None:
        offset_s = 0 if has_zone else round((at - file.at) / _ZONE_STEP_S) * _ZONE_STEP_S
        if abs(offset_s) > _MOST_OFFSET_S or abs(at - offset_s - file.at) > _SAVING_S:
            return  # The numbers have started again, so this was another input.
        self._saved_at[file] = at - offset_s
        if not has_zone:
            self._zones.setdefault(file.node, []).append((at, offset_s))

    def date(self, file: PeFile) -> PeFile:
        """Return the input with the fraction of a second that its date has lost, if logged."""
        at = self._saved_at.get(file, file.at)
        return replace(file, at=at) if file.at % 1 < _TIED_S and at % 1 else file

    def read(self, node: str, request: LogRequest) -> list[str]:
        """Return at least the lines that `logs.script` would print. A node that has no inputs is
        taken to be in the zone of the others."""
        zones = self._zones.get(node) or [zone for each in self._zones.values() for zone in each]
        wanted = re.compile(request.patterns[0] if request.patterns else "", re.IGNORECASE)
        until = request.until or float("inf")
        lines = self._date(node, wanted, zones)
        return [line for _, at, line in lines if request.since <= at <= until]

    @cached_property
    def fencings(self) -> tuple[Entry, ...]:
        """No zone is guessed here, since a wrong one would invent a second fencing."""
        found, duplicates = [], Duplicates()
        for node in self._logs:
            parser, zones = LineParser(node, {}, near=self._near), self._zones.get(node, ())
            for path, _, raw in self._date(node, re.compile(fencings.LOGGED), zones):
                line = parser.parse(raw)
                if line is not None and duplicates.is_new(f"{node} {path}", line):
                    found.append(line)
        return fencings.parse_logged(found)

    def _date(
        self, node: str, wanted: re.Pattern[str], zones: Sequence[tuple[float, float]]
    ) -> Iterator[tuple[str, float, str]]:
        """Yield file, time and line, in the form of `logs.script` and in UTC."""
        zones = sorted(zones)
        for path, at, has_zone, text in self._search(node, wanted):
            if not has_zone and not zones:
                continue
            utc = at if has_zone else at - _find_offset(zones, at)
            if abs(utc - self._near) < 50 * _YEAR_S:
                stamp = datetime.fromtimestamp(utc, UTC).isoformat()
                yield path, utc, f"{_label(path, text)}{stamp} {text}"

    def _search(self, node: str, wanted: re.Pattern[str]) -> Iterator[tuple[str, float, bool, str]]:
        """Yield the file of each matching line, and what `split_time` says. Pacemaker's own log
        comes first, since it has fractions of a second."""
        logs = self._logs.get(node, {})
        for path in sorted(logs, key=lambda each: "pacemaker.log" not in each or "journal" in each):
            prefix = "qemu:" if QEMU_LOG.search(path) else ""
            for line in logs[path].decode(errors="replace").split("\n"):
                if wanted.search(prefix + line) and (parts := split_time(line, self._near)):
                    yield path, *parts


def grep_qemu_logs(logs: Mapping[str, bytes]) -> bytes:
    """Return at least what `guest_ends.ASK` would print."""
    return b"\n".join(
        path.encode(errors="replace") + b":" + line
        for path in sorted(filter(QEMU_LOG.search, logs), reverse=True)
        for line in logs[path].split(b"\n")
        if b"shutting down" in line or b"terminating" in line
    )


def _find_offset(zones: Sequence[tuple[float, float]], local: float) -> float:
    """Return the offset at the nearest of these sorted local times."""
    place = bisect_left(zones, (local,))
    return min(zones[max(0, place - 1) : place + 1], key=lambda zone: abs(zone[0] - local))[1]


def _label(path: str, text: str) -> str:
    """Return what `logs.script` puts before this line of a file."""
    if domain := QEMU_LOG.search(path):
        return f"qemu:{domain[1]}\t"
    guess = "syslog" if _OF_SYSLOG.match(text) else "pacemaker"
    return _ORIGINS.get(path.rpartition("/")[2].partition(".")[0], guess) + ":"
