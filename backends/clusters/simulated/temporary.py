"""The sets with a temporary value, which the simulated cluster keeps among `State.records`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from lxml import etree

from backends.clusters.simulated.state import State
from backends.model.record import format_date
from backends.pacemaker.cib import end_dates

OPERATION = "#operation"
"""Names the operation that has the set, if the resource itself does not."""
EXPIRED = "#expired"
"""Marks a set whose end has had its effect."""
HOLDER = "#holder"
"""The id of the set that holds the value, which the set itself only refers to."""


def has_ended(nvset: etree._Element, now: float) -> bool:
    end = end_dates.read_end(nvset)
    return end is not None and end <= format_date(now)


def read_sets(resource: etree._Element, now: float) -> dict[str, dict[str, str]]:
    """Return vmferry's sets of a resource and its operations by id."""
    sets = {}
    for parent in (resource, *resource.iterfind("operations/op")):
        for nvset in parent.iterfind("meta_attributes[@score]"):
            pairs = end_dates.read_pairs(nvset)
            if (held := end_dates.find_held(nvset)) is not None:
                pairs[HOLDER] = next(held.iterancestors()).get("id", "")
            if (end := end_dates.read_end(nvset)) is not None:
                pairs[end_dates.END] = end
            if has_ended(nvset, now):
                pairs[EXPIRED] = ""
            if parent is not resource:
                pairs[OPERATION] = parent.get("name", "")
            sets[nvset.get("id", "")] = pairs
    return sets


def list_values(pairs: Mapping[str, str]) -> dict[str, str]:
    """Return what the CIB has as name-value pairs."""
    return {name: value for name, value in pairs.items() if not name.startswith("#")}


def read_in_force(state: State, resource: str, name: str) -> str | None:
    """Return the value of a meta attribute that stands in a holder, unless that has expired."""
    sets = (each for each in state.records.get(resource, {}).values() if HOLDER in each)
    return next((each[name] for each in sets if name in each and EXPIRED not in each), None)


def drop(state: State, resource: str, name: str) -> None:
    """Remove the set of a value that stands in a holder."""
    if read_in_force(state, resource, name) is not None:
        sets = state.records[resource].items()
        kept = {key: pairs for key, pairs in sets if HOLDER not in pairs or name not in pairs}
        state.records = {**state.records, resource: kept}


def mark_expired(state: State) -> Iterator[tuple[str, Mapping[str, str]]]:
    """Mark and yield the sets whose date has just passed, each with its resource. An expired
    tuning only loses its parameters."""
    for name, sets in [*state.records.items()]:
        guest = state.guests.get(name)
        until = guest.tuning.get(end_dates.END) if guest else None
        if guest and until and until <= format_date(state.now):
            guest.tuning = {end_dates.END: until}
        for set_id, pairs in sets.items():
            end = pairs.get(end_dates.END)
            if end is not None and EXPIRED not in pairs and end <= format_date(state.now):
                marked = {**state.records[name], set_id: {**pairs, EXPIRED: ""}}
                state.records = {**state.records, name: marked}
                yield name, pairs
