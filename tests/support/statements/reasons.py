"""Is a reason that vmferry gives for a VM's state or place a real one?"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from support.statements.outages import list_entries
from support.statements.record import Document, Kind, Record

_AWAY = (Kind.NODE_DOWN, Kind.PACEMAKER_DOWN, Kind.FENCED)
_FAILED = (Kind.FAILED, Kind.MIGRATION_FAILED)
_NODE = r"(?P<node>[\w.-]*\w)"
_CLAIMS = {
    rf"^\S+ is running on {_NODE}(,|$)": (Kind.RUNS,),
    rf"^\S+ is migrating from \S+ to {_NODE}": (Kind.MIGRATES,),
    r"in maintenance mode": (Kind.MAINTENANCE,),
    r"\b(unmanaged|not managed)": (Kind.UNMANAGED, Kind.MAINTENANCE),
    r"target role (is|to) Stopped": (Kind.DISABLED,),
    rf"^its \S+ failed on {_NODE}": _FAILED,
    r"\bno quorum": (Kind.NO_QUORUM,),
    r"^it is in standby": (Kind.STANDBY,),
    r"^it is (offline|lost|unclean)": _AWAY,
    r"^cli-ban-\S+ bans it from": (Kind.BAN,),
    r"^cli-prefer-\S+ pins it to": (Kind.PREFER,),
}
"""Sentences about the present, and the facts of which one has to hold."""
_ENTRIES = {
    "standby": (Kind.STANDBY,),
    "ban": (Kind.BAN,),
    "prefer": (Kind.PREFER,),
    "maintenance": (Kind.MAINTENANCE,),
    "node-lost": _AWAY,
    "node-left": _AWAY,
    "node-fenced": (Kind.FENCED,),
    "fencing-failed": (Kind.FENCED,),
    "migrated": (Kind.MIGRATES,),
    "migration-aborted": _FAILED,
}
"""The same for the kinds of entries in the history."""


def judge_reasons(
    record: Record, why: Document, *, asked_at: float, tolerance_s: float, noticed_s: float = 30
) -> list[str]:
    """Judge `why VM --json`: its present state, the reasons for each node, and the chain of causes.
    `noticed_s`: how long after its end a fact may be dated in the history."""
    vm, now = why["subject"], why["now"]
    found = list(_judge_entries(record, why["chain"], tolerance_s, noticed_s))
    if now is not None and vm in record.vms:
        start, end = asked_at - tolerance_s, asked_at + tolerance_s
        claims = [(text, None) for text in (now["text"], *now["reasons"])]
        claims += [(text, place["node"]) for place in now["places"] for text in place["reasons"]]
        for text, node in claims:
            if not _may_be_true(record, text, vm, node, start, end):
                found.append(f"{text!r}{f' of {node}' if node else ''} is not true")
    return [f"why {vm}: {each}" for each in found]


def judge_entries(
    record: Record, since: Document, *, tolerance_s: float, noticed_s: float = 30
) -> list[str]:
    """Judge `since --json`: each event has happened, and was done by the user whom it names."""
    found = _judge_entries(record, since["entries"], tolerance_s, noticed_s)
    return [f"since: {each}" for each in found]


def _may_be_true(
    record: Record, text: str, vm: str, node: str | None, start: float, end: float
) -> bool:
    if text == f"{vm} is not running":
        runs = record.find(Kind.RUNS, start=start, end=end, vm=vm)
        return not any(f.began <= start and (f.ended is None or f.ended >= end) for f in runs)
    for pattern, kinds in _CLAIMS.items():
        if match := re.search(pattern, text):
            where = match.groupdict().get("node", node)
            since = record.began if kinds is _FAILED else start  # Pacemaker remembers a failure.
            return record.allows(*kinds, start=since, end=end, vm=vm, node=where)
    return True


def _judge_entries(
    record: Record, entries: Iterable[Document], tolerance_s: float, noticed_s: float
) -> Iterator[str]:
    for entry in list_entries(entries):
        vm, kind = entry["vm"], entry["kind"]
        is_failure = kind.endswith(("-failed", "-timed-out"))
        kinds = _ENTRIES.get(kind, _FAILED if is_failure else ())
        if not kinds or entry["at"] < record.began or vm not in (None, *record.vms):
            continue
        node = entry["target"] if kind == "migrated" else entry["node"]
        if kinds is _FAILED:
            node = None  # Either end of a migration may report its failure.
        start = entry["at"] - tolerance_s - noticed_s
        end = entry["at"] + (entry["took_s"] or 0) + tolerance_s
        if kind == "monitor-failed" and record.find_outages(vm, start, end):
            continue  # The guest was really not running.
        if not record.allows(*kinds, start=start, end=end, vm=vm, node=node):
            yield f"{entry['text']!r} has not happened"
            continue
        users = {fact.who for fact in record.find(*kinds, start=start, end=end, vm=vm, node=node)}
        user = entry["who"].split()[0] if entry["who"] else None
        if user not in (None, "somebody") and users and users.isdisjoint((None, user)):
            yield f"{entry['text']!r} was done by {' or '.join(sorted(users))}, not by {user}"
