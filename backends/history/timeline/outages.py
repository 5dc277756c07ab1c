"""From when to when each guest was down, from the events of its VM and of its nodes. Pure.

A restart on the same node leaves only the start in the operation history. The stop before it is
known from the input on which the scheduler decided: there the VM still ran on that node.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from math import inf

from backends.history.inputs.guest_ends import Ends, GuestEnd, end_of
from backends.history.inputs.logged_times import Logged, LoggedTime
from backends.history.inputs.partitions import GONE, WENT_ON_ALONE
from backends.history.inputs.transition import TransitionInput
from backends.history.timeline.vm_events import POWER_CUT, active_on
from backends.model.cluster import Operation
from backends.model.event_kind import EventKind
from backends.model.replace import replace
from backends.model.text import span_text
from backends.model.timeline import Entry, Outage, OutageKind, Severity

_LOSES = frozenset({EventKind.NODE_LOST, EventKind.NODE_LEFT, EventKind.NODE_FENCED})
"""A node that has left may have been fenced without a record, or may still run its guests."""
_MOVES = frozenset({EventKind.MIGRATED, EventKind.MIGRATION_OPEN})
_UP = frozenset({"start", "migrate_from", "monitor"})
_SLACK_S = 1.5
"""Operation histories have whole seconds."""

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
    """Return the same entries, those that belong to an outage with it. `entries`: sorted by time,
    without effects. `ends`: by VM, when its guest ended, as far as libvirt logged it."""
    told = list(entries)
    vms = dict.fromkeys(each.vm for each in entries if each.vm)
    nodes = [number for number, each in enumerate(entries) if each.kind in _LOSES]
    own: dict[str, list[int]] = {vm: [] for vm in vms}
    for number, each in enumerate(entries):
        if each.vm is not None:
            own[each.vm].append(number)
    for vm, numbers in own.items():
        guest = _Guest(vm, inputs)
        for place, number in enumerate(numbers):
            if _needs_guest(entries[number].kind):
                earlier = [entries[each] for each in numbers[:place]]
                how = guest.describe_end_before(entries[number], earlier, ends.get(vm, ()))
                told[number] = replace(entries[number], guest_end=how)
        for down in guest.find_outages([(n, entries[n]) for n in sorted({*numbers, *nodes})]):
            events = [entries[number] for number in numbers]
            up_since = guest.up_since(down.outage.node, down.outage.began)
            if up_since is None:  # A cleanup has erased the history since the guest came there.
                up_since = _find_arrival(events, down.outage)
            if up_since is None and inputs:  # It came there before the first input.
                up_since = guest.up_since(down.outage.node, inputs[0].at)
            end = end_of(down.outage, ends.get(vm, ()), up_since)
            end = end or _find_end_on_target(events, down.outage, ends.get(vm, ()))
            outage = exact(down.outage, end, logged, [entries[number] for number in nodes])
            for number in down.numbers:
                restarts = down.restarts == number
                told[number] = _attach_outage(told[number], outage, end, restarts=restarts)
    return told


def _find_arrival(own: Sequence[Entry], outage: Outage) -> float | None:
    """Return when the guest was last started on the node of an outage, or migrated there."""
    arrivals = (
        e for e in own if e.kind in (EventKind.STARTED, *_MOVES) and e.target == outage.node
    )
    return max((each.at for each in arrivals if each.at < outage.began), default=None)


def _find_end_on_target(
    own: Sequence[Entry], outage: Outage, ends: Sequence[GuestEnd]
) -> GuestEnd | None:
    """Return the end of a guest that had arrived, although its `migrate_to` failed. Pacemaker then
    stops the VM on both nodes, and only libvirt's log shows where the guest was."""
    if outage.kind not in (OutageKind.STOPPED, OutageKind.REBOOTED):
        return None
    ways = (e for e in own if e.kind in (EventKind.STARTED, *_MOVES) or e.kind.is_failed_migration)
    last = max((e for e in ways if e.at <= outage.began), key=lambda each: each.at, default=None)
    if last is None or not last.kind.is_failed_migration or last.node != outage.node:
        return None
    return end_of(replace(outage, node=last.target), ends)


