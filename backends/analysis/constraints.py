"""Constraints that look like leftovers of a move or a ban, but were set on purpose. Pure.

`crm_resource --ban` bans a VM from the node that it leaves. So a VM that is banned from several
nodes where it never ran, or from a node without its agent, is banned on purpose. SEAPATH's
vm_manager does this for its observers and remote nodes, and sets the preferred host with `--move`.
Pacemaker itself cannot tell the two apart.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from datetime import datetime

from backends.model.cluster import VM, Cluster, Constraint, ConstraintKind, VMState
from backends.model.commands import constraint_commands, edit_marks
from backends.model.plan import Command
from backends.model.record import Life
from backends.model.replace import replace

SEAPATH = "ocf:seapath:VirtualDomain"
NOT_INSTALLED_RC = 5
"""`OCF_ERR_INSTALLED`: the result of a probe on a node where no VM can run."""


def why_on_purpose(vm: VM, constraint: Constraint) -> str | None:
    """Why this constraint seems to be deliberate; `None` if nothing suggests it."""
    if constraint.expires is not None or constraint.node is None:
        return None
    if vm.agent == SEAPATH:
        return "SEAPATH keeps its placement in such constraints"
    if constraint.kind is ConstraintKind.BAN:
        return _why_kept_from(vm, constraint.node)
    banned = any(c.kind is ConstraintKind.BAN and why_on_purpose(vm, c) for c in vm.constraints)
    return "it is set together with bans that are kept on purpose" if banned else None


def _why_kept_from(vm: VM, node: str) -> str | None:
    """Why a ban seems to be deliberate. A single ban is what `crm_resource --ban` leaves, wherever
    the VM ran, so it proves nothing without a missing agent."""
    if not _was_never_on(vm, node):
        return None
    if any(op.node == node and op.rc == NOT_INSTALLED_RC for op in vm.history):
        return "its agent is not installed there"
    bans = (c for c in vm.constraints if c.kind is ConstraintKind.BAN and c.node is not None)
    never = [c for c in bans if c.expires is None and _was_never_on(vm, c.node or "")]
    several = "it is banned from several nodes, and a move leaves at most one ban"
    return several if len(never) > 1 else None


def _was_never_on(vm: VM, node: str) -> bool:
    """Whether Pacemaker has probed for the VM there, and never found or started it. Pacemaker
    forgets the history of a node that has rebooted since. Without any probe nothing is known, and
    the answer is no."""
    known = [op for op in vm.history if op.node == node]
    return bool(known) and not any(op.task != "monitor" or op.succeeded for op in known)


def left_over(vm: VM) -> tuple[Constraint, ...]:
    """The constraints of a VM that do not seem to be deliberate. Those whose node has left the
    cluster have no effect, and are left out. While a VM migrates, they belong to its migration."""
    if vm.state is VMState.MIGRATING:
        return ()
    return tuple(c for c in vm.constraints if why_on_purpose(vm, c) is None and not c.node_left)


def still_moved(cluster: Cluster) -> frozenset[str]:
    """The VMs whose preference an operation has set that still runs, and will remove it."""
    running = (Life.RUNNING, Life.NOT_ASKED)
    return frozenset(r.resource for r in cluster.records if r.prefers and r.life in running)


def without_preference(vm: VM) -> VM:
    """How one of these is shown: that constraint is no leftover."""
    return replace(vm, constraints=tuple(c for c in vm.constraints if c.kind is ConstraintKind.BAN))


def deliberate_bans(vm: VM) -> dict[str, Constraint]:
    """The deliberate bans of a VM, by node."""
    return {
        c.node: c
        for c in vm.constraints
        if c.kind is ConstraintKind.BAN and c.node is not None and why_on_purpose(vm, c)
    }


def ids_kept_by_moves(cluster: Cluster, vms: Iterable[str]) -> frozenset[str]:
    """The ids of the constraints that no move of these VMs removes. The scheduler has to take them
    into account."""
    known = (vm for vm in map(cluster.vm, vms) if vm is not None)
    return frozenset(c.id for vm in known for c in deliberate_bans(vm).values())


def removed_by_move(vm: VM, target: str | None) -> tuple[Constraint, ...]:
    """The constraints that are removed at the end of a move to `target`. These are all of them; but
    if the VM has deliberate bans on other nodes, only those that such a move sets or lifts.
    Constraints whose node has left the cluster have no effect, and stay."""
    counting = tuple(c for c in vm.constraints if not c.node_left)
    if target is None or not deliberate_bans(vm).keys() - {target}:
        return counting
    return tuple(c for c in counting if c.kind is ConstraintKind.PREFER or c.node == target)


def list_bans(cluster: Cluster) -> frozenset[str]:
    """Their ids."""
    constraints = (each for vm in cluster.vms for each in vm.constraints)
    return frozenset(each.id for each in constraints if each.kind is ConstraintKind.BAN)


def removable(vm: VM, target: str | None, bans: Collection[str]) -> tuple[Constraint, ...]:
    """`removed_by_move`, without the bans that have been set since these."""
    removed = removed_by_move(vm, target)
    return tuple(each for each in removed if each.kind is not ConstraintKind.BAN or each.id in bans)


def deliberate_removed_by_move(vm: VM, target: str) -> tuple[Constraint, ...]:
    """The constraints that seem deliberate, but would be removed at the end of such a move."""
    return tuple(
        c for c in removed_by_move(vm, target) if c.node != target and why_on_purpose(vm, c)
    )


def deliberate_removed_by_any_move(vm: VM, targets: Collection[str]) -> tuple[Constraint, ...]:
    """The constraints that seem deliberate, and are removed whichever of these nodes the VM moves
    to."""
    kept = (c for c in vm.constraints if targets and why_on_purpose(vm, c))
    return tuple(c for c in kept if all(c in removed_by_move(vm, target) for target in targets))


def clear_command(vm: VM, target: str | None) -> Command:
    """The command that removes the constraints in `removed_by_move`."""
    if target is None or removed_by_move(vm, target) == removed_by_move(vm, None):
        return edit_marks.permanent(constraint_commands.clear(vm.id))
    return edit_marks.permanent(constraint_commands.clear_move(vm.id, target))


def clearing_own(vm: VM, target: str | None, earlier: Collection[Constraint]) -> list[Command]:
    """Like `clear_command`, but what somebody else has set since the move stays. `earlier`: what
    `removed_by_move` was before the move."""

    def is_own(each: Constraint) -> bool:
        if each.kind is ConstraintKind.PREFER:
            return each.node == target and (each.expires is None or each in earlier)
        return each in earlier

    return clearing_only(vm, [*filter(is_own, vm.constraints)], target)


def clearing_only(
    vm: VM, allowed: Collection[Constraint], target: str | None = None
) -> list[Command]:
    """Return the edits that remove the VM's constraints among `allowed`, and no others."""
    own = tuple(each for each in vm.constraints if each in allowed)
    if own and own == removed_by_move(vm, target):
        return [clear_command(vm, target)]
    return [edit_marks.permanent(constraint_commands.delete_constraint(each.id)) for each in own]


