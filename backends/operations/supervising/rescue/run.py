"""Keep a guest running when its migration must end, or has failed.

If a migration fails or times out, Pacemaker stops the guest on both nodes and starts it again. The
following order prevents this. It was found on real clusters: put the VM into maintenance, let the
migration end, remove the constraint, have Pacemaker delete the VM's history and probe it again, ask
the scheduler what it would do next, and end the maintenance only if that is nothing. The
requirements of these steps are checked before the first one
(`backends.analysis.preconditions`).
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec import Struct

from backends.analysis.op_history import calls, failed_migration
from backends.analysis.preconditions import NEEDED, Need, Workflow, unmet, why_unsupported
from backends.analysis.states import state_text
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.journal.intents import MoveIntent, RescueIntent
from backends.journal.store import Journal
from backends.model.change import Hold
from backends.model.cluster import (
    VM,
    Cluster,
    Constraint,
    ConstraintKind,
    Migration,
    NodeState,
    Phase,
    VMState,
)
from backends.model.commands import constraint_commands, guest_commands, resource_commands
from backends.model.errors import Refused, TimedOut
from backends.model.plan import Action, Command
from backends.model.record import ABANDONED_AFTER_S, Life
from backends.model.replace import replace
from backends.operations.checks.bystanders import find_bystanders
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import list_stuck_migrations, require_vm
from backends.operations.supervising.rescue.ending import (
    RELEASED_WITHIN_S,
    RescueMode,
    find_guard,
    finish_rescue,
    is_stable,
    list_clearing,
    list_group_clearing,
    list_removable,
)
from backends.operations.supervising.rescue.holds import (
    find_diverted,
    find_holds,
    record_holds,
    with_holds,
)
from backends.operations.supervising.rescue.jobs import (
    MIGRATION_OUT,
    abort_job,
    ask_job,
    end_copy,
    require_job_control,
)
from backends.operations.supervising.rescue.location import (
    PROBED_WITHIN_S,
    probe_commands,
    skip_due_stops,
)

Causes = tuple[Constraint, ...] | None
"""See `RescueIntent.earlier` and `RescueIntent.shown`. Without both, `plan_rescue` chooses."""


def objection(backend: Backend, vm: VM, mode: RescueMode) -> str | None:
    """Return why the VM cannot be rescued in this mode now; `None` if it can."""
    cluster = backend.cluster
    migration = cluster.migration(vm.id)
    if (reason := why_unsupported(cluster)) is not None:
        return reason
    if cluster.stale_pacemaker() is not None:
        return "Pacemaker does not answer on any node"
    if any(each.resource == vm.id and each.is_of_release for each in cluster.records):
        return f"{vm.id} is half removed from the cluster: `vmferry release {vm.id}` finishes that"
    if mode is RescueMode.RECOVER:
        failed = vm.state in (VMState.BLOCKED, VMState.FAILED) and failed_migration(vm)
        is_due = failed or is_left_in_maintenance(cluster, vm)
        return _find_unmet_need(cluster, vm, mode) if is_due else f"{vm.id} {state_text(vm)}"
    if migration is None:
        return f"{vm.id} is not being migrated"
    return _why_wrong_moment(cluster, vm, migration, mode) or _find_unmet_need(cluster, vm, mode)


def _why_wrong_moment(
    cluster: Cluster, vm: VM, migration: Migration, mode: RescueMode
) -> str | None:
    """Return why it is too early, too late or in vain to abort or guard this migration."""
    if migration.phase in (Phase.REQUESTED, Phase.WAITING):
        return f"the migration of {vm.id} has not started yet: abort it once it has"
    if migration.phase is not Phase.COPYING:
        return f"the guest has already switched over ({migration.phase.value}): let it finish"
    source = cluster.node(migration.source)
    is_abort = mode in (RescueMode.ABORT, RescueMode.CUT)
    if is_abort and source is not None and source.state is NodeState.STANDBY:
        return (
            f"{source.name} is in standby: Pacemaker would migrate {vm.id} again at once; "
            f"let it arrive, then run `vmferry unstandby {source.name}` and move it back"
        )
    return None


def _find_unmet_need(cluster: Cluster, vm: VM, mode: RescueMode) -> str | None:
    """Return the first requirement of this kind of rescue that the VM or the cluster lacks."""
    return next(map(str, unmet(cluster, vm, Workflow(mode.value))), None)


def is_left_in_maintenance(cluster: Cluster, vm: VM) -> bool:
    """Return whether the VM's maintenance mode is abandoned, with no migration left to abort."""
    guard = find_guard(cluster, vm.id)
    if vm.maintenance and vm.id in list_stuck_migrations(cluster):
        return guard is None or guard.is_abandoned
    return guard is not None and guard.is_abandoned and cluster.migration(vm.id) is None


