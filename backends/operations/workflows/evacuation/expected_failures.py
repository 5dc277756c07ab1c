"""Correct an evacuation's plan where the doctor expects a migration or a start to fail. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from backends.doctor.advice import (
    adjust_verdict,
    age_in_words,
    in_words,
    why_data_is_lost,
    why_not_live,
)
from backends.model.cluster import Cluster
from backends.model.findings import Report
from backends.model.plan import Action, ActionKind, Verdict, VerdictKind
from backends.model.replace import replace
from backends.operations.workflows.evacuation.plan import (
    Departure,
    EvacuatedVM,
    EvacuationPlan,
    EvacuationWay,
    with_risks,
)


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
    vms = tuple(_adjust_vm(cluster, plan.node, leaving, report, placed) for leaving in plan.vms)
    warnings = plan.warnings
    if vms != plan.vms and (age := age_in_words(report, now)):
        warnings += (age,)
    return with_risks(cluster, replace(plan, vms=vms, warnings=warnings))


def _adjust_vm(
    cluster: Cluster,
    node: str,
    leaving: EvacuatedVM,
    report: Report,
    placed: Mapping[EvacuationWay, Mapping[str, str]],
) -> EvacuatedVM:
    """Correct one VM's planned outcome for the migrations and starts that the doctor expects to
    fail. `placed`: for each way of evacuating, the targets of the VMs whose huge pages fit."""
    if leaving.target is not None and _find_failing_verdict(
        cluster, leaving, node, leaving.target, report
    ):
        leaving = replace(leaving, target=None)
    ways_without_move = [EvacuationWay.STANDBY] if leaving.target else list(EvacuationWay)
    for way in ways_without_move:
        report = report.with_arrivals(leaving.vm, node, placed[way])
    leaving = _adjust_standby(cluster, node, leaving, report)
    return _adjust_start(cluster, node, leaving, report)


def _adjust_start(cluster: Cluster, node: str, leaving: EvacuatedVM, report: Report) -> EvacuatedVM:
    """Change a VM's planned outcome from a restart elsewhere to a stop, if the doctor expects its
    start to fail on every other node."""
    if (
        leaving.by_standby is not Departure.REBOOT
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
    return replace(leaving, by_standby=Departure.STOP, standby_target=None, why=why)


def _adjust_standby(
    cluster: Cluster, node: str, leaving: EvacuatedVM, report: Report
) -> EvacuatedVM:
    """Correct what a standby does to the VM, if it would lose data or its migration would fail."""
    action = Action(ActionKind.MIGRATE, leaving.vm, node, leaving.standby_target)
    if why := why_data_is_lost(report, action):
        return replace(
            leaving, by_standby=Departure.STAY, standby_target=None, why=why, loses_data=True
        )
    vm = cluster.vm(leaving.vm)
    is_restarted = leaving.by_standby is Departure.REBOOT and not leaving.is_elsewhere
    if is_restarted and vm is not None and vm.live_migration.possible is False:
        return replace(leaving, why=why_not_live(vm, action, report) or leaving.why)
    if leaving.by_standby is not Departure.LIVE or leaving.standby_target is None:
        return leaving
    verdict = _find_failing_verdict(cluster, leaving, node, leaving.standby_target, report)
    if verdict is None:
        return leaving
    rebooted = verdict.kind is VerdictKind.REBOOT
    return replace(
        leaving,
        by_standby=Departure.REBOOT if rebooted else Departure.STAY,
        standby_target=leaving.standby_target if rebooted else None,
        why=verdict.reasons[0],
    )


def _find_failing_verdict(
    cluster: Cluster, leaving: EvacuatedVM, source: str, target: str, report: Report
) -> Verdict | None:
    """Return the verdict with the consequences if the doctor expects this live migration to fail,
    otherwise `None`."""
    action = Action(ActionKind.MIGRATE, leaving.vm, source, target)
    live = Verdict((leaving.vm,), target, VerdictKind.LIVE, actions=(action,))
    advised = adjust_verdict(cluster, live, report)
    return advised if advised.kind is not VerdictKind.LIVE else None
