"""A VM's bans and its preference: which of them a move removes, and which seem deliberate. Pure.

A move removes only what stands in its way, and an evacuation nothing. A VM has only one
`cli-prefer` constraint, so its own is displaced by that of a move, and put back afterwards. So is
that of its group, which would weigh as much as the move. A custom constraint is never in the way:
it is the site's own, whatever its id.

`crm_resource --ban` bans a VM from the node that it leaves. So a VM that is banned from several
nodes where it never ran, or from a node without its agent, is banned on purpose. SEAPATH's
vm_manager does this for its observers and remote nodes, and sets the preferred host with `--move`.
Pacemaker itself cannot tell the two apart.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from datetime import datetime

from backends.model.cluster import VM, Cluster, Constraint, ConstraintKind, SitePreference, VMState
from backends.model.commands import constraint_commands, edit_marks
from backends.model.explanation import INFINITY
from backends.model.plan import Command
from backends.model.record import Life, Record
from backends.model.replace import replace

SEAPATH = "ocf:seapath:VirtualDomain"
NOT_INSTALLED_RC = 5
"""`OCF_ERR_INSTALLED`: the result of a probe on a node where no VM can run."""


def why_on_purpose(vm: VM, constraint: Constraint) -> str | None:
    """Why this constraint seems to be deliberate; `None` if nothing suggests it."""
    if constraint.kind is ConstraintKind.CUSTOM:
        return "no move or ban leaves such a constraint"
    if constraint.expires is not None or constraint.node is None or constraint in vm.move_bans:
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
    never = [c for c in list_own_bans(vm) if c.expires is None and _was_never_on(vm, c.node or "")]
    several = "the VM is banned from several nodes, and a move leaves at most one ban"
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


def is_under_way(cluster: Cluster, record: Record) -> bool:
    """Whether the operation of this record can be expected to revert it."""
    if record.life is not Life.NOT_ASKED:
        return record.life is Life.RUNNING
    if cluster.is_live:
        return True  # Its heartbeat is being read, and the next state tells.
    # The past and a report have no heartbeats, so only a migration speaks for the operation.
    own = (each.cause for each in cluster.records if each.run == record.run)
    return any(map(cluster.migration, own))


def still_moved(cluster: Cluster) -> frozenset[str]:
    """The VMs whose preference an operation has set that still runs, and will remove it."""
    return frozenset(r.resource for r in cluster.records if r.prefers and is_under_way(cluster, r))


def add_left_bans(cluster: Cluster) -> Cluster:
    """Return the state in which each VM has the bans of a move among its constraints, unless that
    move is under way. Nobody is going to lift them, so they matter as much as anybody else's until
    they expire. A backend does this to every state that it publishes."""
    bans = [ban for vm in cluster.vms if vm.move_bans for ban in vm.move_bans]
    if not bans:
        return cluster
    vms = tuple(_with_left_bans(cluster, vm) if vm.move_bans else vm for vm in cluster.vms)
    expired = {ban.id for ban in bans if not is_in_force(cluster, ban)}
    records = tuple(
        replace(record, bans=tuple(name for name in record.bans if name not in expired))
        for record in cluster.records
    )
    return replace(cluster, vms=vms, records=records)


def _with_left_bans(cluster: Cluster, vm: VM) -> VM:
    constraints = [each for each in vm.constraints if each not in vm.move_bans]
    has_preference = any(each.kind is ConstraintKind.PREFER for each in constraints)
    if not (has_preference and _is_being_moved(cluster, vm)):
        constraints += [ban for ban in vm.move_bans if is_in_force(cluster, ban)]
    return replace(vm, constraints=tuple(constraints))


def _is_being_moved(cluster: Cluster, vm: VM) -> bool:
    """Whether the move that has set the VM's bans is under way."""
    if moves := [each for each in cluster.records if each.resource == vm.id and each.bans]:
        return any(is_under_way(cluster, each) for each in moves)
    # A move that needs no safeguard has no record, so only its migration tells.
    return cluster.migration(vm.id) is not None