def _attach_outage(entry: Entry, outage: Outage, end: GuestEnd | None, *, restarts: bool) -> Entry:
    """Return the entry with its outage. A start after an unwanted outage is a reboot: at least a
    warning. `end`: how the guest ended."""
    if entry.vm is None:
        return entry
    if _was_found_dead(entry) and end is not None and end.text is not None:
        entry = replace(entry, guest_end=end.text, is_orderly_end=not end.was_abrupt)
    elif (
        entry.kind is EventKind.STOPPED
        and end is not None
        and end.text
        and end.at < int(outage.noticed)
    ):
        entry = replace(entry, reason=f"before that, {end.text}", guest_end=end.text)
    elif end is not None and end.was_abrupt and end.at <= outage.noticed + _SLACK_S:
        entry = replace(entry, guest_end=end.text)
    if entry.kind is not EventKind.STARTED or outage.wanted:
        return replace(entry, outage=outage)
    what, down = entry.what, f"its guest was down for {span_text(outage.printed_s)}"
    reason = None
    if restarts:
        what = f"{entry.vm} was restarted on {entry.node} in {entry.took_s or 0:.0f} s"
        reason = (
            POWER_CUT if end is not None and end.was_forced and end.at >= outage.noticed else None
        )
    return replace(
        entry,
        severity=Severity.WARNING,
        what=what,
        detail=f"{down}; {reason}" if reason else down,
        reason=reason,
        outage=outage,
    )


@dataclass(slots=True)
class _Down:
    """An outage under construction. `numbers`: its entries."""

    outage: Outage
    numbers: list[int]
    restarts: int | None = None
    """The index of the start that was a restart on the same node."""
    signs: frozenset[EventKind] = frozenset()
    """The kinds of events in which its node has gone."""


