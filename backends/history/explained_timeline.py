"""What happened in a span, each event under the change that made the scheduler decide on it."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Mapping, Sequence
from math import inf

from msgspec import Struct, field

from backends.history.cluster_history import ClusterHistory
from backends.history.correct_outages_from_logs import NOTICED_S
from backends.history.decisive_changes import Decisions
from backends.history.timeline import ungrouped_timeline
from backends.history.transition_input import TransitionInput
from backends.model.timeline import Entry, outages

_LEADS_TO_OUTAGE_S = 60.0
"""A migration or a stop that fails does so shortly before the outage that it causes."""


class ExplainedTimeline(Struct, frozen=True):
    """`entries`: the timeline, sorted by time. `inputs`: those of the cluster.

    `decided`: by VM and time of an event, the input on which the scheduler first decided on it.
    """

    entries: tuple[Entry, ...] = ()
    inputs: Sequence[TransitionInput] = ()
    decided: Mapping[tuple[str | None, str, float], TransitionInput] = field(default_factory=dict)

    def decision_on(self, event: Entry) -> TransitionInput | None:
        return self.decided.get((event.vm, event.kind, event.at))


async def explain_timeline(
    record: ClusterHistory,
    inputs: Sequence[TransitionInput],
    fencings: Sequence[Entry],
    until: float | None = None,
    *,
    restarted_since: float | None = None,
) -> ExplainedTimeline:
    """The timeline of these inputs, with causes that the scheduler confirms. Raises nothing: where
    it cannot be asked, the order of events counts. `until`: it is not asked about later events.
    `restarted_since`: it is asked only about the outages that have ended since then, and about
    later events."""
    vms = {vm.id: vm for each in inputs for vm in each.cib.vms}
    since = inputs[0].at - NOTICED_S if inputs else time.time()
    ends, logged = await asyncio.gather(
        record.guest_ends(tuple(vms.values())), record.logged_times(since)
    )
    found = ungrouped_timeline(inputs, fencings, ends, logged)
    first = 0.0 if restarted_since is None else _first_event(found.entries, restarted_since)
    decisions = Decisions(record, found, until, first)
    entries = found.grouped(await decisions.causes())
    decided = {
        (entry.vm, entry.kind, entry.at): found.inputs[each.number]
        for number, each in decisions.decisive.items()
        for entry in (found.noted[number].entry,)
    }
    return ExplainedTimeline(entries, found.inputs, decided)


def _first_event(entries: Sequence[Entry], restarted_since: float) -> float:
    """The earliest time of an event that may belong to an outage that has ended since then."""
    ended = (each for each in outages(entries) if (each.ended or 0.0) >= restarted_since)
    return min((min(each.began, each.noticed) for each in ended), default=inf) - _LEADS_TO_OUTAGE_S
