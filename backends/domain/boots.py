"""Finds in libvirt's logs of a domain with what its guest has booted.

libvirt logs QEMU's command line at each start. That of an incoming migration also has all that was
hot-plugged before, so the guest is followed back from node to node.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from datetime import datetime

from msgspec import Struct

_TIME = r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d+\+0000"
_START = re.compile(rf"^({_TIME}): starting up ", re.MULTILINE)
_END = re.compile(rf"^({_TIME}): shutting down(?:, reason=(\w+))?", re.MULTILINE)


class Process(Struct, frozen=True):
    """One QEMU process of a domain. Times are in epoch seconds."""

    started_at: float
    arguments: str
    ended_at: float | None = None
    has_migrated: bool = False

    @property
    def is_incoming(self) -> bool:
        return "\n-incoming " in self.arguments

    def was_source_of(self, other: Process) -> bool:
        return self.has_migrated and self.started_at < other.started_at <= (self.ended_at or 0)


def parse_log(log: str) -> list[Process]:
    """Return the processes in a domain's log, the oldest first; none if a time is damaged."""
    parts = _START.split(log)[1:]
    try:
        return [_read_process(*each) for each in zip(parts[::2], parts[1::2], strict=True)]
    except ValueError:
        return []


def _read_process(start: str, lines: str) -> Process:
    started_at = datetime.fromisoformat(start).timestamp()
    if (end := _END.search(lines)) is None:
        return Process(started_at, lines)
    ended_at = datetime.fromisoformat(end[1]).timestamp()
    return Process(started_at, lines, ended_at, has_migrated=end[2] == "migrated")


def trace_back(logs: Mapping[str, Sequence[Process]], home: str) -> Process | None:
    """Return the earliest known process of the guest that runs on `home`. `logs`: by node.

    It is an incoming one if the log of the boot is gone, or if its node did not answer.
    """
    if not logs.get(home) or logs[home][-1].ended_at is not None:
        return None
    process, known = logs[home][-1], [each for log in logs.values() for each in log]
    while process.is_incoming:
        sources = [each for each in known if each.was_source_of(process)]
        if len(sources) != 1:
            break
        process = sources[0]
    return process
