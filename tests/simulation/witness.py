"""Watches the simulated world. It knows nothing of how vmferry works."""

from __future__ import annotations

import re
from collections import defaultdict, deque
from collections.abc import Iterable
from typing import NamedTuple

from backends.clusters.simulated import cib, resources, scheduler
from backends.clusters.simulated.state import Guest, Stage, State
from backends.model.plan import ActionKind

BLIND_S = 1.0
"""vmferry cannot know of what has happened this recently."""
_REMEMBERED_S = 3.0

STOPPED = "was stopped"
STALE = "ran on stale data"
TWICE = "ran twice"
CONDEMNED = "was to be stopped"
"""The scheduler has ordered it. Whether the guest escapes is a matter of luck."""
CUT_OFF = "was ended without a shutdown"
LOST_OVERLAY = "lost the writes since its snapshot"
AGGRAVATIONS = (CUT_OFF, LOST_OVERLAY)
"""What can come on top of `STOPPED`. The consent to a stop covers neither."""
NO_STORAGE = "ran without its storage"
FENCED = "was fenced"
"""The only harm to a node."""
STORAGE = "images"
"""The clone that has all disks, if the cluster has it. No constraint tells Pacemaker so."""
_STOPS = {ActionKind.STOP, ActionKind.RESTART, ActionKind.MOVE, ActionKind.RECOVER}


class Harm(NamedTuple):
    victim: str
    """A VM or a node."""
    what: str
    boot: int | None
    """The number of the victim's boot. In an excuse, `None` stands for any one."""

    def __str__(self) -> str:
        return f"{self.victim} {self.what}"


class Witness:
    """`look` has to be called after every change of the world."""

    def __init__(self, state: State, stale: Iterable[tuple[str, str]] = ()) -> None:
        self.state = state
        self.harms: dict[Harm, float] = {}
        """When each harm was last done."""
        self.stale = set(stale)
        """VMs, and the nodes whose replicas of their disks are behind."""
        self.overlays: set[tuple[str, int | None]] = set()
        """VMs, and the boots in which they write to an overlay that their config file lacks."""
        self.visited: defaultdict[str, set[str]] = defaultdict(set)
        """The nodes on which each VM has run, or to which Pacemaker has sent it."""
        self.last_nodes: dict[str, str] = {}
        """Where each guest runs, or ran last."""
        self.moved: set[str] = set()
        """The VMs that Pacemaker has begun to move."""
        self.boots = {guest.id: get_boot(state, guest) for guest in state.all_guests.values()}
        self._fencings = len(state.fencing)
        self._lasting: list[Harm] = []
        self._condemned: list[Harm] = []
        self._recent: deque[tuple[float, set[tuple[str, str | None]]]] = deque()
        self._settings: tuple[int, set[str]] = (-1, set())

    def copy(self) -> Witness:
        """Return a witness of a copy of the world, who reports only further harm."""
        other = Witness(self.state.kept(), self.stale)
        other.boots = dict(self.boots)
        other._lasting, other._condemned = self._lasting, self._condemned
        other.overlays = set(self.overlays)
        other._fencings = self._fencings
        return other

    def look(self) -> list[Harm]:
        """Return the harm that was done since the last look."""
        state, new, lasting, places = self.state, self._list_new_fencings(), [], set()
        for vm, guest in state.all_guests.items():
            before, boot = self.boots[vm], get_boot(state, guest)
            self.boots[vm] = boot
            here = {(vm, node) for node in guest.runs_on}
            places |= here
            if len(here) > 1:
                lasting.append(Harm(vm, TWICE, boot))
            elif before is not None and boot != before:
                new += self._describe_stop(vm, before)
            if boot is not None and here & self.stale:
                lasting.append(Harm(vm, STALE, boot))
            if boot is not None and _has_lost_storage(state, guest):
                lasting.append(Harm(vm, NO_STORAGE, boot))
            self._note_places(guest)
        if state.unsettled:
            self._condemned = [
                Harm(action.resource, CONDEMNED, boot)
                for action in scheduler.decide(state, scheduler.present(state))
                if action.kind in _STOPS and (boot := self.boots.get(action.resource)) is not None
            ]
        lasting += self._condemned
        new += (each for each in lasting if each not in self._lasting)
        self._lasting = lasting
        self.harms.update(dict.fromkeys(new, state.now))
        self._recent.append((state.now, places))
        while self._recent[0][0] < state.now - _REMEMBERED_S:
            self._recent.popleft()
        return new

    def _list_new_fencings(self) -> list[Harm]:
        state = self.state
        new = state.fencing[: len(state.fencing) - self._fencings]  # The newest comes first.
        self._fencings = len(state.fencing)
        return [Harm(each.node, FENCED, state.hosts[each.node].boots) for each in new]

    def _describe_stop(self, vm: str, boot: int) -> list[Harm]:
        harms = [Harm(vm, STOPPED, boot)]
        if self.state.all_guests[vm].clean_boot != boot:
            harms.append(Harm(vm, CUT_OFF, boot))
        if (vm, boot) in self.overlays:
            harms.append(Harm(vm, LOST_OVERLAY, boot))
        return harms

    def _note_places(self, guest: Guest) -> None:
        for node in guest.runs_on:
            self.visited[guest.id].add(node)
            self.last_nodes[guest.id] = node
        if guest.activity is not None and guest.activity.target is not None:
            self.visited[guest.id].add(guest.activity.target)
        if is_migrating(guest):
            self.moved.add(guest.id)

    def list_on_overlay(self) -> list[str]:
        return [vm for vm, boot in self.overlays if self.boots[vm] == boot]

    def settings(self) -> set[str]:
        if self._settings[0] != self.state.version.epoch:
            self._settings = self.state.version.epoch, list_settings(self.state)
        return self._settings[1]

    def was_just_on(self, vm: str, node: str) -> bool:
        is_there = node in self.state.all_guests[vm].runs_on
        return is_there or any((vm, node) in places for _, places in self._recent)


