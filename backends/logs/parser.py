"""Parses what `reading_script` prints."""

from __future__ import annotations

import re
from calendar import timegm
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from time import gmtime
from typing import TypeAlias

import msgspec

from backends.model.logs import Gap, Level, LogLine, Source

_LEVELS = {
    "emerg": Level.ERROR,
    "alert": Level.ERROR,
    "crit": Level.ERROR,
    "critical": Level.ERROR,
    "error": Level.ERROR,
    "warning": Level.WARNING,
    "warn": Level.WARNING,
    "notice": Level.NOTICE,
    "info": Level.INFO,
    "debug": Level.DEBUG,
    "trace": Level.DEBUG,
}
_WORDS = "|".join(sorted(_LEVELS, key=len, reverse=True))
_IN_LOCAL_TIME = re.compile(
    rf"(\w{{3}} [ \d]\d \d\d:\d\d):(\d\d(?:\.\d+)?)\s+(.*?)[\s:]({_WORDS}):?\s+(.*)",
    re.IGNORECASE | re.DOTALL,
)
"""Pacemaker, its resource agents, and corosync: time, host and program, level, text."""
_OF_LIBVIRT = re.compile(
    rf"(\d{{4}}-\d\d-\d\d \d\d:\d\d):(\d\d\.\d+)\+0000: \d+: ({_WORDS}) : (.*)", re.DOTALL
)
_OF_QEMU = re.compile(
    r"(\d{4}-\d\d-\d\d[ T]\d\d:\d\d):(\d\d(?:\.\d+)?)(?:\+0000|Z):? (.*)", re.DOTALL
)
_BY_QEMU_ITSELF = re.compile(r"\S*qemu\S*: (warning: |info: |terminating on signal )?")
_IN_BRACKETS = re.compile(r"\[\d+\]:?$")
_NAME = re.compile(r"[\w.-]+")
_HAS_FAILED = re.compile(
    r"Result of (?:\w+ operation for .*: (?:error|timed out)|monitor operation .*: not running)",
    re.IGNORECASE,
)
"""Pacemaker logs the failure of an operation as a notice. Its releases capitalize differently."""
_LEVEL_FIRST = re.compile(rf"^\s*(?:{_WORDS}): ", re.IGNORECASE)
"""In the journal, Pacemaker and its agents begin each message with its level."""
_FAILURE_ATTRIBUTES = ("fail-count-", "last-failure-")
_OPERATION = re.compile(r"_(?:start|stop|monitor|migrate_to|migrate_from|notify|reload)_\d+$")
_MONTHS = {
    month: number
    for number, month in enumerate(
        ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"), 1
    )
}

_ADVICE = {
    Source.PACEMAKER: "haclient or systemd-journal",
    Source.COROSYNC: "systemd-journal",
    Source.LIBVIRT: "systemd-journal",
}
"""Groups whose members may read the log."""


_Value: TypeAlias = str | list[int | str] | None
"""A field of the journal. If it is not UTF-8, it is a list of bytes; if it occurs several times in
an entry, a list of texts."""


class _JournalEntry(msgspec.Struct):
    """One line of `journalctl -o json`."""

    at: str = msgspec.field(name="__REALTIME_TIMESTAMP")
    message: _Value = msgspec.field(name="MESSAGE", default=None)
    priority: _Value = msgspec.field(name="PRIORITY", default=None)
    identifier: _Value = msgspec.field(name="SYSLOG_IDENTIFIER", default=None)
    command: _Value = msgspec.field(name="_COMM", default=None)
    unit: _Value = msgspec.field(name="_SYSTEMD_UNIT", default=None)


_JOURNAL = msgspec.json.Decoder(_JournalEntry)


