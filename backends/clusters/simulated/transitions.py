"""What the simulated scheduler would do in every state that commands lead through."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from backends.clusters.simulated import commands, operations, resources, scheduler
from backends.clusters.simulated.state import Guest, Stage, State
from backends.model.effects import probed_by
from backends.model.plan import Action, Command, Transition, drop_pending
from backends.model.replace import replace


def simulate_states(original: State, steps: Sequence[Sequence[Command]]) -> Iterator[Transition]:
    """See `Backend.simulate_states`."""
    state = copy_for_commands(original)
    pending = _decide(state)
    for step in steps:
        hosts = {name: replace(host) for name, host in state.hosts.items()}
        before = replace(state, meta=dict(state.meta), hosts=hosts)
        for command in step:
            for argv in commands.list_argvs(state, command):
                commands.execute(state, argv)
            operations.end_probes(state)
        yield drop_pending(_decide_without_history(state, step), pending)
        actions = (*_decide(state), *resources.starts_and_stops(before, state))
        actions = drop_pending(actions, pending)
        yield actions
        complete_actions(state, actions)


def copy_for_commands(original: State) -> State:
    """As for Pacemaker's scheduler, a guest that is being started is active on its node, and the
    target of a recovery is open until its stop has ended."""
    state = original.kept()
    for guest in state.guests.values():
        guest.job = None  # aborts are sent only after other jobs have ended
        guest.has_died = False  # no prediction knows what a probe will find
        guest.orphaned_copy = None
        if guest.activity is not None and guest.activity.stage is Stage.START:
            guest.host = guest.activity.target
            state.engage(guest, None)
        elif _is_recovering(guest):
            state.engage(guest, None)
    return state


def has_recovery(state: State) -> bool:
    return any(_is_recovering(state.guests[vm]) for vm in state.busy)


def _is_recovering(guest: Guest) -> bool:
    return guest.failed and guest.activity is not None and guest.activity.stage is Stage.STOP


def _decide(state: State) -> list[Action]:
    return scheduler.decide(state, scheduler.present(state))


def _decide_without_history(state: State, step: Sequence[Command]) -> list[Action]:
    """Until it is probed, a VM in maintenance counts as stopped, and is assigned to no node."""
    forgotten = {
        name: replace(guest, host=None, activity=None, target_role="Stopped")
        for name, node in probed_by(step)
        if (guest := state.guests.get(name)) and guest.maintenance and node in (None, guest.host)
    }
    return _decide(replace(state, guests=state.guests | forgotten)) if forgotten else []


def complete_actions(state: State, actions: Iterable[Action]) -> None:
    """Change this copy of the state as if the actions had succeeded."""
    for action in actions:
        if (guest := state.guests.get(action.resource)) is not None:
            state.engage(guest, None)
            guest.host, guest.half_on = action.target, None
            guest.failed, guest.started_with = False, guest.parameters
