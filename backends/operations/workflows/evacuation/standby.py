"""The steps of an evacuation after its moves: standby, follow, remove the constraints, report.

The constraints of the moves stay until the node is in standby. If they were removed earlier, a VM
could go back to the node. Nothing is changed while a migration is running.

`finish_partial` ends an evacuation in which some VMs stay on the node, as the operator wanted.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import NoReturn

from backends.aio.limits import stretch
from backends.analysis.constraints import clearing_own
from backends.analysis.moves.outcome import SETTLED_S, MoveOutcome, outcome_so_far
from backends.analysis.op_history import calls, was_started
from backends.analysis.states import standing_text, state_text
from backends.journal.format import Closed, End, Note
from backends.journal.intents import EvacuationIntent, Evacuee, MoveIntent
from backends.model.cluster import LOST, VM, Cluster, ConstraintKind, VMState
from backends.model.commands import node_commands
from backends.model.errors import GuestBusy, Refused, VmferryError, WorkflowFailed
from backends.model.plan import Action, Command
from backends.model.record import Record
from backends.model.replace import replace
from backends.model.text import some_of
from backends.operations.outcome import Claim, Outcome
from backends.operations.progress import Stage, note
from backends.operations.sending.run import Run
from backends.operations.states import has_no_migration, require_vm, settled
from backends.operations.workflows.evacuation.fates import (
    EvacuatedVM,
    active_resources,
    describe_leftovers,
    on_node,
)
from backends.operations.workflows.evacuation.latecomers import require_safe_departure
from backends.operations.workflows.evacuation.pins import (
    describe_pins,
    find_pins,
    list_removals,
    remove_pins,
)
from backends.operations.workflows.move.control import STOPPED
from backends.operations.workflows.move.delays import ASK_EVERY_S, Patience

IDLE_S = 60.0
"""If Pacemaker does nothing for this long, it will do nothing more."""


async def to_standby(
    run: Run, intent: EvacuationIntent, check: Callable[[], None]
) -> EvacuationIntent:
    """Put the node into standby, if that stops only guests whose stop was confirmed, and `check`
    does not refuse. Otherwise give the evacuation up. Return it with the VMs to follow."""
    before, patience = run.cluster, Patience()

    def list_commands(cluster: Cluster) -> list[Command]:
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
        text = f"{each.vm} has come to {intent.node} since the plan, and leaves with the standby"
        run.report(note(each.vm, text))
    planned = [_without_restart(before, each) for each in intent.evacuees]
    return replace(intent, evacuees=(*planned, *latecomers))


def _list_latecomers(
    cluster: Cluster, intent: EvacuationIntent, actions: Iterable[Action]
) -> list[Evacuee]:
    """List the VMs that the standby moves, though the plan did not find them on the node."""
    known = {each.vm for each in intent.evacuees}
    targets = {action.resource: action.target for action in actions if action.target}
    return [
        Evacuee(vm.id, targets[vm.id], vm.id in intent.consented, calls(vm))
        for vm in on_node(cluster, intent.node)
        if vm.id not in known and vm.id in targets
    ]


def _without_restart(cluster: Cluster, evacuee: Evacuee) -> Evacuee:
    """Leave a restart from before the standby to the closing check, which knows its cause."""
    vm = cluster.vm(evacuee.vm)
    if vm is None or evacuee.reboot or not was_started(evacuee.calls, vm):
        return evacuee
    return replace(evacuee, calls=calls(vm))


async def give_up(run: Run, intent: EvacuationIntent, cause: VmferryError) -> NoReturn:
    """End the evacuation early. Of the moves' constraints, only those stay that keep a VM from
    going back to the node. Raises `WorkflowFailed`."""
    await clear(run, intent)
    run.entry.close(f"given up: {cause.what}")
    node, cluster = intent.node, run.cluster
    held = _vms_with_move_constraint(run, intent)
    staying = ", ".join(vm.id for vm in on_node(cluster, node))
    state = f"{_describe_standby(cluster, node)}, and has {staying or 'nothing'} on it"
    fixes = [cause.fix] if cause.fix else []
    fixes += describe_pins(run)
    if held:
        fixes.append(
            f"the constraints of {', '.join(held)} remain, because these VMs would return "
            "without them. To remove them: vmferry clear VM"
        )
    raise WorkflowFailed(f"{state}; {cause.text}", where=node, fix="; ".join(fixes) or None)


async def follow(run: Run, intent: EvacuationIntent) -> list[Outcome]:
    """Wait until every VM has left the node and all else has stopped there, or until Pacemaker
    does nothing more. Return the outcome for each VM."""
    node, said = intent.node, ""
    claims = (_make_claim(intent, each) for each in intent.evacuees if run.cluster.vm(each.vm))
    outcomes = await asyncio.gather(*(run.supervisor.follow(run, claim) for claim in claims))

    def is_empty(cluster: Cluster) -> bool:
        nonlocal said
        # A VM that made room for another may have come here before the standby.
        if not all(map(_stays, on_node(cluster, node))):
            return False
        active, known = active_resources(cluster, node), cluster.node(node)
        names = [r.id for r in active if r.managed and not (r.blocked or r.maintenance)]
        if names and said != some_of(names):
            said = some_of(names)
            run.say(Stage.FOLLOWING, f"waiting for the stop of {said}")
        return not names and (known is None or known.standby)

    if all(each.end is not MoveOutcome.IGNORED for each in outcomes):
        await run.until(is_empty, within_s=IDLE_S, idle=True)
    await run.supervisor.wait_for_rescues()
    return outcomes


def _make_claim(intent: EvacuationIntent, evacuee: Evacuee) -> Claim:
    return Claim(
        vm=evacuee.vm,
        source=intent.node,
        target=evacuee.target,
        calls=evacuee.calls,
        removed=evacuee.removed,
        confirmed=intent.consented,
        judge=partial(_judge_departure, evacuee, intent.node),
    )


def _judge_departure(
    evacuee: Evacuee, node: str, cluster: Cluster, vm: VM, quiet_s: float
) -> MoveOutcome:
    """Return how the VM has left the node, that it stays, or that it is under way."""
    end = _standing(cluster, evacuee, vm, node)
    if _stays(vm):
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


def _stays(vm: VM) -> bool:
    """Whether Pacemaker leaves the VM where it is."""
    return not vm.managed or vm.maintenance or vm.state is VMState.BLOCKED


def _standing(cluster: Cluster, evacuee: Evacuee, vm: VM, node: str) -> MoveOutcome:
    place = vm.node if vm.node not in (None, node) else evacuee.target
    in_flight = cluster.migration(vm.id) is not None
    return outcome_so_far(evacuee.calls, vm, place or "", in_flight=in_flight)


async def clear(run: Run, intent: EvacuationIntent, *, is_partial: bool = False) -> None:
    """Remove the constraints of the moves, except where that would bring a VM back to the node or
    harm a guest. Remove the pins too. `is_partial`: keep them if VMs would move without them."""
    await wait_for_copies(run, Stage.CLEARING)
    await run.supervisor.wait_for_rescues()
    if find_pins(run):
        await _clear_pins(run, intent, is_partial=is_partial)
    vms = _vms_with_move_constraint(run, intent)
    if vms:
        was_refused = await _remove_constraints(run, intent, vms)
        if was_refused and len(vms) > 1:
            for vm in vms:  # Perhaps only one of them has to keep its constraint.
                await _remove_constraints(run, intent, [vm])
    await wait_for_copies(run, Stage.CLEARING)
    if kept := _vms_with_move_constraint(run, intent):
        await _clear_returned(run, intent, kept)


async def _clear_pins(run: Run, intent: EvacuationIntent, *, is_partial: bool) -> None:
    vms = [*_vms_with_move_constraint(run, intent), *find_pins(run)]
    node = run.cluster.node(intent.node)
    if node is not None and node.standby:
        await _remove_constraints(run, intent, vms)  # All in one write, as the plan has it.
    await remove_pins(run, may_migrate=not is_partial)
    await settled(run.backend, vms)  # Pacemaker may now spread them anew.


async def _clear_returned(run: Run, intent: EvacuationIntent, kept: Collection[str]) -> None:
    """Remove the constraints of the VMs that return anyway, as when their target goes into standby.
    Those would move them again later, without protection."""
    due = {each.resource for each in await run.backend.simulate(()) if each.target == intent.node}
    if returning := [vm for vm in kept if vm in due]:
        await settled(run.backend, returning)
    if returned := [vm.id for vm in on_node(run.cluster, intent.node) if vm.id in kept]:
        await _remove_constraints(run, intent, returned)


async def wait_for_copies(run: Run, stage: Stage) -> None:
    """Wait for the migrations that the last state shows. Each change reads a fresh one itself."""
    if not has_no_migration(run.cluster):
        await run.wait_for_migrations(stage)


async def _remove_constraints(run: Run, intent: EvacuationIntent, vms: Collection[str]) -> bool:
    """Remove in one write the constraints that still name the evacuation's targets. Return whether
    they have to stay."""

    def list_edits(cluster: Cluster) -> list[Command]:
        own = {*_vms_with_move_constraint(run, intent)} & {*vms}
        edits = []
        for each in intent.evacuees:
            if each.vm in own:
                edits += clearing_own(require_vm(cluster, each.vm), each.target, each.removed)
        return [*edits, *list_removals(run, vms)]

    async def require_to_stay_away() -> None:
        for action in await run.backend.simulate(list_edits(run.cluster)):
            if action.target == intent.node and action.resource in vms:
                raise Refused(f"Pacemaker would {action}")

    def list_spent(_: Cluster) -> list[Record]:
        return [record for record in run.records if record.cause in vms]

    try:
        await run.change(
            list_edits, Stage.CLEARING, check=require_to_stay_away, taken_back=list_spent
        )
    except Refused as error:
        if len(vms) == 1:
            text = f"the constraint of {', '.join(vms)} remains: {error.what}"
            run.say(Stage.CLEARING, text, is_note=True)
        return True
    return False


def _vms_with_move_constraint(run: Run, intent: EvacuationIntent) -> list[str]:
    """The VMs that still have the constraint of their move, and are neither migrating nor
    blocked."""
    names = []
    for evacuee in intent.evacuees:
        vm = run.cluster.vm(evacuee.vm)
        if vm is None or not has_move_constraint(vm, evacuee.target):
            continue
        if vm.state is VMState.BLOCKED or run.cluster.migration(vm.id) is not None:
            continue
        with_removable = replace(vm, constraints=evacuee.removed)
        is_removal_planned = has_move_constraint(with_removable, evacuee.target)
        if is_removal_planned or _has_moved(run, vm.id):  # Otherwise it is a colleague's.
            names.append(evacuee.vm)
    return names


def _has_moved(run: Run, vm: str) -> bool:
    """Return whether this evacuation has moved the VM.

    A colleague may have chosen the same target. Only the journal knows the moves of an earlier
    version, of a login that may write no record, and of a VM that has been held since."""
    if any(each.resource == vm and each.prefers for each in run.records):
        return True

    def is_own_move(intent: object) -> bool:
        if not isinstance(intent, MoveIntent):
            return False
        return intent.vm == vm and intent.at >= run.entry.intent.at

    finished = run.journal.finished_entries(run.cluster)
    if any(is_own_move(intent) for _, intent in run.journal.unfinished(run.cluster)):
        return True
    return any(_was_move_sent(lines) and is_own_move(intent) for intent, lines in finished)


def _was_move_sent(lines: Collection[object]) -> bool:
    """Return whether a journal entry has sent its move, and has not ended as "not moved"."""
    if any(isinstance(each, Closed) and each.end is End.NOT_MOVED for each in lines):
        return False
    return any(isinstance(each, Note) and each.stage == Stage.MOVING for each in lines)


def moved_by(run: Run, intent: EvacuationIntent) -> bool:
    """Whether any VM has left the node since the evacuation began, or is kept away by a
    constraint."""
    vms = filter(None, (run.cluster.vm(evacuee.vm) for evacuee in intent.evacuees))
    if any(intent.node not in vm.nodes for vm in vms):
        return True
    return bool(_vms_with_move_constraint(run, intent))


def has_move_constraint(vm: VM, target: str | None) -> bool:
    """Whether the VM has the constraint that a move to that node sets."""
    return any(c.kind is ConstraintKind.PREFER and c.node == target for c in vm.constraints)


@dataclass
class _Tally:
    """What has become of the VMs of an evacuation."""

    moved: list[str] = field(default_factory=list)
    """The VMs that have migrated live."""
    restarted: list[str] = field(default_factory=list)
    """The VMs that were restarted or stopped with the operator's consent."""
    disabled: list[str] = field(default_factory=list)
    """The VMs that somebody else has stopped."""
    problems: list[str] = field(default_factory=list)
    """A clause for each VM that has not ended as the operator confirmed."""

    def add_vm(self, node: str, evacuee: Evacuee, vm: VM, *, was_rebooted: bool) -> None:
        """Count a VM that had to leave `node`. `was_rebooted`: the supervisor saw a restart."""
        if node in vm.nodes or vm.node == node:
            self.problems.append(f"{vm.id} stays on it ({_state(vm)})")
        elif vm.node is None:
            self._add_stopped_vm(evacuee, vm)
        elif evacuee.reboot and (was_rebooted or was_started(evacuee.calls, vm)):
            self.restarted.append(vm.id)  # That may have come only with the end of its pin.
        elif was_rebooted:
            self.problems.append(f"{vm.id} was restarted on {vm.node}")
        elif set(calls(vm)) - set(evacuee.calls):
            # A VM without new operations was moved earlier, and is only here for its constraint.
            self.moved.append(vm.id)

    def _add_stopped_vm(self, evacuee: Evacuee, vm: VM) -> None:
        """Count a VM that runs on no node."""
        if vm.is_disabled:
            self.disabled.append(vm.id)
        elif evacuee.reboot:
            self.restarted.append(f"{vm.id} {state_text(vm)}")
        else:
            self.problems.append(f"{vm.id} {state_text(vm)}")

    def describe_success(self) -> str:
        """Say how many VMs have migrated, and which were restarted or stopped."""
        results = []
        if self.moved or not self.restarted:
            results.append(f"{len(self.moved)} moved live")
        if self.restarted:
            results.append(f"{', '.join(self.restarted)} restarted, as confirmed")
        if self.disabled:
            results.append(f"{', '.join(self.disabled)} stopped by somebody else")
        return "; ".join(results)


