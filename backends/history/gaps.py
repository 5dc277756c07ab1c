"""Which of Pacemaker's records are out of reach, so that "nothing happened" is not known."""

from __future__ import annotations

import re
from collections.abc import Iterator

from backends.history.record import ClusterHistory
from backends.model.event_kind import EventKind
from backends.model.report import current_time
from backends.model.text import moment_text
from backends.model.timeline import Entry, Severity


def missing_records(
    record: ClusterHistory, began: float, ended: float | None = None
) -> tuple[Entry, ...]:
    """An entry for each part of the period whose records are missing."""
    return tuple(
        Entry(began, kind, Severity.WARNING, text, node=node)
        for kind, node, text in _missing(record, began, ended)
    )


def _missing(
    record: ClusterHistory, began: float, ended: float | None
) -> Iterator[tuple[EventKind, str | None, str]]:
    for node, why in sorted(record.unreachable.items()):
        decisions = (
            "its decisions as the DC" if node == record.dc else "decisions that it made as DC"
        )
        yield EventKind.DARK, node, f"no records from {node}: {decisions} are missing ({why})"
    for why in record.damaged.values():
        yield EventKind.DAMAGED, None, f"a record was skipped: {why}"
    if not record.files and not record.unreachable:
        yield (
            EventKind.EXPIRED,
            None,
            f"{'Pacemaker' if record.nodes else 'the file'} has no records",
        )
    if record.files and (oldest := record.files[0].at) > began:
        which = "the records that can be read" if record.unreachable else "Pacemaker's records"
        yield (
            EventKind.EXPIRED,
            None,
            f"{which} only go back to {moment_text(oldest, current_time())}",
        )
    for node, at in list_overwritten(record):
        if at > max(began, record.files[0].at):
            first = moment_text(at, current_time())
            yield EventKind.EXPIRED, node, f"{node} has overwritten its records from before {first}"
    if (last := record.uncollected_since) is not None and (ended is None or ended > last):
        text = f"the report has no records after {moment_text(last, current_time())}"
        yield EventKind.UNCOLLECTED, None, text


def begins_with_first_input(record: ClusterHistory) -> bool:
    """Return whether the oldest file is the first of its series, so that none has been deleted."""
    return record.files[0].name.endswith(("-0.bz2", "-1.bz2"))


def list_overwritten(record: ClusterHistory) -> Iterator[tuple[str, float]]:
    """The nodes whose numbering has wrapped (`pe-input-series-max`), and their oldest input. Older
    files of other nodes and series say nothing about the time until then."""
    series: dict[str, list[tuple[float, int]]] = {}
    for file in record.files:
        if number := re.match(r"pe-input-(\d+)", file.name):
            series.setdefault(file.node, []).append((file.at, int(number[1])))
    for node, files in series.items():
        (oldest_at, oldest), (_, newest) = min(files), max(files)
        if oldest > newest:
            yield node, oldest_at


def is_out_of_reach(record: ClusterHistory) -> bool:
    """Whether the records that matter most could not be asked for: the DC's, or all."""
    return record.dc in record.unreachable or bool(record.unreachable and not record.files)


def no_events_text(
    record: ClusterHistory, began: float, subject: str | None = None, ended: float | None = None
) -> str:
    """What to say if the records have no event, or none of this VM or node."""
    to = f" to {subject}" if subject else ""
    if not missing_records(record, began, ended):
        return f"nothing happened{to} {_period_text(began, ended)}"
    if record.dc in record.unreachable:
        return f"it is not known what happened{to}: the records are on {record.dc}"
    return f"it is not known whether anything happened{to}: the available records show no events"


def _period_text(began: float, ended: float | None) -> str:
    now = current_time()
    if ended is None:
        return f"since {moment_text(began, now)}"
    return f"between {moment_text(began, now)} and {moment_text(ended, now)}"
