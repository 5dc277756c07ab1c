"""The commands to advise for removing certain constraints of a VM, and no others. Pure.

`vmferry clear VM` removes all of its bans and its preference, which may be the site's own.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from backends.analysis.constraints import has_recorded_constraint
from backends.analysis.health.leftovers import advise_on_record
from backends.analysis.health.problems import Suggestion
from backends.model.cluster import VM, Cluster, Constraint, ConstraintKind
from backends.model.cluster_shell import in_shell
from backends.model.commands.constraint_commands import delete_constraint
from backends.model.replace import replace


def advise_on_constraint(cluster: Cluster, constraint: Constraint) -> str:
    """Return the command that removes this one ban or preference."""
    if constraint.node is None or constraint.node_left or cluster.vm(constraint.vm) is None:
        # vmferry lifts none that has a rule, that names no present node, or that is a group's.
        return in_shell(str(delete_constraint(constraint.id)), cluster.shell)
    verb = constraint.direction.value
    return shlex.join(("vmferry", verb, constraint.vm, constraint.node, "--lift"))


def advise_on_bans(
    cluster: Cluster, vm: VM, bans: Sequence[Constraint], *, may_be_intended: bool = False
) -> tuple[Suggestion, ...]:
    """Return the steps that remove these bans of the VM or its group."""
    has_record = any(vm.id in (each.resource, each.cause) for each in cluster.records)
    clear_fits = {*bans} == {*vm.constraints} and not has_record
    if clear_fits and len(bans) > 1:
        proviso = ", unless they are intentional" if may_be_intended else ""
        return (
            Suggestion(f"remove its bans{proviso}", shlex.join(("vmferry", "clear", vm.id)), "c"),
        )
    abandoned = {name: r for r in cluster.records if r.is_abandoned for name in r.bans}
    steps = []
    for ban in bans:
        if record := abandoned.get(ban.id):
            text = "revert the abandoned move, which has left that ban"
            steps.append(replace(advise_on_record(cluster, record), text=text))
            continue
        is_doubtful = may_be_intended and ban not in vm.move_bans
        proviso = ", unless it is intentional" if is_doubtful else ""
        whose = "its ban" if ban.vm == vm.id else f"the ban of {ban.vm}"
        command = advise_on_constraint(cluster, ban)
        key = "c" if clear_fits else None
        steps.append(Suggestion(f"remove {whose} from {ban.node}{proviso}", command, key))
    return tuple(dict.fromkeys(steps))


def advise_on_move_constraint(cluster: Cluster, name: str) -> str:
    """Return the command that removes the constraint which a move or a restart has had to leave."""
    vm = cluster.vm(name)
    own = vm.constraints if vm is not None else ()
    preference = next((each for each in own if each.kind is ConstraintKind.PREFER), None)
    # With a record, `clear` removes nothing but what that names.
    if vm and preference and len(own) > 1 and not has_recorded_constraint(cluster, vm):
        return advise_on_constraint(cluster, preference)
    return shlex.join(("vmferry", "clear", name))