def is_guarded(journal: Journal, cluster: Cluster, vm: VM) -> bool:
    """Return whether a running operation has put the VM into maintenance, and will end that."""
    if (guard := find_guard(cluster, vm.id)) is not None:
        return guard.cause == vm.id and guard.life is not Life.ABANDONED
    return vm.own_maintenance is not None and any(
        isinstance(intent, RescueIntent | MoveIntent)
        and intent.vm == vm.id
        and intent.maintenance != vm.own_maintenance
        for _, intent in journal.unfinished(cluster)
    )


def effective_mode(journal: Journal, cluster: Cluster, vm: VM, mode: RescueMode) -> RescueMode:
    """Return the mode that fits the VM's state. Aborting a guarded VM only ends the migration
    (`CUT`), because the guard ends the maintenance mode. An abandoned VM is recovered."""
    if mode is not RescueMode.ABORT:
        return mode
    if is_left_in_maintenance(cluster, vm):
        return RescueMode.RECOVER
    if is_guarded(journal, cluster, vm):
        return RescueMode.CUT
    return mode


def make_intent(cluster: Cluster, vm: VM, mode: RescueMode) -> RescueIntent:
    """Build the intent of a rescue. The VM keeps its constraints unless it has a migration, a
    failed migration or the record of a move."""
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
    """Return the constraints that an automatic rescue may remove: the preference for the target,
    and a ban from the source if this operation has set it."""
    intent = make_intent(run.cluster, vm, RescueMode.RECOVER)

    def is_cause(each: Constraint) -> bool:
        if each.kind is ConstraintKind.PREFER:
            return each.node == intent.target
        return each.node == intent.source and run.has_sent(
            constraint_commands.ban(each.vm, each.node or "")
        )

    return tuple(filter(is_cause, (*vm.constraints, *vm.group_constraints)))


