"""Does `watch` report a failure, or run a hook, only if something has failed, and a recovery only
if something has recovered?"""

from __future__ import annotations

from collections.abc import Sequence

from support.statements.record import FAULTS, Document, Kind, Record

_AWAY = (Kind.NODE_DOWN, Kind.PACEMAKER_DOWN, Kind.FENCED)
_SILENT = (Kind.NODE_DOWN, Kind.UNREACHABLE)


def judge_watch(
    record: Record,
    events: Sequence[Document],
    hooks: Sequence[Document] = (),
    *,
    tolerance_s: float,
    noticed_s: float = 30,
) -> list[str]:
    """`events`: the lines of `watch --json`. `hooks`: what its hook got on standard input.
    `noticed_s`: how long after the end of a fault it may still be reported."""
    found = []
    for event in events:
        if event["event"] == "summary" or event["at"] < record.began:
            continue
        start, end = event["at"] - tolerance_s, event["at"] + tolerance_s
        earliest = _find_earliest(record, start - noticed_s, end)
        if _is_failure(event) and not _has_failed(record, event, earliest, end):
            found.append(f"watch: reports a failure that is none: {_quote(event, record)}")
        if event["severity"] == "good" and not _has_recovered(record, event, start, end):
            found.append(f"watch: reports a recovery that is none: {_quote(event, record)}")
    for event in hooks:
        start, end = event["at"] - tolerance_s - noticed_s, event["at"] + tolerance_s
        if not _has_failed(record, event, _find_earliest(record, start, end), end):
            found.append(f"watch: runs a hook though nothing has failed: {_quote(event, record)}")
        elif _is_planned(record, event, start, end):
            found.append(f"watch: runs a hook for what was planned: {_quote(event, record)}")
    return found


def _find_earliest(record: Record, start: float, end: float) -> float:
    """What has happened during a lost connection can only be reported afterwards."""
    gaps = record.find(Kind.UNREACHABLE, start=start, end=end)
    return min([start, *(each.began for each in gaps)])


def _is_failure(event: Document) -> bool:
    return event["severity"] == "bad" or event["event"] in ("fencing", "stale")


def _has_failed(record: Record, event: Document, start: float, end: float) -> bool:
    """Return whether the record has the fault that the event names."""
    vm, node = event["vm"], event["node"]
    if vm is not None and vm not in record.vms:
        return True  # The witness follows only VMs.
    match event["event"]:
        case "migration-failed":
            return record.allows(Kind.MIGRATION_FAILED, start=start, end=end, vm=vm)
        case "failure":
            return record.allows(Kind.FAILED, Kind.MIGRATION_FAILED, start=start, end=end, vm=vm)
        case "restarted" | "reset":
            return bool(record.find_outages(vm, start, end))
        case "node":
            return record.allows(*_AWAY, start=start, end=end, node=node)
        case "fencing":
            return record.allows(Kind.FENCED, start=start, end=end, node=node)
        case "quorum":
            return record.allows(Kind.NO_QUORUM, start=start, end=end)
        case "stale":
            kinds = (*_AWAY, Kind.UNREACHABLE, Kind.LIBVIRT_DOWN)
            return record.allows(*kinds, start=start, end=end, node=node)
    return record.allows(*FAULTS, start=start, end=end, vm=vm)


def _is_planned(record: Record, event: Document, start: float, end: float) -> bool:
    if event["event"] not in ("node", "fencing"):
        return False
    facts = list(record.find(*_AWAY, start=start, end=end, node=event["node"]))
    return bool(facts) and all(fact.planned for fact in facts)


def _has_recovered(record: Record, event: Document, start: float, end: float) -> bool:
    """Return whether the good news was true at some time from `start` to `end`."""
    vm, node = event["vm"], event["node"]
    match event["event"]:
        case "fresh":
            daemon = Kind.LIBVIRT_DOWN if "libvirt" in event["text"] else Kind.PACEMAKER_DOWN
            nodes = record.nodes if node is None else (node,)
            return any(_was_free_of(record, (*_SILENT, daemon), each, start, end) for each in nodes)
        case "node":
            return _was_free_of(record, (Kind.NODE_DOWN, Kind.PACEMAKER_DOWN), node, start, end)
        case "quorum":
            return _was_free_of(record, (Kind.NO_QUORUM,), None, start, end)
    if vm not in record.vms:
        return True
    return record.allows(Kind.RUNS, start=start, end=end, vm=vm, node=node)


def _was_free_of(
    record: Record, kinds: Sequence[Kind], node: str | None, start: float, end: float
) -> bool:
    """Return whether there was a moment from `start` to `end` at which none of these held."""
    free_from = start
    facts = record.find(*kinds, start=start, end=end, node=node)
    for fact in sorted(facts, key=lambda each: each.began):
        if fact.began > free_from:
            return True
        if fact.ended is None:
            return False
        free_from = max(free_from, fact.ended)
    return free_from <= end


def _quote(event: Document, record: Record) -> str:
    return f"{event['code']} {event['text']!r} at {event['at'] - record.began:.1f} s"
