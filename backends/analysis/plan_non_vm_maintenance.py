"""Maintenance and management of a resource that runs no VM. Pure.

What is set on a group or a clone applies to all its members.
"""

from __future__ import annotations

from backends.analysis.change_took_effect import is_false
from backends.model import build_commands
from backends.model.change import Change, ChangeKind, Outcome, Step
from backends.model.cluster import Cluster
from backends.model.other_resources import Resource, ResourceKind

_MANAGED = "is-managed"


def plan_resource_change(cluster: Cluster, kind: ChangeKind, resource: Resource) -> Change | str:
    """The change with its commands, or why it is not possible."""
    clone = cluster.resource(resource.parent or "")
    if clone is not None and clone.kind is ResourceKind.CLONE:
        resource = clone  # crm_resource would change that one, too
    name = resource.id
    if resource.orphan:
        return f"{name} is no longer in the configuration"
    match kind:
        case ChangeKind.MAINTENANCE:
            if resource.maintenance:
                return f"{name} is already in maintenance mode"
            steps = (Step(build_commands.set_maintenance(name), Outcome.IN_MAINTENANCE),)
            before = resource.own_maintenance
            undo = (
                Step(build_commands.restore_maintenance(name, before), Outcome.OUT_OF_MAINTENANCE),
            )
        case ChangeKind.END_MAINTENANCE:
            if not resource.maintenance:
                return f"{name} is not in maintenance mode"
            if resource.own_maintenance is None:
                return (
                    f"{name} is in maintenance mode because of its group or the defaults: end it "
                    "there"
                )
            steps = (
                Step(build_commands.restore_maintenance(name, None), Outcome.OUT_OF_MAINTENANCE),
            )
            undo = (Step(build_commands.set_maintenance(name), Outcome.IN_MAINTENANCE),)
        case ChangeKind.UNMANAGE:
            if is_false(resource.own_managed):
                return f"{name} is already unmanaged"
            steps = (Step(build_commands.set_meta(name, _MANAGED, "false"), Outcome.UNMANAGED),)
            restored = build_commands.delete_meta(name, _MANAGED)
            if resource.own_managed is not None:
                restored = build_commands.set_meta(name, _MANAGED, resource.own_managed)
            undo = (Step(restored, Outcome.MANAGED),)
        case ChangeKind.MANAGE:
            if not is_false(resource.own_managed):
                return f"{name} has no is-managed=false of its own"
            steps = (Step(build_commands.delete_meta(name, _MANAGED), Outcome.MANAGED),)
            undo = (Step(build_commands.set_meta(name, _MANAGED, "false"), Outcome.UNMANAGED),)
        case _:
            return f"{name} runs no VM"
    return Change(kind, steps, undo, vm=name)
