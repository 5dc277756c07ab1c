"""Whether a guest has a good disk on a node once other nodes are gone. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from backends.model.audit import Audit, Fate, LossReport, VMFate
from backends.model.cluster import VM, Cluster
from backends.model.findings import Code, Finding, Report, State
from backends.model.replace import replace
from backends.model.replicas import ReplicaSet, Shortage
from backends.model.text import all_of

_ACCESS = frozenset({Code.ISCSI, Code.SECRETS})
"""Faults that keep a guest from starting, not only from migrating."""
_LACKS = frozenset(
    {
        Code.CONFIG_MISSING,
        Code.DEVICE_MISSING,
        Code.DISK_MISSING,
        Code.GROUP_MISSING,
        Code.ADDRESS_MISSING,
        Code.PORT_TAKEN,
    }
)
"""The same, but Pacemaker tries another node after such a start."""


class Disks:
    """What the doctor knows about the guests' disks."""

    def __init__(self, report: Report) -> None:
        self._faults = Report(tuple(filter(_is_fault, report.findings)))
        self._sets: dict[str, list[ReplicaSet]] = {}
        for each in report.replicas:
            for vm in each.vms:
                self._sets.setdefault(vm, []).append(each)

    def __bool__(self) -> bool:
        return bool(self._faults.findings or self._sets)

    def may_be_on(self, vm: VM, node: str) -> bool:
        """A VM on DRBD needs a node that has DRBD."""
        return vm.id not in self._sets or any(each.node == node for each in self._sets[vm.id])

    def shortage(
        self, vm: VM, node: str, lost: Collection[str], *, in_order: bool = False
    ) -> Shortage | None:
        """Why the VM has no good disk on this node, where it runs or is to run, without the `lost`
        nodes. `in_order`: they are put into standby first."""
        for fault in self._faults.affecting(vm.id) if node != vm.node else ():
            is_there = fault.code not in _ACCESS or fault.node == node
            if is_there and fault.affects(vm.id, vm.node or "", node):
                return Shortage(describe_fault(fault), fault.passes)
        sets = (each for each in self._sets.get(vm.id, ()) if each.node == node)
        concerned = (each for each in sets if node != vm.node or each.depends_on(lost))
        found = filter(None, (each.shortage(lost, in_order=in_order) for each in concerned))
        return min(found, key=lambda each: each.passes, default=None)


def _is_fault(finding: Finding) -> bool:
    closes = finding.code in (*_ACCESS, Code.REPLICA_UNUSABLE) and finding.hinders
    return finding.loses_data or (closes and finding.state is not State.NOT_USED)


def describe_fault(fault: Finding) -> str:
    return f"{fault.check}{f' on {fault.node}' if fault.node else ''}: {fault.seen}"


def find_silent_replicas(report: Report) -> Iterator[Finding]:
    """The DRBD devices whose state is not known, though this login can ask for it."""
    for each in report.unchecked.findings:
        if each.code is Code.REPLICA_SILENT and each.node not in report.restricted_nodes:
            yield each


def with_storage(cluster: Cluster, audit: Audit, report: Report | None) -> Audit:
    """The audit with the VMs that would find stale data on their node, or could start on none."""
    if report is None:
        return audit
    if silent := sorted({each.node or "" for each in find_silent_replicas(report)}):
        caveat = f"DRBD on {all_of(silent)} has not said whether its replicas are up to date"
        audit = replace(audit, caveats=(*audit.caveats, caveat))
    disks, lacks = Disks(report), Report(tuple(filter(_stops_start, report.findings)))
    if not (disks or lacks.findings):
        return audit
    reports = (_judge(cluster, each, disks, lacks) for each in audit.reports)
    return replace(audit, reports=tuple(reports))


def _stops_start(finding: Finding) -> bool:
    return finding.code in _LACKS and finding.hinders and not finding.live_only


def _judge(cluster: Cluster, report: LossReport, disks: Disks, lacks: Report) -> LossReport:
    fates = {each.vm: each for each in report.vms}
    fates |= {each.vm: each for each in _without_host(cluster, report, lacks)}
    fates |= {each.vm: each for each in _without_disks(cluster, report, disks)}
    return replace(report, vms=tuple(fates.values()))


def _without_host(cluster: Cluster, report: LossReport, lacks: Report) -> Iterator[VMFate]:
    hosts = {node.name for node in cluster.nodes if node.can_host} - {*report.loss.nodes}
    for each in report.vms:
        faults = {fault.node: fault for fault in lacks.affecting(each.vm)}
        if each.fate is Fate.STARTED and each.target in faults and hosts <= faults.keys():
            yield VMFate(each.vm, each.node, Fate.LOST, reason=describe_fault(faults[each.target]))


def _without_disks(cluster: Cluster, report: LossReport, disks: Disks) -> Iterator[VMFate]:
    targets, lost = {each.vm: each.target for each in report.vms}, report.loss.nodes
    for vm in cluster.vms if disks else ():
        node = targets.get(vm.id, vm.node)
        if vm.node and node and node not in lost and (shortage := disks.shortage(vm, node, lost)):
            fate = Fate.LOST if vm.node in lost else Fate.STOPPED
            yield VMFate(vm.id, vm.node, fate, reason=shortage.text)
