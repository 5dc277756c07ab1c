"""Gives a restart that was seen on the board the downtime and the cause of the history. Pure.

The board only sees when Pacemaker reports a stop and a start. The history also knows when the guest
ended. An operator must not get two figures for one outage.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from backends.analysis.health.events import Event
from backends.analysis.health.restarts import RESTARTED
from backends.model.replace import replace
from backends.model.text import span_text
from backends.model.timeline import Entry, outages

_ESTIMATE = re.compile(r"\(down about [^)]*\)")
_FAILED_STOP = ("stop-failed", "stop-timed-out")
SEEN_WITHIN_S = 10.0
"""How far apart the board and the history may date the same restart."""


def is_estimated(event: Event) -> bool:
    return event.kind == RESTARTED and _ESTIMATE.search(event.text) is not None


def as_recorded(event: Event, entries: Sequence[Entry]) -> Event:
    """The event itself if it has no estimate, or if its outage is not recorded."""
    if not is_estimated(event):
        return event
    found = [
        (abs(outage.ended - event.at), outage, entry)
        for entry in entries
        for outage in outages([entry])
        if outage.vm == event.vm and outage.ended is not None
    ]
    if not found:
        return event
    apart_s, outage, first = min(found, key=lambda each: each[0])
    if apart_s > SEEN_WITHIN_S:
        return event
    before, why = _ESTIMATE.split(event.text, maxsplit=1)
    stop = next((e for e in first.all() if e.kind in _FAILED_STOP and e.node == event.cause), None)
    if stop is not None:
        why = f": {event.cause} was fenced after {stop.vm or 'a resource'} failed to stop"
    elif not why and first.outage != outage:
        why = f", after {first.text}{f' (by {first.who})' if first.who else ''}"
    return replace(event, text=f"{before}(down {span_text(outage.printed_s)}){why}")
