"""Adds to an audit what the doctor's findings mean for each failover. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from backends.analysis.constraints import list_bans_in_force
from backends.audit.storage import Disks, describe_fault, find_silent_replicas
from backends.model.audit import Audit, Fate, LossReport, VMFate
from backends.model.cluster import VM, Cluster
from backends.model.findings import Code, Doubt, Finding, Report, State, Topic
from backends.model.replace import replace
from backends.model.replicas import StorageServer
from backends.model.text import all_of, some_of


def with_findings(cluster: Cluster, audit: Audit, report: Report | None) -> Audit:
    """Return the audit with the starts that fail, the state that is lost, and what is not known."""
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
        if fate is not None and fate.fate in (Fate.STARTED, Fate.RESTARTED):
            by_then = report.with_arrivals(vm.id, vm.node, placed)
            fates[vm.id] = fate = _judge_start(cluster, vm, fate, lost, by_then, disks)
            node = None if fate.fate.is_bad else fate.target
        if node and node != vm.node:
            placed[vm.id] = node
        shortage = disks.shortage(vm, node, lost) if node else None
        if reason := shortage.text if shortage else frozen.get(vm.id):
            fates[vm.id] = _stay_down(vm, lost, reason)
    for fate in fates.values():
        gone = () if fate.fate is Fate.MOVED else report.losses(fate.vm, fate.node, fate.target)
        yield replace(fate, loses=tuple(each.what for each in gone)) if gone else fate


def _stay_down(vm: VM, lost: Sequence[str], reason: str) -> VMFate:
    fate = Fate.LOST if vm.node in lost else Fate.STOPPED
    return VMFate(vm.id, vm.node or "", fate, reason=reason, by_doctor=True)


def _judge_start(
    cluster: Cluster, vm: VM, fate: VMFate, lost: Sequence[str], report: Report, disks: Disks
) -> VMFate:
    """Follow a start that fails to the node that Pacemaker may try next, assuming the worst one."""
    faults = report.start_failures(vm.id, vm.node, fate.target or "")
    if not faults:
        return fate
    reason = describe_fault(faults[0])
    banned = {ban.node for ban in list_bans_in_force(cluster, vm)}
    others = [
        node.name
        for node in cluster.nodes
        if node.can_host and node.name not in (*lost, *banned)
        if node.name in report.fallbacks.get(vm.id, ()) and disks.may_be_on(vm, node.name)
        if not report.start_failures(vm.id, vm.node, node.name)
    ]
    if not others and all(each.topic is Topic.MEMORY for each in faults):
        return replace(fate, fate=Fate.NO_ROOM, reason=reason, by_doctor=True)
    if not others:
        return _stay_down(vm, lost, reason)
    if fate.fails_first:  # libvirt is down there, which the audit says already
        return fate
    target = max(others, key=lambda node: len(report.losses(vm.id, vm.node, node)))
    return replace(fate, target=target, failed_start=reason)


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
