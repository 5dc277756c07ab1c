"""List the commands of a rescue, and ask the scheduler what they would cause."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from backends.analysis.op_history import calls, failed_migration, runs_on_after_failure
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.journal.intents import MoveIntent, RescueIntent
from backends.model.change import Hold
from backends.model.cluster import (
    VM,
    Cluster,
    Constraint,
    ConstraintKind,
)
from backends.model.commands import constraint_commands, guest_commands, resource_commands
from backends.model.migration import DEFAULT_MAX_PAUSE_MS
from backends.model.plan import Action, Command
from backends.model.replace import replace
from backends.operations.checks.bystanders import find_bystanders
from backends.operations.checks.safeguards import Safeguard, Safeguards, can_protect, list_overrides
from backends.operations.sending.run import Run
from backends.operations.states import require_vm
from backends.operations.supervising.rescue.constraints import (
    list_clearing,
    list_group_clearing,
    list_late_clearing,
    list_removable,
    list_tied_moves,
)
from backends.operations.supervising.rescue.hand_back import (
    find_guard,
)
from backends.operations.supervising.rescue.holds import (
    find_diverted,
    find_holds,
    with_holds,
)
from backends.operations.supervising.rescue.location import (
    list_probe_commands,
    skip_due_stops,
)
from backends.operations.supervising.rescue.mode import RescueMode

Causes = tuple[Constraint, ...] | None
"""See `RescueIntent.earlier` and `RescueIntent.shown`. Without both, `plan_rescue` chooses."""


def make_intent(cluster: Cluster, vm: VM, mode: RescueMode) -> RescueIntent:
    """Describe a rescue for the journal: the migration's source and target, the VM's operation
    history, and the value of `maintenance` to restore.

    The VM keeps its location constraints unless it has a running, failed or requested migration.
    """
    migration, failed = cluster.migration(vm.id), failed_migration(vm)
    source: str | None
    if migration is not None:
        source, target = migration.source, migration.target
    elif failed is not None:
        source, target = failed.node, failed.target
    else:
        moves = (r.prefers for r in cluster.records if r.resource == vm.id and r.prefers)
        source, target = vm.node, next(moves, None)
    guard = find_guard(cluster, vm.id)
    return RescueIntent(
        kind=mode.value,
        vm=vm.id,
        source=source,
        target=target,
        keep=not (migration or failed or target),
        calls=calls(vm),
        maintenance=guard.maintenance.before if guard and guard.maintenance else vm.own_maintenance,
    )


def list_causes(run: Run, vm: VM) -> tuple[Constraint, ...]:
    """Return the constraints that an automatic rescue may remove: the preference for the target and
    a ban from the source, if this operation has set them. If the guest has reached the target of
    this operation's move, also those that stood in its way."""
    intent = make_intent(run.cluster, vm, RescueMode.RECOVER)

    intents = (entry.intent for entry in run.entries)
    moves = [each for each in intents if isinstance(each, MoveIntent) and each.vm == vm.id]

    def is_cause(each: Constraint) -> bool:
        if each.kind is ConstraintKind.PREFER:
            is_moved = each.vm == vm.id and (bool(moves) or vm.id in run.safeguards.moved)
            is_own = is_moved or run.has_sent(constraint_commands.add_constraint(each))
            return is_own and each.node == intent.target
        return each.node == intent.source and run.has_sent(
            constraint_commands.ban(each.vm, each.node or "")
        )

    causes = [*filter(is_cause, (*vm.constraints, *vm.group_constraints))]
    if runs_on_after_failure(vm) != intent.target:  # They would take it along again.
        causes += list_sent_together(run, vm.id, intent.target)
    for move in moves:
        causes += move.removed if runs_on_after_failure(vm) == move.target else ()
    return tuple(causes)


def list_sent_together(run: Run, vm: str, target: str | None) -> list[Constraint]:
    """Return the constraints of the tied VMs that this operation has moved in one write with this
    one."""
    moved = run.safeguards.moved
    tied = list_tied_moves(run.cluster, vm, target) if vm in moved else []
    return [each for each in tied if each.vm in moved]


