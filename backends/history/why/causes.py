"""Which change made the scheduler stop, start or move a VM, according to the scheduler itself.

An event follows a decision. Before it there was an input on which the scheduler decided otherwise.
Between both inputs something differs, and the scheduler is asked what it would have decided on the
earlier input with that one difference. What then leads to the same event has caused it.
"""

from __future__ import annotations

import asyncio
from bisect import bisect_right
from collections.abc import Callable, Iterable, Sequence

from msgspec import Struct

from backends.history.inputs.transition import TransitionInput
from backends.history.record import ClusterHistory
from backends.history.timeline.builder import UngroupedEntry, UngroupedTimeline
from backends.history.timeline.grouping import ENDED
from backends.history.timeline.patch import with_changes
from backends.model.errors import Unknown, VmferryError
from backends.model.event_kind import EventKind
from backends.model.plan import Action, ActionKind
from backends.model.timeline import Entry, Severity

MOST_ASKED = 100
"""Questions about changed inputs for one timeline. Besides, the scheduler runs once on each
recorded input before an event. In a large cluster each run takes about a second."""
_AT_ONCE = 4
_SLACK_S = 1.5
"""Operation histories have whole seconds."""
_FARTHEST = 12
"""How many inputs a decision may be repeated before it is carried out."""

_STOPS = frozenset({ActionKind.STOP, ActionKind.RECOVER, ActionKind.RESTART, ActionKind.MOVE})
_STARTS = frozenset({ActionKind.START, ActionKind.RECOVER, ActionKind.RESTART, ActionKind.MOVE})
_COPIES = frozenset({ActionKind.MIGRATE})
_DECIDED = {
    EventKind.STARTED: _STARTS,
    EventKind.STOPPED: _STOPS,
    EventKind.MIGRATED: _COPIES,
    EventKind.MIGRATION_OPEN: _COPIES,
    EventKind.START_FAILED: _STARTS,
    EventKind.START_TIMED_OUT: _STARTS,
    EventKind.STOP_FAILED: _STOPS | _COPIES,
    EventKind.STOP_TIMED_OUT: _STOPS | _COPIES,
    EventKind.MIGRATE_TO_FAILED: _COPIES,
    EventKind.MIGRATE_TO_TIMED_OUT: _COPIES,
}
"""The decisions that lead to each kind of event."""


class Decisive(Struct, frozen=True):
    """The first input on which the scheduler decided on an event, and the index of the change that
    made it do so; `None` if none of the known changes did. `asked`: whether the scheduler could be
    asked about them."""

    number: int
    cause: int | None
    asked: bool = True