@dataclass(slots=True)
class _Guest:
    """Follows one VM through its events."""

    vm: str
    inputs: Sequence[TransitionInput]

    def find_outages(self, events: Iterable[tuple[int, Entry]]) -> Iterator[_Down]:
        """Yield the guest's outages. `events`: those of the VM and the losses of all nodes, sorted
        by time, each with its index in the timeline."""
        down: _Down | None = None
        place = next(iter(active_on(self.inputs[0], self.vm)), None) if self.inputs else None
        for number, entry in events:
            seen = self._find_running(down) if down is not None else None
            if down is not None and seen is not None and seen[0] <= entry.at:
                yield from self._end_unstarted(down, *seen)
                place, down = seen[1], None
            is_loss_of_node = entry.vm is None
            if is_loss_of_node:
                if entry.node == place and down is None:
                    down = self._begin_outage(OutageKind.LOST, place, entry.at)
                if down is not None and entry.node == down.outage.node:
                    down.signs |= {entry.kind}
            elif entry.kind in _MOVES:
                place = entry.target
            elif entry.kind is EventKind.STARTED:
                down = down or self._infer_reboot(number, entry, place)
                if down is not None:
                    down.numbers.append(number)
                    yield self._end_outage(down, entry.at + (entry.took_s or 0.0))
                place, down = entry.target, None
            elif _shows_guest_down(entry):
                if (
                    down
                    and not down.numbers
                    and down.signs == {EventKind.NODE_LEFT}
                    and _was_found_dead(entry)
                ):
                    down = None  # Nothing says that it ended with its node.
                down = down or self._begin_from_event(entry, place)
                if down is not None:
                    down.numbers.append(number)
        if down is not None and (seen := self._find_running(down)):
            yield from self._end_unstarted(down, *seen)
        elif down is not None:
            yield down  # It has not come back.

    def _find_running(self, down: _Down) -> tuple[float, str] | None:
        """Return when and where the guest was first known to run after an outage began; `None` if
        it was started, which is an event of its own."""
        began = down.outage.began
        for each in self.inputs[bisect_right(self.inputs, began, key=lambda each: each.at) :]:
            for node in active_on(each, self.vm):
                if each.nodes.get(node) in GONE:
                    continue
                own = (op for op in each.cib.history[self.vm] if op.node == node and op.rc == 0)
                ups = [(op.at, op.task) for op in own if op.at and op.task in _UP]
                if any(task == "start" and at >= int(began) for at, task in ups):
                    return None
                if later := [at for at, _ in ups if at > began]:
                    return min(later), node
                if _may_have_run_on(down, node):
                    return each.at, node  # The node is back with its old history.
        return None

    def _end_unstarted(self, down: _Down, at: float, node: str) -> Iterator[_Down]:
        """End the outage of a guest that runs without a recorded start, unless there was none."""
        if not _may_have_run_on(down, node):
            yield self._end_outage(down, at)

    def _begin_from_event(self, entry: Entry, place: str | None) -> _Down | None:
        """Begin the outage of which this event is the first sign; `None` if it begins none."""
        if entry.kind is EventKind.STOPPED:
            if self._runs_elsewhere(entry, place):
                return None  # After a failed migration, Pacemaker stops the target too.
            if place is None and self._has_only_failed(entry):
                return self._begin_outage(OutageKind.NOT_STARTED, entry.node, entry.at)
            return self._begin_outage(OutageKind.STOPPED, entry.node, entry.at)
        if _was_found_dead(entry):
            return self._begin_outage(OutageKind.ENDED, entry.node, entry.at)
        if entry.kind.is_failed_start:
            stopped = self._infer_stop(OutageKind.STOPPED, entry, place)
            return stopped or self._begin_outage(OutageKind.NOT_STARTED, entry.node, entry.at)
        return None

    def _runs_elsewhere(self, stop: Entry, place: str | None) -> bool:
        """Return whether the guest ran only on another node than that of a stop."""
        before = self._find_input_before(stop.at)
        return before is not None and stop.node != place and active_on(before, self.vm) == (place,)

    def _has_only_failed(self, stop: Entry) -> bool:
        """Return whether a stop follows nothing but failed starts and probes."""
        history = self._list_operations(stop.node, stop.at)
        for each in history:
            if each.rc == 0 or each.interval_ms or each.task not in ("start", "monitor"):
                return False
        return any(not each.succeeded and not each.pending for each in history)

    def _infer_reboot(self, number: int, start: Entry, place: str | None) -> _Down | None:
        """Return the outage before a successful start for which no stop is recorded, if any."""
        down = self._infer_stop(OutageKind.REBOOTED, start, place)
        if down is not None and down.outage.node == start.node:
            down.restarts = number
        return down

    def _infer_stop(self, kind: OutageKind, start: Entry, place: str | None) -> _Down | None:
        """Begin an outage at the decision for a start, if the VM still ran then."""
        decision = self._find_input_before(start.at)
        if decision is None:
            return None
        node = self._locate_vm(decision, place)
        if node is None:
            return None
        return self._begin_outage(kind, node, decision.at)

    def describe_end_before(
        self, failure: Entry, earlier: Sequence[Entry], ends: Sequence[GuestEnd]
    ) -> str | None:
        """Say how the guest had ended when an operation failed, unless Pacemaker had ended it.
        `earlier`: the events of the VM before the failure."""
        began = failure.at - (failure.took_s or 0.0) - _SLACK_S
        since = self.up_since(failure.node, failure.at) or began
        if failure.kind.is_failed_arrival:
            since = max(since, began)  # Earlier ends there are those of earlier stays.
        for each in earlier:
            if (
                each.kind in (EventKind.STARTED, EventKind.MIGRATED, EventKind.STOPPED)
                or each.kind.is_failed_stop
            ):
                since = max(since, each.at + (each.took_s or 0.0) + _SLACK_S)
        orderly_until = began if failure.kind.is_failed_stop else failure.at
        for end in reversed(ends):
            until = failure.at + _SLACK_S if end.was_abrupt else orderly_until
            if end.node == failure.node and since < end.at <= until:
                return end.text
        return None

    def _list_operations(self, node: str | None, at: float) -> list[Operation]:
        """Return the VM's history on a node, as it was last recorded before a moment."""
        before = self._find_input_before(at)
        history = before.cib.history.get(self.vm, ()) if before is not None else ()
        return [each for each in history if each.node == node]

    def up_since(self, node: str | None, at: float) -> float | None:
        """Return since when Pacemaker had known, at a moment, that the guest runs on that node."""
        own = (each for each in self._list_operations(node, at) if each.succeeded)
        ups = (e.at + e.exec_ms / 1000 for e in own if e.at is not None and e.task in _UP)
        return max(ups, default=None)

    def _begin_outage(self, kind: OutageKind, node: str | None, at: float) -> _Down:
        """Begin an outage. It is wanted if the VM's target role was Stopped at that time. A quick
        restart has changed that role again within the precision of `at`."""
        slack_s = 0.0 if kind is OutageKind.ENDED else _SLACK_S
        first, last = (
            bisect_right(self.inputs, moment, key=lambda each: each.at)
            for moment in (at, at + slack_s)
        )
        inputs = self.inputs[max(0, first - 1) : last]
        roles = (vm.target_role for each in inputs for vm in each.cib.vms if vm.id == self.vm)
        wanted = any((role or "").casefold() == "stopped" for role in roles)
        return _Down(Outage(self.vm, node, kind, at, wanted=wanted), [])

    def _end_outage(self, down: _Down, ended: float) -> _Down:
        """End an outage. A stop that nobody wanted then counts as a reboot."""
        kind = down.outage.kind
        if kind is OutageKind.STOPPED and not down.outage.wanted:
            kind = OutageKind.REBOOTED
        return replace(down, outage=replace(down.outage, kind=kind, ended=ended))

    def _locate_vm(self, then: TransitionInput, known: str | None) -> str | None:
        """Return where the VM ran in an input. `known`: according to its events; it counts if the
        VM has failed there, and not if its history was deleted."""
        has_history = any(each.node == known for each in then.cib.history.get(self.vm, ()))
        return next(iter(active_on(then, self.vm)), known if has_history else None)

    def _find_input_before(self, at: float) -> TransitionInput | None:
        """Return the last input up to a moment."""
        number = bisect_right(self.inputs, at, key=lambda each: each.at)
        return self.inputs[number - 1] if number else None


