"""Bans a VM from a node, lets it prefer one, and lifts either. Pure.

The functions return the change with its commands, or why it is not possible now.
"""

from __future__ import annotations

import math
from datetime import UTC, datetime

from backends.analysis.constraints import (
    find_displaceable,
    has_recorded_constraint,
    is_in_force,
    parse_expiry,
)
from backends.model.change import Change, ChangeKind, ChangeStep, ExpectedState, Statement
from backends.model.cluster import VM, Cluster, Constraint, ConstraintKind
from backends.model.commands import constraint_commands, edit_marks
from backends.model.replace import replace
from backends.operations.workflows.change.request import Request
from backends.operations.workflows.change.vms import why_unmanaged

_SET = {
    ConstraintKind.BAN: ExpectedState.AWAY,
    ConstraintKind.PREFER: ExpectedState.PREFERRED,
    ConstraintKind.CUSTOM: ExpectedState.SCORED,
}
_LIFTED = {
    ConstraintKind.BAN: ExpectedState.ALLOWED,
    ConstraintKind.PREFER: ExpectedState.NOT_PREFERRED,
    ConstraintKind.CUSTOM: ExpectedState.NOT_SCORED,
}
_REPEATED_WITHIN_S = 600
"""A command that is repeated this much later still means the same expiry."""
_UNITS = ((86400, "P{}D"), (3600, "PT{}H"), (60, "PT{}M"), (1, "PT{}S"))


def plan_constraint(request: Request) -> Change | str:
    """Plan a `cli-ban` or `cli-prefer` location constraint, by default for the node where the VM
    runs, or return why not."""
    vm = request.vm
    if (node := request.node or vm.node) is None:
        return Statement.about(vm.id, "is not running, so you have to specify the node")
    plan = _plan_ban if request.kind is ChangeKind.BAN else _plan_preference
    reason = why_unmanaged(vm)
    if reason and (vm.orphan or _would_move(vm, request.kind, node)):
        return reason  # It would move once it is managed again, and nobody would protect it.
    if request.kind is ChangeKind.PREFER and _is_preferred_as_asked(request, node):
        return Statement.about(vm.id, f"already prefers {node}")
    if request.kind is ChangeKind.BAN and lasts_as_asked(request, ConstraintKind.BAN, node):
        return Statement.about(vm.id, f"is already banned from {node}")
    return plan(request.cluster, vm, node, request.lifetime_s)


def _would_move(vm: VM, kind: ChangeKind, node: str) -> bool:
    """Return whether this ban or preference asks the VM to leave a node where it runs."""
    if kind is ChangeKind.BAN:
        return node in vm.nodes
    return any(each != node for each in vm.nodes)


def _plan_ban(cluster: Cluster, vm: VM, node: str, lifetime_s: int | None) -> Change | str:
    """Plan to keep a VM from a node, or to change the lifetime of its ban there."""
    old = _find_constraints(vm, ConstraintKind.BAN, node)
    new = Constraint(constraint_commands.ban_id(vm.id, node), vm.id, node, ConstraintKind.BAN)
    is_of_move = any(each.node == node for each in vm.move_bans)
    undo = (_step_to_lift(new),) if is_of_move else ()
    # What the site has written under this id is lost with it, so an undo writes that back.
    other = next((each for each in vm.constraints if each.id == new.id and each not in old), None)
    if other is not None:
        undo = (_step_to_overwrite(other),)
    elif in_force := [each for each in old if is_in_force(cluster, each)]:
        new = replace(new, id=in_force[0].id)
    if is_of_move or other or any(is_in_force(cluster, each) for each in old):
        # It is replaced in one write. Between two bans, the VM could return.
        end = None if lifetime_s is None else _format_expiry(cluster.taken_at + lifetime_s)
        renewal = _step_to_overwrite(replace(new, expires=end))
        return Change(
            ChangeKind.BAN,
            (renewal,),
            undo,
            vm.id,
            vm.node or "",
            lifetime_s=lifetime_s,
            replaces=(new.id,),
        )
    ban = ChangeStep(
        constraint_commands.ban(vm.id, node, _format_duration(lifetime_s)), ExpectedState.AWAY, node
    )
    steps, undo = (*map(_step_to_lift, old), ban), (_step_to_lift(new),)
    return Change(ChangeKind.BAN, steps, undo, vm.id, vm.node or "", lifetime_s=lifetime_s)


def _plan_preference(cluster: Cluster, vm: VM, node: str, lifetime_s: int | None) -> Change | str:
    """Plan a `cli-prefer` constraint for the VM and node. It replaces the VM's earlier
    `cli-prefer`, and its ban from that node."""
    old = (*filter(None, [find_displaceable(vm)]), *_find_constraints(vm, ConstraintKind.BAN, node))
    replaced = tuple(each for each in old if is_in_force(cluster, each))
    end = None if lifetime_s is None else _format_expiry(cluster.taken_at + lifetime_s)
    new = Constraint(
        constraint_commands.preference_id(vm.id), vm.id, node, ConstraintKind.PREFER, end
    )
    # `crm_resource --move` would also delete a ban that a colleague has set since the plan.
    steps = (*map(_step_to_lift, old), _step_to_set(new))
    if any(each.id == new.id for each in replaced):
        # Between two preferences, the VM could leave for a third node.
        steps = (
            *(_step_to_lift(each) for each in old if each.id != new.id),
            _step_to_overwrite(new),
        )
    return Change(
        ChangeKind.PREFER,
        steps,
        _plan_undo(replaced, new),
        vm.id,
        vm.node or "",
        lifetime_s=lifetime_s,
        undo_until=min(filter(None, map(parse_expiry, replaced)), default=None),
        replaces=tuple(f"{each.id} ({each.node or 'by rule'})" for each in replaced),
    )