def list_shown_vms(cluster: Cluster) -> tuple[VM, ...]:
    """Return the VMs without the preferences of moves that are under way."""
    moved = still_moved(cluster)
    shown = []
    for vm in cluster.vms:
        if vm.id in moved:
            others = (each for each in vm.constraints if each.kind is not ConstraintKind.PREFER)
            vm = replace(vm, constraints=tuple(others))
        shown.append(vm)
    return tuple(shown)


def list_own_bans(vm: VM) -> list[Constraint]:
    """Return the VM's bans, without those that a move has left. The next move lifts these in any
    case, and nothing may put them back."""
    return [c for c in vm.constraints if c.kind is ConstraintKind.BAN and c not in vm.move_bans]


def deliberate_bans(vm: VM) -> dict[str, Constraint]:
    """The deliberate bans of a VM, by node."""
    return {
        c.node: c
        for c in vm.constraints
        if c.kind is ConstraintKind.BAN and c.node is not None and why_on_purpose(vm, c)
    }


def list_bans(vm: VM, node: str) -> list[Constraint]:
    """Return the VM's own bans from this node, including one that has expired."""
    return [each for each in list_own_bans(vm) if each.node == node]


def find_ban(cluster: Cluster, vm: VM, node: str) -> Constraint | None:
    """Return the VM's own ban from this node, unless it has none or that has expired."""
    return next((each for each in list_bans(vm, node) if is_in_force(cluster, each)), None)


def find_preference(cluster: Cluster, vm: VM) -> Constraint | None:
    """Return the VM's own `cli-prefer` constraint, whatever it says, also while the constraint of
    a move displaces it."""
    present = find_displaceable(vm)
    if present is None or (move := _find_move(cluster, present)) is None:
        return present
    if (own := move.displaced) is None:
        return None
    kind = ConstraintKind.CUSTOM if own.is_custom else ConstraintKind.PREFER
    return replace(
        present, node=own.node, kind=kind, expires=own.expires, score=own.score, xml=own.xml
    )


def find_displaceable(vm: VM) -> Constraint | None:
    """Return the constraint that a move or a pin of the VM would overwrite."""
    name = constraint_commands.preference_id(vm.id)
    return next(
        (c for c in vm.constraints if c.kind is ConstraintKind.PREFER or c.id == name), None
    )


def as_group(vm: VM) -> VM:
    """Return the VM's resource group in the form that the functions for constraints take."""
    group = replace(vm, id=vm.group or "", constraints=vm.group_constraints, group_constraints=())
    return replace(group, site_preferences=(), move_bans=())


def find_owner(cluster: Cluster, name: str) -> VM | None:
    """Return the VM of this name, or else the group of a VM as `as_group` does."""
    return cluster.vm(name) or next((as_group(vm) for vm in cluster.vms if vm.group == name), None)


def list_preferences(cluster: Cluster, vm: VM) -> list[Constraint]:
    """Return the preferences of INFINITY that `find_preference` finds for the VM and its group."""
    owners = (vm, as_group(vm)) if vm.group_constraints else (vm,)
    found = filter(None, (find_preference(cluster, each) for each in owners))
    return [each for each in found if each.kind is ConstraintKind.PREFER]


def prefers(cluster: Cluster, vm: VM, node: str) -> bool:
    """Whether the VM or its group has a preference for this node that has not expired."""
    preferences = list_preferences(cluster, vm)
    return any(each.node == node and is_in_force(cluster, each) for each in preferences)


def is_group_moved(vm: VM, target: str) -> bool:
    """Whether a move of the VM displaces the preference of its group."""
    preferences = (c for c in vm.group_constraints if c.kind is ConstraintKind.PREFER)
    return any(each.node != target for each in preferences)


def _find_move(cluster: Cluster, preference: Constraint) -> Record | None:
    """Return the record of the move that has set this constraint, if any."""
    if preference.kind is not ConstraintKind.PREFER:
        return None
    moves = (each for each in cluster.records if each.prefers and each.resource == preference.vm)
    return next((each for each in moves if each.prefers == preference.node), None)


