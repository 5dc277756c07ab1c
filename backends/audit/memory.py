"""Adds to an audit what the scheduler does not know: the memory that libvirt measures. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from backends.analysis.moves.capacity import Capacity, free_memory_bytes
from backends.analysis.moves.footprint import needed_bytes, on_arrival
from backends.model.audit import Audit, Fate, LossReport, VMFate
from backends.model.cluster import VM, Cluster, Phase
from backends.model.replace import replace
from backends.model.text import all_of, bytes_text


def most_needed(cluster: Cluster, audit: Audit) -> Counter[str]:
    """By node, the bytes that the worst of the losses would bring there."""
    most: Counter[str] = Counter()
    for report in audit.reports:
        coming: Counter[str] = Counter()
        for each in report.vms:
            if each.target is not None and (vm := cluster.vm(each.vm)) is not None:
                coming[each.target] += vm.memory_bytes or 0
        most |= coming
    return most


def memory_state(cluster: Cluster, needed: Counter[str]) -> object:
    """Equal as long as `with_memory` would say the same. Free memory beyond what is `needed` makes
    no difference."""
    free = [(node.name, free_memory_bytes(node)) for node in cluster.nodes]
    may_be_short = any((size or 0) < needed[name] for name, size in free) or any(
        vm.on_huge_pages for vm in cluster.vms
    )
    return (
        [size and min(size, needed[name]) for name, size in free],
        [node.free_huge_pages_bytes for node in cluster.nodes],
        [vm.memory_bytes for vm in cluster.vms],
        may_be_short and [vm.resident_bytes for vm in cluster.vms],
        [vm.on_huge_pages for vm in cluster.vms],
        [
            (vm.id, target, may_be_short and share and round(share, 1))
            for vm, target, share in _list_copies(cluster)
        ],
    )


def _list_copies(cluster: Cluster) -> Iterator[tuple[VM, str, float | None]]:
    """Yield each migrating VM, its target, and the share of its memory that is there, if known."""
    for each in cluster.migrations:
        if each.target and (vm := cluster.vm(each.vm)) is not None:
            share = each.share_on_target(on_huge_pages=vm.on_huge_pages)
            is_unseen = each.phase is Phase.COPYING and not (each.total_bytes or each.preparation)
            yield vm, each.target, None if is_unseen else share


def with_memory(cluster: Cluster, audit: Audit) -> Audit:
    """The audit with the VMs for which the memory of their new node does not suffice, and with the
    nodes for which that is not known."""
    unknown: set[str] = set()
    reports = tuple(
        replace(report, vms=tuple(_fates(cluster, report, unknown))) for report in audit.reports
    )
    if not unknown:
        return audit if reports == audit.reports else replace(audit, reports=reports)
    doubt = f"whether the VMs would fit into the memory of {all_of(sorted(unknown))}"
    return replace(audit, reports=reports, doubts=(*audit.doubts, doubt), is_memory_known=False)


def _fates(cluster: Cluster, report: LossReport, unknown: set[str]) -> Iterator[VMFate]:
    """The VMs that leave a node make room first. Those that come take it in the order of the
    configuration. Adds to `unknown` the nodes for which a size is missing."""
    capacity = Capacity(cluster)
    for each in report.vms:
        if each.target != each.node and (vm := cluster.vm(each.vm)) is not None:
            capacity.vacate(vm, each.node)
    unmeasured = set()
    for copied, node, share in _list_copies(cluster):
        # A VM that the loss stops or places anew takes its memory only once.
        if copied.node in report.loss.nodes or any(each.vm == copied.id for each in report.vms):
            capacity.vacate(copied, node, share=share or 0)
            if share is None:
                unmeasured.add(node)
    for each in report.vms:
        vm, target = cluster.vm(each.vm), each.target
        if vm is None or target is None or target == each.node:
            yield each
            continue
        vm = on_arrival(vm, is_live=each.fate is Fate.MOVED)
        may_fit_after_all = target in unmeasured and not capacity.fits([vm], target)
        if not capacity.is_known(vm, target) or may_fit_after_all:
            unknown.add(target)
            yield each
        elif capacity.fits([vm], target) or each.fate is Fate.WRONG_DATA:  # the worse of the two
            capacity.take([vm], target)
            yield each
        else:
            yield _short(each, vm, int(capacity.left_bytes(vm, target)))


def _short(fate: VMFate, vm: VM, left_bytes: int) -> VMFate:
    pages = " of huge pages" if vm.on_huge_pages else ""
    why = (
        f"it needs {bytes_text(needed_bytes(vm))}{pages}, but {fate.target} would have only "
        f"{bytes_text(max(0, left_bytes))} left for it, and no utilization attribute "
        "tells Pacemaker about this"
    )
    return replace(fate, fate=Fate.NO_ROOM, reason=why, by_doctor=False)