def close_and_report(run: Run, intent: EvacuationIntent, outcomes: Iterable[Outcome]) -> None:
    """Close the journal entry and report the result. Raises `WorkflowFailed` if that is not what
    was confirmed."""
    cluster, node = run.cluster, intent.node
    rebooted = {each.vm for each in outcomes if each.end is MoveOutcome.REBOOTED}
    tally = _Tally()
    for evacuee in intent.evacuees:
        if vm := cluster.vm(evacuee.vm):
            tally.add_vm(node, evacuee, vm, was_rebooted=vm.id in rebooted)
    problems = "; ".join((*tally.problems, *_describe_loose_ends(run, intent)))

    run.entry.close(problems or "empty")
    state = _describe_standby(cluster, node)
    if problems:
        raise WorkflowFailed(f"{state}, but {problems}", where=node)
    run.say(Stage.DONE, f"{state} and empty: {tally.describe_success()}")


def _describe_loose_ends(run: Run, intent: EvacuationIntent) -> Iterator[str]:
    """Yield what is wrong besides the planned VMs' places: anything else on the node, temporary
    settings that remain, and the loss of the node."""
    cluster, node = run.cluster, intent.node
    planned = {evacuee.vm for evacuee in intent.evacuees}
    for vm in on_node(cluster, node):
        if vm.id not in planned:
            yield f"{vm.id} is on it now ({_state(vm)})"
    for name in _vms_with_move_constraint(run, intent):
        yield f"the constraint of {name} remains"
    for record in run.records:
        if record.maintenance and record.cause == record.resource:
            yield f"{record.resource} stays in maintenance mode"
    yield from describe_pins(run)
    yield from describe_leftovers(cluster, node)
    known = cluster.node(node)
    if known is not None and known.state in LOST:
        yield f"{node} was lost or fenced meanwhile"


