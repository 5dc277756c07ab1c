"""Keep a guest running when its migration must end, or has failed.

If a migration fails or times out, Pacemaker stops the guest on both nodes and starts it again. The
following order prevents this. It was found on real clusters: put the VM into maintenance, let the
migration end, remove the constraint, have Pacemaker delete the VM's history and probe it again, ask
the scheduler what it would do next, and end the maintenance only if that is nothing. The
requirements of these steps are checked before the first one
(`backends.analysis.preconditions`).
"""

from __future__ import annotations

from collections.abc import Collection

from backends.analysis.op_history import calls, was_started
from backends.analysis.preconditions import NEEDED, Need, Workflow
from backends.analysis.states import standing_text
from backends.journal.intents import RescueIntent
from backends.model.cluster import (
    VM,
    Cluster,
)
from backends.model.commands import resource_commands
from backends.model.errors import Refused, TimedOut, WorkflowFailed
from backends.model.record import ABANDONED_AFTER_S
from backends.model.replace import replace
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import require_vm
from backends.operations.supervising.rescue.constraints import (
    list_removable,
)
from backends.operations.supervising.rescue.hand_back import (
    RELEASED_WITHIN_S,
    describe_abort,
    find_guard,
    is_stable,
)
from backends.operations.supervising.rescue.holds import (
    record_holds,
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
)
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.supervising.rescue.objections import (
    choose_mode,
    find_objection,
    is_guarded,
)
from backends.operations.supervising.rescue.plan import (
    Causes,
    RescuePlan,
    list_causes,
    make_intent,
    plan_rescue,
)
from backends.operations.supervising.rescue.sequence import finish_rescue


async def rescue(
    run: Run,
    vm_id: str,
    mode: RescueMode,
    confirmed: Collection[str] = (),
    *,
    keep: bool = False,
    unasked: bool = False,
    shown: Causes = None,
    follows_abort: bool = False,
) -> None:
    """Use temporary maintenance mode to abort a VM's migration, let it end safely (a guard), or
    recover from its failure. The guest ends on its source or its target, without a restart.

    `confirmed`: the VMs whose guests may be stopped by that, or have ended. `keep`: a guard leaves
    the constraints of the VM. `shown`: the constraints that the confirmed plan removes.
    `unasked`: there was no plan, so those of `list_causes` are removed. `follows_abort`: this
    operation has aborted the migration from which the VM is recovered. Raises `Refused` before
    anything was sent; `WorkflowFailed`, with the state of the VM, afterwards.
    """
    backend, run = run.backend, run.about(vm_id)
    vm = require_vm(await backend.wait_for_answer(), vm_id)
    mode = choose_mode(run.journal, run.cluster, vm, mode)
    if reason := find_objection(backend, vm, mode):
        raise Refused(reason)
    intent = replace(make_intent(run.cluster, vm, mode), follows_abort=follows_abort)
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
    """Recover a VM that another running operation keeps in maintenance mode, by aborting the
    libvirt job which that operation waits for. Raises `Refused` if there is no such job, or no
    recovery was requested."""
    if intent.kind == RescueMode.RECOVER and intent.source:
        job = await ask_job(run.backend, intent.source, vm.domain or vm.id)
        if job.kind == MIGRATION_OUT:  # It has outlasted `migrate_to`.
            await abort_job(run, vm, intent.source)
            await _abort_guarded_copy(run, vm, intent.source)
            return
    guard = find_guard(run.cluster, vm.id)
    by_whom = f" by {guard.by}" if guard else ""
    raise Refused(
        f"{vm.id} is already guarded{by_whom}, and stays in maintenance mode until the guard ends",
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


async def _abort_guarded_copy(run: Run, vm: VM, source: str) -> None:
    """Abort the migration of a VM that another operation keeps in maintenance mode, and wait until
    that operation has ended the mode."""
    await end_copy(run, vm, source)
    run.say(Stage.FOLLOWING, f"waiting until {vm.id} is out of maintenance mode")
    now = await run.until_vm(
        vm.id,
        lambda now: now.own_maintenance != vm.own_maintenance and is_stable(now),
        "its guard to end maintenance mode",
        within_s=PROBED_WITHIN_S + RELEASED_WITHIN_S,
        idle=True,
    )
    if now.node is None or was_started(calls(vm), now):
        raise WorkflowFailed(
            f"the guest of {vm.id} has ended in the meantime; {standing_text(now)}"
        )
    if now.node == source:
        run.say(Stage.DONE, describe_abort(now))
    else:
        run.say(Stage.DONE, f"too late to abort: {vm.id} has moved live to {now.node}")