def _plan_undo(replaced: tuple[Constraint, ...], new: Constraint) -> tuple[ChangeStep, ...]:
    """Return the steps that remove a new `cli-prefer` constraint, and restore the constraints that
    it `replaced`. There are none if it only changed a lifetime."""
    others = [_step_to_set(each) for each in replaced if each.id != new.id]
    earlier = next((each for each in replaced if each.id == new.id), None)
    if earlier is None:
        return (_step_to_lift(new), *others)
    if earlier.kind is new.kind and earlier.node in (None, new.node):
        return ()
    return (_step_to_overwrite(earlier), *others)


def _is_preferred_as_asked(request: Request, node: str) -> bool:
    """Return whether the VM already prefers the node for the requested lifetime, and is not banned
    there."""
    bans = _find_constraints(request.vm, ConstraintKind.BAN, node)
    is_banned = any(is_in_force(request.cluster, each) for each in bans)
    return not is_banned and lasts_as_asked(request, ConstraintKind.PREFER, node)


def plan_lift(request: Request) -> Change | str:
    """Plan to remove the VM's ban or preference for a node, or return why not. The node may be
    omitted if there is only one such constraint."""
    cluster, vm, kind, node = request.cluster, request.vm, request.kind, request.node
    is_ban = kind is ChangeKind.LIFT_BAN
    direction = ConstraintKind.BAN if is_ban else ConstraintKind.PREFER
    found = [c for c in vm.constraints if c.direction is direction and node in (None, c.node)]
    if not found:
        has_not = "is not banned from" if is_ban else "does not prefer"
        return Statement.about(vm.id, f"{has_not} {node or 'any node'}")
    nodes = {each.node for each in found}
    if len(nodes) > 1 or None in nodes:
        return f"specify the node: `vmferry {direction} {vm.id} NODE --lift`"
    undo = tuple(_step_to_set(each) for each in found if is_in_force(cluster, each))
    until = min(filter(None, map(parse_expiry, found)), default=None)
    steps = tuple(map(_step_to_lift, found))
    return Change(kind, steps, undo, vm.id, vm.node or "", undo_until=until)


def plan_again(
    cluster: Cluster, removed: Constraint, replaced: Constraint | None = None
) -> Change | None:
    """Plan to restore a removed ban or preference; `None` if it has expired, or if a constraint
    other than `replaced` has its id."""
    # The change of a group's constraint is followed on one of its VMs.
    vm = next((each for each in cluster.vms if removed.vm in (each.id, each.group)), None)
    end = parse_expiry(removed)
    if vm is None or not (removed.node or removed.xml) or not is_in_force(cluster, removed):
        return None
    constraints = (*vm.constraints, *vm.group_constraints)
    present = next((each for each in constraints if each.id == removed.id), None)
    if present == removed or present not in (None, replaced):
        return None
    kind = ChangeKind.BAN if removed.direction is ConstraintKind.BAN else ChangeKind.PREFER
    left_s = None if end is None else end - cluster.taken_at
    step = _step_to_set(removed) if present is None else _step_to_overwrite(removed)
    return Change(kind, (step,), (_step_to_lift(removed),), vm.id, vm.node or "", lifetime_s=left_s)


def lasts_as_asked(request: Request, kind: ConstraintKind, node: str) -> bool:
    """Return whether the VM already has this ban or preference for the node, with about the
    requested lifetime."""
    if kind is ConstraintKind.PREFER and has_recorded_constraint(request.cluster, request.vm):
        return False  # It ends with its record.
    for each in _find_constraints(request.vm, kind, node):
        if each in request.vm.move_bans:
            continue  # It ends with its move.
        if each.expires is None:
            return request.lifetime_s is None
        end = parse_expiry(each)
        if end is not None and request.lifetime_s is not None:
            difference_s = abs(request.cluster.taken_at + request.lifetime_s - end)
            return is_in_force(request.cluster, each) and difference_s <= _REPEATED_WITHIN_S
    return False


def _find_constraints(
    vm: VM, kind: ConstraintKind, node: str | None = None
) -> tuple[Constraint, ...]:
    """Return the VM's bans or preferences, as `kind` says, for this node or without one for all
    nodes."""
    return tuple(c for c in vm.constraints if c.kind is kind and node in (None, c.node))


def _step_to_set(constraint: Constraint) -> ChangeStep:
    """Return the step that adds this constraint."""
    command = constraint_commands.add_constraint(constraint)
    return ChangeStep(command, _SET[constraint.kind], constraint.node or "")


def _step_to_overwrite(constraint: Constraint) -> ChangeStep:
    """Return the step that replaces the constraint of that id. It is a patch, because `cibadmin
    --modify` would merge the two."""
    step = _step_to_set(constraint)
    return replace(step, command=edit_marks.permanent(step.command))


def _step_to_lift(constraint: Constraint) -> ChangeStep:
    """Return the step that deletes this constraint by its id. `crm_resource --clear` would remove
    both the ban and the preference for the node."""
    command = constraint_commands.delete_constraint(constraint.id)
    return ChangeStep(command, _LIFTED[constraint.kind], constraint.node or "")


def _format_expiry(moment: float) -> str:
    """Format the end of a constraint's lifetime for its date rule. It is rounded up to a minute, so
    that a plan that is made again has the same command."""
    return f"{datetime.fromtimestamp(math.ceil(moment / 60) * 60, UTC):%Y-%m-%d %H:%M:%SZ}"


def _format_duration(seconds: int | None) -> str | None:
    """Return a lifetime as an ISO 8601 duration, in the largest unit that divides it."""
    if seconds is None:
        return None
    return next(form.format(seconds // unit) for unit, form in _UNITS if seconds % unit == 0)
