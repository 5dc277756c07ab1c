"""Predict what the evacuation of a node would do, by standby or VM by VM."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from types import MappingProxyType

from backends.analysis.constraints import clear_command
from backends.analysis.hosts import advise_on_libvirt, why_cannot_host, why_no_libvirt
from backends.analysis.preconditions import standby_unset, why_unsupported
from backends.analysis.quorum import why_no_move
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.doctor.advice import (
    adjust_verdict,
    age_in_words,
    in_words,
    why_data_is_lost,
)
from backends.model import findings as doctor
from backends.model.cluster import Cluster, NodeState
from backends.model.commands import constraint_commands, edit_marks, node_commands
from backends.model.errors import Refused
from backends.model.findings import Report
from backends.model.overview import NO_EDITS, PlanEdits
from backends.model.plan import Action, ActionKind, Verdict, VerdictKind
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.checks.protection import protections, with_on_fail_block
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.sending.waiter import Waiter
from backends.operations.states import STUCK_AFTER_S, require_node, require_vm, settled
from backends.operations.workflows.evacuation.fates import (
    EvacuatedVM,
    EvacuationPlan,
    EvacuationWay,
    Outcome,
    make_evacuation_plan,
    on_node,
    with_misfits,
    with_risks,
)
from backends.operations.workflows.evacuation.goal import EmptyNode
from backends.operations.workflows.evacuation.pins import Pins, list_displaced, plan_pins
from backends.operations.workflows.move.planner import (
    AcceptedMoves,
    FixedTargets,
    MovePlanner,
    Targets,
    list_arrivals,
    why_harmful,
)

_NOT_NOW = {
    NodeState.STANDBY: "it is already in standby",
    NodeState.MAINTENANCE: "it is in maintenance mode: Pacemaker moves nothing from there",
    NodeState.PENDING: "it is still joining the cluster",
    NodeState.UNCLEAN: "it is unclean: it will be fenced",
    NodeState.OFFLINE: "it is offline",
}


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
    if reason := objection(cluster, node):
        raise Refused(reason, where=node)
    before = cluster
    if protect:
        cluster = with_on_fail_block(cluster, [vm.id for vm in on_node(cluster, node)])
    standby = await predict_side_effects(backend, [node_commands.standby(node, on=True)])
    report = report or doctor.Report(())
    planner = MovePlanner(backend)
    goal = EmptyNode(planner, cluster, node, standby, report, edits)
    if way is EvacuationWay.STANDBY:
        accepted = AcceptedMoves({}, (), {})
    else:
        accepted = await planner.plan(goal, trusted=await goal.find_candidates(wished))

    plan = await _plan_around_moves(backend, cluster, node, accepted, standby)
    if protect:
        vms = [require_vm(before, leaving.vm) for leaving in plan.vms]
        plan = replace(plan, protections=protections(vms))
    plan = with_misfits(adjust_evacuation(cluster, plan, report, time.time()), goal.misfits)

    staying = goal.explain_refused_edits(accepted.targets)
    for vm in on_node(cluster, node):
        if vm.id in edits.left_out:
            staying[vm.id] = "you left it out"
    if staying:
        return with_risks(cluster, await _leave_behind(backend, plan, staying))
    return plan


async def _plan_around_moves(
    backend: Backend,
    cluster: Cluster,
    node: str,
    accepted: AcceptedMoves,
    standby: Sequence[Action],
) -> EvacuationPlan:
    """Return the plan with these moves, the pins that they need, and what follows them.
    `standby`: what the scheduler would do at a standby without the moves."""
    targets = accepted.targets
    pins, moves = await plan_pins(backend, node, accepted)
    clearing: tuple[Action, ...] = ()
    if pins or _may_end_elsewhere(cluster, node, targets, moves, standby):
        after_moves, clearing = await _predict_end(backend, node, targets, pins, moves)
        # A VM with a move keeps the first prediction, which applies if that move is not made.
        of_moved = [each for each in standby if each.resource in targets]
        of_others = [each for each in after_moves if each.resource not in targets]
        standby = (*of_moved, *of_others)
        moved_again = [each for each in after_moves if each.resource in targets]
        clearing = (*moved_again, *clearing)
    plan = make_evacuation_plan(cluster, node, standby, targets, moves, clearing)
    return replace(plan, pins=pins)


def _may_end_elsewhere(
    cluster: Cluster,
    node: str,
    targets: Targets,
    moves: Sequence[Action],
    standby: Sequence[Action],
) -> bool:
    """Return whether the moves and the standby, each simulated alone, may not tell the end."""
    if not targets:
        return False
    if list_displaced(cluster, node, (*moves, *standby)):
        return True
    if any(each.target == node for each in moves):
        return True  # Another resource, or a stopped VM, takes the room that the moves make.
    # Only its stickiness keeps a VM on a node that the scheduler would not have chosen.
    return not targets.items() <= list_arrivals(standby).items()


async def _predict_end(
    backend: Backend, node: str, targets: Targets, pins: Pins, moves: Sequence[Action]
) -> tuple[tuple[Action, ...], tuple[Action, ...]]:
    """Return what follows the moves: at the standby, and at the removal of the constraints."""
    steps = [constraint_commands.pin(pins)] if pins else []
    steps += [constraint_commands.moves(targets), node_commands.standby(node, on=True)]
    in_standby = await predict_side_effects(backend, steps)
    clears = (clear_command(require_vm(backend.cluster, vm), to) for vm, to in targets.items())
    steps += edit_marks.together("clear", (*clears, *constraint_commands.unpin(pins)))
    cleared = await predict_side_effects(backend, steps)
    return _list_new(in_standby, moves), _list_new(cleared, in_standby)


def _list_new(actions: Sequence[Action], earlier: Sequence[Action]) -> tuple[Action, ...]:
    known = {each.what for each in earlier}
    return tuple(each for each in actions if each.what not in known)


async def without_harmful_moves(backend: Backend, plan: EvacuationPlan) -> EvacuationPlan:
    """Return the plan in which a VM stays if it does not fit, or if its move would stop a guest."""
    if not (plan.misfits or stopped_guests(backend.cluster, plan.by_moves)):
        return plan
    live = plan.having(EvacuationWay.VM_BY_VM, Outcome.LIVE)
    staying = {vm: "there is not enough free memory for it" for vm in plan.misfits if vm in live}
    return await _leave_behind(backend, plan, staying)


async def _leave_behind(
    backend: Backend, plan: EvacuationPlan, staying: Mapping[str, str]
) -> EvacuationPlan:
    """Keep these VMs on the node, each for its reason. A VM also stays if its move would take one
    of them along, or stop a guest."""

    def why_not(actions: Sequence[Action]) -> str | None:
        if why := why_harmful(backend.cluster, actions):
            return why
        along = sorted(staying.keys() & {each.resource for each in actions})
        return f"its move would take {all_of(along)} along" if along else None

    targets = {move.vm: move.node for move in plan.moves if move.vm not in staying}
    planner = MovePlanner(backend, [constraint_commands.pin(plan.pins)] if plan.pins else [])
    accepted = await planner.plan(FixedTargets(targets, why_not))
    reasons = {**staying, **accepted.rejected}

    def keep_on_node(leaving: EvacuatedVM) -> EvacuatedVM:
        return replace(
            leaving,
            target=None,
            by_standby=Outcome.STAY,
            standby_target=None,
            why=reasons[leaving.vm],
            is_left_out=leaving.vm in staying and not leaving.overfills,
        )

    vms = tuple(keep_on_node(each) if each.vm in reasons else each for each in plan.vms)
    pins = plan.pins if accepted.targets else {}
    return replace(plan, vms=vms, by_moves=accepted.actions, pins=pins)


async def wait_until_plannable(
    backend: Backend, node: str, say: Callable[[str], object] = lambda _: None
) -> None:
    """Wait for the VMs on their way from or to the node. That decides which ones have to leave."""
    if vms := list_migrating(backend.cluster, node):
        say(f"waiting for the migration of {all_of(vms)}")
        await Waiter(backend).until(
            lambda now: not list_migrating(now, node), within_s=STUCK_AFTER_S, idle=True
        )
    leaving = [vm.id for vm in on_node(backend.cluster, node) if vm.managed]
    if leaving and require_node(backend.cluster, node).state is NodeState.STANDBY:
        say(f"{node} is already in standby: waiting for {all_of(leaving)} to leave")
        await settled(backend, leaving)


def list_migrating(cluster: Cluster, node: str) -> list[str]:
    return [each.vm for each in cluster.migrations if node in (each.source, each.target)]


def objection(cluster: Cluster, name: str) -> str | None:
    """Why the node cannot be evacuated now; `None` if it can. Raises `Unknown`."""
    if reason := lasting_objection(cluster, name):
        return reason
    if vms := list_migrating(cluster, name):
        return f"{vms[0]} is being migrated from or to it: wait until that has ended"
    return None


def lasting_objection(cluster: Cluster, name: str) -> str | None:
    """Return the `objection` that the end of the running migrations would not remove."""
    node = require_node(cluster, name)
    if (reason := why_unsupported(cluster)) is not None:
        return reason
    if cluster.stale_pacemaker() is not None:
        return "Pacemaker does not answer on any node"
    if (lost := why_no_move(cluster, on_node(cluster, name))) is not None:
        return lost
    if cluster.maintenance:
        return "the cluster is in maintenance mode"
    if (never := why_cannot_host(cluster, name)) is not None:
        return f"{never}: there is no VM to move away"
    if node.state is NodeState.STANDBY and (vms := [vm.id for vm in on_node(cluster, name)]):
        return (
            f"it is already in standby, but Pacemaker has not moved {all_of(vms)}: "
            f"see `vmferry why {vms[0]}`"
        )
    if node.state is not NodeState.ONLINE:
        return _NOT_NOW[node.state]
    if (down := why_no_libvirt(cluster, name)) is not None and on_node(cluster, name):
        return (
            f"{down}: no guest there can be migrated or shut down, and Pacemaker may fence the "
            f"node. {advise_on_libvirt(cluster, name)}"
        )
    if (unmet := standby_unset(node)) is not None:
        return str(unmet)
    return None


def adjust_evacuation(
    cluster: Cluster, plan: EvacuationPlan, report: Report, now: float
) -> EvacuationPlan:
    """Replace the live migrations of an evacuation that are expected to fail.

    A VM whose failure Pacemaker would block stays on its node. One that Pacemaker would stop and
    start again is restarted, which has to be confirmed like any reboot. One that would lose data
    stays, and keeps the node out of standby.
    """
    first_moved = sorted(plan.vms, key=lambda each: each.target is None)
    placed = {}
    for way in EvacuationWay:
        targets = {each.vm: target for each in first_moved if (target := each.goes_to(way))}
        placed[way] = report.huge_pages.keep_fitting(targets)
    vms = tuple(_advised(cluster, plan.node, leaving, report, placed) for leaving in plan.vms)
    warnings = plan.warnings
    if vms != plan.vms and (age := age_in_words(report, now)):
        warnings += (age,)
    return with_risks(cluster, replace(plan, vms=vms, warnings=warnings))


def _advised(
    cluster: Cluster,
    node: str,
    leaving: EvacuatedVM,
    report: Report,
    placed: Mapping[EvacuationWay, Mapping[str, str]],
) -> EvacuatedVM:
    """Adjust one VM. `placed`: where the VMs that get their huge pages go, in each way."""
    if leaving.target is not None and _verdict(cluster, leaving, node, leaving.target, report):
        leaving = replace(leaving, target=None)
    ways_without_move = [EvacuationWay.STANDBY] if leaving.target else list(EvacuationWay)
    for way in ways_without_move:
        report = report.with_arrivals(leaving.vm, node, placed[way])
    leaving = _adjust_standby(cluster, node, leaving, report)
    return _adjust_start(cluster, node, leaving, report)


def _adjust_start(cluster: Cluster, node: str, leaving: EvacuatedVM, report: Report) -> EvacuatedVM:
    """Turn a restart into a stop if the VM can start on no node."""
    if (
        leaving.by_standby is not Outcome.REBOOT
        or leaving.is_elsewhere
        or not leaving.standby_target
    ):
        return leaving
    allowed = {*report.fallbacks.get(leaving.vm, ())} - {node}
    others = (each.name for each in cluster.nodes if each.can_host and each.name in allowed)
    faults = [report.start_failures(leaving.vm, node, n) for n in (leaving.standby_target, *others)]
    if not all(faults):
        return leaving
    why = f"no other node can start it ({in_words(faults[0][0])})"
    return replace(leaving, by_standby=Outcome.STOP, standby_target=None, why=why)


def _adjust_standby(
    cluster: Cluster, node: str, leaving: EvacuatedVM, report: Report
) -> EvacuatedVM:
    action = Action(ActionKind.MIGRATE, leaving.vm, node, leaving.standby_target)
    if why := why_data_is_lost(report, action):
        return replace(
            leaving, by_standby=Outcome.STAY, standby_target=None, why=why, loses_data=True
        )
    if leaving.by_standby is not Outcome.LIVE or leaving.standby_target is None:
        return leaving
    verdict = _verdict(cluster, leaving, node, leaving.standby_target, report)
    if verdict is None:
        return leaving
    rebooted = verdict.kind is VerdictKind.REBOOT
    return replace(
        leaving,
        by_standby=Outcome.REBOOT if rebooted else Outcome.STAY,
        standby_target=leaving.standby_target if rebooted else None,
        why=verdict.reasons[0],
    )


def _verdict(
    cluster: Cluster, leaving: EvacuatedVM, source: str, target: str, report: Report
) -> Verdict | None:
    """The adjusted verdict if this migration is expected to fail, otherwise `None`."""
    action = Action(ActionKind.MIGRATE, leaving.vm, source, target)
    live = Verdict((leaving.vm,), target, VerdictKind.LIVE, actions=(action,))
    advised = adjust_verdict(cluster, live, report)
    return advised if advised.kind is not VerdictKind.LIVE else None
