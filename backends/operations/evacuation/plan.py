"""Predict what the evacuation of a node would do, by standby or VM by VM."""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping, Sequence
from types import MappingProxyType

from backends.analysis.hosts import advise_on_libvirt, why_cannot_host, why_no_libvirt
from backends.analysis.moves.balance import best_target
from backends.analysis.moves.memory import targets_that_fit
from backends.analysis.moves.verdict import refusal
from backends.analysis.preconditions import standby_unset, why_unsupported
from backends.analysis.quorum import why_no_move
from backends.analysis.stops import stopped_guests, stops_guest
from backends.backend import Backend
from backends.doctor.advice import (
    adjust_verdict,
    age_in_words,
    failures,
    in_words,
    why_data_is_lost,
)
from backends.model import commands
from backends.model import findings as doctor
from backends.model.cluster import Cluster, NodeState
from backends.model.errors import Refused
from backends.model.findings import Report
from backends.model.plan import Action, ActionKind, Verdict, VerdictKind
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.core.protection import protections, with_on_fail_block
from backends.operations.core.simulation import predict_side_effects
from backends.operations.core.steps import require_node, require_vm
from backends.operations.evacuation.rules import (
    EvacuatedVM,
    EvacuationPlan,
    EvacuationWay,
    Outcome,
    make_evacuation_plan,
    on_node,
    with_risks,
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
) -> EvacuationPlan:
    """Plan the evacuation of a node, both by standby and VM by VM. Sends nothing.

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
    standby = await predict_side_effects(backend, [commands.standby(node, on=True)])
    report = report or doctor.Report(())
    targets = await _live_targets(backend, cluster, node, standby, report, wished)
    plan = make_evacuation_plan(cluster, node, standby, targets)
    if any(load.fits is False for load in plan.loads(EvacuationWay.VM_BY_VM)):
        targets = await _with_room(backend, cluster, plan, report) or targets
    targets = await _with_huge_pages(backend, cluster, targets, report)
    moves = await _predict_moves(backend, targets)
    arriving = {each.resource for each in moves if each.target == node != each.source}
    if newcomers := {*filter(cluster.vm, arriving)} - {each.resource for each in standby}:
        standby += await _predict_stops(backend, node, targets, newcomers)
    plan = make_evacuation_plan(cluster, node, standby, targets, moves)
    if protect:
        vms = [require_vm(before, leaving.vm) for leaving in plan.vms]
        plan = replace(plan, protections=protections(vms))
    return adjust_evacuation(cluster, plan, report, time.time())


async def _predict_moves(backend: Backend, targets: Mapping[str, str]) -> tuple[Action, ...]:
    return await predict_side_effects(backend, [commands.moves(targets)]) if targets else ()


async def _predict_stops(
    backend: Backend, node: str, targets: Mapping[str, str], newcomers: Collection[str]
) -> tuple[Action, ...]:
    """The moves may make room on the node for other VMs, which the standby then has to stop."""
    steps = [commands.moves(targets), commands.standby(node, on=True)]
    return tuple(
        each
        for each in await predict_side_effects(backend, steps)
        if each.resource in newcomers and each.source == node and stops_guest(backend.cluster, each)
    )


async def without_harmful_moves(backend: Backend, plan: EvacuationPlan) -> EvacuationPlan:
    """The plan in which a VM stays if its live migration would stop another guest."""
    if not stopped_guests(backend.cluster, plan.by_moves):
        return plan
    vms = {each.vm: each for each in plan.vms}
    targets: dict[str, str] = {}
    actions: tuple[Action, ...] = ()
    for move in plan.moves:
        predicted = await _predict_moves(backend, {**targets, move.vm: move.node})
        stopped = stopped_guests(backend.cluster, predicted)
        if not stopped and any(action.resource == move.vm for action in predicted):
            targets[move.vm], actions = move.node, predicted
            continue
        why = f"its move would stop {all_of(stopped)}" if stopped else "it cannot move alone"
        vms[move.vm] = replace(
            vms[move.vm], target=None, by_standby=Outcome.STAY, standby_target=None, why=why
        )
    return replace(plan, vms=tuple(vms.values()), by_moves=actions)


def objection(cluster: Cluster, name: str) -> str | None:
    """Why the node cannot be evacuated now; `None` if it can. Raises `Unknown`."""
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
    if node.state is not NodeState.ONLINE:
        return _NOT_NOW[node.state]
    if (down := why_no_libvirt(cluster, name)) is not None and on_node(cluster, name):
        return (
            f"{down}: no guest there can be migrated or shut down, and Pacemaker may fence the "
            f"node. {advise_on_libvirt(cluster, name)}"
        )
    if (unmet := standby_unset(node)) is not None:
        return str(unmet)
    for migration in cluster.migrations:
        if name in (migration.source, migration.target):
            return f"{migration.vm} is being migrated from or to it: wait until that has ended"
    return None


async def _live_targets(
    backend: Backend,
    cluster: Cluster,
    node: str,
    standby: Sequence[Action],
    report: doctor.Report,
    wished: Mapping[str, str],
) -> dict[str, str]:
    """The node to which each VM can migrate live: the wished one if possible, or the scheduler's
    choice, else another. VMs that cannot migrate live are left out."""
    planned = {**{action.resource: action.target for action in standby}, **wished}
    able = [vm.id for vm in on_node(cluster, node) if vm.live_migration.possible is not False]
    places = {vm: place for vm in able if (place := planned.get(vm)) is not None}
    allowed = {vm: to for vm, to in places.items() if refusal(cluster, (vm,), to) is None}
    predicted = await backend.simulate([commands.moves(allowed)]) if allowed else ()
    targets = {
        action.resource: allowed[action.resource]
        for action in predicted
        if action.kind is ActionKind.MIGRATE
        if action.resource in allowed and action.target == allowed[action.resource]
        if not failures(report, action)
    }
    targets |= await _elsewhere(
        backend, cluster, [vm for vm in places if vm not in targets], report
    )
    return {vm: targets[vm] for vm in able if vm in targets}


async def _with_room(
    backend: Backend, cluster: Cluster, plan: EvacuationPlan, report: doctor.Report
) -> dict[str, str] | None:
    """Other targets for the live migrations, with which all VMs fit; `None` if none were found."""
    choices = {each.vm: [to] for each in plan.vms if (to := each.goes_to(EvacuationWay.VM_BY_VM))}
    live = [move.vm for move in plan.moves]
    known = sorted(((free, node) for node, free in plan.free_bytes if free), reverse=True)
    names = [node for _, node in known]
    for vm, verdicts in (await backend.preview_separately(live, names)).items():
        kinds = {n: adjust_verdict(cluster, verdicts[n], report).kind for n in names}
        choices[vm] += [n for n in names if kinds[n] is VerdictKind.LIVE and n not in choices[vm]]
    found = targets_that_fit(cluster, choices)
    if not (found and live):
        return None
    targets = {vm: found[vm] for vm in live}
    predicted = await backend.simulate([commands.moves(targets)])
    arrive = {a.resource: a.target for a in predicted if a.kind is ActionKind.MIGRATE}
    return targets if targets.items() <= arrive.items() else None


async def _with_huge_pages(
    backend: Backend, cluster: Cluster, targets: dict[str, str], report: doctor.Report
) -> dict[str, str]:
    """Give another target, or none, to the VMs whose huge pages the others would have taken."""
    placed = report.huge_pages.keep_fitting(targets)
    if not (short := [vm for vm in targets if vm not in placed]):
        return targets
    names = [node.name for node in cluster.nodes]
    for vm, verdicts in (await backend.preview_separately(short, names)).items():
        by_then = report.with_arrivals(vm, require_vm(cluster, vm).node, placed)
        if (best := _choose_target(cluster, verdicts, by_then)) is not None:
            placed[vm] = best
    placed = {vm: placed[vm] for vm in targets if vm in placed}
    if await _have_pages(backend, placed, report):
        return placed
    kept: dict[str, str] = {}
    for vm, node in placed.items():
        if await _have_pages(backend, {**kept, vm: node}, report):
            kept[vm] = node
    return kept


async def _have_pages(backend: Backend, targets: Mapping[str, str], report: Report) -> bool:
    """Return whether these VMs get their huge pages, and so do those that they take along."""
    actions = await _predict_moves(backend, targets)
    arrivals = {a.resource: a.target for a in actions if a.target and a.target != a.source}
    return report.huge_pages.keep_fitting(arrivals) == arrivals


async def _elsewhere(
    backend: Backend, cluster: Cluster, vms: Sequence[str], report: doctor.Report
) -> dict[str, str]:
    """The best node to which each of these VMs can migrate live, if there is one."""
    if not vms:
        return {}
    found = {}
    names = [node.name for node in cluster.nodes]
    for vm, verdicts in (await backend.preview_separately(vms, names)).items():
        if (best := _choose_target(cluster, verdicts, report)) is not None:
            found[vm] = best
    return found


def _choose_target(cluster: Cluster, verdicts: Mapping[str, Verdict], report: Report) -> str | None:
    """Choose the best node for a live move. A VM cannot return to a node that is in standby."""
    adjusted = {}
    for node, verdict in verdicts.items():
        if verdict.kind is VerdictKind.RETURNS:
            move, *rest = verdict.actions
            if [(each.resource, each.target) for each in rest] == [(move.resource, move.source)]:
                verdict = replace(verdict, kind=VerdictKind.LIVE, actions=(move,))
        adjusted[node] = adjust_verdict(cluster, verdict, report)
    return best_target(cluster, adjusted)


def adjust_evacuation(
    cluster: Cluster, plan: EvacuationPlan, report: Report, now: float
) -> EvacuationPlan:
    """Replace the live migrations of an evacuation that are expected to fail.

    A VM whose failure Pacemaker would block stays on its node. One that Pacemaker would stop and
    start again is restarted, which has to be confirmed like any reboot. One that would lose data
    stays, and keeps the node out of standby.
    """
    first_moved = sorted(plan.vms, key=lambda each: each.target is None)
    placed = {
        way: report.huge_pages.keep_fitting(
            {each.vm: target for each in first_moved if (target := each.goes_to(way))}
        )
        for way in EvacuationWay
    }
    vms = tuple(_advised(cluster, plan.node, leaving, report, placed) for leaving in plan.vms)
    age = age_in_words(report, now) if vms != plan.vms else None
    plan = replace(plan, vms=vms, warnings=(*plan.warnings, *([age] if age else [])))
    return with_risks(cluster, plan)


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
    for way in (EvacuationWay.STANDBY,) if leaving.target else EvacuationWay:
        report = report.with_arrivals(leaving.vm, node, placed[way])
    return _adjust_start(cluster, node, _adjust_standby(cluster, node, leaving, report), report)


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