def has_recorded_constraint(cluster: Cluster, vm: VM) -> bool:
    """Return whether the VM's `cli-prefer` constraint is a temporary one, which a record names."""
    return any(_find_move(cluster, each) for each in vm.constraints)


def is_move_constraint(
    constraint: Constraint, having: Iterable[Record], lacking: Iterable[Record]
) -> bool:
    """Return whether this is the temporary constraint of a move that only the first of these two
    sets of records has. One that has displaced the VM's own preference stands for that too."""
    if constraint.kind is not ConstraintKind.PREFER or constraint.node is None:
        return False
    move = (constraint.vm, constraint.node)
    if any((each.resource, each.prefers) == move for each in lacking):
        return False
    return any((each.resource, each.prefers) == move and not each.displaced for each in having)


def ids_kept_by_moves(
    cluster: Cluster, vms: Iterable[str], targets: Collection[str]
) -> frozenset[str]:
    """The ids of the constraints that no move of these VMs to one of the targets removes. The
    scheduler has to take them into account."""
    kept = set()
    for vm in filter(None, map(cluster.vm, vms)):
        for each in list_own_bans(vm):
            if each.node not in targets or why_on_purpose(vm, each):
                kept.add(each.id)
    return frozenset(kept)


def removed_by_move(cluster: Cluster, vm: VM, target: str) -> tuple[Constraint, ...]:
    """The constraints that stand in the way of a move: a ban from the target, and a preference
    that would take the VM away from there."""
    removed = list_bans(vm, target)
    for each in list_preferences(cluster, vm):
        if each.node != target and attracts(cluster, each):
            removed.append(each)
    return tuple(removed)


def list_overruled(cluster: Cluster, vm: VM, target: str) -> list[SitePreference]:
    """Return the site's preferences against which a move to `target` has to ban the VM."""
    others = (each for each in vm.site_preferences if each.node != target)
    return [each for each in others if find_ban(cluster, vm, each.node) is None]


def plan_unbanning(cluster: Cluster, vm: VM, target: str) -> list[Command]:
    """Return the edits that will lift those bans, if the constraint of the move stays."""
    nodes = dict.fromkeys(each.node for each in list_overruled(cluster, vm, target))
    return unbanning(constraint_commands.ban_id(vm.id, node) for node in nodes)


def lifting_move_bans(vm: VM) -> list[Command]:
    """Return the edits that remove the bans which a move has set on the VM."""
    return unbanning(ban.id for ban in vm.move_bans)


def unbanning(ids: Iterable[str]) -> list[Command]:
    """Return the edits that remove these bans."""
    return [edit_marks.permanent(constraint_commands.delete_constraint(each)) for each in ids]


def attracts(cluster: Cluster, preference: Constraint) -> bool:
    """Whether a preference has an effect now: it has not expired, and its node is in service."""
    if preference.node is not None:
        node = cluster.node(preference.node)
        if node is None or not node.can_host:
            return False
    return is_in_force(cluster, preference)


def list_constraint_ids(cluster: Cluster) -> frozenset[str]:
    """Those of all bans and preferences."""
    return frozenset(
        each.id for vm in cluster.vms for each in (*vm.constraints, *vm.group_constraints)
    )


def plan_clearing(
    cluster: Cluster, vm: VM, target: str, *, is_evacuated: bool = False
) -> tuple[Command, ...]:
    """Return the edits with which a move will end. They restore the preferences of the VM and its
    group, except one in its way. An evacuation restores both, as the standby keeps the VM away."""
    removed = () if is_evacuated else removed_by_move(cluster, vm, target)
    edits = []
    for owner in (vm, as_group(vm)) if is_group_moved(vm, target) else (vm,):
        own = find_preference(cluster, owner)
        if own is None or own in removed:
            edits.append(constraint_commands.clear_move(owner.id, target))
        else:
            edits.append(constraint_commands.restore_preference(own, target))
    return tuple(map(edit_marks.permanent, edits))


