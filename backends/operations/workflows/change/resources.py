"""Start, stop, maintenance and management of a resource that runs no VM. Pure.

What is set on a group or a clone applies to all its members.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from backends.model.change import Change, ChangeKind, ChangeStep, ExpectedState
from backends.model.cluster import Cluster
from backends.model.commands import edit_marks, resource_commands
from backends.model.replace import replace
from backends.model.resources import Resource, ResourceKind
from backends.model.text import all_of
from backends.operations.workflows.change.proofs import (
    are_active,
    is_false,
    is_stopped_role,
    members,
)
from backends.operations.workflows.change.request import Request

MANAGED = "is-managed"
ROLE = "target-role"


def start_or_stop(request: Request) -> Change | str:
    """Plan to start, stop or restart a resource with its members, or return why not."""
    resource = _find_resource_or_clone(request)
    change = _plan_target_role(request.cluster, request.kind, resource)
    inside = members(request.cluster, resource.id)
    roles = {each.id: each.own_target_role for each in inside if each.own_target_role is not None}
    starts_all = request.kind is ChangeKind.START and all(map(is_stopped_role, roles.values()))
    if isinstance(change, Change) and starts_all:
        # The members come first: if both have a role, crm_resource removes only the member's.
        first = (
            ChangeStep(resource_commands.delete_meta(name, ROLE), ExpectedState.STOPPED)
            for name in roles
        )
        last = (
            ChangeStep(resource_commands.set_meta(name, ROLE, roles[name]), ExpectedState.STOPPED)
            for name in roles
        )
        return replace(change, steps=(*first, *change.steps), undo=(*change.undo, *last))
    if isinstance(change, Change) and roles and request.kind is not ChangeKind.RESTART:
        change = replace(change, undo=())  # The members' roles would override the opposite.
    opposed = [name for name, role in roles.items() if _overrides(role, request.kind)]
    return _sparing_members(change, resource, ROLE, roles, opposed)


def _overrides(role: str, kind: ChangeKind) -> bool:
    """Return whether a member's own `target-role` would defeat this start, stop or restart of its
    group or clone."""
    if kind is ChangeKind.RESTART:
        return True  # It would either not stop, or not start.
    return is_stopped_role(role) == (kind is ChangeKind.START)


def switch_maintenance(request: Request) -> Change | str:
    """Plan to begin or end the maintenance mode of a resource, or return why not."""
    resource = _find_resource_or_clone(request)
    inside = members(request.cluster, resource.id)
    own = {each.id: each.own_maintenance for each in inside if each.own_maintenance}
    begins = request.kind is ChangeKind.MAINTENANCE
    opposed = [name for name, value in own.items() if begins and is_false(value)]
    change = _plan_maintenance(request.kind, resource)
    return _sparing_members(change, resource, resource_commands.MAINTENANCE, own, opposed)


def switch_management(request: Request) -> Change | str:
    """Plan to manage or unmanage a resource, or return why not."""
    resource = _find_resource_or_clone(request)
    inside = members(request.cluster, resource.id)
    own = {each.id: each.own_managed for each in inside if each.own_managed}
    begins = request.kind is ChangeKind.UNMANAGE
    opposed = [name for name, value in own.items() if begins and not is_false(value)]
    return _sparing_members(
        _plan_management(request.kind, resource), resource, MANAGED, own, opposed
    )


def _find_resource_or_clone(request: Request) -> Resource:
    """Return the requested resource, or its clone, which crm_resource would change too."""
    resource = request.cluster.resource(request.name)
    assert resource is not None
    parent = request.cluster.resource(resource.parent or "")
    return parent if parent is not None and parent.kind is ResourceKind.CLONE else resource


def _sparing_members(
    change: Change | str,
    resource: Resource,
    attribute: str,
    owners: Collection[str],
    opposed: Collection[str],
) -> Change | str:
    """Adapt a change of a group's or clone's meta attribute so that the members in `owners` keep
    their own values. Return a refusal instead if the values of the `opposed` members would override
    it."""
    if resource.orphan:
        return f"{resource.id} is no longer in the configuration"
    if isinstance(change, str) or not owners:
        return change
    if opposed:
        return (
            f"{attribute} is also set on {all_of(opposed)} within {resource.id}, and that takes "
            "precedence: remove it there first"
        )
    return replace(change, steps=_as_patches(change.steps), undo=_as_patches(change.undo))


def _as_patches(steps: Iterable[ChangeStep]) -> tuple[ChangeStep, ...]:
    """Turn these steps into CIB patches, because crm_resource would write to the members."""
    return tuple(replace(step, command=edit_marks.permanent(step.command)) for step in steps)


def _plan_target_role(cluster: Cluster, kind: ChangeKind, resource: Resource) -> Change | str:
    """Plan the change of a resource's own `target-role`, without regard to its members."""
    name, before = resource.id, resource.own_target_role
    if resource.maintenance or not resource.managed:
        return f"{name} is unmanaged or in maintenance mode, so Pacemaker will not start or stop it"
    restore = resource_commands.restore_meta(name, ROLE, before)
    if kind is ChangeKind.START:
        if not is_stopped_role(before):
            return f"{name} does not have target-role=Stopped set on it"
        start = ChangeStep(resource_commands.delete_meta(name, ROLE), ExpectedState.RUNNING)
        return Change(kind, (start,), (ChangeStep(restore, ExpectedState.STOPPED),), name)
    if is_stopped_role(before) or not any(are_active(cluster, resource)):
        return f"{name} is already stopped"
    stop = ChangeStep(resource_commands.set_meta(name, ROLE, "Stopped"), ExpectedState.STOPPED)
    again = ChangeStep(restore, ExpectedState.RUNNING)
    if kind is ChangeKind.RESTART:
        return Change(kind, (stop, again), vm=name)
    return Change(kind, (stop,), (again,), name)