def list_rescue_commands(
    cluster: Cluster,
    vm: VM,
    mode: RescueMode,
    holds: Sequence[Hold] = (),
    earlier: Causes = None,
    shown: Causes = None,
    block: Sequence[Command] = (),
) -> tuple[Command, ...]:
    """Return a rescue's commands in order: set maintenance mode, abort the job if asked, remove the
    move's location constraints, reprobe, and end maintenance mode. `CUT` only aborts. `block`: see
    `plan_block`."""
    intent = replace(make_intent(cluster, vm, mode), earlier=earlier, shown=shown)
    abort = guest_commands.abort_job(vm.domain or vm.id, intent.source or "")
    if mode is RescueMode.CUT:
        return (abort,)
    inner = (
        *([abort] if mode is RescueMode.ABORT else ()),
        *skip_due_stops(cluster),
        *list_clearing(intent, cluster),
        *list_probe_commands(cluster, vm),
        *list_late_clearing(intent, cluster),
    )
    return (
        resource_commands.hold(vm.id, vm.id),
        *block,
        *with_holds(cluster, vm.id, inner, (*find_holds(cluster, vm.id), *holds)),
        *list_group_clearing(intent, cluster),
        resource_commands.release(vm.id, intent.maintenance),
    )


async def plan_block(backend: Backend, vm: VM, mode: RescueMode) -> tuple[Command, ...]:
    """Return the edits that protect a migrating VM beyond the end date of its guard."""
    is_needed = mode != RescueMode.RECOVER and not (vm.blocks_on_failure or vm.maintenance)
    if not (is_needed and await can_protect(backend, [vm])):
        return ()
    safeguards = Safeguards((Safeguard(vm.id, DEFAULT_MAX_PAUSE_MS, protect=True),))
    return list_overrides(backend.cluster, safeguards, [vm.id])


class RescuePlan(Struct, frozen=True):
    """The commands of a rescue, and their effect on other resources."""

    commands: tuple[Command, ...]
    actions: tuple[Action, ...] = ()
    """What Pacemaker would do to other resources, meanwhile or afterwards."""
    stopped: tuple[str, ...] = ()
    """The other VMs whose guests it would stop, such as those that had made room for this one."""
    held: tuple[Hold, ...] = ()
    """The other resources that are in maintenance mode meanwhile."""
    objection: str | None = None
    """Why the rescue would be in vain."""
    shown: Causes = None
    """The only constraints that it may remove."""


async def plan_rescue(
    backend: Backend, vm: VM, mode: RescueMode, earlier: Causes = None, shown: Causes = None
) -> RescuePlan:
    """Plan and simulate a VM's rescue, with maintenance mode for the other resources that it would
    disturb.

    Raises what `Backend.simulate` raises.
    """
    cluster = backend.cluster
    if earlier is None and shown is None:
        shown = list_removable(make_intent(cluster, vm, mode), cluster)
    block = await plan_block(backend, vm, mode)
    plain = list_rescue_commands(cluster, vm, mode, earlier=earlier, shown=shown, block=block)
    if mode is RescueMode.CUT:
        return RescuePlan(plain)
    diverted: Sequence[Hold] = ()
    if mode is not RescueMode.GUARD:
        diverted = await find_diverted(backend, vm.id, plain)
    if mode is RescueMode.RECOVER:
        diverted = [hold for hold in diverted if hold.migration]

    def commands_with(holds: Sequence[Hold]) -> tuple[Command, ...]:
        return list_rescue_commands(
            cluster, vm, mode, [*dict.fromkeys((*diverted, *holds))], earlier, shown, block
        )

    bystanders = await find_bystanders(backend, vm.id, commands_with, holds_migrations=True)
    sent = commands_with(bystanders.holds)
    others = tuple(action for action in bystanders.actions if action.resource != vm.id)
    own = [action for action in bystanders.actions if action.resource == vm.id]
    is_futile = mode is RescueMode.ABORT and bool(own)
    return RescuePlan(
        commands=sent,
        actions=others,
        stopped=_list_stopped_bystanders(cluster, vm.id, others, diverted),
        held=(*find_holds(cluster, vm.id), *diverted, *bystanders.holds),
        objection=_explain_futile_abort(vm, own) if is_futile else None,
        shown=shown,
    )


def _list_stopped_bystanders(
    cluster: Cluster, rescued: str, actions: Sequence[Action], diverted: Sequence[Hold]
) -> tuple[str, ...]:
    """Return the guests, other than the rescued one, that a rescue with these actions may stop."""
    # One that is still shutting down may have begun its start before it is held.
    restarting = (hold.resource for hold in diverted if hold.migration is None)
    racing = (name for name in restarting if require_vm(cluster, name).nodes)
    names = dict.fromkeys((*stopped_guests(cluster, actions), *racing))
    return tuple(name for name in names if name != rescued)


def _explain_futile_abort(vm: VM, planned: Sequence[Action]) -> str:
    """Explain why an abort is refused if Pacemaker would move the VM again at once."""
    return (
        f"after the abort Pacemaker would immediately {' and '.join(map(str, planned))}: it "
        f"prefers {vm.id} there even without a move. Before you abort the next migration, give "
        f"{vm.id} a location constraint for its node, or more stickiness"
    )