def clearing_own(
    cluster: Cluster,
    vm: VM,
    target: str | None,
    removed: Collection[Constraint] = (),
    preference: Constraint | None = None,
) -> list[Command]:
    """Return the edits that end a move to `target`: they remove its constraint, and those among
    `removed`. What somebody else has set since stays. `preference`: the VM's own according to the
    journal, since not every login may write a record."""
    edits = []
    for each in vm.constraints:
        is_restored = each == preference and _find_move(cluster, each) is None
        if each in removed or each in vm.move_bans or (each.is_move_to(target) and not is_restored):
            edits.append(_clear(cluster, vm, each, removed, preference))
    if of_group := find_group_move(cluster, vm, target):
        edits.append(_clear(cluster, as_group(vm), of_group, removed))
    return [*map(edit_marks.permanent, edits)]


def clearing_recorded(cluster: Cluster, records: Iterable[Record]) -> tuple[Command, ...]:
    """Return the edits that remove the constraints which these records name, and restore the
    preferences that those have displaced."""
    edits = []
    for record in records:
        if record.prefers and (owner := find_owner(cluster, record.resource)):
            edits += clearing_own(cluster, owner, record.prefers)
    return tuple(dict.fromkeys(edits))


def restoring_bans(cluster: Cluster, vm: VM, removed: Iterable[Constraint]) -> list[Command]:
    """Return the edits that set the bans among `removed` again, unless the VM has arrived on that
    node. A move lifts the ban from its target when it begins."""
    present = {each.id for each in vm.constraints}
    return [
        edit_marks.permanent(constraint_commands.add_constraint(each))
        for each in removed
        if each.kind is ConstraintKind.BAN and each.id not in present
        if each.node != vm.node and is_in_force(cluster, each)
    ]


def find_group_move(cluster: Cluster, vm: VM, target: str | None) -> Constraint | None:
    """Return the constraint that a move to `target` has set on the VM's group, if any."""
    for each in vm.group_constraints:
        if (each.kind, each.node) == (ConstraintKind.PREFER, target) and _find_move(cluster, each):
            return each
    return None


def clearing_only(cluster: Cluster, vm: VM, removed: Collection[Constraint]) -> list[Command]:
    """Return the edits that remove these constraints of the VM, and no others."""
    present = (each for each in vm.constraints if each in removed)
    return [edit_marks.permanent(_clear(cluster, vm, each, removed)) for each in present]


def _clear(
    cluster: Cluster,
    vm: VM,
    constraint: Constraint,
    removed: Collection[Constraint],
    preference: Constraint | None = None,
) -> Command:
    """Return the command that removes one constraint. If that has displaced a preference which is
    not among `removed`, the command restores it."""
    if constraint.kind is not ConstraintKind.PREFER:
        return _remove(vm, constraint)
    if _find_move(cluster, constraint) is not None:
        preference = find_preference(cluster, vm)
    if preference is None or preference in removed:
        return _remove(vm, constraint)
    return constraint_commands.restore_preference(preference, constraint.node)


def _remove(vm: VM, constraint: Constraint) -> Command:
    """Return the command by which an operation removes one constraint."""
    if constraint.kind is ConstraintKind.PREFER:
        return removing(vm, constraint)
    return constraint_commands.delete_constraint(constraint.id)


def removing(vm: VM, constraint: Constraint) -> Command:
    """Return the command that removes this constraint and no other. `crm_resource --clear` goes by
    ids, and removes both the ban and the preference for a node."""
    node = constraint.node or ""
    ban = constraint_commands.ban_id(vm.id, node)
    others = (each for each in vm.constraints if each != constraint)
    is_alone = not any(each.node == node or each.id == ban for each in others)
    if node and is_alone and _can_clear(constraint):
        return constraint_commands.clear_move(vm.id, node)
    return constraint_commands.delete_constraint(constraint.id)


def _can_clear(constraint: Constraint) -> bool:
    """Whether `crm_resource --clear` is sure to remove it."""
    return constraint_commands.is_as_usual(constraint) and not constraint.node_left


