"""From when to when each guest was down, from the events of its VM and of its nodes. Pure.

A restart on the same node leaves only the start in the operation history. The stop before it is
known from the input on which the scheduler decided: there the VM still ran on that node.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from backends.history.inputs.guest_ends import Ends, GuestEnd, end_of
from backends.history.inputs.logged_times import LoggedTime
from backends.history.inputs.transition import TransitionInput
from backends.history.timeline.correct_outages_from_logs import exact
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
