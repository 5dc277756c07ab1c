"""Adds to an audit what the doctor's findings mean for each failover. Pure.

Pacemaker knows none of them. It tries each start, and goes on to another node only if that fails.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from backends.analysis.constraints import list_bans_in_force
from backends.audit.storage import (
    Disks,
    describe_fault,
    find_silent_replicas,
    start_with_wrong_data,
)
from backends.model.audit import Audit, Fate, LossReport, VMFate
from backends.model.cluster import VM, Cluster, NodeKind
from backends.model.findings import Code, Doubt, Finding, Report, State, Topic
from backends.model.replace import replace
from backends.model.replicas import StorageServer
from backends.model.text import all_of, some_of


def with_findings(cluster: Cluster, audit: Audit, report: Report | None) -> Audit:
    """Return the audit with the starts that fail or find wrong data, the state that is lost, and
    what is not known."""
    if report is not None and (late := tuple(_warn_of_leases(audit, report))):
        audit = replace(audit, caveats=(*audit.caveats, *late))
    if report is None or not (
        report.of_restarts.findings or report.replicas or report.servers or report.huge_pages.needs
    ):
        return audit
    disks = Disks(report)
    losses = tuple(
        replace(each, vms=tuple(_judge_loss(cluster, each, report, disks)))
        for each in audit.reports
    )
    caveats, doubts = list(audit.caveats), list(audit.doubts)
    if silent := set(find_silent_replicas(report)):
        nodes = all_of(sorted({each.node or "" for each in silent}))
        caveats.append(f"DRBD on {nodes} has not reported whether its replicas are up to date")
    for (fault, is_grave), vms in _group_doubts(losses, report, silent).items():
        text = f"whether {some_of(sorted(vms))} would come back intact ({fault})"
        if is_grave:
            caveats.append(f"it is not known {text}")
        else:
            doubts.append(text)
    caveats += (each.doubt for each in report.servers if each.doubt and each.may_be_degraded)
    doubts += _doubt_servers(losses, report.servers)
    return replace(
        audit,
        reports=losses,
        caveats=(*dict.fromkeys(caveats),),
        doubts=tuple(doubts),
        is_storage_known=not any(each.doubt for each in report.servers),
    )


def find_unbanned_starts(cluster: Cluster, after: Audit) -> dict[str, str]:
    """Return, by VM, the node from which it is banned now, and to which it would fail over after a
    plan."""
    targets = {}
    for fate in (each for loss in after.reports for each in loss.vms):
        vm = cluster.vm(fate.vm)
        if vm is None or fate.target is None or fate.node != vm.node:
            continue
        if fate.target in _find_banned_nodes(cluster, vm):
            targets[vm.id] = fate.target
    return targets


def with_findings_of(cluster: Cluster, audit: Audit, report: Report, vms: Collection[str]) -> Audit:
    """Like `with_findings`, for a report that covers only these VMs."""
    reports = []
    for old, new in zip(audit.reports, with_findings(cluster, audit, report).reports, strict=True):
        judged = {each.vm: each for each in new.vms if each.vm in vms}
        reports.append(replace(old, vms=tuple(judged.get(each.vm, each) for each in old.vms)))
    return replace(audit, reports=tuple(reports))


def _find_banned_nodes(cluster: Cluster, vm: VM) -> set[str | None]:
    return {ban.node for ban in list_bans_in_force(cluster, vm)}


def _warn_of_leases(audit: Audit, report: Report) -> Iterator[str]:
    """Name the VMs whose start may time out while a lost node still has their lease."""
    short = {each.vm for each in report.findings if each.code is Code.LEASE_TIMEOUT}
    fates = (each for loss in audit.reports for each in loss.vms if each.vm in short)
    if vms := sorted({each.vm for each in fates if each.fate is Fate.STARTED}):
        yield (
            f"the start of {some_of(vms)} may time out before the lost node's sanlock lease "
            "expires: see `vmferry doctor`"
        )


def _judge_loss(
    cluster: Cluster, loss: LossReport, report: Report, disks: Disks
) -> Iterator[VMFate]:
    lost = loss.loss.nodes
    fates = {each.vm: each for each in loss.vms}
    placed: dict[str, str] = {}
    frozen = {
        vm: s.why_needed for s in report.servers if s.node in lost and s.why_needed for vm in s.vms
    }
    for vm in cluster.vms if report.replicas or frozen else filter(None, map(cluster.vm, [*fates])):
        fate = fates.get(vm.id)
        node = fate.target if fate else vm.node
        if node is None or node in lost:
            continue
        if fate is not None and fate.fate is Fate.MOVED and disks.shortage(vm, node, lost):
            fate = replace(fate, fate=Fate.RESTARTED)  # Its migration fails.
        if fate is not None and fate.fate in (Fate.STARTED, Fate.RESTARTED):
            by_then = report.with_arrivals(vm.id, vm.node, placed)
            fates[vm.id] = fate = _judge_start(cluster, vm, fate, lost, by_then, disks)
            node = None if fate.fate.is_bad else fate.target
        if node and node != vm.node:
            placed[vm.id] = node
        shortage = disks.shortage(vm, node, lost) if node and node == vm.node else None
        if reason := shortage.text if shortage else frozen.get(vm.id):
            fates[vm.id] = _stay_down(vm, lost, reason)
        elif fate is not None and node is not None:
            fates[vm.id] = _judge_data(cluster, vm, fate, disks)
    for fate in fates.values():
        gone = () if fate.fate is Fate.MOVED else report.losses(fate.vm, fate.node, fate.target)
        yield replace(fate, loses=tuple(each.what for each in gone)) if gone else fate


def _stay_down(vm: VM, lost: Sequence[str], reason: str) -> VMFate:
    fate = Fate.LOST if vm.node in lost else Fate.STOPPED
    return VMFate(vm.id, vm.node or "", fate, reason=reason, by_doctor=True)


def _judge_data(cluster: Cluster, vm: VM, fate: VMFate, disks: Disks) -> VMFate:
    """Return the fate of a VM that comes to run on its target, with the data that is there."""
    if fate.target is None or fate.fails_first:
        return fate
    fault = disks.find_wrong_data(vm, fate.target)
    if fault is None:
        return fate
    hosts = {node.name for node in cluster.nodes if node.kind is not NodeKind.GUEST}
    allowed = sorted(hosts - _find_banned_nodes(cluster, vm))
    unsafe = tuple(node for node in allowed if disks.find_wrong_data(vm, node))
    wrong = start_with_wrong_data(vm, fate.target, fault)
    return replace(wrong, failed_start=fate.failed_start, unsafe_nodes=unsafe)


def _judge_start(
    cluster: Cluster, vm: VM, fate: VMFate, lost: Sequence[str], report: Report, disks: Disks
) -> VMFate:
    """Follow a start that fails to the node that Pacemaker may try next, assuming the worst one."""

    def why_start_fails(node: str) -> str | None:
        if faults := report.start_failures(vm.id, vm.node, node):
            return describe_fault(faults[0])
        shortage = disks.shortage(vm, node, lost)
        return shortage.text if shortage else None

    def rank_harm(node: str) -> tuple[bool, int]:
        return bool(disks.find_wrong_data(vm, node)), len(report.losses(vm.id, vm.node, node))

    first = fate.target or ""
    reason = why_start_fails(first)
    if reason is None and not fate.fails_first:
        return fate
    excluded = {first, *lost, *_find_banned_nodes(cluster, vm)}
    others = [
        node.name
        for node in cluster.nodes
        if node.can_host and node.name not in excluded
        if node.name in report.fallbacks.get(vm.id, ()) and disks.may_be_on(vm, node.name)
        if not why_start_fails(node.name)
    ]
    if others:
        target = max(others, key=rank_harm)
        if fate.fails_first and not disks.find_wrong_data(vm, target):
            return fate  # libvirt is down there, which the audit says already
        return replace(fate, target=target, reason=None, failed_start=reason or fate.reason)
    if reason is None:
        return fate
    faults = report.start_failures(vm.id, vm.node, first)
    if faults and all(each.topic is Topic.MEMORY for each in faults):
        return replace(fate, fate=Fate.NO_ROOM, reason=reason, by_doctor=True)
    return _stay_down(vm, lost, reason)


def _group_doubts(
    losses: Sequence[LossReport], report: Report, told: set[Finding]
) -> dict[tuple[str, bool], set[str]]:
    """Return the restarted VMs by what is not known, and by whether that hints at a fault."""
    groups: dict[tuple[str, bool], set[str]] = {}
    for fate in (each for loss in losses for each in loss.vms):
        if fate.fate not in (Fate.STARTED, Fate.RESTARTED):
            continue
        can_ask = report.restricted_nodes.isdisjoint((fate.node, fate.target))
        for each in report.restart_doubts(fate.vm, fate.node, fate.target):
            # Memory is compared by newer figures, and a login without root explains all else.
            if (
                each in told
                or each.topic is Topic.MEMORY
                or not (can_ask or each.topic is Topic.NODE)
            ):
                continue
            is_silent = each.state is State.UNKNOWN and each.doubt is Doubt.NO_ANSWER
            is_grave = can_ask and (is_silent or (each.state is State.WRONG and not each.live_only))
            groups.setdefault((describe_fault(each), is_grave), set()).add(fate.vm)
    return groups


def _doubt_servers(losses: Sequence[LossReport], servers: Sequence[StorageServer]) -> Iterator[str]:
    for system in sorted({each.system for each in servers}):
        own = [each for each in servers if each.system == system]
        if unasked := sorted(
            {each.node for each in own if each.doubt and not each.may_be_degraded}
        ):
            why = f"it cannot be queried on {all_of(unasked)}"
            yield f"whether {system} can survive the loss of a node: {why}"
        nodes = {each.node for each in own}
        if any(each.is_survived and len(nodes & {*each.loss.nodes}) > 1 for each in losses):
            yield f"whether {system} can survive the loss of two nodes at once"
