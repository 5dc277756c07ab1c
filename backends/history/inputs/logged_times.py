"""When nodes fell silent, were fenced, or had started a VM, from the cluster's logs. Pure.

Pacemaker's records have whole seconds, and show a lost node only after corosync's timeouts. The
logs make times exact, and tell whether corosync had stalled. No event rests on them. The words are
those of corosync 3 and of Pacemaker 2.1 and 3.0.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from enum import Enum

from msgspec import Struct

from backends.logs.duplicates import Duplicates
from backends.logs.parser import LineParser
from backends.model.logs import LogRequest, Source
from backends.model.text import span_text

_SILENT = 0.9
"""On a calm ring the token rests for a fifth of its timeout. The node fell silent in that time."""
_GIVEN_UP_WITHIN_S = 15.0
"""After a stall, the other nodes may still have to agree on the membership, and elect a DC."""


class Logged(Enum):
    """The values are patterns for Python and for `grep -E`."""

    LAST_TOKEN = "(token timed out .|Token has not been received in )([0-9]+) ?ms"
    STARTED = "Result of start operation for ([^ ]+) on [^ ]+: (ok|OK|0 )"
    FENCED = "Peer ([^ ]+) was terminated"
    STALLED = "(was not scheduled|Process pause detected) [^f]*for ([0-9]+)[.0-9]* ms"


class LoggedTime(Struct, frozen=True):
    """`node`: the one that logged it. `name`: the VM that was started, or the node that was
    fenced. `took_s`: the length of a stall, which is logged at its end."""

    what: Logged
    at: float
    node: str
    name: str | None = None
    took_s: float = 0.0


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
            elif what is Logged.STALLED:
                yield LoggedTime(what, line.at, node, took_s=float(found[2]) / 1000)
            else:
                yield LoggedTime(what, line.at, node, found[1])


def describe_stall(node: str | None, lost_at: float, logged: Iterable[LoggedTime]) -> str | None:
    """Quote the stall of corosync for which a node was given up, if it has logged one."""
    for each in logged:
        is_then = each.at - each.took_s <= lost_at <= each.at + _GIVEN_UP_WITHIN_S
        if each.what is Logged.STALLED and each.node == node and is_then:
            return f"its corosync was not scheduled for {span_text(each.took_s)}"
    return None