def _may_have_run_on(down: _Down, node: str) -> bool:
    """Return whether the guest only seemed to be down, because this node was away, unfenced."""
    is_its_loss = down.outage.kind is OutageKind.LOST and down.outage.node == node
    return is_its_loss and EventKind.NODE_FENCED not in down.signs and not down.numbers


def _shows_guest_down(entry: Entry) -> bool:
    """Return whether the guest does not run after this event of its VM."""
    return (
        entry.kind in (EventKind.STOPPED, EventKind.VM_DOWN)
        or entry.kind.is_failed_start
        or _was_found_dead(entry)
    )


def _needs_guest(kind: EventKind) -> bool:
    """Whether it is a failure that the end of a guest can cause."""
    return kind.is_failed_migration or kind.is_failed_monitor or kind.is_failed_stop


def _was_found_dead(entry: Entry) -> bool:
    """Return whether a monitor found that the guest had ended, without Pacemaker's doing."""
    return entry.kind is EventKind.MONITOR_FAILED and entry.is_not_running


def exact(
    outage: Outage, end: GuestEnd | None, logged: Sequence[LoggedTime], of_nodes: Sequence[Entry]
) -> Outage:
    """Correct the times of an outage from the logs. `end`: that of the guest, as libvirt logged it.
    `of_nodes`: losses and fencings."""
    if outage.ended is not None:
        outage = replace(
            outage, ended=_find_logged_time(Logged.STARTED, outage.vm, outage.ended, logged)
        )
    if end is not None:
        return replace(outage, node=end.node, began=end.at, recorded=outage.began)
    return (
        _date_by_node_loss(outage, logged, of_nodes) if outage.kind is OutageKind.LOST else outage
    )


def _date_by_node_loss(
    outage: Outage, logged: Sequence[LoggedTime], of_nodes: Sequence[Entry]
) -> Outage:
    """Correct the beginning of an outage that a lost node caused. A node died when corosync's token
    last came round. If the node missed the token too, or had only stalled, its guests ran until it
    was fenced."""
    noticed, fenced = outage.began, _find_fencing_time(outage, logged, of_nodes)
    earlier = [e.at for e in of_nodes if e.node == outage.node and e.at < noticed - _SAME_S]
    since = max([noticed - NOTICED_S, *earlier])
    tokens = [e for e in logged if e.what is Logged.LAST_TOKEN and e.at > since]
    heard = [e.at for e in tokens if e.node != outage.node and e.at <= (fenced or noticed)]
    last = max(heard, default=-inf)
    # There is no loss if the node was fenced as a member of the cluster.
    losses = [
        e for e in of_nodes if (e.kind, e.node, e.at) == (EventKind.NODE_LOST, outage.node, noticed)
    ]
    missed_token = any(e.node == outage.node and abs(e.at - last) <= _ROUND_S for e in tokens)
    if missed_token or any(each.stall or each.reason == WENT_ON_ALONE for each in losses):
        return outage if fenced is None else replace(outage, began=fenced, recorded=noticed)
    began_by = fenced if losses else None
    if not heard:
        return replace(outage, began_by=began_by)
    return replace(outage, began=last, recorded=noticed, began_by=began_by)


def _find_fencing_time(
    outage: Outage, logged: Sequence[LoggedTime], of_nodes: Sequence[Entry]
) -> float | None:
    """Return when the guest's node was fenced during the outage, if it was."""
    for each in of_nodes:
        during = outage.began <= each.at <= (outage.ended or each.at)
        if during and (each.kind, each.node) == (EventKind.NODE_FENCED, outage.node):
            return _find_logged_time(Logged.FENCED, outage.node, each.at, logged)
    return None


def _find_logged_time(
    what: Logged, name: str | None, at: float, logged: Sequence[LoggedTime]
) -> float:
    """Return when an event was logged that is recorded for `at`; `at` itself if it was not."""
    own = (e.at for e in logged if e.name == name and e.what is what and abs(e.at - at) <= _SAME_S)
    return min(own, key=lambda each: abs(each - at), default=at)
