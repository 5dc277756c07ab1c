"""Are the outages in `since`, `why` and `report` the real ones?

`asked_at` is when the command was started. An outage that began or ended less than `tolerance_s`
before that may be told either way. `noticed_s` is how much too late a beginning may be told if the
guest ended without Pacemaker's doing, which Pacemaker only learns from a monitor or from corosync.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from math import inf

from support.statements.record import Cause, Document, Outage, Record

KINDS = {
    Cause.NODE_LOST: ("lost with its node",),
    Cause.CRASHED: ("ended by itself", "rebooted", "shut down"),
    Cause.STOPPED: ("rebooted", "shut down"),
    Cause.NOT_STARTED: ("failed to start",),
}
"""A guest that has crashed may be stopped before a monitor has missed it."""

_SPAN = r"(?P<span>(?:\d+ (?:d|h|min|s)\b ?)+)"
_DOWN_FOR = re.compile(rf"(?P<vm>\S+) was (?:re)?started on [^:]*: its guest was down for {_SPAN}")
_WENT_DOWN = re.compile(r"(?P<vm>\S+) went down with (?P<node>[\w.-]*\w)")
_UNITS_S = {"d": 86400, "h": 3600, "min": 60, "s": 1}


def judge_since(
    record: Record, since: Document, *, asked_at: float, tolerance_s: float, noticed_s: float = 0
) -> list[str]:
    """Judge `since --json`, which has to cover the whole record."""
    told = [each["outage"] for each in list_entries(since["entries"]) if each["outage"]]
    found = _compare(record, told, record.outages, asked_at, tolerance_s, noticed_s)
    return [f"since: {each}" for each in found]


def judge_why(
    record: Record, why: Document, *, asked_at: float, tolerance_s: float, noticed_s: float = 0
) -> list[str]:
    """Judge `why VM --json` or `why NODE --json`. Of a VM, no outage may be missing that nobody
    wanted. `why` does not claim to list the others."""
    told = [each for each in (why["outage"], *why["other_outages"], *why["casualties"]) if each]
    due = [each for each in record.outages if each.vm == why["subject"] and each.wanted is False]
    found = _compare(record, told, due, asked_at, tolerance_s, noticed_s)
    return [f"why {why['subject']}: {each}" for each in found]


def judge_report(
    record: Record, report: str, *, asked_at: float, tolerance_s: float, noticed_s: float = 0
) -> list[str]:
    """Judge the Markdown of `report -`, which has to cover the record."""
    text, found = report.replace("\\", ""), []
    for match in _WENT_DOWN.finditer(text):
        own = (each for each in record.outages if each.vm == match["vm"])
        is_real = any(each.cause is Cause.NODE_LOST and each.node == match["node"] for each in own)
        if match["vm"] in record.vms and not is_real:
            found.append(f"invents that {match[0]}")
    told = [(match["vm"], _parse_span(match["span"])) for match in _DOWN_FOR.finditer(text)]

    def fits(real: Outage, vm: str, span_s: float) -> bool:
        if real.vm != vm or real.ended is None:
            return False
        rounding_s = 60 if span_s >= 3600 else 1
        error_s = span_s - (real.ended - real.began)
        slack_s = 2 * tolerance_s + rounding_s
        return -slack_s - _allow_delay(real, noticed_s) <= error_s <= slack_s + real.starting_s

    for vm, span_s in told:
        if vm in record.vms and not any(fits(real, vm, span_s) for real in record.outages):
            found.append(f"invents that {vm} was down for {span_s} s")
    for real in record.outages:
        is_over = real.ended is not None and real.ended < asked_at - tolerance_s
        is_reboot = real.wanted is False and real.cause is not Cause.NOT_STARTED
        is_due = is_over and is_reboot and real.began >= record.began
        if is_due and not any(fits(real, *each) for each in told):
            found.append(f"omits {_describe(real, record)}")
    return [f"report: {each}" for each in dict.fromkeys(found)]


def list_entries(entries: Iterable[Document]) -> Iterator[Document]:
    """Yield the entries with all of their effects."""
    for entry in entries:
        yield entry
        yield from list_entries(entry["effects"])


def _compare(
    record: Record,
    told: Sequence[Document],
    due: Sequence[Outage],
    asked_at: float,
    tolerance_s: float,
    noticed_s: float,
) -> Iterator[str]:
    """Yield what is invented or wrong in `told`, and which of `due` it omits."""
    unique = {(each["vm"], each["began"]): each for each in told if each["vm"] in record.vms}
    matched: list[Outage] = []
    for each in unique.values():
        if each["began"] < record.began - tolerance_s:
            continue
        end = inf if each["ended"] is None else each["ended"]
        near = record.find_outages(each["vm"], each["began"] - tolerance_s, end + tolerance_s)
        words = f"{each['vm']} {each['kind']} on {each['node']} {_describe_times(each, record)}"
        if not near:
            yield f"invents an outage: {words}"
            continue
        real = min(near, key=lambda outage: abs(outage.began - each["began"]))
        matched.append(real)
        if wrong := list(_list_errors(each, real, asked_at, tolerance_s, noticed_s)):
            yield f"wrong {' and '.join(wrong)}: {words}, but really {_describe(real, record)}"
    for real in due:
        is_known = real.began + _allow_delay(real, noticed_s) < asked_at - tolerance_s
        if is_known and real.began >= record.began and real not in matched:
            yield f"omits an outage: {_describe(real, record)}"


def _list_errors(
    told: Document, real: Outage, asked_at: float, tolerance_s: float, noticed_s: float
) -> Iterator[str]:
    if real.node is not None and told["node"] != real.node:
        yield "node"
    if told["kind"] not in KINDS[real.cause]:
        yield "cause"
    if real.wanted is not None and told["wanted"] != real.wanted:
        yield "intention"
    earliest = told["began"] - tolerance_s - _allow_delay(real, noticed_s)
    if not earliest <= real.began <= (told["began_by"] or told["began"]) + tolerance_s:
        yield "beginning"
    if told["ended"] is None:
        if real.ended is not None and real.ended < asked_at - tolerance_s:
            yield "end"
    elif real.ended is None or not (
        -tolerance_s <= told["ended"] - real.ended <= tolerance_s + real.starting_s
    ):
        yield "end"


def _allow_delay(real: Outage, noticed_s: float) -> float:
    is_accident = real.cause in (Cause.NODE_LOST, Cause.CRASHED)
    return real.unnoticed_s + (noticed_s if is_accident else 0)


def _parse_span(text: str) -> int:
    return sum(int(number) * _UNITS_S[unit] for number, unit in re.findall(r"(\d+) (\w+)", text))


def _describe(real: Outage, record: Record) -> str:
    times = _describe_times({"began": real.began, "ended": real.ended}, record)
    return f"{real.vm} was down on {real.node} {times} ({real.cause.value})"


def _describe_times(outage: Document, record: Record) -> str:
    """Count the seconds from the beginning of the record."""
    end = "now" if outage["ended"] is None else f"{outage['ended'] - record.began:.1f} s"
    return f"from {outage['began'] - record.began:.1f} s to {end}"
