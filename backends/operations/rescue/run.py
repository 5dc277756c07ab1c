"""Keep a guest running when its migration must end, or has failed.

If a migration fails or times out, Pacemaker stops the guest on both nodes and starts it again. The
following order prevents this. It was found on real clusters: put the VM into maintenance, let the
migration end, remove the constraint, have Pacemaker delete the VM's history and probe it again, ask
the scheduler what it would do next, and end the maintenance only if that is nothing. The
requirements of these steps are checked before the first one
(`backends.analysis.preconditions`).
"""

from __future__ import annotations

import time
from collections.abc import Collection, Sequence
from functools import partial

from msgspec import Struct

from backends.analysis.constraints import clear_command
from backends.analysis.op_history import calls, failed_migration
from backends.analysis.preconditions import NEEDED, Need, Workflow, unmet, why_unsupported
from backends.analysis.states import state_text
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.journal.store import Intent, Journal, JournalEntry
from backends.model import commands
from backends.model.change import Hold
from backends.model.cluster import VM, Cluster, Migration, NodeState, Phase, VMState
from backends.model.errors import Refused, VmferryError
from backends.model.plan import Action, Command
from backends.operations.core.bystanders import find_bystanders
from backends.operations.core.preflight import require_permission
from backends.operations.core.steps import (
    Progress,
    ProgressCallback,
    Stage,
    require_vm,
    require_writer,
    send,
    sending,
    wait_for,
)
from backends.operations.rescue.holds import record_holds, with_holds
from backends.operations.rescue.jobs import end_copy, require_job_control
from backends.operations.rescue.location import PROBED_WITHIN_S, probe_commands
from backends.operations.rescue.steps import RELEASED_WITHIN_S, RescueMode, finish_rescue, rests


def objection(backend: Backend, vm: VM, way: RescueMode) -> str | None:
    """Why the VM cannot be rescued in this way now; `None` if it can."""
    cluster = backend.cluster
    migration = cluster.migration(vm.id)
    if (reason := why_unsupported(cluster)) is not None:
        return reason
    if cluster.stale_pacemaker() is not None:
        return "Pacemaker does not answer on any node"
    if way is RescueMode.RECOVER:
        failed = vm.state in (VMState.BLOCKED, VMState.FAILED) and failed_migration(vm)
        return _unmet(cluster, vm, way) if failed else f"{vm.id} {state_text(vm)}"
    if migration is None:
        return f"{vm.id} is not being migrated"
    if migration.phase in (Phase.REQUESTED, Phase.WAITING):
        return f"the migration of {vm.id} has not started yet: abort it once it has"
    if migration.phase is not Phase.COPYING:
        return f"the guest has already switched over ({migration.phase.value}): let it finish"
    source = cluster.node(migration.source)
    ends = way in (RescueMode.ABORT, RescueMode.CUT)
    if ends and source is not None and source.state is NodeState.STANDBY:
        return (
            f"{source.name} is in standby: Pacemaker would migrate {vm.id} again at once; "
            f"end the standby first"
        )
    return _unmet(cluster, vm, way)


def _unmet(cluster: Cluster, vm: VM, way: RescueMode) -> str | None:
    return next(map(str, unmet(cluster, vm, Workflow(way.value))), None)


def is_guarded(journal: Journal, cluster: Cluster, vm: VM) -> bool:
    """Whether an unfinished workflow has put the VM into maintenance, and will end that."""
    return vm.own_maintenance is not None and any(
        intent.vm == vm.id
        and intent.kind in (*RescueMode, "move")
        and intent.maintenance != vm.own_maintenance
        for _, intent in journal.unfinished(cluster)
    )


def effective_mode(journal: Journal, cluster: Cluster, vm: VM, way: RescueMode) -> RescueMode:
    """For a guarded VM an abort only ends the memory copy (`CUT`). Its guard ends the maintenance,
    and two workflows that restore it would conflict."""
    return RescueMode.CUT if way is RescueMode.ABORT and is_guarded(journal, cluster, vm) else way


def steps(
    cluster: Cluster, vm: VM, way: RescueMode, holds: Sequence[Hold] = ()
) -> tuple[Command, ...]:
    """The commands that will be sent, in order, to be shown to the operator."""
    migration = cluster.migration(vm.id)
    source, target = _source_and_target(vm, migration)
    if way is RescueMode.CUT:
        return (commands.abort_job(vm.domain or vm.id, source or ""),)
    abort = (
        (commands.abort_job(vm.domain or vm.id, source or ""),) if way is RescueMode.ABORT else ()
    )
    return (
        commands.set_maintenance(vm.id),
        *with_holds(
            cluster, (*abort, clear_command(vm, target), *probe_commands(cluster, vm)), holds
        ),
        *((commands.clear(vm.group),) if vm.group and vm.group_constraints else ()),
        commands.restore_maintenance(vm.id, vm.own_maintenance),
    )


class RescuePlan(Struct, frozen=True):
    commands: tuple[Command, ...]
    actions: tuple[Action, ...] = ()
    """What Pacemaker would do to other resources, meanwhile or afterwards."""
    stopped: tuple[str, ...] = ()
    """The other VMs whose guests it would stop, such as those that had made room for this one."""
    held: tuple[Hold, ...] = ()
    objection: str | None = None


