"""Sums up a closed checklist in one line."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from backends.model.checklist import Status
from backends.model.migration import pause_text
from backends.model.text import some_of, span_text
from backends.operations.checklist.tracking import Checklist
from backends.operations.checklist.trips import Trip

_SHORTFALLS = {
    Status.FAILED: "the move of {} went wrong",
    Status.ACTIVE: "{} still moving",
    Status.UNKNOWN: "the state of {} is unknown",
    Status.UNDONE: "{} not moved",
}


def summarize(checklist: Checklist, now: float) -> str:
    """Sum up a finished operation in one line; empty if its checklist has no lines."""
    if not checklist.items:
        return ""
    took = span_text(now - checklist.began_at)
    if checklist.nodes:
        return _summarize_turns(checklist, took)
    return "; ".join((*_describe_done(checklist.vms, took), *_describe_shortfalls(checklist.vms)))


def _describe_done(trips: Sequence[Trip], took: str) -> Iterator[str]:
    """Count the VMs that moved live, and name those that restarted or stopped as confirmed."""
    done = [trip for trip in trips if trip.status is Status.DONE]
    live = [trip for trip in trips if trip.was_live and trip.status in (Status.DONE, Status.FAILED)]
    vms = "VM" if len(trips) == 1 else "VMs"
    yield f"{len(live)} of {len(trips)} {vms} moved live in {took}{_describe_pause(live)}"
    for text in dict.fromkeys(trip.text for trip in done if not trip.was_live):
        names = [trip.name for trip in done if trip.text == text]
        yield f"{some_of(names)} {text}"


def _describe_shortfalls(trips: Sequence[Trip]) -> Iterator[str]:
    """Name the VMs whose moves did not end as planned, grouped by what became of them."""
    later = [trip.name for trip in trips if trip.was_live and trip.status is Status.FAILED]
    if later:
        yield f"{some_of(later)} failed afterwards"
    stayed = [trip.name for trip in trips if trip.has_stayed]
    if stayed:
        yield f"{some_of(stayed)} did not arrive"
    others = [trip for trip in trips if trip.name not in (*later, *stayed)]
    for status, wording in _SHORTFALLS.items():
        if names := [trip.name for trip in others if trip.status is status]:
            yield wording.format(some_of(names))


def _summarize_turns(checklist: Checklist, took: str) -> str:
    """Sum up a node-by-node operation by its duration and number of live migrations."""
    trips = [each for each in checklist.log if isinstance(each, Trip)]
    live = [trip for trip in trips if trip.status is Status.DONE and trip.was_live]
    migrations = "migration" if len(live) == 1 else "migrations"
    return f"this run took {took}, with {len(live)} live {migrations}{_describe_pause(live)}"


def _describe_pause(live: list[Trip]) -> str:
    """Return the clause about the longest migration downtime; empty unless all are known."""
    pauses_ms = [trip.result.pause_ms if trip.result else None for trip in live]
    if not pauses_ms or None in pauses_ms:
        return ""  # The one that is not known may be the longest.
    return f", longest downtime {pause_text(max(each or 0 for each in pauses_ms))}"
