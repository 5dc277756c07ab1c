"""Which constraints an explanation may advise to remove, as the cluster is now. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from backends.analysis.constraints import why_on_purpose
from backends.model.cluster import Cluster
from backends.model.cluster_shell import in_shell
from backends.model.explanation import Explanation, Remainder
from backends.model.replace import replace


def advisable(found: Explanation, cluster: Cluster) -> Explanation:
    """The explanation without advice that would harm: while a VM migrates, removing the constraint
    of its move could restart the guest. Constraints that seem to be deliberate are said to be."""
    return replace(found, remainders=tuple(_advisable(found, cluster)))


def _advisable(found: Explanation, cluster: Cluster) -> Iterator[Remainder]:
    for each in found.remainders:
        if each.command is not None:
            each = replace(each, command=in_shell(each.command, cluster.shell))
        vm = cluster.vm(each.constraints_of) if each.constraints_of is not None else None
        if vm is None:
            yield each
        elif cluster.migration(vm.id) is None:
            deliberate = any(why_on_purpose(vm, constraint) for constraint in vm.constraints)
            yield replace(each, text=f"{each.text}, perhaps on purpose") if deliberate else each
