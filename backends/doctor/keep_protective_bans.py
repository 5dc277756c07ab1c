"""Bans that keep a VM from a node on which the doctor has found a fault. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from backends.model.cluster import VM, Cluster, ConstraintKind
from backends.model.findings import Finding
from backends.model.replace import replace

_REMOVE_BANS = frozenset({"leftover constraints", "location"})
"""The checks whose fix removes the bans of a VM."""


def why_bans_protect(vm: VM, findings: Sequence[Finding]) -> Iterator[str]:
    """A sentence for each ban that should stay until a fault is fixed."""
    for ban in vm.constraints:
        if ban.kind is not ConstraintKind.BAN or ban.node is None:
            continue
        there = (each for each in findings if each.effect is not None and each.node == ban.node)
        fault = next((each for each in there if each.affects(vm.id, vm.node or "", ban.node)), None)
        if fault is not None:
            what = f"a fault on {ban.node}: {fault.seen}"
            yield f"{ban.id} protects {vm.id} from {what}. Fix that first"


def keep_protective_bans(cluster: Cluster, findings: Sequence[Finding]) -> Iterator[Finding]:
    """The findings, without fixes that would remove such a ban."""
    harmful = [each for each in findings if each.effect is not None]
    for each in findings:
        vm = cluster.vm(each.vm) if each.vm and each.check in _REMOVE_BANS else None
        why = "; ".join(why_bans_protect(vm, harmful)) if vm is not None else ""
        yield replace(each, why=why, fixes=()) if why else each