def _plan_maintenance(kind: ChangeKind, resource: Resource) -> Change | str:
    """Plan the change of a resource's own `maintenance`, without regard to its members."""
    name, before = resource.id, resource.own_maintenance
    restore = resource_commands.restore_meta(name, resource_commands.MAINTENANCE, before)
    if kind is ChangeKind.MAINTENANCE:
        if resource.maintenance:
            return f"{name} is already in maintenance mode"
        begin = ChangeStep(resource_commands.set_maintenance(name), ExpectedState.IN_MAINTENANCE)
        return Change(
            kind, (begin,), (ChangeStep(restore, ExpectedState.OUT_OF_MAINTENANCE),), name
        )
    if not resource.maintenance:
        return f"{name} is not in maintenance mode"
    if before is None:
        return f"{name} inherits maintenance mode from its group or the defaults. End it there"
    end = ChangeStep(
        resource_commands.restore_maintenance(name, None), ExpectedState.OUT_OF_MAINTENANCE
    )
    return Change(kind, (end,), (ChangeStep(restore, ExpectedState.IN_MAINTENANCE),), name)


def _plan_management(kind: ChangeKind, resource: Resource) -> Change | str:
    """Plan the change of a resource's own `is-managed`, without regard to its members."""
    name, before = resource.id, resource.own_managed
    restore = resource_commands.restore_meta(name, MANAGED, before)
    if kind is ChangeKind.UNMANAGE:
        if is_false(before):
            return f"{name} is already unmanaged"
        begin = ChangeStep(
            resource_commands.set_meta(name, MANAGED, "false"), ExpectedState.UNMANAGED
        )
        return Change(kind, (begin,), (ChangeStep(restore, ExpectedState.MANAGED),), name)
    if not is_false(before):
        return f"{name} does not have is-managed=false set on it"
    end = ChangeStep(resource_commands.delete_meta(name, MANAGED), ExpectedState.MANAGED)
    return Change(kind, (end,), (ChangeStep(restore, ExpectedState.UNMANAGED),), name)
