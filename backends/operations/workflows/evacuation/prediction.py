"""Predict what the evacuation of a node would do, by standby or VM by VM."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from types import MappingProxyType

from backends.analysis.constraints import plan_clearing
from backends.analysis.moves.batches import list_restart_edits
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.doctor.advice import restart_harmed
from backends.model import findings as doctor
from backends.model.cluster import Cluster
from backends.model.commands import constraint_commands, edit_marks, node_commands
from backends.model.errors import Refused, VmferryError
from backends.model.overview import NO_EDITS, PlanEdits
from backends.model.plan import Action, Command
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.checks.on_fail_block import protections, with_on_fail_block
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.states import require_vm
from backends.operations.workflows.evacuation.detours import (
    choose_trial_pins,
    is_gentler,
    list_pushed_aside,
    why_displacing,
    why_refilling,
)
from backends.operations.workflows.evacuation.expected_failures import (
    adjust_evacuation,
)
from backends.operations.workflows.evacuation.goal import EmptyNode
from backends.operations.workflows.evacuation.pins import Pins, list_displaced, plan_pins
from backends.operations.workflows.evacuation.plan import (
    Departure,
    EvacuatedVM,
    EvacuationPlan,
    EvacuationWay,
    list_vms_on,
    make_evacuation_plan,
    with_misfits,
    with_risks,
)
from backends.operations.workflows.evacuation.preconditions import (
    why_cannot_evacuate,
)
from backends.operations.workflows.move.planner import (
    AcceptedMoves,
    FixedTargets,
    MovePlanner,
    Targets,
    list_arrivals,
    why_harmful,
)


async def plan_evacuation(
    backend: Backend,
    node: str,
    report: doctor.Report | None = None,
    *,
    protect: bool = False,
    wished: Mapping[str, str] = MappingProxyType({}),
    edits: PlanEdits = NO_EDITS,
    way: EvacuationWay = EvacuationWay.VM_BY_VM,
) -> EvacuationPlan:
    """Plan the evacuation of a node. Sends nothing. A plan by standby has no moves.

    `protect`: plan with `on-fail=block` set first, so that no failure restarts a guest and several
    VMs can migrate at the same time. `wished`: the nodes that VMs go to if they can. With the
    doctor's `report`, no VM is planned to migrate live if that is expected to fail. Raises
    `Unknown`, `Refused` with the reason why the node cannot be evacuated now, and what
    `Backend.simulate` raises.
    """
    cluster = await backend.wait_for_answer()
    if reason := why_cannot_evacuate(cluster, node):
        raise Refused(reason, where=node)
    before = cluster
    if protect:
        cluster = with_on_fail_block(cluster, [vm.id for vm in list_vms_on(cluster, node)])
    standby = await predict_side_effects(backend, [node_commands.standby(node, on=True)])
    report = report or doctor.Report(())
    planner = MovePlanner(backend)
    goal = EmptyNode(planner, cluster, node, standby, report, edits)
    targets: Targets = {}
    if way is EvacuationWay.VM_BY_VM:
        targets = (await planner.plan(goal, trusted=await goal.find_candidates(wished))).targets

    async def plan_for(targets: Targets) -> EvacuationPlan:
        """Build the plan in which these VMs are moved to these nodes."""
        moves = AcceptedMoves(targets, await planner.predict(targets), {})
        plan = await _plan_around_moves(backend, cluster, node, moves, standby)
        foreseen = (restart_harmed(report, each) for each in plan.actions(way, standby=True))
        if restarts := [each for each in foreseen if each.avoids_harm]:
            plan = await _plan_around_restarts(backend, cluster, node, moves, restarts)
        return with_misfits(adjust_evacuation(cluster, plan, report, time.time()), goal.misfits)

    plan = await plan_for(targets)
    staying = goal.explain_refused_edits(targets)
    if list_pushed_aside(plan):
        gentler = await plan_for(await _find_gentler_targets(backend, goal, plan, targets))
        obeys = goal.explain_refused_edits({m.vm: m.node for m in gentler.moves}) == staying
        if obeys and is_gentler(gentler, plan):
            plan = gentler
    if protect:
        vms = [require_vm(before, leaving.vm) for leaving in plan.vms]
        plan = replace(plan, protections=protections(vms))

    for vm in list_vms_on(cluster, node):
        if vm.id in edits.left_out:
            staying[vm.id] = "you left it out"
    if staying:
        return with_risks(cluster, await _leave_behind(backend, plan, staying))
    return plan


async def simulate_ahead(backend: Backend, node: str) -> None:
    """Ask the scheduler about the standby, so that `plan_evacuation` finds the answer cached."""
    with suppress(VmferryError):  # The plan asks again, and reports it.
        await predict_side_effects(backend, [node_commands.standby(node, on=True)])


async def _find_gentler_targets(
    backend: Backend, goal: EmptyNode, plan: EvacuationPlan, targets: Targets
) -> Targets:
    """Replace the plan's `targets` by nodes where the VMs displace no other. A VM without such a
    node goes where it at least sends none to the emptied node. Failing that it gets no move, since
    the standby moves both VMs at once, and sends neither there."""

    def make_planner(pins: Pins) -> MovePlanner:
        return MovePlanner(backend, [constraint_commands.pin(pins)] if pins else [])

    pins = choose_trial_pins(plan)
    sparing = await make_planner(pins).plan(goal.divert(targets, partial(why_displacing, plan)))
    rest = {vm: node for vm, node in targets.items() if vm not in sparing.targets}
    if not rest:
        return sparing.targets
    next_best = goal.divert({**sparing.targets, **rest}, partial(why_refilling, plan))
    return (await make_planner({**pins, **plan.pins}).plan(next_best)).targets


async def _plan_around_restarts(
    backend: Backend,
    cluster: Cluster,
    node: str,
    accepted: AcceptedMoves,
    restarts: Sequence[Action],
) -> EvacuationPlan:
    """Build the plan again with these restarts in place of harmful migrations, since a restart also
    stops the VMs that are ordered after it."""
    commands = (*list_restart_edits(restarts), node_commands.standby(node, on=True))
    standby = await predict_side_effects(backend, commands)
    return await _plan_around_moves(backend, cluster, node, accepted, standby, restarts)


async def _plan_around_moves(
    backend: Backend,
    cluster: Cluster,
    node: str,
    accepted: AcceptedMoves,
    standby: Sequence[Action],
    restarts: Sequence[Action] = (),
) -> EvacuationPlan:
    """Build the evacuation's plan from the accepted moves: add location constraints that keep other
    VMs in place, and predict the standby and the cleanup. `standby`: what the scheduler would do at
    a standby without the moves. `restarts`: those that avoid harmful migrations."""
    targets = accepted.targets
    pins, moves = await plan_pins(backend, node, accepted)
    clearing: tuple[Action, ...] = ()
    if pins or _may_end_elsewhere(cluster, node, targets, moves, standby):
        after_moves, clearing = await _predict_end(backend, node, targets, pins, moves, restarts)
        # A VM with a move keeps the first prediction, which applies if that move is not made.
        of_moved = [each for each in standby if each.resource in targets]
        of_others = [each for each in after_moves if each.resource not in targets]
        standby = (*of_moved, *of_others)
        moved_again = [each for each in after_moves if each.resource in targets]
        clearing = (*moved_again, *clearing)
    moves, standby, clearing = (_explain(each, restarts) for each in (moves, standby, clearing))
    plan = make_evacuation_plan(cluster, node, standby, targets, moves, clearing)
    return replace(plan, pins=pins)


def _explain(actions: Sequence[Action], restarts: Sequence[Action]) -> tuple[Action, ...]:
    """Put these restarts, which have their reasons, in place of the scheduler's same moves."""
    by_way = {(each.resource, each.source, each.target): each for each in restarts}
    return tuple(by_way.get((each.resource, each.source, each.target), each) for each in actions)