class Decisions:
    """`decisive`: by the index of the event, what was found about it. The scheduler is asked only
    about the events that `is_wanted` accepts."""

    def __init__(
        self, record: ClusterHistory, draft: UngroupedTimeline, is_wanted: Callable[[Entry], bool]
    ) -> None:
        self._record = record
        self._draft = draft
        self._is_wanted = is_wanted
        self._left = MOST_ASKED
        self._at_once = asyncio.Semaphore(_AT_ONCE)
        self._times = [each.at for each in draft.inputs]
        self._asked: dict[tuple[int, tuple[int, int], bool], tuple[Action, ...] | None] = {}
        self._at_time: dict[int, tuple[Action, ...]] = {}
        self.decisive: dict[int, Decisive] = {}

    async def causes(self) -> list[int | None]:
        """The index of the cause of each event. Raises nothing: where the scheduler cannot be
        asked, the order of events counts."""
        by_order = self._draft.causes()
        events = [n for n, each in enumerate(self._draft.noted) if self._is_asked(each.entry)]
        firsts = {self._decision_before(self._draft.noted[n].entry) for n in events}
        await asyncio.gather(*(self._decided(number) for number in sorted(firsts) if number >= 0))
        for event in events:
            found = await self._find(event)
            if found is not None:
                self.decisive[event] = found
        causes = list(by_order)
        for event, found in self.decisive.items():
            if not found.asked or self._lost_an_end(event, by_order[event]):
                continue
            causes[event] = self._joined(event, found, by_order)
        return causes

    def _lost_an_end(self, event: int, cause: int | None) -> bool:
        """Whether a migration failed with its source or target. Then it does not matter why the
        scheduler had decided on it."""
        noted = self._draft.noted
        failed = noted[event].entry.kind.is_failed_migration
        return failed and cause is not None and noted[cause].entry.kind in ENDED

    def _is_asked(self, entry: Entry) -> bool:
        return entry.kind in _DECIDED and self._is_wanted(entry)

    def _joined(self, event: int, found: Decisive, by_order: Sequence[int | None]) -> int | None:
        """The order of events may know a nearer cause that itself follows from the one that was
        found: a VM is started after the fencing that followed the loss of its node."""
        nearest = by_order[event]
        above = nearest
        while above is not None and above != found.cause:
            above = by_order[above]
        if nearest is not None and (above is not None or self._came_with(nearest, found)):
            return nearest
        return found.cause

    def _came_with(self, cause: int, found: Decisive) -> bool:
        """Whether the decision knew of this cause, and no other one was found."""
        return found.cause is None and self._draft.noted[cause].number >= found.number

    def _decision_before(self, entry: Entry) -> int:
        """The index of the last input before the event; −1 if there is none."""
        failed = entry.kind.is_failure
        began = entry.at - (entry.took_s or 0.0) if failed else entry.at
        number = bisect_right(self._times, began + (_SLACK_S if failed else 0.0)) - 1
        last = len(self._times) - 1
        return number - 1 if number == last and self._draft.inputs[last].file is None else number

    async def _find(self, event: int) -> Decisive | None:
        entry = self._draft.noted[event].entry
        number = last = self._decision_before(entry)
        while number >= 0 and not _leads_to(await self._decided(number) or (), entry):
            number -= 1  # the operation may have begun just before this input was written
            if number < 0 or self._times[number] < self._times[last] - _SLACK_S:
                return await self._by_time(last, event) if last >= 0 else None
        if number < 0:
            return None
        for _ in range(_FARTHEST):
            before = await self._decided(number - 1) if number > 0 else None
            if before is None:
                return None
            if not _leads_to(before, entry) or self._was_carried_out(number - 1, entry):
                break
            number -= 1
        return await self._changed_by(number, event)

    def _was_carried_out(self, number: int, event: Entry) -> bool:
        """Whether the VM was started between this decision and the event, which then follows from
        a later one."""
        return any(
            each.vm == event.vm
            and each.kind is EventKind.STARTED
            and self._times[number] <= each.at < event.at
            for each in self._draft.entries
        )

    async def _by_time(self, number: int, event: int) -> Decisive | None:
        """An input that has not changed is not recorded again, though a rule may have made the
        scheduler decide otherwise by then."""
        entry = self._draft.noted[event].entry
        flipped = [
            n
            for n, each in enumerate(self._draft.noted)
            if each.entry.kind is EventKind.TIME
            and each.number == number + 1
            and each.entry.at <= entry.at
        ]
        then = self._draft.inputs[number]
        for cause in (*(n for n in flipped if n in self._at_time), *flipped[-1:]):
            if cause not in self._at_time:
                cib = with_changes(then.text, then.text, (), self._draft.noted[cause].entry.at)
                self._at_time[cause] = await self._decide(then, cib) or ()
            if _leads_to(self._at_time[cause], entry):
                return Decisive(number, cause)
        return None

    async def _changed_by(self, number: int, event: int) -> Decisive:
        """Find the change before this input that suffices for the event, or else one without which
        it would not have happened."""
        first, changes = self._candidates(number, event)
        entry, asked = self._draft.noted[event].entry, bool(changes)
        for reverted in (False, True):
            for cause in changes:
                actions = await self._with(cause, (first - 1, number), reverted=reverted)
                if actions is None:
                    asked = False
                elif _leads_to(actions, entry) is not reverted:
                    return Decisive(number, cause)
        return Decisive(number, None, asked)

    def _candidates(self, number: int, event: int) -> tuple[int, list[int]]:
        """The changes that came with an input, or else with the last input before it that has any;
        and the index of that one. Those of the same VM explain the most and come first, its
        failures before anything else, since they precede what was changed afterwards. Then come
        those of its nodes, then the newest."""
        own = self._draft.noted[event].entry

        def weight(cause: int) -> tuple[bool, bool, bool, int]:
            entry = self._draft.noted[cause].entry
            elsewhere = entry.node not in (own.node, own.target)
            return entry.vm != own.vm, entry.severity is not Severity.BAD, elsewhere, -cause

        for first in range(number, max(0, number - _FARTHEST), -1):
            found = [
                n
                for n, each in enumerate(self._draft.noted)
                if first == each.number and n != event and _can_cause(each, self._times[first])
            ]
            if found:
                return first, sorted(found, key=weight)
        return number, []

    async def _with(
        self, cause: int, span: tuple[int, int], *, reverted: bool
    ) -> tuple[Action, ...] | None:
        """What the scheduler decides on the first of these inputs with one change, or on the last
        one without it."""
        change = self._draft.noted[cause].change
        key = cause, span, reverted
        if change is None:
            return None
        if key not in self._asked:
            before, after = (self._draft.inputs[number] for number in span)
            old, new = (after, before) if reverted else (before, after)
            at = new.at if change.entry.kind is EventKind.TIME else old.at
            cib = with_changes(old.text, new.text, [change], at)
            self._asked[key] = await self._decide(old, cib)
        return self._asked[key]

    async def _decided(self, number: int) -> tuple[Action, ...] | None:
        each = self._draft.inputs[number]
        try:
            async with self._at_once:
                return await self._record.decided(each)
        except VmferryError:
            return None

    async def _decide(self, like: TransitionInput, cib: bytes) -> tuple[Action, ...] | None:
        if self._left <= 0:
            return None
        self._left -= 1
        try:
            async with self._at_once:
                return await self._record.decide(like, cib)
        except Unknown:
            self._left = 0
        except VmferryError:
            pass
        return None


def _can_cause(each: UngroupedEntry, decided_at: float) -> bool:
    if each.entry.kind is EventKind.TIME:
        return each.entry.at == decided_at
    return each.change is not None and bool(each.change.parts or each.change.attribute)


def _leads_to(actions: Iterable[Action], entry: Entry) -> bool:
    """Whether these decisions include the one for an event."""
    kinds = _DECIDED[entry.kind]
    return any(
        action.kind in kinds and _is_there(action, entry)
        for action in actions
        if action.resource == entry.vm and not action.is_blocked
    )


def _is_there(action: Action, entry: Entry) -> bool:
    """Whether the action concerns the node of the event. The result of a recovery does not name the
    target."""
    if entry.target is not None:
        return action.target in (None, entry.target) or action.kind is ActionKind.RECOVER
    if entry.kind.is_failed_start:
        return action.target in (None, entry.node) or action.kind is ActionKind.RECOVER
    return action.source in (None, entry.node)
