"""Describe the preferences that moves overwrite. A VM has only one `cli-prefer` constraint."""

from __future__ import annotations

import shlex
from collections.abc import Mapping

from backends.analysis.constraints import is_in_force
from backends.model.cluster import Cluster, Constraint, ConstraintKind


def describe_lost_preferences(
    cluster: Cluster, targets: Mapping[str, str | None]
) -> dict[str, str]:
    """Return a note for each VM whose move to its target overwrites a preference for another
    node. With `None` as the target, a preference for any node counts."""
    temporary = {(record.resource, record.prefers) for record in cluster.records}
    notes = {}
    for vm in filter(None, map(cluster.vm, targets)):
        for each in vm.constraints:
            if each.kind is not ConstraintKind.PREFER:
                continue
            if each.node is not None and each.node == targets[vm.id]:
                continue  # It is the constraint of this move.
            if each.node_left or not is_in_force(cluster, each):
                continue  # It has no effect anyway.
            if each.node is not None and (vm.id, each.node) in temporary:
                continue  # An earlier move of vmferry has left it.
            notes[vm.id] = _describe_loss(each)
    return notes


def _describe_loss(preference: Constraint) -> str:
    """Say which preference is gone, and how to restore it."""
    vm, node = preference.vm, preference.node
    if node is None:
        return f"the rule of {preference.id} is overwritten, and has to be restored by hand"
    loss = f"{vm} no longer prefers {node}"
    command = shlex.join(("vmferry", "prefer", vm, node))
    if preference.expires is not None:
        loss += f" until {preference.expires}"
        command += " --for TIME"
    return f"{loss} ({preference.id} is overwritten). To restore that afterwards, run `{command}`"
