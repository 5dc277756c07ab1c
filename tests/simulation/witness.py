"""Watches the simulated world. It knows nothing of how vmferry works."""

from __future__ import annotations

import random
from collections import deque
from typing import NamedTuple

from backends.clusters.simulated import World, cib, scheduler
from backends.clusters.simulated.state import Guest, Stage, State
from backends.clusters.simulated.world import TICK_S
from backends.model.plan import ActionKind

_FORESEEN_S = 400.0
_REMEMBERED_S = 3.0


class Harm(NamedTuple):
    vm: str
    what: str


STOPPED = "was stopped"
STALE = "ran on stale data"
CONDEMNED = "was to be stopped"
"""The scheduler has ordered it. Whether the guest escapes is a matter of luck."""
_STOPS = {ActionKind.STOP, ActionKind.RESTART, ActionKind.MOVE, ActionKind.RECOVER}


class Witness:
    """`look` has to be called after every change of the world."""

    def __init__(self, state: State) -> None:
        self.state = state
        self.harms: dict[Harm, float] = {}
        self.stale: set[tuple[str, str]] = set()
        """VMs, and the nodes whose replicas of their disks are behind."""
        self.moved: set[str] = set()
        """The VMs that Pacemaker has begun to move."""
        self.failed: set[str] = set()
        """The VMs whose migration has failed."""
        self.has_seen_trouble = False
        """Whether something has failed or stalled, or a VM was in maintenance during its copy."""
        self._lives = {guest.id: _life(state, guest) for guest in state.all_guests.values()}
        self._recent: deque[tuple[float, set[tuple[str, str | None]]]] = deque()
        self._settings: tuple[int, set[str]] = (-1, set())

    def look(self) -> None:
        state = self.state
        self.has_seen_trouble |= not all(host.alive for host in state.hosts.values())
        for guest in state.all_guests.values():
            before, self._lives[guest.id] = self._lives[guest.id], _life(state, guest)
            if before is not None and self._lives[guest.id] != before:
                self.harms.setdefault(Harm(guest.id, STOPPED), state.now)
            if (guest.id, guest.host) in self.stale:
                self.harms.setdefault(Harm(guest.id, STALE), state.now)
            if guest.activity and guest.activity.kind is ActionKind.MIGRATE:
                self.moved.add(guest.id)
            if guest.half_on is not None:
                self.failed.add(guest.id)
            is_guarded = guest.maintenance and guest.activity is not None
            self.has_seen_trouble |= guest.failed or is_guarded
            if len(guest.found_on) > 1:
                self.harms.setdefault(Harm(guest.id, "ran twice"), state.now)
        if state.unsettled:
            for action in scheduler.decide(state, scheduler.present(state)):
                if action.kind in _STOPS and self._lives.get(action.resource) is not None:
                    self.harms.setdefault(Harm(action.resource, CONDEMNED), state.now)
        self._recent.append(
            (state.now, {(g.id, node) for g in state.all_guests.values() for node in g.runs_on})
        )
        while self._recent[0][0] < state.now - _REMEMBERED_S:
            self._recent.popleft()

    def settings(self) -> set[str]:
        """The configuration, an element on each line. Sets are known by what is in them."""
        if self._settings[0] != self.state.version.epoch:
            lines = {
                " ".join((each.tag, *(f"{key}={value}" for key, value in sorted(each.items()))))
                for each in cib.configuration_element(self.state).iter()
                if each.attrib and not (each.tag.endswith(("_attributes", "_set")) and len(each))
            }
            self._settings = self.state.version.epoch, lines
        return self._settings[1]

    def was_just_on(self, vm: str, node: str) -> bool:
        return any((vm, node) in places for _, places in self._recent)

    def foresee(self, released: str | None = None, without: str = "") -> set[Harm]:
        """What will have happened if nobody does anything more, but for the end of the maintenance
        of this VM, and without the constraints among these settings."""
        state = self.state.kept()
        state.random = random.Random(0)
        state.constraints = [each for each in state.constraints if f"id={each.id} " not in without]
        if released is not None:
            state.guests[released].maintenance, state.unsettled = False, True
        future, witness = World(state), Witness(state)
        witness.stale, witness._lives = self.stale, dict(self._lives)
        end = state.now + _FORESEEN_S
        witness.look()
        while is_changing(state) and state.now < end:
            future.advance(TICK_S)
            witness.look()
        return set(witness.harms)


def _life(state: State, guest: Guest) -> int | None:
    """What a boot id would tell: `None` for a guest that does not run."""
    return guest.boots if any(state.hosts[node].alive for node in guest.runs_on) else None


def is_changing(state: State) -> bool:
    return bool(state.busy or state.unsettled or any(h.next_at for h in state.hosts.values()))


def copying(state: State) -> list[Guest]:
    guests = state.guests.values()
    return [each for each in guests if each.activity and each.activity.stage is Stage.MIGRATE_TO]


def doings(state: State) -> set[str]:
    """What is under way. Each change of this is a moment at which somebody waits."""
    found = {f"{each.id} is blocked" for each in state.guests.values() if each.blocked}
    for guest in state.guests.values():
        if (activity := guest.activity) is not None:
            copy = activity.copy if activity.stage is Stage.MIGRATE_TO else None
            is_half = copy is not None and copy.sent_bytes > copy.total_bytes / 4
            found.add(f"{guest.id} {activity.stage}{', well under way' * is_half}")
    for host in state.hosts.values():
        if not host.online or host.pending:
            found.add(f"{host.name} {'joins' if host.pending else 'is away'}")
    return found
