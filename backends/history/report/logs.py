"""The logs in a report, with their years and time zones. Pure.

Most logs name neither. The scheduler logs the name of each input that it saves, and the input has
its time in epoch seconds, so the difference is the node's zone at that time.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from functools import cached_property
from io import BytesIO

from backends.history.inputs import fencings
from backends.history.inputs.pe_files import PeFile
from backends.history.report.contents import PRINTED_LOG, ReportContents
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
_SAVED = re.compile("saving inputs in ")
_ANY = re.compile(".")
_PIECE_BYTES = 1 << 20
"""A log is decoded in pieces, since its text can need four times its size."""
_ZONE_STEP_S = 900
_MOST_OFFSET_S = 14 * 3600
_SAVING_S = 5.0
"""The scheduler logs an input within this time."""
_TIED_S = 0.02
"""The reader sets the inputs of one second a millisecond apart."""
_TAIL_BYTES = 4096
_YEAR_S = 365 * 86400
_AFTER_END_S = 2 * 86400
"""Logs go on while the report is collected, and their zone may be ahead of UTC."""

Zones = Sequence[tuple[float, float]]
"""Sorted local times, each with its offset from UTC."""


class ReportLogs:
    """The logs of all nodes. Each file has its own zones, since journalctl uses its caller's."""

    def __init__(self, contents: ReportContents) -> None:
        self._logs = contents.logs
        self._near = contents.ended_at + _AFTER_END_S - _YEAR_S / 2
        self._zones: dict[tuple[str, str], Zones] = {}
        self._saved_at: dict[PeFile, float] = {}
        for node in self._logs:
            files = {file.name: file for file in contents.inputs if file.node == node}
            for path in self._paths(node):
                self._zones[node, path] = sorted(self._read_savings(node, path, dict(files)))

    def _read_savings(
        self, node: str, path: str, files: dict[str, PeFile]
    ) -> Iterator[tuple[float, float]]:
        """Note when each input was saved, and yield the zone at that time."""
        for at, has_zone, text in self._search(node, path, _SAVED):
            file = files.get(text.rstrip().rpartition("/")[2])
            if file is None:
                continue
            offset_s = 0 if has_zone else round((at - file.at) / _ZONE_STEP_S) * _ZONE_STEP_S
            if abs(offset_s) > _MOST_OFFSET_S or abs(at - offset_s - file.at) > _SAVING_S:
                continue  # The numbers have started again, so this was another input.
            del files[file.name]  # An unchanged input is logged again, under the same name.
            self._saved_at.setdefault(file, at - offset_s)
            if not has_zone:
                yield at, offset_s

    @property
    def offset_s(self) -> int | None:
        """How far the nodes' zone was ahead of UTC at the last logged input. Pacemaker's own log
        counts before the others."""
        logs = self._zones.items()
        last = [(_origin(path) == "pacemaker", *zones[-1]) for (_, path), zones in logs if zones]
        return int(max(last)[2]) if last else None

    def find_end(self) -> float:
        """Return the time of the last line of Pacemaker's or the system's logs; 0 if unknown."""
        times = [0.0]
        for (node, path), zones in self._zones.items():
            tail = self._logs[node][path][-_TAIL_BYTES:].decode(errors="replace")
            for line in () if QEMU_LOG.search(path) else tail.split("\n"):
                if parts := split_time(line, self._near):
                    at, has_zone, _ = parts
                    offset_s = zones[-1][1] if zones else self.offset_s or 0
                    times.append(at if has_zone else at - offset_s)
        return max(times)

    def date(self, file: PeFile) -> PeFile:
        """Return the input with the fraction of a second that its date has lost, if logged."""
        at = self._saved_at.get(file, file.at)
        return replace(file, at=at) if file.at % 1 < _TIED_S and at % 1 else file

    def read(self, node: str, request: LogRequest) -> list[str]:
        """Return at least the lines that `logs.script` would print. A log that names no input is
        taken to be in the zone of the others."""
        others = sorted(zone for zones in self._zones.values() for zone in zones)
        pattern = re.compile(next(iter(request.patterns), "."), re.IGNORECASE)
        lines: list[str] = []
        for path in self._paths(node):
            domain = QEMU_LOG.search(path)
            if domain is None or domain[1] in request.domains:
                zones, wanted = self._zones[node, path] or others, _ANY if domain else pattern
                lines += self._print(node, path, wanted, zones, request)
        return lines

    @cached_property
    def fencings(self) -> tuple[Entry, ...]:
        """No zone is guessed here, since a wrong one would invent a second fencing."""
        found, duplicates, wanted = [], Duplicates(), re.compile(fencings.LOGGED)
        for (node, path), zones in self._zones.items():
            parser = LineParser(node, {}, near=self._near)
            for raw in self._print(node, path, wanted, zones, LogRequest(0)):
                place, line = f"{node} {path} {raw.partition(':')[0]}", parser.parse(raw)
                if line is not None and duplicates.is_new(place, line):
                    found.append(line)
        return fencings.parse_logged(found)

    def _paths(self, node: str) -> list[str]:
        """Pacemaker's own log comes first, since it has fractions of a second."""
        return sorted(self._logs[node], key=lambda path: _origin(path) != "pacemaker")

    def _print(
        self, node: str, path: str, wanted: re.Pattern[str], zones: Zones, request: LogRequest
    ) -> Iterator[str]:
        """Yield the lines of the requested time, in the form of `logs.script` and in UTC."""
        if path == PRINTED_LOG:
            yield from self._logs[node][path].decode(errors="replace").split("\n")
            return
        for at, has_zone, text in self._search(node, path, wanted):
            if has_zone or zones:
                utc = at if has_zone else at - _find_offset(zones, at)
                if request.since <= utc <= (request.until or self._near + _YEAR_S):
                    stamp = datetime.fromtimestamp(utc, UTC).isoformat()
                    yield f"{_label(path, text)}{stamp} {text}"

    def _search(
        self, node: str, path: str, wanted: re.Pattern[str]
    ) -> Iterator[tuple[float, bool, str]]:
        """Yield what `split_time` says of each matching line."""
        log = BytesIO(self._logs[node][path])
        while piece := log.read(_PIECE_BYTES) + log.readline():
            text, end = piece.decode(errors="replace") + "\n", 0
            while found := wanted.search(text, end):
                start = text.rfind("\n", 0, found.start()) + 1
                end = text.index("\n", found.start()) + 1
                if parts := split_time(text[start : end - 1], self._near):
                    yield parts


def grep_qemu_logs(logs: Mapping[str, bytes]) -> bytes:
    """Return at least what `guest_ends.ASK` would print."""
    return b"\n".join(
        path.encode(errors="replace") + b":" + line.removesuffix(b"\n")
        for path in sorted(filter(QEMU_LOG.search, logs), reverse=True)
        for line in BytesIO(logs[path])
        if b"shutting down" in line or b"terminating" in line
    )


def _find_offset(zones: Zones, local: float) -> float:
    """Return the offset at the nearest local time."""
    place = bisect_left(zones, (local,))
    return min(zones[max(0, place - 1) : place + 1], key=lambda zone: abs(zone[0] - local))[1]


def _label(path: str, text: str) -> str:
    """Return what `logs.script` puts before this line of a file."""
    if domain := QEMU_LOG.search(path):
        return f"qemu:{domain[1]}\t"
    guess = "syslog" if _OF_SYSLOG.match(text) else "pacemaker"
    return f"{_origin(path) or guess}:"


def _origin(path: str) -> str | None:
    return _ORIGINS.get(path.rpartition("/")[2].partition(".")[0])
