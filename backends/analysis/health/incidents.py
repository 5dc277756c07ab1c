"""What went wrong, one entry for each fault, with everything that followed from it. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import filterfalse, pairwise

from msgspec import Struct

from backends.analysis.health.events import Event
from backends.model.event_kind import EventKind
from backends.model.replace import replace
from backends.model.timeline import Severity

_REBOOTS = (EventKind.RESTARTED, EventKind.RESET)
_KINDS_BY_IMPORTANCE = (
    *_REBOOTS,
    EventKind.ACT_FAILED,
    EventKind.FAILURE,
    EventKind.MIGRATION_FAILED,
)
"""Kinds of events of a VM, the one that says most first."""
_MOST_NAMES = 3
_REMEMBERED = 200
_TOGETHER_S = 60.0
ONE_FAULT_S = 900.0
"""Events of one VM or node with no more seconds between them belong to one fault."""


class Incident(Struct, frozen=True):
    """The events of one fault, the oldest first. It is over: its text is in the past tense."""

    subject: str
    """The VM, the node, or what else it is about."""
    events: tuple[Event, ...]

    @property
    def at(self) -> float:
        return self.events[0].at

    @property
    def key(self) -> tuple[str, float]:
        """The same for an incident that has grown."""
        return self.subject, self.at

    def goes_on(self, subject: str, at: float) -> bool:
        """Return whether an event of this subject at this time belongs to the same fault."""
        return subject == self.subject and abs(at - self.events[-1].at) <= ONE_FAULT_S

    @property
    def vm(self) -> str | None:
        return self.subject if self.events[0].vm == self.subject else None

    @property
    def node(self) -> str | None:
        return None if self.vm is not None else self.events[0].node

    @property
    def restarts(self) -> dict[str, float]:
        """Return the VMs whose guests it restarted, and when, epoch seconds."""
        return {e.vm: e.at for e in self.events if e.kind in _REBOOTS and e.vm is not None}

    @property
    def restarted(self) -> tuple[str, ...]:
        """Return the VMs whose guests it restarted."""
        return tuple(self.restarts)

    @property
    def text(self) -> str:
        """Return the whole fault in a sentence."""
        if self.vm is None and self.node is not None:
            return self._of_node(self.node)
        kinds = [event.kind for event in self.events]
        main_kind = next((kind for kind in _KINDS_BY_IMPORTANCE if kind in kinds), kinds[-1])
        texts = [event.text for event in self.events if event.kind == main_kind]
        if main_kind in _REBOOTS and texts[0] != texts[-1]:  # The incident has the first's time.
            return f"{texts[0]}. Later, {texts[-1]}"
        return texts[-1]

    def _of_node(self, node: str) -> str:
        lost = any(event.kind is EventKind.NODE and _is_bad(event) for event in self.events)
        fencings = [event for event in self.events if event.kind is EventKind.FENCING]
        if not lost and not fencings:
            return self.events[-1].text
        fenced = bool(fencings) and not _is_bad(fencings[-1])
        what = " and ".join([*(["lost"] if lost else []), *(["fenced"] if fenced else [])])
        parts = [f"{node} was {what}" if what else fencings[-1].text]
        if vms := self.restarted:
            names = ", ".join(vms[:_MOST_NAMES]) + (", …" if len(vms) > _MOST_NAMES else "")
            parts.append(f"{len(vms)} guest{'s' * (len(vms) > 1)} REBOOTED: {names}")
        return "; ".join(parts)


def _is_bad(event: Event) -> bool:
    return event.severity is Severity.BAD


def is_alarm(event: Event) -> bool:
    """Return whether an event is to be seen by the operator. A fencing is, even if it went well."""
    return _is_bad(event) or event.kind is EventKind.FENCING


class IncidentWatch:
    """Finds the event with which each incident begins, so that each is reported once."""

    def __init__(self) -> None:
        self._known: tuple[Incident, ...] = ()

    def new(
        self, events: Iterable[Event], is_planned: Callable[[Event], bool] = lambda _: False
    ) -> tuple[Event, ...]:
        """Return the first events of the incidents that begin with these. What is planned is
        none."""
        found: list[Event] = []
        for event in filterfalse(is_planned, filter(is_alarm, events)):
            grown = with_event(self._known, event)
            if len(grown) > len(self._known):
                found.append(event)
            self._known = grown[-_REMEMBERED:]
        return tuple(found)


def with_event(known: Iterable[Incident], event: Event) -> tuple[Incident, ...]:
    """Return the incidents with this event in that of its subject, or in a new one."""
    subject = event.cause or event.vm or event.node or event.kind
    found = tuple(known)
    same = next((each for each in reversed(found) if each.goes_on(subject, event.at)), None)
    if same is None:
        return (*found, Incident(subject, (event,)))
    grown = replace(same, events=(*same.events, event))
    return tuple(grown if each is same else each for each in found)


def next_incident(events: Iterable[Event], shown: float, towards: int) -> Event | None:
    """Return the first bad event of the nearest incident before (−1) or after (1) the moment
    `shown`. Bad events that follow each other closely are one incident, whatever they are about."""
    bad = sorted(filter(_is_bad, events), key=lambda event: event.at)
    firsts = bad[:1] + [now for last, now in pairwise(bad) if now.at - last.at > _TOGETHER_S]
    beyond = [event for event in firsts if (event.at - shown) * towards > 0]
    return min(beyond, key=lambda event: event.at * towards, default=None)
