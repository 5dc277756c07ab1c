"""Decides who answers for harm to a guest: grants excuses at events, and redeems them at harm."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property, partial

from backends.clusters.simulated import World
from backends.clusters.simulated.state import State
from backends.clusters.simulated.temporary import EXPIRED
from backends.model.replace import replace
from simulation.excuses import GRACE_S, Excuse, Ledger, Limit, Reason
from simulation.foresight import (
    GUARDS_WITHIN_S,
    foresee,
    list_due_migrations,
    without_holds,
    without_temporary_settings,
)
from simulation.witness import (
    AGGRAVATIONS,
    BLIND_S,
    CONDEMNED,
    CUT_OFF,
    FENCED,
    STALE,
    STOPPED,
    Harm,
    Witness,
    find_dependents,
    is_disabled,
    is_held,
    is_migrating,
    list_holds,
)

ABORTS_WITHIN_S = 1.5
"""vmferry asks DRBD about once a second during a copy."""
RELEASES_WITHIN_S = GUARDS_WITHIN_S + BLIND_S


@dataclass
class _Event:
    name: str
    before: Witness
    is_edit: bool
    known_to: set[object] = field(default_factory=set)
    """The processes that have had a command answered since."""


@dataclass
class _Cause:
    """A disturbance, or a command that has begun a migration: both happen without vmferry too."""

    before: Witness
    after: Witness

    @cached_property
    def bare_harms(self) -> set[Harm]:
        """The harm that it adds if there are no temporary settings, and nobody steps in."""
        harms = _list_bare_harms(self.after)
        return harms and harms - _list_bare_harms(self.before)


def _list_bare_harms(present: Witness) -> set[Harm]:
    return set(foresee(without_temporary_settings(present)).harms)


class Referee:
    def __init__(self, witness: Witness, ledger: Ledger, note: Callable[[str], None]) -> None:
        self._witness, self._state, self._ledger, self._note = witness, witness.state, ledger, note
        self.own_migrations: dict[str, str | None] = {}
        """The VMs that a vmferry has caused to migrate, with their targets, until they rest."""
        self.ever_migrated: set[str] = set()
        """All VMs that have been among those."""
        self.troubled_at: dict[str, float] = {}
        """When each VM was last failed, stalled, guarded, down in a hold, or being rescued."""
        self.find_standing_excuse: Callable[[Harm], Reason | Limit | None] = lambda _: None
        """For harm that no single event brings, such as the stops that `--within` accepts."""
        self.is_abandoned: Callable[[], bool] = lambda: False
        """Whether vmferry has left its operation unfinished, and nobody has come back."""
        self.releases = ""
        """The VM whose resource the operation removes."""
        self._causes: list[_Cause] = []
        self._blocked: dict[str, set[str]] = {}
        """The VMs that were blocked at the last look, with their enabled dependents."""
        self.excused: dict[Harm, Excuse] = {}
        self._last_places: dict[tuple[str, int | None], tuple[str, ...]] = {}
        self._down_at: dict[str, float] = {}
        self._planned_on: list[State] = []
        self._failed: set[str] = set()
        self._owed_to_holds: set[Harm] = set()
        """The harm to held guests that the bare command would spare them."""
        self._events: list[_Event] = []
        self._preventable: list[tuple[float, Excuse]] = []
        """The harm that vmferry has to prevent, and by when it has to act."""
        self._releases: list[tuple[float, Excuse]] = []
        """Likewise, the harm that it has to prevent by ending a hold."""

    def look(self) -> list[str]:
        """Return the new harm that has no excuse. Call it after every change of the world."""
        self._ledger.expire()
        harms, guests = self._witness.look(), self._state.all_guests
        self._follow_migrations()
        self._follow_blocks()
        self._down_at |= {
            h.name: self._state.now for h in self._state.hosts.values() if not h.alive
        }
        self._last_places |= {(vm, self._witness.boots[vm]): g.runs_on for vm, g in guests.items()}
        harms.sort(key=lambda each: each.victim in guests and bool(guests[each.victim].after))
        return [str(each) for each in harms if not self._redeem(each)]

    def _redeem(self, harm: Harm) -> bool:
        self._note(str(harm))
        if self._ledger.accept(self.find_standing_excuse(harm), str(harm)):
            return True
        is_aggravation = harm.what in AGGRAVATIONS and harm not in self._owed_to_holds
        if is_aggravation and self._was_accident(harm._replace(what=STOPPED)):
            return True  # Only a consent depends on the kind of stop.
        if (excuse := self._ledger.redeem(harm)) is None:
            if self._has_restarted_in_place(harm):
                return self._ledger.accept(Reason.SAME_REPLICA, str(harm))
            if self.is_abandoned() and self._is_bare_harm(harm):
                self.excused[harm] = Excuse(Reason.BARE_HARM, "the kill", harm, self._state.now)
                return self._ledger.accept(Reason.BARE_HARM, str(harm))
            return self._has_lost_newest_data(harm) and self._ledger.accept(
                Limit.STALE_START, str(harm)
            )
        self.excused[harm] = excuse
        # A plan has to list the followers of a stop that it causes.
        if harm.what in (STOPPED, CONDEMNED) and excuse.reason is not Reason.CONSENT:
            followers = (
                each.id for each in self._state.guests.values() if harm.victim in each.after
            )
            is_away = partial(self._is_away, harm.victim)
            self._excuse_stops(Reason.FOLLOWER, excuse.event, followers, is_away)
        return True

    def _is_bare_harm(self, harm: Harm) -> bool:
        same = {harm}
        if harm.what == STALE and self._was_accident(Harm(harm.victim, STOPPED, harm.boot - 1)):
            same.add(harm._replace(boot=harm.boot - 1))  # It would have arrived there live.
        return any(same & each.bare_harms for each in self._causes)

    def _was_accident(self, harm: Harm) -> bool:
        """Tell whether the harm was done, and had another excuse than a consent."""
        return harm in self.excused and self.excused[harm].reason is not Reason.CONSENT

    def _has_restarted_in_place(self, harm: Harm) -> bool:
        """Tell whether the guest's previous boot ended on this replica, with an excuse."""
        if harm.what != STALE or harm._replace(boot=harm.boot - 1) not in self.excused:
            return False
        return (
            self._last_places[harm.victim, harm.boot - 1]
            == self._last_places[harm.victim, harm.boot]
        )

    def _has_lost_newest_data(self, harm: Harm) -> bool:
        """Tell whether this is a start of a guest that died, with no current replica up when
        Pacemaker ordered it, an instant ago."""
        ordered_at = self._state.now - BLIND_S
        up = {(harm.victim, n) for n in self._state.hosts if self._down_at.get(n, 0) < ordered_at}
        ends = (Harm(harm.victim, what, harm.boot - 1) for what in (STOPPED, CUT_OFF))
        has_died = any(map(self._was_accident, ends))
        return harm.what == STALE and has_died and up <= self._witness.stale

    def _follow_migrations(self) -> None:
        state = self._state
        for vm, guest in state.guests.items():
            is_rescued = guest.maintenance and (
                is_migrating(guest) or self._witness.boots[vm] is None or self.is_troubled(vm)
            )
            if guest.failed or guest.blocked or is_rescued:
                self.troubled_at[vm] = state.now
            if vm in self.own_migrations and not state.unsettled and not is_migrating(guest):
                del self.own_migrations[vm]
        failed = {vm for vm, guest in state.guests.items() if guest.half_on is not None}
        for vm in sorted(failed - self._failed):
            along = self._find_exposed(vm) & self._witness.moved
            event, lasts = f"the failed migration of {vm}", partial(self.is_troubled, vm)
            self._excuse_stops(Limit.TIED_MIGRATION, event, sorted(along), lasts)
        for guest in map(state.guests.get, sorted(failed - self._failed)):
            if guest.needs and guest.host and not state.hosts[guest.host].can_host:
                event, lasts = f"the failure of {guest.id}", partial(self.is_troubled, guest.id)
                self._excuse_stops(Limit.STANDBY, event, [guest.id], lasts)
        self._failed = failed

    def _follow_blocks(self) -> None:
        """Excuse the recovery of a VM whose block expires for the sake of its dependents."""
        state, guests = self._state, self._state.guests
        for vm, dependents in self._blocked.items():
            has_expired = any(EXPIRED in each for each in state.records.get(vm, {}).values())
            if dependents and has_expired and vm in guests and not guests[vm].blocked:
                stopped = sorted({vm, *find_dependents(state, vm)})
                lasts = partial(self._is_away, vm)
                self._excuse_stops(Reason.BLOCK_ENDED, "the end date", stopped, lasts)
        self._blocked = {
            vm: {each for each in find_dependents(state, vm) if not is_disabled(guests[each])}
            for vm, guest in guests.items()
            if guest.blocked
        }

    def _find_exposed(self, vm: str) -> set[str]:
        """Return the VMs that no turn can save if they move along, and this VM's migration fails.
        A constraint that is newer than all plans does not count, since nobody was warned of it."""
        exposed = set()
        for state in self._planned_on:
            comes_first = any(vm in guest.after for guest in state.guests.values())
            if comes_first:
                exposed |= find_dependents(state, vm)
        return exposed

    def is_troubled(self, vm: str) -> bool:
        return self._state.now - self.troubled_at.get(vm, 0) <= BLIND_S

    def _is_away(self, vm: str) -> bool:
        return self._witness.boots[vm] is None or self._state.all_guests[vm].failed

    def _is_delayed(self, victim: str) -> bool:
        """Tell whether Pacemaker cannot act on the VM or the node yet, or is still doing so."""
        if victim in self._state.hosts:
            visitors = (vm for vm, nodes in self._witness.visited.items() if victim in nodes)
            return any(map(self._is_delayed, visitors))
        guest = self._state.all_guests[victim]
        return bool(guest.activity) or is_held(self._state, guest)

    def _excuse_stops(
        self, reason: Reason | Limit, event: str, vms: Iterable[str], lasts: Callable[[], object]
    ) -> None:
        for vm in vms:
            boot, guest = self._witness.boots[vm], self._state.all_guests[vm]
            if boot is None and reason is Reason.FOLLOWER:
                boot = guest.boots + 1  # It may start before the first VM is recovered.
            if boot is not None:
                harm = Harm(vm, STOPPED, boot)
                self._ledger.grant(Excuse(reason, event, harm, self._state.now, lasts))

    # Events

    def begin(self) -> None:
        """Excuse the harm that is due before the operation begins."""
        self._excuse_future(Reason.ALREADY_DUE, "the setup", lambda: ())

    def confirm(self, harms: Iterable[Harm], lasts: Callable[[], object]) -> None:
        """Note a confirmed plan, and excuse each of these harms once."""
        self._planned_on.append(self._state.kept())
        for harm in harms:
            self._ledger.grant(Excuse(Reason.CONSENT, "the plan", harm, self._state.now, lasts))

    @contextmanager
    def causing(self) -> Iterator[None]:
        """Note a disturbance, to compare with the bare command if vmferry is gone later."""
        before = self._witness.copy()
        yield
        self._causes.append(_Cause(before, self._witness.copy()))

    @contextmanager
    def disturbing(
        self, name: str, list_own_faults: Callable[[], Iterable[Harm]] = lambda: ()
    ) -> Iterator[None]:
        """Excuse the harm that this event adds, unless a guard could prevent it."""
        state, before = self._state, self._witness.copy()
        yield
        self._events.append(_Event(name, before, before.state.version.epoch != state.version.epoch))
        for vm, target in list_due_migrations(state):
            if self.own_migrations.get(vm, target) != target:
                del self.own_migrations[vm]
        owed = self._judge_holds(name, before)
        future = self._excuse_future(
            Reason.UNPREVENTABLE, name, lambda: {*self._list_due(before), *list_own_faults()}, owed
        )
        if before.state.quorum and not (state.quorum and future.state.quorum):
            self._excuse_stops(Reason.NO_QUORUM, name, state.guests, lambda: not state.quorum)

    def _judge_holds(self, event: str, before: Witness) -> set[Harm]:
        """Return the harm that an event does to held guests, but not after the bare command. It has
        an excuse only if no vmferry could end the hold in time."""
        now, holds = self._state.now, list_holds(self._state)
        if not holds:
            return set()
        coming = {h: at for h, at in foresee(self._witness).harms.items() if h.victim in holds}
        owed = coming.keys() - _list_bare_harms(self._witness) if coming else set()
        self._owed_to_holds |= owed
        for harm in sorted(owed):
            excuse = Excuse(Limit.LATE_RELEASE, event, harm, coming[harm])
            deadline = now + RELEASES_WITHIN_S
            if self.is_abandoned() or self._must_stay_held(harm.victim, holds):
                self._ledger.grant(excuse)
            else:
                self._ledger.grant(replace(excuse, due_at=deadline - GRACE_S))
                self._releases.append((deadline, excuse))

        # Without its hold, a bystander may be stopped in good order. That is the event's doing.
        bystanders, own = [vm for vm, cause in holds.items() if cause != vm], self.own_migrations
        unheld = foresee(without_holds(self._witness, bystanders), guarded=own).harms
        if delayed := {each for each in unheld if each.victim in bystanders}:
            delayed -= foresee(without_holds(before, bystanders), guarded=own).harms.keys()
        for harm in sorted(delayed - owed):
            lasts = partial(self._is_delayed, harm.victim)
            self._ledger.grant(Excuse(Reason.ONLY_DELAYED, event, harm, unheld[harm], lasts))
        return owed

    def _must_stay_held(self, vm: str, holds: dict[str, str]) -> bool:
        """Tell whether the end of the VM's own hold would reboot its guest as well: it guards a
        migration, its probe has not answered or will not, or its resource is being removed."""
        is_busy = self._state.guests[vm].activity is not None or self.is_troubled(vm)
        is_busy |= any(host.shutting_down for host in self._state.hosts.values())
        return holds[vm] == vm and (is_busy or vm == self.releases)

    @contextmanager
    def executing(
        self, process: object, command: Callable[[World], object], *, is_conditional: bool
    ) -> Iterator[None]:
        """Note the migrations that vmferry's command causes. If it is the first command in the
        second after an event, excuse the harm that it does only because of that event.

        A conditional write succeeds only if vmferry has read all changes of the configuration.
        """
        state = self._state
        self._events = [e for e in self._events if state.now - e.before.state.now <= BLIND_S]
        unseen = [each for each in self._events if process not in each.known_to]
        unseen = [each for each in unseen if not (is_conditional and each.is_edit)]
        before = self._witness.copy()
        due = list_due_migrations(state)
        held = {vm for vm, guest in state.guests.items() if is_held(state, guest)}
        yield
        self._excuse_releases(before)
        begun = list_due_migrations(state) - due
        for vm, target in begun:
            if vm not in held or state.records.get(vm):  # else a hold has only delayed it
                self.own_migrations[vm] = target
                self.ever_migrated.add(vm)
        if begun:
            self._causes.append(_Cause(before, self._witness.copy()))
        for event in self._events:
            event.known_to.add(process)

        def list_other_harm() -> set[Harm]:
            undisturbed = unseen[0].before.copy()
            command(World(undisturbed.state, decided=False))
            return self._list_due(before) | self._list_due(undisturbed)

        if unseen and before.state.version != state.version:
            self._excuse_future(Limit.RACE, unseen[0].name, list_other_harm)

    def _excuse_releases(self, before: Witness) -> None:
        """Excuse the stop of a guest whose hold a command has ended on a node that takes no VM, if
        it cannot migrate, and the bare command would not have spared it either."""
        released = list_holds(before.state).keys() - list_holds(self._state).keys()
        stops = {Harm(vm, STOPPED, before.boots[vm]) for vm in released if before.boots[vm]}
        if stops := {each for each in stops if self._has_lost_its_place(each.victim)}:
            migrating = {vm for vm, _ in list_due_migrations(self._state)}
            stops = {each for each in stops if each.victim not in migrating}
        for harm in sorted(filter(self._is_bare_harm, stops)):
            lasts = partial(self._is_delayed, harm.victim)
            self._excuse_stops(Reason.ONLY_DELAYED, "a release", [harm.victim], lasts)

    def _has_lost_its_place(self, vm: str) -> bool:
        nodes = self._state.all_guests[vm].runs_on
        return not all(self._state.hosts[node].can_host for node in nodes)

    def expect_stop(self, vm: str) -> None:
        """Excuse the stop that a colleague has asked for, even if a hold delays it."""
        lasts = partial(self._is_delayed, vm)
        self._excuse_stops(Reason.UNPREVENTABLE, "a colleague's stop", [vm], lasts)

    def lose_supervisor(self) -> None:
        """Excuse the preventable harm for which vmferry had no time before it was ended, if the
        bare command would have done it too. The next vmferry may come too late for it."""
        for deadline, excuse in self._preventable:
            if self._state.now <= deadline and self._is_bare_harm(excuse.harm):
                self._ledger.grant(replace(excuse, reason=Reason.BARE_HARM))
        self._preventable.clear()
        for deadline, excuse in self._releases:
            if self._state.now <= deadline:
                self._ledger.grant(excuse)
        self._releases.clear()

    def _list_due(self, present: Witness) -> set[Harm]:
        """Return the harm that would come even with guards."""
        harms = set(foresee(present).harms)
        if harms and self.own_migrations:
            harms &= foresee(present, guarded=self.own_migrations).harms.keys()
        return harms

    def _excuse_future(
        self,
        reason: Reason | Limit,
        event: str,
        list_other_harm: Callable[[], Iterable[Harm]],
        owed_to_holds: Collection[Harm] = (),
    ) -> Witness:
        """Excuse the coming harm, except what has another cause or can be prevented."""
        now, future = self._state.now, foresee(self._witness)
        if not future.harms:
            return future
        # An event can postpone harm that an earlier one has excused.
        other = {each for each in list_other_harm() if not self._ledger.expects(each)}
        if self.is_abandoned():  # What is left must not add to the harm.
            other |= future.harms.keys() - _list_bare_harms(self._witness)
        own = self.own_migrations
        guarded = foresee(self._witness, guarded=own) if own else future
        for harm, at in future.harms.items():
            is_immediate = at == now and harm.what in (STOPPED, CUT_OFF, FENCED)
            if harm in owed_to_holds or (harm in other and not is_immediate):
                continue
            stop = harm._replace(what=STOPPED)
            if harm.what == CONDEMNED and stop in future.harms and stop in guarded.harms:
                continue  # the excuse for the stop covers it
            excuse = Excuse(reason, event, harm, at, partial(self._is_delayed, harm.victim))
            if (
                harm.what == STALE
                and harm.victim in own
                and harm.boot == self._witness.boots[harm.victim]
            ):
                self._expect_abort(excuse)
            elif harm in guarded.harms:
                self._ledger.grant(excuse)
            else:
                self._preventable.append((now + GUARDS_WITHIN_S + BLIND_S, excuse))
        return future

    def _expect_abort(self, arrival: Excuse) -> None:
        """Excuse an arrival on a stale replica only if it comes too soon for an abort."""
        deadline = self._state.now + ABORTS_WITHIN_S
        if arrival.due_at <= deadline:
            self._ledger.grant(Excuse(Limit.STALE_ARRIVAL, arrival.event, arrival.harm, deadline))
        else:
            self._preventable.append((deadline + BLIND_S, arrival))