async def plan_rescue(backend: Backend, vm: VM, way: RescueMode) -> RescuePlan:
    """The commands of a rescue, with those that keep bystanders running, and what they cause.

    Raises what `Backend.simulate` raises.
    """
    cluster = backend.cluster
    commands_with = partial(steps, cluster, vm, way)
    if way is RescueMode.CUT:
        return RescuePlan(commands_with())
    bystanders = await find_bystanders(backend, vm.id, commands_with)
    sent = commands_with(bystanders.holds)
    others = tuple(action for action in bystanders.actions if action.resource != vm.id)
    stopped = tuple(name for name in stopped_guests(cluster, others) if name != vm.id)
    own = [action for action in bystanders.actions if action.resource == vm.id]
    reason = _begins_again(vm, own) if own and way is RescueMode.ABORT else None
    return RescuePlan(sent, others, stopped, bystanders.holds, reason)


async def rescue(
    backend: Backend,
    vm_id: str,
    way: RescueMode,
    journal: Journal,
    report: ProgressCallback,
    confirmed: Collection[str] = (),
    *,
    keep: bool = False,
) -> None:
    """Abort, guard or recover one VM. It ends on its source or its target, without a restart.

    `confirmed`: the other VMs whose guests may be stopped by that. `keep`: a guard leaves the
    constraints of the VM. Raises `Refused` before anything was sent; `WorkflowFailed`, with the
    state of the VM, afterwards.
    """
    require_writer(backend)
    vm = require_vm(await backend.wait_for_answer(), vm_id)
    way = effective_mode(journal, backend.cluster, vm, way)
    if reason := objection(backend, vm, way):
        raise Refused(reason)
    migration = backend.cluster.migration(vm_id)
    source, target = _source_and_target(vm, migration)
    if Need.JOB in NEEDED[Workflow(way.value)]:
        await require_job_control(backend, vm, source or "")
    if way is RescueMode.CUT and migration is not None:
        await _cut(backend, vm, migration.source, report)
        return
    if is_guarded(journal, backend.cluster, vm):
        raise Refused(
            f"{vm_id} is already guarded: it stays in maintenance mode until its copy has ended"
        )
    plan = await plan_rescue(backend, vm, way)
    if plan.objection is not None:
        raise Refused(plan.objection)
    if unconfirmed := [name for name in plan.stopped if name not in confirmed]:
        raise Refused(
            f"Pacemaker would stop {', '.join(unconfirmed)} because of it, which was not confirmed",
            fix="review the new plan; nothing was changed",
        )
    await require_permission(backend, vm_id, plan.commands, report)
    entry = journal.create_entry(
        Intent(
            kind=way.value,
            cluster=backend.cluster.name,
            vm=vm_id,
            source=source,
            target=target,
            reboot=False,
            at=time.time(),
            confirmed=plan.stopped,
            keep=keep,
            calls=calls(vm),
            maintenance=vm.own_maintenance,
        ),
        backend.cluster,
    )
    try:
        record_holds(entry, plan.held)
        await finish_rescue(backend, entry, report)
    finally:
        entry.release()


def _begins_again(vm: VM, planned: Sequence[Action]) -> str:
    """Why an abort is refused after which Pacemaker would move the VM again at once: it would have
    to stay in maintenance."""
    return (
        f"after the abort Pacemaker would immediately {' and '.join(map(str, planned))}: it "
        f"prefers {vm.id} there even without a move. Before you abort the next migration, give "
        f"{vm.id} a location constraint for its node, or more stickiness"
    )


async def _cut(backend: Backend, vm: VM, source: str, report: ProgressCallback) -> None:
    """End the memory copy of a guarded VM, and wait until its guard has ended the maintenance. This
    is a single command, so it has no journal entry; the guard has one."""
    writer = require_writer(backend)
    await end_copy(backend, vm, source, writer.send, report)
    report(Progress(vm.id, Stage.FOLLOWING, f"waiting until {vm.id} is out of maintenance mode"))
    now = await wait_for(
        backend,
        vm.id,
        lambda now: now.own_maintenance != vm.own_maintenance and rests(now),
        "its guard to end maintenance mode",
        within_s=PROBED_WITHIN_S + RELEASED_WITHIN_S,
        queued=True,
    )
    report(Progress(vm.id, Stage.DONE, f"{vm.id} is on {now.node}; its guest was not restarted"))


def _source_and_target(vm: VM, migration: Migration | None) -> tuple[str | None, str | None]:
    """Source and target of the VM's migration, or of the one that failed."""
    if migration is not None:
        return migration.source, migration.target
    failed = failed_migration(vm)
    return (failed.node, failed.target) if failed is not None else (None, None)


async def guard_all(
    backend: Backend, entry: JournalEntry, vms: Sequence[VM], source: str, report: ProgressCallback
) -> None:
    """Put all these VMs into maintenance first, then finish the rescue of one after the other.

    Each rescue has an entry of its own in the same journal. If one fails, the error is reported,
    and its entry stays open.
    """
    journal, targets = Journal(entry.path.parent), {e.vm: e.target for e in entry.intent.evacuees}
    guards = [
        journal.create_entry(
            Intent(
                kind=RescueMode.GUARD.value,
                cluster=entry.intent.cluster,
                vm=vm.id,
                source=source,
                target=targets.get(vm.id),
                reboot=False,
                at=time.time(),
                calls=calls(vm),
                maintenance=vm.own_maintenance,
                confirmed=tuple(each.vm for each in entry.intent.evacuees if each.reboot),
                way=entry.intent.way,
            ),
            backend.cluster,
        )
        for vm in vms
    ]
    try:
        for each in guards:
            command = commands.set_maintenance(each.intent.vm)
            report(sending(each.intent.vm, Stage.GUARDING, command))
            await send(backend, each, Stage.GUARDING, command)
        for each in guards:
            try:
                await finish_rescue(backend, each, report)
            except VmferryError as error:
                report(Progress(each.intent.vm, Stage.FOLLOWING, str(error)))
    finally:
        for each in guards:
            each.release()
