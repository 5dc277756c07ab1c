"""When nodes fell silent, were fenced, or had started a VM, from the cluster's logs. Pure.

Pacemaker's records have whole seconds, and show a lost node only after corosync's timeouts. The
logs only make times exact: no event and no cause rests on them. The words are those of corosync 3
and of Pacemaker 2.1 and 3.0.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from enum import Enum

from msgspec import Struct

from backends.logs.duplicates import Duplicates
from backends.logs.parser import LineParser
from backends.model.logs import LogRequest, Source

_SILENT = 0.9
"""On a calm ring the token rests for a fifth of its timeout. The node fell silent in that time."""


class Logged(Enum):
    """The values are patterns for Python and for `grep -E`."""

    LAST_TOKEN = "(token timed out .|Token has not been received in )([0-9]+) ?ms"
    STARTED = "Result of start operation for ([^ ]+) on [^ ]+: (ok|OK|0 )"
    FENCED = "Peer ([^ ]+) was terminated"


class LoggedTime(Struct, frozen=True):
    """`node`: the one that logged it. `name`: the VM that was started, or the node that was
    fenced."""

    what: Logged
    at: float
    node: str
    name: str | None = None


def request(since: float) -> LogRequest:
    pattern = "|".join(each.value for each in Logged)
    sources = (Source.PACEMAKER, Source.COROSYNC)
    return LogRequest(since, sources=sources, patterns=(pattern,))


def parse(node: str, lines: Iterable[str], since: float) -> Iterator[LoggedTime]:
    parser, duplicates = LineParser(node, {}, near=since), Duplicates()
    for raw in lines:
        line = parser.parse(raw)
        if line is None or not duplicates.is_new(raw.partition(":")[0], line):
            continue
        for what in Logged:
            if (found := re.search(what.value, line.text)) is None:
                continue
            if what is Logged.LAST_TOKEN:
                yield LoggedTime(what, line.at - _SILENT * float(found[2]) / 1000, node)
            else:
                yield LoggedTime(what, line.at, node, found[1])
