"""Adds to an audit what the doctor knows about the storage on the remaining nodes. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from backends.model.audit import Audit, Fate, LossReport, VMFate
from backends.model.cluster import VM, Cluster
from backends.model.findings import Finding, MigrationPath, Report, State
from backends.model.replace import replace

_ACCESS = frozenset({"iscsi", "secrets"})
"""The checks whose faults keep a guest from starting, not only from migrating."""


def with_storage(cluster: Cluster, audit: Audit, report: Report | None) -> Audit:
    """The audit with the VMs that would find stale data on their node, or none."""
    faults = storage_faults(report) if report is not None else ()
    if not faults:
        return audit
    return replace(audit, reports=tuple(_judge(cluster, each, faults) for each in audit.reports))


def storage_faults(report: Report) -> tuple[Finding, ...]:
    return tuple(
        each
        for each in report.findings
        if each.state in (State.WRONG, State.WARNING)
        if _is_of_replica(each) or (each.check in _ACCESS and each.state is State.WRONG)
    )


def _is_of_replica(finding: Finding) -> bool:
    """Findings about DRBD's configuration have no paths."""
    return finding.check == "drbd" and bool(finding.paths)


def find_fault(vm: VM, node: str, faults: tuple[Finding, ...]) -> Finding | None:
    """Why the VM has no good disk on this node after the loss. A guest that runs on a stale
    replica has its data from the peer, which may be among the lost nodes."""

    def applies(fault: Finding) -> bool:
        if not _is_of_replica(fault):
            return fault.node == node != vm.node
        if node == vm.node:
            return MigrationPath(target=node) in fault.paths
        return any(path.covers(vm.node or "", node) for path in fault.paths)

    return next((each for each in faults if each.may_affect(vm.id) and applies(each)), None)


def describe_fault(fault: Finding) -> str:
    return f"{fault.check} on {fault.node}: {fault.seen}"


def _judge(cluster: Cluster, report: LossReport, faults: tuple[Finding, ...]) -> LossReport:
    fates = {each.vm: each for each in report.vms}
    fates |= {each.vm: each for each in _without_disks(cluster, report, faults)}
    return replace(report, vms=tuple(fates.values()))


def _without_disks(
    cluster: Cluster, report: LossReport, faults: tuple[Finding, ...]
) -> Iterator[VMFate]:
    targets = {each.vm: each.target for each in report.vms}
    for vm in cluster.vms:
        node = targets.get(vm.id, vm.node)
        if vm.node and node and (fault := find_fault(vm, node, faults)):
            fate = Fate.LOST if vm.node in report.loss.nodes else Fate.STOPPED
            yield VMFate(vm.id, vm.node, fate, reason=describe_fault(fault))