def is_storage_stopped(state: State) -> bool:
    names = STORAGE, resources.instance_of(STORAGE)
    roles = (state.meta.get(name, {}).get("target-role", "") for name in names)
    return "stopped" in map(str.casefold, roles)


def _has_lost_storage(state: State, guest: Guest) -> bool:
    """Tell whether the storage has stopped everywhere, or with Pacemaker on the guest's node."""
    if STORAGE not in state.clones or state.maintenance:
        return False
    return is_storage_stopped(state) or any(state.hosts[node].has_left for node in guest.runs_on)


def list_settings(state: State) -> set[str]:
    """Return the configuration, an element on each line. Sets are known by what is in them."""
    return {
        " ".join((each.tag, *(f"{key}={value}" for key, value in sorted(each.items()))))
        for each in cib.configuration_element(state).iter()
        if each.attrib and not (each.tag.endswith(("_attributes", "_set")) and len(each))
    }


def get_id(setting: str) -> str:
    found = re.search(r" id=(\S+)", setting)
    return found[1] if found else setting


def find_owners(state: State, settings: Iterable[str]) -> set[str]:
    """Return the VMs to which these settings belong."""
    return {word for each in settings for word in get_id(each).split("-")} & {*state.all_guests}


def find_tied(state: State, vms: Iterable[str]) -> set[str]:
    """Return these VMs, and all that orders and colocations connect with them."""
    tied = set(vms)
    bonds = [
        {g.id, *g.after, g.colocated_with, g.apart_from} - {None} for g in state.guests.values()
    ]
    while further := [each for each in bonds if each & tied and each - tied]:
        tied.update(*further)
    return tied


def find_dependents(state: State, vm: str) -> set[str]:
    """Return the VMs that are ordered after this one or must run with it, also indirectly."""
    found = set()
    for guest in state.guests.values():
        if vm in guest.after or vm == guest.colocated_with:
            found |= {guest.id, *find_dependents(state, guest.id)}
    return found


def get_boot(state: State, guest: Guest) -> int | None:
    """Return what a boot id would tell: `None` for a guest that does not run."""
    return guest.boots if any(state.hosts[node].alive for node in guest.runs_on) else None


def is_migrating(guest: Guest) -> bool:
    return guest.activity is not None and guest.activity.kind is ActionKind.MIGRATE


def is_held(state: State, guest: Guest) -> bool:
    return guest.maintenance or guest.blocked or state.maintenance


def list_holds(state: State) -> dict[str, str]:
    """Return the VMs that a vmferry holds, each with the VM for whose sake it does so."""
    holds = {}
    for vm, sets in state.records.items():
        lines = " ".join(value for pairs in sets.values() for value in pairs.values())
        hold = re.search(r"\bmaintenance=TRUE\b.*?\bfor=(\S+)", lines)
        if hold and vm in state.guests and state.guests[vm].maintenance:
            holds[vm] = hold[1]
    return holds


def find_exposed(state: State, queued: Iterable[str]) -> set[str]:
    """Return the VMs that have a record or are `queued`, their nodes and targets, the nodes from
    which a move has banned them, and the storage of those that are held."""
    vms = {vm for vm, sets in state.records.items() if sets}.union(queued) & state.guests.keys()
    exposed = vms | {each.node for each in state.constraints if each.is_move_ban}
    for guest in map(state.guests.get, vms):
        exposed.update(guest.runs_on, guest.needs if guest.maintenance else ())
        if guest.activity is not None and guest.activity.target is not None:
            exposed.add(guest.activity.target)
    return exposed


def is_disabled(guest: Guest) -> bool:
    return guest.target_role in ("Stopped", "stopped")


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
