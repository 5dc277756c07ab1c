"""From when to when each guest was down, from the events of its VM and of its nodes. Pure.

A restart on the same node leaves only the start in the operation history. The stop before it is
known from the input on which the scheduler decided: there the VM still ran on that node.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from backends.history.inputs.guest_ends import Ends, GuestEnd, end_of
from backends.history.inputs.logged_times import Logged, LoggedTime
from backends.history.inputs.transition import TransitionInput
from backends.history.timeline.grouping import FENCED, LOST
from backends.history.timeline.vm_events import DID_NOT_RUN, POWER_CUT, active_on
from backends.model.replace import replace
from backends.model.text import span_text
from backends.model.timeline import Entry, Outage, OutageKind, Severity

_LOSES = frozenset({"node-lost", "node-left", "node-fenced"})
_MOVES = frozenset({"migrated", "migration-open"})
_UP = frozenset({"start", "migrate_from", "monitor"})
_SLACK_S = 1.5
"""Operation histories have whole seconds."""
_STOPPED = "stopped"
_START_FAILED = frozenset({"start-failed", "start-timed-out"})

NOTICED_S = 120.0
"""Corosync's timeouts and the election of a DC rarely take longer."""
_ROUND_S = 1.5
"""In this time the token passes all nodes."""
_SAME_S = 3.0
"""How far a log may differ from the record of the same event."""


def with_outages(
    entries: Sequence[Entry],
    inputs: Sequence[TransitionInput],
    ends: Ends,
    logged: Sequence[LoggedTime],
) -> list[Entry]:
    """The same entries, those that belong to an outage with it. `entries`: sorted by time, without
    effects. `ends`: by VM, when its guest ended, as far as libvirt logged it."""
    told = list(entries)
    vms = dict.fromkeys(each.vm for each in entries if each.vm)
    nodes = [number for number, each in enumerate(entries) if each.kind in _LOSES]
    own: dict[str, list[int]] = {vm: [] for vm in vms}
    for number, each in enumerate(entries):
        if each.vm is not None:
            own[each.vm].append(number)
    for vm, numbers in own.items():
        guest = _Guest(vm, inputs)
        for down in guest.live([(n, entries[n]) for n in sorted({*numbers, *nodes})]):
            end = end_of(down.outage, ends.get(vm, ()), guest.up_since(down.outage))
            outage = exact(down.outage, end, logged, [entries[number] for number in nodes])
            for number in down.numbers:
                restarts = down.restarts == number
                told[number] = _part_of(told[number], outage, end, restarts=restarts)
    return told


def _part_of(entry: Entry, outage: Outage, end: GuestEnd | None, *, restarts: bool) -> Entry:
    """The entry with its outage. A start after an unwanted outage is a reboot: at least a
    warning. `end`: how the guest ended."""
    if entry.vm is None:
        return entry
    if _was_found_dead(entry) and end is not None and end.text is not None:
        entry = replace(entry, text=f"{entry.text}; {end.text}")
    elif entry.kind == _STOPPED and end is not None and end.text and end.at < int(entry.at):
        earlier = f"before that, {end.text}"
        entry = replace(entry, text=f"{entry.text}; {earlier}", reason=earlier)
    if entry.kind != "started" or outage.wanted:
        return replace(entry, outage=outage)
    text, down = entry.text, f"its guest was down for {span_text(outage.printed_s)}"
    reason = None
    if restarts:
        text = text.replace(f"{entry.vm} was started on", f"{entry.vm} was restarted on", 1)
        reason = (
            POWER_CUT if end is not None and end.was_forced and end.at >= outage.noticed else None
        )
    return replace(
        entry,
        severity=Severity.WARNING,
        text=f"{text}: {down}{f'; {reason}' if reason else ''}",
        reason=reason,
        outage=outage,
    )


@dataclass(slots=True)
class _Down:
    """An outage under construction. `numbers`: its entries."""

    outage: Outage
    numbers: list[int]
    restarts: int | None = None