class LineParser:
    """Parses the lines of one node.

    `ahead_s`: how far its clock is ahead of this machine's. `names`: the VMs by the names under
    which a log may mention them, those of resources and of domains. `near`: a moment within half a
    year of all lines, since some dates have no year; epoch seconds.
    """

    def __init__(
        self, node: str, names: Mapping[str, str], *, near: float, ahead_s: float = 0.0
    ) -> None:
        self._node = node
        self._names = names
        self._odd_names = [name for name in names if not _NAME.fullmatch(name)]
        self._near = near
        self._ahead_s = ahead_s
        self._zone_s = 0

    def parse(self, lines: Iterable[str]) -> Iterator[LogLine | Gap]:
        """Leaves out what has no time, such as the second line of a message."""
        for line in lines:
            origin, _, rest = line.partition(":")
            found: LogLine | Gap | None
            if origin == "journal":
                found = self._journal(rest)
            elif origin == "#":
                found = self._remark(rest)
            elif origin == Source.QEMU:
                found = self._qemu(rest)
            elif origin == Source.LIBVIRT:
                found = self._libvirt(rest)
            elif origin in (Source.PACEMAKER, Source.COROSYNC):
                found = self._in_local_time(Source(origin), rest)
            else:
                found = None
            if found is not None:
                yield found

    def _remark(self, text: str) -> Gap | None:
        match text.split(" ", 2):
            case ["zone", zone] if re.fullmatch(r"[+-]\d{4}", zone):
                minutes = int(zone[1:3]) * 60 + int(zone[3:])
                self._zone_s = 60 * (-minutes if zone[0] == "-" else minutes)
            case ["denied", source, file]:
                groups = _ADVICE.get(Source(source))
                fix = "log in as root, or use --sudo"
                if groups is not None:
                    fix += f", or add your login there to the group {groups}"
                return Gap(self._node, f"your login may not read {file}", fix)
            case ["missing", source]:
                return Gap(
                    self._node,
                    f"no log of {source} was found, neither in the journal nor in a file",
                    "log in as root, or use --sudo, if your login may not read the journal",
                )
        return None

    def _in_local_time(self, source: Source, text: str) -> LogLine | None:
        found = _IN_LOCAL_TIME.match(text)
        if found is None:
            return None
        minute, seconds, head, level, message = found.groups()
        at = _minute_without_year(minute, self._near) - self._zone_s + float(seconds)
        return self._line(at, source, _LEVELS[level.lower()], _program(head, source), message)

    def _libvirt(self, text: str) -> LogLine | None:
        found = _OF_LIBVIRT.match(text)
        if found is None:
            return None
        minute, seconds, level, message = found.groups()
        at = _minute(minute) + float(seconds)
        return self._line(at, Source.LIBVIRT, _LEVELS[level], "libvirtd", message)

    def _qemu(self, text: str) -> LogLine | None:
        domain, _, rest = text.partition("\t")
        found = _OF_QEMU.match(rest)
        if found is None:
            return None
        minute, seconds, message = found.groups()
        at = _minute(minute.replace("T", " ")) + float(seconds) - self._ahead_s
        vms = (self._names.get(domain, domain),)
        level = _level_of_qemu(message)
        return LogLine(at, self._node, Source.QEMU, level, f"qemu({domain})", message, vms)

    def _journal(self, text: str) -> LogLine | None:
        try:
            entry = _JOURNAL.decode(text)
            at, priority = int(entry.at) / 1e6, int(_text(entry.priority) or 6)
        except (msgspec.DecodeError, ValueError):
            return None
        unit = _text(entry.unit)
        source = Source.LIBVIRT if unit.startswith(("libvirt", "virt")) else Source.PACEMAKER
        if unit.startswith("corosync"):
            source = Source.COROSYNC
        program = _text(entry.identifier) or _text(entry.command) or source.value
        level = Level(min(max(priority, Level.ERROR), Level.DEBUG))
        message = _LEVEL_FIRST.sub("", _text(entry.message))
        return self._line(at, source, level, _IN_BRACKETS.sub("", program), message)

    def _line(self, at: float, source: Source, level: Level, program: str, text: str) -> LogLine:
        if source is Source.PACEMAKER and _HAS_FAILED.match(text):
            level = min(level, Level.ERROR)
        vms = self._vms(f"{program} {text}")
        return LogLine(at - self._ahead_s, self._node, source, level, program, text, vms)

    def _vms(self, text: str) -> tuple[str, ...]:
        """The VMs that a text names, also as `web1_start_0` or `web1:`."""
        found: dict[str, None] = {}
        for name in _NAME.findall(text):
            vm = self._names.get(name)
            if vm is None and "_" in name:
                vm = self._names.get(_OPERATION.sub("", name))
            if vm is None and name.startswith(_FAILURE_ATTRIBUTES):
                vm = self._names.get(name.split("-", 2)[2])
            if vm is None and name[-1] in ".-":
                vm = self._names.get(name.rstrip(".-"))
            if vm is not None:
                found[vm] = None
        found |= {self._names[name]: None for name in self._odd_names if name in text}
        return tuple(found)


def _program(head: str, source: Source) -> str:
    """The program in `alpha pacemakerd          [83] (main)`, or in `VirtualDomain(web1)[5]:`."""
    words = [_IN_BRACKETS.sub("", word) for word in head.split()]
    named = [word.rstrip(":") for word in words if word and not word.startswith("(")]
    return named[-1] if named else source.value


def _level_of_qemu(text: str) -> Level:
    """libvirt writes when it starts and stops a QEMU process. QEMU itself writes only what is
    wrong, and that it was told to end."""
    found = _BY_QEMU_ITSELF.match(text)
    if found is None:
        return Level.ERROR if text.endswith("reason=crashed") else Level.NOTICE
    kind = found[1] or ""
    if kind.startswith("warning"):
        return Level.WARNING
    return Level.NOTICE if kind else Level.ERROR


def _text(value: _Value) -> str:
    if not isinstance(value, list):
        return value or ""
    octets = bytes(each & 255 for each in value if isinstance(each, int))
    return octets.decode(errors="replace") or " ".join(map(str, value))


@lru_cache(maxsize=64)
def _minute(text: str) -> float:
    """Epoch seconds of `2026-12-24 13:26`, UTC."""
    return _epoch_s(int(text[:4]), int(text[5:7]), text[8:])


@lru_cache(maxsize=64)
def _minute_without_year(text: str, near: float) -> float:
    """Epoch seconds of `Dec 24 13:26`, as if it were UTC, in the year that is nearest."""
    month, year = _MONTHS.get(text[:3].lower(), 0), gmtime(near).tm_year
    found = (_epoch_s(each, month, text[4:]) for each in (year - 1, year, year + 1))
    return min(found, key=lambda at: abs(at - near))


def _epoch_s(year: int, month: int, rest: str) -> float:
    """`rest`: day and minute, such as `24 13:26`. 0 for a month that does not exist."""
    if not 1 <= month <= 12:
        return 0.0
    return float(timegm((year, month, int(rest[:2]), int(rest[3:5]), int(rest[6:8]), 0)))