def clearing_all(vm: VM) -> tuple[Command, ...]:
    """The commands that remove every `cli-` constraint of the VM."""
    missed = (each for each in vm.constraints if not _can_clear(each))
    left = tuple(constraint_commands.delete_constraint(each.id) for each in missed)
    has_others = len(left) < len(vm.constraints)
    every = (constraint_commands.clear(vm.id), *left) if has_others or not left else left
    return tuple(map(edit_marks.permanent, every))


def describe(cluster: Cluster, vm: VM, target: str, *, keep: bool = False) -> Iterator[str]:
    """Name the constraints that a move of the VM to `target` removes, and then the deliberate bans
    that it spares."""
    for each in removed_by_move(cluster, vm, target):
        home = each.node or "the nodes of its rule"
        if not is_in_force(cluster, each):
            continue  # Its removal changes nothing.
        if each.kind is ConstraintKind.BAN:
            yield f"{each.id} will be removed, so {vm.id} can run on {target} again"
        elif keep:
            yield f"{each.id} will point to {target} instead of {home}"
        elif (why := why_on_purpose(vm, each)) is None:
            yield f"{each.id} will be removed, so {each.vm} will no longer prefer {home}"
        else:
            yield (
                f"{each.id} seems to be intentional ({why}), but will be removed, so {each.vm} "
                f"will no longer prefer {home}. With --keep, it will point to {target} instead"
            )
    for each in list_preferences(cluster, vm) if keep else ():
        if each.node != target and not attracts(cluster, each):
            home = each.node or "the nodes of its rule"
            yield f"{each.id} will point to {target} instead of {home}"
    own = find_preference(cluster, vm)
    if keep and own is not None and own.kind is ConstraintKind.CUSTOM:
        yield (
            f"{own.id} will be overwritten with INFINITY for {target}; "
            f"now it {describe_custom(own)}"
        )
    for node, ban in deliberate_bans(vm).items():
        if node != target:
            yield f"{ban.id} remains and keeps {vm.id} off {node} ({why_on_purpose(vm, ban)})"


def describe_custom(constraint: Constraint) -> str:
    """Say what a custom constraint does, such as `gives alpha the score 100`."""
    where = constraint.node or "the nodes of its rule"
    if constraint.score is None:
        return f"gives {where} a score that varies"
    text = f"gives {where} the score {format_score(constraint.score)}"
    if role := re.search(r"\srole=.(?!Started)(\w+)", constraint.xml, re.IGNORECASE):
        return f"{text} for the role {role[1]}"
    has_condition = "<rule" in constraint.xml and constraint.node and not constraint.expires
    return f"{text} while its rule applies" if has_condition else text


def format_score(score: int) -> str:
    """Return a score as Pacemaker spells it."""
    if abs(score) < INFINITY:
        return str(score)
    return "INFINITY" if score > 0 else "-INFINITY"


def list_bans_in_force(cluster: Cluster, vm: VM) -> list[Constraint]:
    """Return the bans of the VM and its group that have not expired."""
    own = (*vm.constraints, *vm.group_constraints)
    return [c for c in own if c.kind is ConstraintKind.BAN and is_in_force(cluster, c)]


def is_in_force(cluster: Cluster, constraint: Constraint) -> bool:
    """Return whether a constraint has not expired. An expired one stays in the configuration."""
    return not has_expired(constraint, cluster.taken_at)


def has_expired(constraint: Constraint, at: float) -> bool:
    """Return whether a constraint's lifetime had ended at this time, in epoch seconds."""
    end = parse_expiry(constraint)
    return end is not None and end <= at


def parse_expiry(constraint: Constraint) -> float | None:
    """Return when a constraint expires, in epoch seconds; `None` if never, or if not known."""
    try:
        end = datetime.fromisoformat(re.sub(" (?=[-+Z])", "", constraint.expires or ""))
    except ValueError:
        return None
    return end.timestamp() if end.tzinfo is not None else None
