"""Plays out what would happen, on copies of the simulated world. This is the costly part."""

from __future__ import annotations

import random
from collections.abc import Collection, Iterable

from backends.clusters.simulated import World, commands, scheduler
from backends.clusters.simulated.state import Stage, State
from backends.clusters.simulated.world import TICK_S
from backends.model.plan import ActionKind
from backends.model.record import format_date
from backends.pacemaker.cib.end_dates import END
from simulation.witness import Witness, copying, is_changing

GUARDS_WITHIN_S = 0.5
_FORESEEN_S = 400.0


def foresee(present: Witness, *lines: str, guarded: Collection[str] = ()) -> Witness:
    """Return the witness of a future in which these lines are typed, and nothing else is done.

    The `guarded` VMs get `on-fail=block`, and maintenance mode during their copies.
    """
    future = present.copy()
    state, began = future.state, future.state.now
    state.random = random.Random(0)
    world = World(state, decided=False)
    for line in lines:
        world.execute(line.split())
    for guest in filter(None, map(state.guests.get, guarded)):
        guest.on_fail = guest.migrate_from_on_fail = "block"
    future.look()
    stuck_ticks = 0
    while is_changing(state) and state.now < began + _FORESEEN_S and stuck_ticks < 3:
        for guest in copying(state) if state.now >= began + GUARDS_WITHIN_S else ():
            guest.maintenance |= guest.id in guarded
        world.advance(TICK_S)
        future.look()
        stuck_ticks = stuck_ticks + 1 if _is_stuck(state) else 0
    return future


def _is_stuck(state: State) -> bool:
    """Tell whether all that is under way waits for something else."""
    stages = {state.guests[vm].activity.stage for vm in state.busy}
    has_timer = any((host.next_at or 0) > state.now for host in state.hosts.values())
    return stages <= {Stage.WAITING, Stage.HELD} and not has_timer and not state.unsettled


def without_constraints(present: Witness, ids: Iterable[str]) -> Witness:
    """Return the witness of a copy of the world that lacks these constraints."""
    other, ids = present.copy(), set(ids)
    other.state.constraints = [each for each in other.state.constraints if each.id not in ids]
    other.state.unsettled = True
    return other


def without_temporary_settings(present: Witness) -> Witness:
    """Return the witness of a copy of the world in which vmferry's recorded settings have ended.
    The constraints of its moves stay, as after the bare command."""
    other = present.copy()
    state, ended = other.state, {END: format_date(other.state.now - 1)}
    state.records = {
        name: {set_id: pairs | ended for set_id, pairs in sets.items()}
        for name, sets in state.records.items()
    }
    commands.end_expired(state)
    return other


def without_holds(present: Witness, vms: Iterable[str]) -> Witness:
    """Return the witness of a copy of the world in which these VMs are out of maintenance mode."""
    other = present.copy()
    for vm in vms:
        other.state.guests[vm].maintenance = False
    other.state.unsettled = True
    return other


def list_due_migrations(state: State) -> set[tuple[str, str | None]]:
    """Return the VMs that the scheduler wants to migrate now, with their targets."""
    actions = scheduler.decide(state, scheduler.present(state))
    return {(each.resource, each.target) for each in actions if each.kind is ActionKind.MIGRATE}