def list_rescue_commands(
    cluster: Cluster,
    vm: VM,
    mode: RescueMode,
    holds: Sequence[Hold] = (),
    earlier: Causes = None,
    shown: Causes = None,
) -> tuple[Command, ...]:
    """Return the commands that will be sent, in order, to be shown to the operator."""
    intent = replace(make_intent(cluster, vm, mode), earlier=earlier, shown=shown)
    abort = guest_commands.abort_job(vm.domain or vm.id, intent.source or "")
    if mode is RescueMode.CUT:
        return (abort,)
    inner = (
        *([abort] if mode is RescueMode.ABORT else ()),
        *skip_due_stops(cluster),
        *list_clearing(intent, cluster),
        *probe_commands(cluster, vm),
    )
    return (
        resource_commands.hold(vm.id, vm.id),
        *with_holds(cluster, vm.id, inner, (*find_holds(cluster, vm.id), *holds)),
        *list_group_clearing(intent, cluster),
        resource_commands.release(vm.id, intent.maintenance),
    )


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
    """Return the commands of a rescue, with those that keep bystanders running, and what they
    cause.

    Raises what `Backend.simulate` raises.
    """
    cluster = backend.cluster
    if earlier is None and shown is None:
        shown = list_removable(make_intent(cluster, vm, mode), cluster)
    plain = list_rescue_commands(cluster, vm, mode, earlier=earlier, shown=shown)
    if mode is RescueMode.CUT:
        return RescuePlan(plain)
    diverted: Sequence[Hold] = ()
    if mode is not RescueMode.GUARD:
        diverted = await find_diverted(backend, vm.id, plain)
    if mode is RescueMode.RECOVER:
        diverted = [hold for hold in diverted if hold.migration]

    def commands_with(holds: Sequence[Hold]) -> tuple[Command, ...]:
        return list_rescue_commands(
            cluster, vm, mode, [*dict.fromkeys((*diverted, *holds))], earlier, shown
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
    """Return the other VMs whose guests a rescue with these actions and holds may stop."""
    # One that is still shutting down may have begun its start before it is held.
    restarting = (hold.resource for hold in diverted if hold.migration is None)
    racing = (name for name in restarting if require_vm(cluster, name).nodes)
    names = dict.fromkeys((*stopped_guests(cluster, actions), *racing))
    return tuple(name for name in names if name != rescued)


async def rescue(
    run: Run,
    vm_id: str,
    mode: RescueMode,
    confirmed: Collection[str] = (),
    *,
    keep: bool = False,
    unasked: bool = False,
    shown: Causes = None,
) -> None:
    """Abort, guard or recover one VM. It ends on its source or its target, without a restart.

    `confirmed`: the VMs whose guests may be stopped by that, or have ended. `keep`: a guard leaves
    the constraints of the VM. `shown`: the constraints that the confirmed plan removes.
    `unasked`: there was no plan, so those of `list_causes` are removed. Raises `Refused` before
    anything was sent; `WorkflowFailed`, with the state of the VM, afterwards.
    """
    backend, run = run.backend, run.about(vm_id)
    vm = require_vm(await backend.wait_for_answer(), vm_id)
    mode = effective_mode(run.journal, run.cluster, vm, mode)
    if reason := objection(backend, vm, mode):
        raise Refused(reason)
    intent = make_intent(run.cluster, vm, mode)
    if Need.JOB in NEEDED[Workflow(mode.value)]:
        await require_job_control(backend, vm, intent.source or "")
    if mode is RescueMode.CUT:
        await _abort_guarded_copy(run, vm, intent.source or "")
        return
    if is_guarded(run.journal, run.cluster, vm):
        await _help_other_guard(run, vm, intent)
        return

    earlier = list_causes(run, vm) if unasked else ()
    try:
        plan = await plan_rescue(backend, vm, mode, earlier, shown)
    except TimedOut:
        if mode is not RescueMode.GUARD:
            raise
        # A guard cannot wait for the scheduler. Each later step asks it again.
        plan = RescuePlan((resource_commands.hold(vm_id, vm_id),))
    _require_acceptable_plan(run.cluster, intent, plan, confirmed, shown)
    await run.require_permission(plan.commands)

    accepted = (*plan.stopped, vm_id) if vm_id in confirmed else plan.stopped
    intent = replace(
        intent, confirmed=accepted, keep=keep or intent.keep, earlier=earlier, shown=shown
    )
    with run.begin(intent) as part:
        record_holds(part.entry, plan.held)
        await finish_rescue(part, replace(intent, at=part.entry.intent.at))


async def _help_other_guard(run: Run, vm: VM, intent: RescueIntent) -> None:
    """Recover a VM that a running operation guards, by ending the job of libvirt that it waits for.
    Raises `Refused` if there is no such job, or this is no recovery."""
    if intent.kind == RescueMode.RECOVER and intent.source:
        job = await ask_job(run.backend, intent.source, vm.domain or vm.id)
        if job.kind == MIGRATION_OUT:  # It has outlasted `migrate_to`.
            await abort_job(run, vm, intent.source)
            await _abort_guarded_copy(run, vm, intent.source)
            return
    guard = find_guard(run.cluster, vm.id)
    by_whom = f" by {guard.by}" if guard else ""
    raise Refused(
        f"{vm.id} is already guarded{by_whom}, and stays in maintenance mode until that has ended",
        fix=f"if that vmferry has just died, try again in {ABANDONED_AFTER_S:.0f} s",
    )


def _require_acceptable_plan(
    cluster: Cluster,
    intent: RescueIntent,
    plan: RescuePlan,
    confirmed: Collection[str],
    shown: Causes,
) -> None:
    """Raise `Refused` if the rescue would be in vain, or stop a guest without consent."""
    vm_id = intent.vm
    if plan.objection is not None:
        removable = list_removable(intent, cluster)
        if shown is not None and (new := [each.id for each in removable if each not in shown]):
            raise Refused(
                f"somebody has set {', '.join(new)} since the plan, so {vm_id} would migrate again",
                fix="review the new plan; nothing was changed",
            )
        raise Refused(plan.objection)
    if unconfirmed := [name for name in plan.stopped if name not in confirmed]:
        raise Refused(
            f"Pacemaker would stop {', '.join(unconfirmed)} because of it, which was not confirmed",
            fix="review the new plan; nothing was changed",
        )


def _explain_futile_abort(vm: VM, planned: Sequence[Action]) -> str:
    """Explain why an abort is refused if Pacemaker would move the VM again at once."""
    return (
        f"after the abort Pacemaker would immediately {' and '.join(map(str, planned))}: it "
        f"prefers {vm.id} there even without a move. Before you abort the next migration, give "
        f"{vm.id} a location constraint for its node, or more stickiness"
    )


async def _abort_guarded_copy(run: Run, vm: VM, source: str) -> None:
    """End the memory copy of a guarded VM, and wait until its guard has ended the maintenance. This
    is a single command, so it has no journal entry; the guard has one."""
    await end_copy(run, vm, source)
    run.say(Stage.FOLLOWING, f"waiting until {vm.id} is out of maintenance mode")
    now = await run.until_vm(
        vm.id,
        lambda now: now.own_maintenance != vm.own_maintenance and is_stable(now),
        "its guard to end maintenance mode",
        within_s=PROBED_WITHIN_S + RELEASED_WITHIN_S,
        idle=True,
    )
    run.say(Stage.DONE, f"{vm.id} is on {now.node}; its guest was not restarted")
