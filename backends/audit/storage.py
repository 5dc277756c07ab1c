"""Whether a guest has a usable disk, and its own data, on a node once others are gone. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from backends.model.audit import Fate, VMFate
from backends.model.cluster import VM
from backends.model.findings import Code, Finding, Report, Topic
from backends.model.impact import Start
from backends.model.loss import LossKind
from backends.model.replicas import ReplicaSet, Shortage
from backends.model.text import with_label


class Disks:
    """What the doctor knows about the guests' disks."""

    def __init__(self, report: Report) -> None:
        self._faults = Report(tuple(each for each in report.harmful.findings if _is_fault(each)))
        wrong = (each for each in report.findings if each.impact.start is Start.WRONG_DATA)
        self._wrong = Report(tuple(wrong))
        self._sets: dict[str, list[ReplicaSet]] = {}
        for each in report.replicas:
            for vm in each.vms:
                self._sets.setdefault(vm, []).append(each)

    def __bool__(self) -> bool:
        return bool(self._faults.findings or self._wrong.findings or self._sets)

    def may_be_on(self, vm: VM, node: str) -> bool:
        """A VM on DRBD needs a node that has DRBD."""
        return vm.id not in self._sets or any(each.node == node for each in self._sets[vm.id])

    def shortage(
        self, vm: VM, node: str, lost: Collection[str], *, in_order: bool = False
    ) -> Shortage | None:
        """Why the VM cannot use its disk on this node, where it runs or is to run, without the
        `lost` nodes. `in_order`: they are put into standby first."""
        for fault in self._faults.affecting(vm.id) if node != vm.node else ():
            if fault.affects_start(vm.id, vm.node, node):
                return Shortage(describe_fault(fault), fault.passes)
        sets = (each for each in self._sets.get(vm.id, ()) if each.node == node)
        concerned = (each for each in sets if node != vm.node or each.depends_on(lost))
        found = filter(None, (each.shortage(lost, in_order=in_order) for each in concerned))
        return min(found, key=lambda each: each.passes, default=None)

    def find_wrong_data(self, vm: VM, node: str) -> Finding | None:
        """Find why the VM's disk on this node is stale, or another one. Its start succeeds."""
        faults = self._wrong.affecting(vm.id) if node != vm.node else ()
        return next((each for each in faults if each.affects_start(vm.id, vm.node, node)), None)


def start_with_wrong_data(vm: VM, node: str, fault: Finding) -> VMFate:
    lost = fault.impact.lost
    is_stale = lost is not None and lost.kind is LossKind.UNREPLICATED_WRITES
    reason = describe_fault(fault)
    return VMFate(
        vm.id, vm.node or "", Fate.WRONG_DATA, node, reason, by_doctor=True, is_stale=is_stale
    )


def _is_fault(finding: Finding) -> bool:
    """Return whether a node has lost its access to storage that VMs share."""
    is_shared = finding.topic is Topic.STORAGE and finding.vm is None
    return is_shared and finding.impact.start is Start.FAILS


def describe_fault(fault: Finding) -> str:
    return with_label(f"{fault.check} on {fault.node}" if fault.node else fault.check, fault.seen)


def find_silent_replicas(report: Report) -> Iterator[Finding]:
    """The DRBD devices whose state is not known, though this login can ask for it."""
    for each in report.unchecked.findings:
        if each.code is Code.REPLICA_SILENT and each.node not in report.restricted_nodes:
            yield each
