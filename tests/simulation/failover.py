"""Judges what a vmferry that is gone has left, once all its end dates have passed."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from datetime import datetime
from typing import TYPE_CHECKING, NamedTuple

from backends.clusters.simulated import node_faults, operations
from backends.clusters.simulated.state import State
from backends.pacemaker.cib.end_dates import END
from simulation.excuses import Limit, Reason
from simulation.foresight import foresee, without_constraints, without_temporary_settings
from simulation.witness import Witness, find_dependents, find_owners, get_id

if TYPE_CHECKING:
    from simulation.trial import Trial

DOWN = "stays down"
NODE_LOSS = "would stay down after the loss of its node"
CRASH = "would stay down if its guest died"


class Gap(NamedTuple):
    """A failure after which Pacemaker does not run a VM."""

    vm: str
    what: str


def find_next_date(state: State) -> float | None:
    """Return when Pacemaker next ends a setting or a ban of vmferry."""
    sets = (pairs for each in state.records.values() for pairs in each.values())
    ends = [datetime.fromisoformat(pairs[END]).timestamp() for pairs in sets if END in pairs]
    ends += (each.expires_at for each in state.constraints if each.is_move_ban and each.expires_at)
    return min((end for end in ends if end > state.now), default=None)


def list_out_of_sight(state: State) -> set[str]:
    """Return the held VMs that Pacemaker finds nowhere, or has last seen on a node that left."""
    held = (guest for guest in state.guests.values() if guest.maintenance)
    return {each.id for each in held if each.host is None or state.hosts[each.host].has_left}


def check_failover(trial: Trial, left: Collection[str]) -> Iterator[str]:
    """Check that each VM is restarted wherever it would be without the settings that are left."""
    gaps = _list_gaps(trial.witness) if left else set()
    if gaps:
        gaps -= _list_gaps(foresee(_without(trial.witness, left)))
    for gap in sorted(gaps):
        what = f"after the end date, {gap.vm} {gap.what}"
        if not trial.ledger.accept(excuse_gap(trial, gap), what):
            yield what


def _list_gaps(present: Witness) -> set[Gap]:
    """Lose each node, and kill each guest, on copies of the world."""
    guests = present.state.guests
    down = {vm for vm in guests if present.boots[vm] is None}
    gaps = {Gap(vm, what) for vm in down for what in (DOWN, NODE_LOSS, CRASH)}
    places = {vm: guest.runs_on[0] for vm, guest in guests.items() if vm not in down}
    for node in sorted({*places.values()}):
        bereft = present.copy()
        node_faults.kill(bereft.state, node)
        boots = foresee(bereft).boots
        gaps |= {Gap(vm, NODE_LOSS) for vm in places if places[vm] == node and not boots[vm]}
    crashed = present.copy()
    for vm, node in places.items():
        operations.end_domain(crashed.state, crashed.state.guests[vm], node)
    boots = foresee(crashed).boots
    return gaps | {Gap(vm, CRASH) for vm in places if not boots[vm]}


def _without(present: Witness, left: Collection[str]) -> Witness:
    """Return the witness of a copy of the world that lacks what is left, recorded or not. A standby
    stays, as after the bare command."""
    other = without_constraints(without_temporary_settings(present), map(get_id, left))
    state = other.state

    def list_owners(words: str) -> list[str]:
        owners = find_owners(state, (each for each in left if words in each))
        return [*owners & state.guests.keys()]

    state.maintenance &= not any("name=maintenance-mode " in each for each in left)
    for vm in list_owners("name=is-managed value=false"):
        state.guests[vm].managed = True
    return other


def _would_end_harm(present: Witness, vm: str) -> bool:
    released = present.copy()
    released.state.guests[vm].maintenance, released.state.unsettled = False, True
    return bool(foresee(released).harms)


def excuse_gap(trial: Trial, gap: Gap) -> Reason | Limit | None:
    """Return why the VM, or one that it depends on, is rightly left alone."""
    state = trial.state
    for vm, guest in state.guests.items():
        if gap.vm != vm and gap.vm not in find_dependents(state, vm):
            continue
        if trial.operation.releases == vm and not guest.is_probed:
            return Reason.RELEASED
        if guest.maintenance and vm in trial.out_of_sight:
            return Reason.SECOND_INSTANCE
        if guest.maintenance and trial.witness.boots[vm] and _would_end_harm(trial.witness, vm):
            return Limit.HARMFUL_END
        is_dead = gap.what != NODE_LOSS or trial.witness.boots[vm] is None
        if guest.blocked and not guest.maintenance and gap.vm == vm and is_dead:
            return Limit.BLOCKED
    return None