def _may_end_elsewhere(
    cluster: Cluster,
    node: str,
    targets: Targets,
    moves: Sequence[Action],
    standby: Sequence[Action],
) -> bool:
    """Return whether the moves and the standby have to be simulated in sequence, because VMs may
    end up on other nodes than the separate simulations show."""
    if not targets:
        return False
    if list_displaced(cluster, node, (*moves, *standby)):
        return True
    if any(each.target == node for each in moves):
        return True  # Another resource, or a stopped VM, takes the room that the moves make.
    # Only its stickiness keeps a VM on a node that the scheduler would not have chosen.
    return not targets.items() <= list_arrivals(standby).items()


async def _predict_end(
    backend: Backend,
    node: str,
    targets: Targets,
    pins: Pins,
    moves: Sequence[Action],
    restarts: Sequence[Action],
) -> tuple[tuple[Action, ...], tuple[Action, ...]]:
    """Simulate the whole evacuation, and return Pacemaker's further actions after the moves: those
    at the standby, and those at the removal of the location constraints."""
    steps = [constraint_commands.pin(pins)] if pins else []
    steps += [constraint_commands.moves(targets), *list_restart_edits(restarts)]
    steps.append(node_commands.standby(node, on=True))
    in_standby = await predict_side_effects(backend, steps)
    cluster = backend.cluster
    clears: list[Command] = []
    for vm, target in targets.items():
        clears += plan_clearing(cluster, require_vm(cluster, vm), target, is_evacuated=True)
    steps += edit_marks.together("clear", (*clears, *constraint_commands.unpin(pins)))
    cleared = await predict_side_effects(backend, steps)
    return _list_new_actions(in_standby, moves), _list_new_actions(cleared, in_standby)


