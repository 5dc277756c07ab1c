"""Fills the record for the judges of statements from the simulated world."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from backends.clusters.simulated.node_faults import FENCING_S
from backends.clusters.simulated.state import IN_FLIGHT, Guest, Stage, State
from backends.model.cluster import ConstraintKind
from simulation.witness import get_boot
from support.statements.record import Cause, Fact, Kind, Outage, Record

_SETTINGS = (Kind.STANDBY, Kind.MAINTENANCE, Kind.UNMANAGED, Kind.DISABLED, Kind.BAN, Kind.PREFER)
_VMFERRY = "root"
"""The user as whom every vmferry logs in. Colleagues type as another."""


class _Subject(NamedTuple):
    kind: Kind
    vm: str | None = None
    node: str | None = None


class _Sighting(NamedTuple):
    """A guest at the last look."""

    boot: int | None
    """`None` if it was down. It is down until its start has ended."""
    node: str | None
    stage: Stage | None
    has_pacemaker: bool
    """Whether Pacemaker ran on its node. Otherwise only the end of a fencing is recorded."""


class Chronicle:
    """`look` has to be called after every change of the world."""

    def __init__(self, state: State) -> None:
        self._state = state
        self.record = Record(tuple(state.hosts), tuple(state.all_guests), state.now)
        self.is_planned = False
        """Whether vmferry takes nodes down on purpose."""
        self._open: dict[_Subject, Fact] = {}
        self._down: dict[str, Outage] = {}
        self._seen = {guest.id: self._sight(guest) for guest in state.all_guests.values()}
        self._failures: set[object] = set()
        self._fencings = len(state.fencing)
        self._epoch = state.version.epoch
        self.look()

    def look(self) -> None:
        state = self._state
        holding = dict.fromkeys(self._list_subjects())
        for subject in self._open.keys() - holding.keys():
            self._open.pop(subject).ended = state.now
        for subject in holding:
            if subject not in self._open:
                self._open[subject] = self._add(subject, None)
        self._epoch = state.version.epoch
        for failure in state.failures:
            if failure not in self._failures:
                self._failures.add(failure)
                self._add(_Subject(Kind.FAILED, failure.resource, failure.node), state.now)
        for fencing in state.fencing[: len(state.fencing) - self._fencings]:
            self._add(_Subject(Kind.FENCED, node=fencing.node), state.now)
        self._fencings = len(state.fencing)
        for guest in state.all_guests.values():
            self._follow(guest)

    def list_places(self) -> dict[str, str | None]:
        return {vm: seen.node if seen.boot else None for vm, seen in self._seen.items()}

    def _add(self, subject: _Subject, ended: float | None) -> Fact:
        state = self._state
        is_by_author = subject.kind in _SETTINGS and state.version.epoch == self._epoch + 1
        who = state.author.user if is_by_author else None
        is_planned = who == _VMFERRY if subject.kind in _SETTINGS else self.is_planned
        fact = Fact(subject.kind, state.now, ended, subject.vm, subject.node, who, is_planned)
        self.record.facts.append(fact)
        return fact

    def _list_subjects(self) -> Iterator[_Subject]:
        state = self._state
        conditions = {
            Kind.NO_QUORUM: not state.quorum,
            Kind.MAINTENANCE: state.maintenance,
            Kind.UNREACHABLE: state.pacemaker_stale,
        }
        yield from (_Subject(kind) for kind, holds in conditions.items() if holds)
        for node, host in state.hosts.items():
            conditions = {
                Kind.NODE_DOWN: not host.alive,
                Kind.PACEMAKER_DOWN: not host.online,
                Kind.LIBVIRT_DOWN: host.libvirt_down,
                Kind.FENCED: host.unclean,
                Kind.STANDBY: host.stands_by,
                Kind.MAINTENANCE: host.maintenance,
            }
            yield from (_Subject(kind, node=node) for kind, holds in conditions.items() if holds)
        for vm, guest in state.all_guests.items():
            conditions = {
                Kind.MAINTENANCE: guest.maintenance,
                Kind.UNMANAGED: not guest.managed,
                Kind.DISABLED: _is_disabled(guest),
                Kind.FAILED: guest.needs_recovery or guest.has_died,
            }
            yield from (_Subject(kind, vm) for kind, holds in conditions.items() if holds)
            yield from (_Subject(Kind.RUNS, vm, n) for n in guest.runs_on if state.hosts[n].alive)
            if guest.activity is not None and guest.activity.in_flight:
                yield _Subject(Kind.MIGRATES, vm, guest.activity.target)
        for each in state.constraints:
            kind = Kind.BAN if each.kind is ConstraintKind.BAN else Kind.PREFER
            if each.holds(state.now):
                yield _Subject(kind, each.vm, each.node)

    def _sight(self, guest: Guest) -> _Sighting:
        stage = guest.activity.stage if guest.activity else None
        boot = get_boot(self._state, guest)
        if stage is Stage.START and guest.id in self._down:
            boot = None
        hosts = self._state.hosts
        node = next((node for node in guest.runs_on if hosts[node].alive), None)
        return _Sighting(boot, node, stage, node is not None and hosts[node].online)

    def _follow(self, guest: Guest) -> None:
        state, before, now = self._state, self._seen[guest.id], self._sight(guest)
        has_succeeded = before.stage is Stage.STOP_SOURCE and now.boot and not guest.failed
        if before.stage in IN_FLIGHT and now.stage not in IN_FLIGHT and not has_succeeded:
            self._add(_Subject(Kind.MIGRATION_FAILED, guest.id), state.now)
        down = self._down.get(guest.id)
        if down and down.began == state.now and down.node and not state.hosts[down.node].alive:
            down.cause = Cause.NODE_LOST  # At the same instant, nothing can tell what came first.
        if before.boot is not None and now.boot != before.boot and guest.id in state.guests:
            cause = Cause.STOPPED if before.stage is Stage.STOP else Cause.CRASHED
            if not state.hosts[before.node].alive:
                cause = Cause.NODE_LOST
            outage = Outage(guest.id, before.node, cause, state.now, wanted=_is_disabled(guest))
            if cause is Cause.NODE_LOST and not before.has_pacemaker:
                outage.unnoticed_s = FENCING_S
            self._begin(outage)
            now = self._sight(guest)
        has_tried_start = before.stage is Stage.START and now.stage is not Stage.START
        if has_tried_start and now.boot is None and guest.id not in self._down:
            self._begin(Outage(guest.id, None, Cause.NOT_STARTED, state.now))
        if now.boot is not None and guest.id in self._down:
            self._down.pop(guest.id).ended = state.now
        self._seen[guest.id] = now

    def _begin(self, outage: Outage) -> None:
        self._down[outage.vm] = outage
        self.record.outages.append(outage)


def _is_disabled(guest: Guest) -> bool:
    return (guest.target_role or "").casefold() == "stopped"