def _describe_standby(cluster: Cluster, name: str) -> str:
    """Say whether the node is in standby."""
    node = cluster.node(name)
    if node is not None and node.standby:
        return f"{name} is in standby"
    return f"{name} is not in standby"


def list_unmet(node: str, cluster: Cluster) -> Iterator[str]:
    """Name what keeps this node from being evacuated."""
    if (known := cluster.node(node)) is not None and not known.standby:
        yield f"{node} is no longer in standby"
    yield from map(standing_text, on_node(cluster, node))


def _state(vm: VM) -> str:
    return "unmanaged" if not vm.managed else vm.state.value


def still_there(
    cluster: Cluster, node: str, staying: Iterable[EvacuatedVM]
) -> tuple[EvacuatedVM, ...]:
    """Those of the `staying` VMs that are still on the node, and so keep it out of standby."""
    here = {vm.id for vm in on_node(cluster, node)}
    return tuple(leaving for leaving in staying if leaving.vm in here)


def describe_remaining(node: str, staying: Sequence[EvacuatedVM]) -> str:
    """Say which VMs stay on the node, and why."""
    return "; ".join(f"{each.vm} stays on {node}: {each.why}" for each in staying)


def describe_stopped_queue(cluster: Cluster, node: str) -> str:
    """Say which VMs are on the node after the operator has stopped the queue."""
    here = ", ".join(vm.id for vm in on_node(cluster, node))
    return f"{STOPPED}, with {here or 'nothing'} on {node}"


