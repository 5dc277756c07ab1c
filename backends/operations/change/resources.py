"""Start, stop, maintenance and management of a resource that runs no VM. Pure.

What is set on a group or a clone applies to all its members.
"""

from __future__ import annotations

from backends.model import commands
from backends.model.change import Change, ChangeKind, Outcome, Step
from backends.model.cluster import Cluster
from backends.model.resources import Resource, ResourceKind
from backends.model.text import all_of
from backends.operations.change.proofs import are_active, is_false, is_stopped_role, members

_MANAGED = "is-managed"
_ROLE = "target-role"


def plan_resource_change(cluster: Cluster, kind: ChangeKind, resource: Resource) -> Change | str:
    """The change with its commands, or why it is not possible."""
    clone = cluster.resource(resource.parent or "")
    if clone is not None and clone.kind is ResourceKind.CLONE:
        resource = clone  # crm_resource would change that one, too
    if resource.orphan:
        return f"{resource.id} is no longer in the configuration"
    inside = list(members(cluster, resource.id))
    match kind:
        case ChangeKind.START | ChangeKind.STOP | ChangeKind.RESTART:
            planned, attribute = _start_or_stop(cluster, kind, resource), _ROLE
            own = [each.id for each in inside if each.own_target_role is not None]
        case ChangeKind.MAINTENANCE | ChangeKind.END_MAINTENANCE:
            planned, attribute = _maintenance(kind, resource), commands.MAINTENANCE
            own = [each.id for each in inside if each.own_maintenance is not None]
        case ChangeKind.UNMANAGE | ChangeKind.MANAGE:
            planned, attribute = _management(kind, resource), _MANAGED
            own = [each.id for each in inside if each.own_managed is not None]
        case _:
            return f"{resource.id} runs no VM"
    if own and isinstance(planned, Change):
        return (
            f"{attribute} is also set on {all_of(own)} within {resource.id}, and crm_resource "
            "would overwrite that: remove it there first"
        )
    return planned


def _start_or_stop(cluster: Cluster, kind: ChangeKind, resource: Resource) -> Change | str:
    name, before = resource.id, resource.own_target_role
    if resource.maintenance or not resource.managed:
        return f"Pacemaker neither starts nor stops {name}: it is unmanaged, or in maintenance mode"
    restore = commands.restore_meta(name, _ROLE, before)
    if kind is ChangeKind.START:
        if not is_stopped_role(before):
            return f"{name} has no target-role=Stopped of its own"
        start = Step(commands.delete_meta(name, _ROLE), Outcome.RUNNING)
        return Change(kind, (start,), (Step(restore, Outcome.STOPPED),), name)
    if is_stopped_role(before) or not any(are_active(cluster, resource)):
        return f"{name} is stopped"
    stop = Step(commands.set_meta(name, _ROLE, "Stopped"), Outcome.STOPPED)
    again = Step(restore, Outcome.RUNNING)
    if kind is ChangeKind.RESTART:
        return Change(kind, (stop, again), vm=name)
    return Change(kind, (stop,), (again,), name)


def _maintenance(kind: ChangeKind, resource: Resource) -> Change | str:
    name, before = resource.id, resource.own_maintenance
    restore = commands.restore_meta(name, commands.MAINTENANCE, before)
    if kind is ChangeKind.MAINTENANCE:
        if resource.maintenance:
            return f"{name} is already in maintenance mode"
        begin = Step(commands.set_maintenance(name), Outcome.IN_MAINTENANCE)
        return Change(kind, (begin,), (Step(restore, Outcome.OUT_OF_MAINTENANCE),), name)
    if not resource.maintenance:
        return f"{name} is not in maintenance mode"
    if before is None:
        return f"{name} is in maintenance mode because of its group or the defaults: end it there"
    end = Step(commands.restore_maintenance(name, None), Outcome.OUT_OF_MAINTENANCE)
    return Change(kind, (end,), (Step(restore, Outcome.IN_MAINTENANCE),), name)


def _management(kind: ChangeKind, resource: Resource) -> Change | str:
    name, before = resource.id, resource.own_managed
    restore = commands.restore_meta(name, _MANAGED, before)
    if kind is ChangeKind.UNMANAGE:
        if is_false(before):
            return f"{name} is already unmanaged"
        begin = Step(commands.set_meta(name, _MANAGED, "false"), Outcome.UNMANAGED)
        return Change(kind, (begin,), (Step(restore, Outcome.MANAGED),), name)
    if not is_false(before):
        return f"{name} has no is-managed=false of its own"
    end = Step(commands.delete_meta(name, _MANAGED), Outcome.MANAGED)
    return Change(kind, (end,), (Step(restore, Outcome.UNMANAGED),), name)
