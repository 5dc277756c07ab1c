"""Whether a guest has a good disk on a node once other nodes are gone. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from backends.model.cluster import VM
from backends.model.findings import Code, Finding, Report, Topic
from backends.model.impact import Start
from backends.model.replicas import ReplicaSet, Shortage
from backends.model.text import with_label


class Disks:
    """What the doctor knows about the guests' disks."""

    def __init__(self, report: Report) -> None:
        self._faults = Report(tuple(each for each in report.harmful.findings if _is_fault(each)))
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
            if fault.affects_start(vm.id, vm.node, node):
                return Shortage(describe_fault(fault), fault.passes)
        sets = (each for each in self._sets.get(vm.id, ()) if each.node == node)
        concerned = (each for each in sets if node != vm.node or each.depends_on(lost))
        found = filter(None, (each.shortage(lost, in_order=in_order) for each in concerned))
        return min(found, key=lambda each: each.passes, default=None)


def _is_fault(finding: Finding) -> bool:
    """Return whether a node has wrong data, or has lost its access to storage that VMs share."""
    is_shared = finding.topic is Topic.STORAGE and finding.vm is None
    return finding.loses_data or (is_shared and finding.impact.start is Start.FAILS)


def describe_fault(fault: Finding) -> str:
    return with_label(f"{fault.check} on {fault.node}" if fault.node else fault.check, fault.seen)


def find_silent_replicas(report: Report) -> Iterator[Finding]:
    """The DRBD devices whose state is not known, though this login can ask for it."""
    for each in report.unchecked.findings:
        if each.code is Code.REPLICA_SILENT and each.node not in report.restricted_nodes:
            yield each
