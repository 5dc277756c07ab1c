"""Put the node into standby after the moves, and follow the VMs that leave with it.

The constraints of the moves stay until the node is in standby. If they were removed earlier, a VM
could go back to the node. Nothing is changed while a migration is running.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from functools import partial

from backends.aio.limits import stretch
from backends.analysis.moves.outcome import SETTLED_S, MoveOutcome, outcome_so_far
from backends.analysis.op_history import calls, was_started
from backends.analysis.states import immovable_text
from backends.journal.intents import EvacuationIntent, Evacuee
from backends.model.cluster import VM, Cluster
from backends.model.commands import node_commands
from backends.model.errors import GuestBusy, Refused
from backends.model.plan import Action, Command
from backends.model.replace import replace
from backends.model.text import some_of
from backends.operations.outcome import Claim, Outcome
from backends.operations.progress import Stage, note
from backends.operations.sending.run import Run
from backends.operations.workflows.evacuation.latecomers import require_safe_departure
from backends.operations.workflows.evacuation.plan import (
    list_active_resources,
    list_vms_on,
)
from backends.operations.workflows.evacuation.result import (
    give_up,
)
from backends.operations.workflows.move.delays import ASK_EVERY_S, Patience

IDLE_S = 60.0
"""If Pacemaker does nothing for this long, it will do nothing more."""


async def enter_standby(
    run: Run, intent: EvacuationIntent, check: Callable[[], None]
) -> EvacuationIntent:
    """Put the node into standby, and return the intent with any newly arrived VMs added. Give the
    evacuation up if the standby would stop a guest without consent, or if `check` refuses."""
    before, patience = run.cluster, Patience()

    def list_commands(cluster: Cluster) -> list[Command]:
        """Run `check` and return the standby command, unless the node is already in standby."""
        nonlocal before
        node = cluster.node(intent.node)
        if node is None or node.standby:
            return []
        check()
        before = cluster
        return [node_commands.standby(intent.node, on=True)]

    while True:
        try:
            actions = await run.allowing(intent.consented).change(
                list_commands, Stage.MOVING, check=partial(require_safe_departure, run, intent)
            )
            break
        except Refused as error:
            if not isinstance(error, GuestBusy) or patience.has_run_out:
                await give_up(run, intent, error)
            run.say(Stage.PREPARING, patience.announce(error))
            await asyncio.sleep(ASK_EVERY_S)
    latecomers = _list_latecomers(before, intent, actions)
    for each in latecomers:
        text = f"{each.vm} arrived on {intent.node} after planning, and standby will move it too"
        run.report(note(each.vm, text))
    planned = [_ignore_earlier_restart(before, each) for each in intent.evacuees]
    return replace(intent, evacuees=(*planned, *latecomers))


def _list_latecomers(
    cluster: Cluster, intent: EvacuationIntent, actions: Iterable[Action]
) -> list[Evacuee]:
    """List the VMs that the standby moves, though the plan did not find them on the node."""
    known = {each.vm for each in intent.evacuees}
    targets = {action.resource: action.target for action in actions if action.target}
    return [
        Evacuee(vm.id, targets[vm.id], vm.id in intent.consented, calls(vm))
        for vm in list_vms_on(cluster, intent.node)
        if vm.id not in known and vm.id in targets
    ]


def _ignore_earlier_restart(cluster: Cluster, evacuee: Evacuee) -> Evacuee:
    """Return the evacuee with its present operation history if its VM has restarted before the
    standby, so that the standby is not blamed for that restart."""
    vm = cluster.vm(evacuee.vm)
    if vm is None or evacuee.reboot or not was_started(evacuee.calls, vm):
        return evacuee
    return replace(evacuee, calls=calls(vm))


async def follow_departures(run: Run, intent: EvacuationIntent) -> list[Outcome]:
    """Wait until every VM has left the node and all else has stopped there, or until Pacemaker
    does nothing more. Return the outcome for each VM."""
    node, said = intent.node, ""
    claims = (_make_claim(intent, each) for each in intent.evacuees if run.cluster.vm(each.vm))
    outcomes = await asyncio.gather(*(run.supervisor.follow(run, claim) for claim in claims))

    def is_empty(cluster: Cluster) -> bool:
        """Return whether the node is in standby, and has nothing left that Pacemaker can move or
        stop. Report the stops that are awaited."""
        nonlocal said
        # A VM that made room for another may have come here before the standby.
        if not all(map(immovable_text, list_vms_on(cluster, node))):
            return False
        active, known = list_active_resources(cluster, node), cluster.node(node)
        names = [r.id for r in active if r.managed and not (r.blocked or r.maintenance)]
        if names and said != some_of(names):
            said = some_of(names)
            run.say(Stage.FOLLOWING, f"waiting for {said} to stop")
        return not names and (known is None or known.standby)

    if all(each.end is not MoveOutcome.IGNORED for each in outcomes):
        await run.until(is_empty, within_s=IDLE_S, idle=True)
    await run.supervisor.wait_for_rescues()
    return [_update_outcome(run.cluster, intent, each) for each in outcomes]


def _update_outcome(cluster: Cluster, intent: EvacuationIntent, outcome: Outcome) -> Outcome:
    """Return the outcome as a restart, if the VM's migration had not succeeded and its guest has
    been started since."""
    vm = cluster.vm(outcome.vm)
    before = next(each.calls for each in intent.evacuees if each.vm == outcome.vm)
    if vm is not None and outcome.end is not MoveOutcome.MOVED and was_started(before, vm):
        return replace(outcome, end=MoveOutcome.REBOOTED)
    return outcome


def _make_claim(intent: EvacuationIntent, evacuee: Evacuee) -> Claim:
    """Return what the supervisor needs to watch this VM leave the node: its target, its operation
    history so far, and how to judge the outcome."""
    return Claim(
        vm=evacuee.vm,
        source=intent.node,
        target=evacuee.target,
        calls=evacuee.calls,
        removed=(),
        confirmed=intent.consented,
        judge=partial(_judge_departure, evacuee, intent.node),
    )


def _judge_departure(
    evacuee: Evacuee, node: str, cluster: Cluster, vm: VM, quiet_s: float
) -> MoveOutcome:
    """Return the outcome so far of a VM's move off the node in standby, such as migrated, restarted
    or under way. `quiet_s`: how long Pacemaker has been idle."""
    end = _read_move_outcome(cluster, evacuee, vm, node)
    if immovable_text(vm):
        return MoveOutcome.CALLED_OFF if end is MoveOutcome.UNDERWAY else end
    if cluster.migration(vm.id) is None and node not in vm.nodes:
        if not vm.nodes:  # stopped: on the way to another node, or for good
            is_final = evacuee.target is None or vm.is_disabled or quiet_s > stretch(IDLE_S) / 2
            return MoveOutcome.REBOOTED if is_final else MoveOutcome.UNDERWAY
        if end in (MoveOutcome.MOVED, MoveOutcome.REBOOTED):
            return end
        if quiet_s > SETTLED_S:
            return MoveOutcome.UNPROVEN
    return MoveOutcome.IGNORED if quiet_s > stretch(IDLE_S) else MoveOutcome.UNDERWAY


def _read_move_outcome(cluster: Cluster, evacuee: Evacuee, vm: VM, node: str) -> MoveOutcome:
    """Return how far the VM has come in leaving the node, by its operation history."""
    place = vm.node if vm.node not in (None, node) else evacuee.target
    in_flight = cluster.migration(vm.id) is not None
    return outcome_so_far(evacuee.calls, vm, place or "", in_flight=in_flight)