def clearing_all(vm: VM) -> tuple[Command, ...]:
    """The commands that remove every constraint that a move or a ban has left on the VM."""
    left = tuple(constraint_commands.delete_constraint(c.id) for c in vm.constraints if c.node_left)
    every = (
        (constraint_commands.clear(vm.id), *left) if removed_by_move(vm, None) or not left else left
    )
    return tuple(map(edit_marks.permanent, every))


def describe(vm: VM, target: str, *, keep: bool = False) -> Iterator[str]:
    """What happens to the existing constraints when the VM moves to `target`. Those that are
    removed come first, since somebody may have wanted to keep them."""
    gone = removed_by_move(vm, target)
    for c in sorted(vm.constraints, key=lambda c: (c not in gone, c.kind)):
        why = why_on_purpose(vm, c)
        if c.node_left:
            yield f"{c.id} stays, but has no effect: {c.node} has left the cluster"
        elif c not in gone:
            yield f"{c.id} remains: it keeps {vm.id} off {c.node} ({why or 'as before'})"
        elif keep and c.kind is ConstraintKind.PREFER:
            yield f"{c.id} will point to {target}: {vm.id} returns there whenever it can"
        elif keep and c.node != target:
            yield f"{c.id} remains: it keeps {vm.id} off {c.node}"
        elif why is None:
            yield f"the existing constraint {c.id} is removed as well"
        else:
            yield (
                f"{c.id} seems to be intentional ({why}), but is removed: {vm.id} no longer "
                f"prefers {c.node}, and stays on {target}. If you keep it (o in the dialog, "
                f"migrate --keep), it points to {target}, and {vm.id} returns there whenever it can"
            )


def is_in_force(cluster: Cluster, constraint: Constraint) -> bool:
    """Return whether a constraint has not expired. An expired one stays in the configuration."""
    end = parse_expiry(constraint)
    return end is None or cluster.taken_at < end


def parse_expiry(constraint: Constraint) -> float | None:
    """Return when a constraint expires, in epoch seconds; `None` if never, or if not known."""
    try:
        end = datetime.fromisoformat(re.sub(" (?=[-+Z])", "", constraint.expires or ""))
    except ValueError:
        return None
    return end.timestamp() if end.tzinfo is not None else None