@dataclass(slots=True)
class _Guest:
    """Follows one VM through its events."""

    vm: str
    inputs: Sequence[TransitionInput]

    def live(self, events: Iterable[tuple[int, Entry]]) -> Iterator[_Down]:
        down: _Down | None = None
        place = next(iter(active_on(self.inputs[0], self.vm)), None) if self.inputs else None
        for number, entry in events:
            if entry.vm is None:
                if entry.node == place and down is None:
                    down = self._begin(OutageKind.LOST, place, entry.at)
                continue
            kind = entry.kind
            if kind in _MOVES:
                place = entry.target
            elif kind == _STOPPED or _was_found_dead(entry):
                if down is None:
                    how = OutageKind.STOPPED if kind == _STOPPED else OutageKind.ENDED
                    down = self._begin(how, entry.node, entry.at)
                down.numbers.append(number)
            elif kind == "started":
                before = self._before(entry.at)
                was_on = self._place(before, place) if before is not None else None
                if down is None and before is not None and was_on is not None:
                    down = self._begin(OutageKind.REBOOTED, was_on, before.at)
                    down.restarts = number if was_on == entry.node else None
                if down is not None:
                    down.numbers.append(number)
                    yield self._over(down, entry)
                place, down = entry.target, None
            elif kind in _START_FAILED and down is None:
                before = self._before(entry.at)
                was_on = self._place(before, place) if before is not None else None
                if before is not None and was_on is not None:
                    down = self._begin(OutageKind.STOPPED, was_on, before.at)
                    down.numbers.append(number)
            elif down is not None and (kind == "vm-down" or kind in _START_FAILED):
                down.numbers.append(number)
        if down is not None:
            yield down

    def up_since(self, outage: Outage) -> float | None:
        """Since when Pacemaker had known that the guest runs on that node."""
        before = self._before(outage.began)
        history = before.cib.history.get(self.vm, ()) if before is not None else ()
        own = (each for each in history if each.node == outage.node and each.succeeded)
        ups = (e.at + e.exec_ms / 1000 for e in own if e.at is not None and e.task in _UP)
        return max(ups, default=None)

    def _begin(self, kind: OutageKind, node: str | None, at: float) -> _Down:
        before = self._before(at + _SLACK_S)
        vm = next((each for each in before.cib.vms if each.id == self.vm), None) if before else None
        wanted = vm is not None and (vm.target_role or "").casefold() == _STOPPED
        return _Down(Outage(self.vm, node, kind, at, wanted=wanted), [])

    def _over(self, down: _Down, start: Entry) -> _Down:
        kind = down.outage.kind
        if kind is OutageKind.STOPPED and not down.outage.wanted:
            kind = OutageKind.REBOOTED
        ended = start.at + (start.took_s or 0.0)
        return replace(down, outage=replace(down.outage, kind=kind, ended=ended))

    def _place(self, then: TransitionInput, known: str | None) -> str | None:
        """Where the VM ran in an input. `known`: according to its events; it counts if the VM has
        failed there, and not if its history was deleted."""
        has_history = any(each.node == known for each in then.cib.history.get(self.vm, ()))
        return next(iter(active_on(then, self.vm)), known if has_history else None)

    def _before(self, at: float) -> TransitionInput | None:
        """The last input up to a moment."""
        number = bisect_right(self.inputs, at, key=lambda each: each.at)
        return self.inputs[number - 1] if number else None


def _was_found_dead(entry: Entry) -> bool:
    """Whether a monitor found that the guest had ended, without Pacemaker's doing."""
    return entry.kind == "monitor-failed" and (entry.reason or "").startswith(DID_NOT_RUN)


def exact(
    outage: Outage, end: GuestEnd | None, logged: Sequence[LoggedTime], of_nodes: Sequence[Entry]
) -> Outage:
    """`end`: that of the guest, as libvirt logged it. `of_nodes`: losses and fencings."""
    if outage.ended is not None:
        outage = replace(outage, ended=_nearest(Logged.STARTED, outage.vm, outage.ended, logged))
    if end is not None:
        return replace(outage, began=end.at, recorded=outage.began)
    return _with_node(outage, logged, of_nodes) if outage.kind is OutageKind.LOST else outage


def _with_node(outage: Outage, logged: Sequence[LoggedTime], of_nodes: Sequence[Entry]) -> Outage:
    """A node died when corosync's token last came round. If the node missed the token too, it was
    only cut off, and its guests ran until it was fenced."""
    noticed, fenced = outage.began, _fenced(outage, logged, of_nodes)
    earlier = [e.at for e in of_nodes if e.node == outage.node and e.at < noticed - _SAME_S]
    since = max([noticed - NOTICED_S, *earlier])
    tokens = [e for e in logged if e.what is Logged.LAST_TOKEN and e.at > since]
    heard = [e.at for e in tokens if e.node != outage.node and e.at <= (fenced or noticed)]
    began_by = fenced if _was_missed(outage, of_nodes) else None
    if not heard:
        return replace(outage, began_by=began_by)
    last = max(heard)
    if any(e.node == outage.node and abs(e.at - last) <= _ROUND_S for e in tokens):
        return outage if fenced is None else replace(outage, began=fenced, recorded=noticed)
    return replace(outage, began=last, recorded=noticed, began_by=began_by)


def _was_missed(outage: Outage, of_nodes: Sequence[Entry]) -> bool:
    """Whether the node was lost first, and not fenced as a member of the cluster."""
    return any((e.kind, e.node, e.at) == (LOST, outage.node, outage.began) for e in of_nodes)


def _fenced(
    outage: Outage, logged: Sequence[LoggedTime], of_nodes: Sequence[Entry]
) -> float | None:
    for each in of_nodes:
        during = outage.began <= each.at <= (outage.ended or each.at)
        if during and (each.kind, each.node) == (FENCED, outage.node):
            return _nearest(Logged.FENCED, outage.node, each.at, logged)
    return None


def _nearest(what: Logged, name: str | None, at: float, logged: Sequence[LoggedTime]) -> float:
    """When an event was logged that is recorded for `at`; `at` itself if it was not."""
    own = (e.at for e in logged if e.name == name and e.what is what and abs(e.at - at) <= _SAME_S)
    return min(own, key=lambda each: abs(each - at), default=at)
