"""Start, stop, maintenance and management of a resource that runs no VM. Pure.

What is set on a group or a clone applies to all its members.
"""

from __future__ import annotations

from collections.abc import Iterable

from backends.model import commands
from backends.model.change import Change, ChangeKind, Outcome, Step
from backends.model.cluster import Cluster
from backends.model.replace import replace
from backends.model.resources import Resource, ResourceKind
from backends.model.text import all_of
from backends.operations.change.proofs import are_active, is_false, is_stopped_role, members
from backends.operations.change.request import Request

MANAGED = "is-managed"
ROLE = "target-role"


def start_or_stop(request: Request) -> Change | str:
    resource = _outermost(request)
    change = _start_or_stop(request.cluster, request.kind, resource)
    inside = members(request.cluster, resource.id)
    roles = {each.id: each.own_target_role for each in inside if each.own_target_role is not None}
    starts_all = request.kind is ChangeKind.START and all(map(is_stopped_role, roles.values()))
    if isinstance(change, Change) and starts_all:
        # The members come first: if both have a role, crm_resource removes only the member's.
        first = (Step(commands.delete_meta(name, ROLE), Outcome.STOPPED) for name in roles)
        last = (Step(commands.set_meta(name, ROLE, roles[name]), Outcome.STOPPED) for name in roles)
        return replace(change, steps=(*first, *change.steps), undo=(*change.undo, *last))
    return _unless_overwritten(change, resource, ROLE, roles)


def switch_maintenance(request: Request) -> Change | str:
    resource = _outermost(request)
    own = (each.id for each in members(request.cluster, resource.id) if each.own_maintenance)
    change = _maintenance(request.kind, resource)
    return _unless_overwritten(change, resource, commands.MAINTENANCE, own)


def switch_management(request: Request) -> Change | str:
    resource = _outermost(request)
    own = (each.id for each in members(request.cluster, resource.id) if each.own_managed)
    return _unless_overwritten(_management(request.kind, resource), resource, MANAGED, own)


def _outermost(request: Request) -> Resource:
    """The resource, or its clone: crm_resource would change that one, too."""
    resource = request.cluster.resource(request.name)
    assert resource is not None
    parent = request.cluster.resource(resource.parent or "")
    return parent if parent is not None and parent.kind is ResourceKind.CLONE else resource


def _unless_overwritten(
    change: Change | str, resource: Resource, attribute: str, owners: Iterable[str]
) -> Change | str:
    """`owners`: the members that have the attribute themselves."""
    if resource.orphan:
        return f"{resource.id} is no longer in the configuration"
    if (names := list(owners)) and isinstance(change, Change):
        return (
            f"{attribute} is also set on {all_of(names)} within {resource.id}, and crm_resource "
            "would overwrite that: remove it there first"
        )
    return change


def _start_or_stop(cluster: Cluster, kind: ChangeKind, resource: Resource) -> Change | str:
    name, before = resource.id, resource.own_target_role
    if resource.maintenance or not resource.managed:
        return f"Pacemaker neither starts nor stops {name}: it is unmanaged, or in maintenance mode"
    restore = commands.restore_meta(name, ROLE, before)
    if kind is ChangeKind.START:
        if not is_stopped_role(before):
            return f"{name} has no target-role=Stopped of its own"
        start = Step(commands.delete_meta(name, ROLE), Outcome.RUNNING)
        return Change(kind, (start,), (Step(restore, Outcome.STOPPED),), name)
    if is_stopped_role(before) or not any(are_active(cluster, resource)):
        return f"{name} is stopped"
    stop = Step(commands.set_meta(name, ROLE, "Stopped"), Outcome.STOPPED)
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
    restore = commands.restore_meta(name, MANAGED, before)
    if kind is ChangeKind.UNMANAGE:
        if is_false(before):
            return f"{name} is already unmanaged"
        begin = Step(commands.set_meta(name, MANAGED, "false"), Outcome.UNMANAGED)
        return Change(kind, (begin,), (Step(restore, Outcome.MANAGED),), name)
    if not is_false(before):
        return f"{name} has no is-managed=false of its own"
    end = Step(commands.delete_meta(name, MANAGED), Outcome.MANAGED)
    return Change(kind, (end,), (Step(restore, Outcome.UNMANAGED),), name)
