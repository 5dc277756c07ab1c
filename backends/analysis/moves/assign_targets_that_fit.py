"""Targets for several VMs, so that they all fit. The scheduler does not know memory. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

from backends.analysis.moves.memory import free_memory, pool
from backends.model.cluster import Cluster


def targets_that_fit(
    cluster: Cluster, choices: Mapping[str, Sequence[str]]
) -> dict[str, str] | None:
    """One of its nodes for each VM; `None` if none were found. Each VM gets the first node with
    room for it. If that leaves one over, each gets the fullest such node instead."""
    return _place(cluster, choices, tightly=False) or _place(cluster, choices, tightly=True)


def _place(
    cluster: Cluster, choices: Mapping[str, Sequence[str]], *, tightly: bool
) -> dict[str, str] | None:
    """VMs without a choice are placed first, then the largest."""
    free, found = free_memory(cluster), {}
    vms = [vm for vm in map(cluster.vm, choices) if vm is not None]
    for vm in sorted(vms, key=lambda vm: (len(choices[vm.id]) > 1, -(vm.memory_bytes or 0))):
        size = vm.memory_bytes or 0
        left = {node: free.get(pool(vm, node), math.inf) - size for node in choices[vm.id]}
        roomy = [node for node in left if left[node] >= 0]
        if not roomy:
            return None
        node = found[vm.id] = min(roomy, key=left.__getitem__) if tightly else roomy[0]
        free[pool(vm, node)] = left[node]
    return found