def describe_kept(cluster: Cluster, targets: Mapping[str, str]) -> str:
    """The end of a sentence, if any of these VMs still has the constraint of its move."""
    held = [
        vm.id for vm in cluster.vms if vm.id in targets and has_move_constraint(vm, targets[vm.id])
    ]
    if len(held) > 1:
        return f"; the constraints of {', '.join(held)} remain, so that they do not move back"
    return f"; the constraint of {held[0]} remains, so that it does not move back" if held else ""


async def finish_partial(run: Run, intent: EvacuationIntent, stays: str) -> None:
    """End an evacuation in which some VMs stay: remove the constraints of the others, and report.
    The node does not go into standby."""
    await clear(run, intent, is_partial=True)
    cluster, node = run.cluster, intent.node
    gone = {}
    for evacuee in intent.evacuees:
        vm = cluster.vm(evacuee.vm)
        if vm is None or not vm.node or not evacuee.target:
            continue
        if node not in (vm.node, *vm.nodes):
            gone[vm.id] = evacuee.target
    constraints = "; ".join((describe_kept(cluster, gone), *describe_pins(run)))
    state = "NOT empty, and" if on_node(cluster, node) else "empty, but"
    run.entry.close(f"left behind: {stays}")
    text = f"{node} is {state} not in standby. {len(gone)} moved live; {stays}{constraints}"
    run.say(Stage.DONE, text, partial=True)