def _list_new_actions(actions: Sequence[Action], earlier: Sequence[Action]) -> tuple[Action, ...]:
    """Return the actions that are not among the `earlier` ones."""
    known = {each.what for each in earlier}
    return tuple(each for each in actions if each.what not in known)


async def without_harmful_moves(backend: Backend, plan: EvacuationPlan) -> EvacuationPlan:
    """Return the plan in which a VM stays if it does not fit, or if its move would stop a guest."""
    if not (plan.misfits or stopped_guests(backend.cluster, plan.by_moves)):
        return plan
    live = [each.vm for each in plan.vms if each.migrates(EvacuationWay.VM_BY_VM)]
    staying = {vm: "there is not enough free memory for it" for vm in plan.misfits if vm in live}
    return await _leave_behind(backend, plan, staying)


async def _leave_behind(
    backend: Backend, plan: EvacuationPlan, staying: Mapping[str, str]
) -> EvacuationPlan:
    """Return the plan in which the `staying` VMs remain on the node, each for its reason. A VM also
    stays if its move would take one of them along, or stop a guest."""

    def why_not(actions: Sequence[Action]) -> str | None:
        """Return an objection if these actions stop a guest, or affect a VM that has to stay."""
        if why := why_harmful(backend.cluster, actions):
            return why
        along = sorted(staying.keys() & {each.resource for each in actions})
        return f"moving it would also move {all_of(along)}" if along else None

    targets = {move.vm: move.node for move in plan.moves if move.vm not in staying}
    planner = MovePlanner(backend, [constraint_commands.pin(plan.pins)] if plan.pins else [])
    accepted = await planner.plan(FixedTargets(targets, why_not))
    reasons = {**staying, **accepted.rejected}

    def keep_on_node(leaving: EvacuatedVM) -> EvacuatedVM:
        """Return the VM's entry in the plan, changed so that the VM stays on the node."""
        return replace(
            leaving,
            target=None,
            by_standby=Departure.STAY,
            standby_target=None,
            why=reasons[leaving.vm],
            is_left_out=leaving.vm in staying and not leaving.overfills,
        )

    vms = tuple(keep_on_node(each) if each.vm in reasons else each for each in plan.vms)
    pins = plan.pins if accepted.targets else {}
    return replace(plan, vms=vms, by_moves=accepted.actions, pins=pins)
