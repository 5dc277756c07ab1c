"""Everything that Pacemaker and its agents would do because of some commands."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby

from backends.analysis.states import is_down
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.commands.cib_commands import delete_option, set_option
from backends.model.commands.constraint_commands import moves
from backends.model.effects import begins_maintenance, probed_by
from backends.model.meaning import OPERATION_CHANGES, Verb
from backends.model.plan import Action, Command, Verdict, VerdictKind
from backends.model.replace import replace
from backends.operations.checks.unmounts import add_killed_guests


async def predict_side_effects(
    backend: Backend, commands: Sequence[Command], *, at_once: bool = False
) -> tuple[Action, ...]:
    """Return the actions in every state that these commands lead through, in order, without those
    that the cluster takes anyway. `at_once`: they are one write. Raises what `Backend.simulate`
    raises."""
    steps = [[*commands]] if at_once else _group_steps(backend.cluster, commands)
    transitions = await backend.simulate_states(steps)
    actions = await add_killed_guests(backend, transitions)
    return tuple({action.what: action for action in actions}.values())


async def predict_diverted_starts(
    backend: Backend, commands: Sequence[Command]
) -> tuple[Action, ...]:
    """Return the starts and recoveries that are due anyway, but that these commands send to another
    node. Raises what `Backend.simulate` raises."""
    if not any(vm.failed or is_down(vm) for vm in backend.cluster.vms):
        return ()
    due = {each.resource: each.target for each in await backend.simulate(()) if each.revives}
    if not due:
        return ()
    diverted = []
    for action in await backend.simulate(commands):
        if action.revives and action.resource in due and action.target != due[action.resource]:
            diverted.append(action)
    return tuple(diverted)


async def predict_lasting_effects(backend: Backend, commands: Sequence[Command]) -> list[Action]:
    """Return the actions that the final state after these commands calls for, without those that
    only intermediate states cause."""
    unseen = (set_option("maintenance-mode", "true"), *commands)
    transitions = await backend.simulate_states([unseen, [delete_option("maintenance-mode")]])
    return await add_killed_guests(backend, transitions)


async def add_later_stops(backend: Backend, verdict: Verdict) -> Verdict:
    """Add to a move's verdict the guests that stop indirectly, because another resource moves along
    and its agent unmounts a file system or changes a node attribute. Raises what `Backend.simulate`
    raises."""
    cluster = backend.cluster
    if verdict.kind is VerdictKind.REFUSED or all(cluster.vm(a.resource) for a in verdict.actions):
        return verdict
    actions = await predict_side_effects(backend, [moves(dict.fromkeys(verdict.vms, verdict.node))])
    stops = [each for each in actions if {*stopped_guests(cluster, [each])} - {*verdict.reboots}]
    if not stops:
        return verdict
    reasons = []
    for stop in stops:
        because = f": {stop.reason}" if stop.reason else ""
        reasons.append(f"Pacemaker will {stop}{because}")
    return replace(
        verdict,
        kind=VerdictKind.REBOOT,
        reasons=(*reasons, *verdict.reasons),
        actions=(*verdict.actions, *stops),
        reboots=tuple(dict.fromkeys((*verdict.reboots, *stopped_guests(cluster, stops)))),
    )


def _group_steps(cluster: Cluster, commands: Sequence[Command]) -> list[list[Command]]:
    """Group the commands into steps to simulate. Commands share a step if the states between them
    do not matter."""

    def step_of(numbered: tuple[int, Command]) -> int | str:
        """Return a key that is equal for neighbouring commands of one step."""
        position, command = numbered
        if command.edit is not None and command.edit.write:
            return command.edit.write
        if probed_by([command]):
            return "probes"
        if command.meaning.verb in OPERATION_CHANGES:
            return "options of operations"
        if cluster.migrations and (begins_maintenance(command) or command.node is not None):
            return "during the copy"  # Pacemaker begins no transition before that has ended
        return position

    noticed = [
        each for each in commands if each.node is None or each.meaning.verb is Verb.ABORT_JOB
    ]
    return [[command for _, command in step] for _, step in groupby(enumerate(noticed), step_of)]
