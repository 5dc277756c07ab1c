"""Recover a protected VM after its migration has failed, without being asked again.

What made the VM migrate may still be there: a standby, a ban, or a node that it prefers. Pacemaker
would then try again as soon as the VM is recovered, and fail again. So it is first held where it
is.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from functools import partial

from backends.analysis.constraints import find_preference
from backends.analysis.op_history import failed_migration, runs_on_after_failure
from backends.analysis.stops import stopped_guests
from backends.journal.intents import SupervisionIntent
from backends.journal.store import Journal
from backends.model.cluster import VM, Cluster, Operation, VMState
from backends.model.commands import constraint_commands, node_commands
from backends.model.errors import MigrationAborted, Refused, VmferryError, WorkflowFailed
from backends.model.failures import cite
from backends.model.plan import Action, ActionKind, Command
from backends.model.replace import replace
from backends.operations.progress import Progress, Stage, note
from backends.operations.sending.run import Run
from backends.operations.states import is_calm, require_node, require_vm, wait_until_settled
from backends.operations.supervising.rescue.absence import has_died
from backends.operations.supervising.rescue.constraints import (
    describe_removed,
    list_site_constraints,
    suspend_preference,
)
from backends.operations.supervising.rescue.location import FENCED_WITHIN_S, wait_for_departures
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.supervising.rescue.plan import (
    list_causes,
    list_rescue_commands,
    list_sent_together,
)
from backends.operations.supervising.rescue.start import rescue


def is_protected(journal: Journal, cluster: Cluster, vm: str) -> bool:
    """Whether the operator has confirmed that this VM is recovered if its migration fails."""
    return any(
        isinstance(intent, SupervisionIntent) and any(each.vm == vm for each in intent.protected)
        for _, intent in journal.unfinished(cluster)
    )


def blocking_migration(vm: VM) -> Operation | None:
    """Return the `migrate_to` of the migration whose failure blocks the VM. `None` in maintenance
    mode too, where somebody is already taking care of it."""
    return failed_migration(vm) if vm.state is VMState.BLOCKED and not vm.maintenance else None


async def recover(
    run: Run, vm: VM, failed: Operation, abort: VmferryError | None = None
) -> WorkflowFailed:
    """Clear a blocked VM's failed migration without restarting its guest. Return the error to show,
    with the guest's state and one cause. `run`: the run that has moved the VM. `abort`: why
    that run has aborted the migration, which Pacemaker then records as failed."""
    backend, run = run.backend, run.about(vm.id).allowing(())
    what = abort.what if abort else _describe_failure(vm, failed)
    why = f"`vmferry why {vm.id}` shows the cause"
    step = f"recovering {vm.id} from the abort" if abort else f"{what}: recovering it"
    run.say(Stage.GUARDING, step)

    def report_step(progress: Progress) -> None:
        """Pass on a report of the rescue, whose end is not the end of the operation."""
        is_last = progress.stage is Stage.DONE
        run.report(replace(progress, stage=Stage.RELEASING) if is_last else progress)

    steps = replace(run, report=report_step)
    died = await has_died(backend, vm)
    constraints = list_site_constraints(backend.cluster, vm.id)
    is_anchored = False
    recover_vm = partial(
        rescue, steps, vm.id, RescueMode.RECOVER, unasked=True, follows_abort=abort is not None
    )

    async def hand_back() -> None:
        """Make sure that the VM stays where its guest runs, and clear its failure."""
        nonlocal is_anchored
        await wait_for_departures(run)
        now = require_vm(backend.cluster, vm.id)
        if not died and _goes_on_with_tied(run, now, failed):
            await recover_vm(shown=())
            return
        may_leave = not (died or is_anchored) and runs_on_after_failure(now) == failed.node
        if may_leave and (anchor := await _choose_anchor(run, now, failed)):
            run.say(
                Stage.CLEARING, f"to keep {vm.id} on {failed.node}, vmferry will {anchor.purpose}"
            )
            await run.change(anchor, Stage.CLEARING)
            is_anchored = True
            kept = f"to keep {vm.id} on {failed.node}, vmferry had to {anchor.purpose}"
            run.report(note(vm.id, kept))
            await wait_until_settled(backend, [each.id for each in backend.cluster.vms])
        await recover_vm()

    try:
        try:
            await hand_back()
        except Refused:
            # What Pacemaker does about another failure may have looked like an effect of this.
            await backend.refresh()
            await run.until(is_calm, within_s=FENCED_WITHIN_S)
            await hand_back()
        await wait_until_settled(backend, [vm.id])  # after a failed arrival it may migrate on
    except VmferryError as error:
        if blocking_migration(require_vm(backend.cluster, vm.id)) is not None:
            end = "was aborted" if abort else "failed"
            return WorkflowFailed(
                f"{vm.id} stays blocked after its migration {end}; {error.text}",
                fix=f"fix the cause, then `vmferry abort {vm.id}` recovers it",
            ).quoting(error)
        if died:
            what = f"{what}, and its guest has died"
        if removed := describe_removed(constraints, backend.cluster, vm.id):
            what += f"; {removed}"
        return WorkflowFailed(f"{error.text}; {what}", fix=error.fix or why).quoting(error, abort)
    now = require_vm(backend.cluster, vm.id)
    if blocking_migration(now) is not None:
        return WorkflowFailed(f"{vm.id} is blocked again; its next migration failed too", fix=why)
    if removed := describe_removed(constraints, backend.cluster, vm.id):
        what += f"; {removed}"
    what = f"{vm.id} keeps running on {now.node}; {what}"
    if abort is not None:
        return MigrationAborted(what, fix=abort.fix).quoting(abort)
    return WorkflowFailed(what, fix=why)


def _goes_on_with_tied(run: Run, vm: VM, failed: Operation) -> bool:
    """Return whether the move of several tied VMs keeps its constraints after this failure. It does
    once the VM's guest has arrived, or a VM that it has to follow, since Pacemaker goes on then."""
    together = {each.vm for each in list_sent_together(run, vm.id, failed.target)}
    if together and runs_on_after_failure(vm) == failed.target:
        return True
    primaries = {name for each in run.safeguards.companions for name in each.primaries}
    return any(require_vm(run.cluster, name).node == failed.target for name in together & primaries)


def _describe_failure(vm: VM, failed: Operation) -> str:
    """Say what has failed: the migration, or the check of the guest on its target."""
    if failed.succeeded and runs_on_after_failure(vm) == failed.target:
        return f"{vm.id} reached {failed.target}, but its health check failed"
    reason = f" ({cite(failed.exit_reason, vm.id)})" if failed.exit_reason else ""
    return f"the migration of {vm.id} to {failed.target} failed{reason}"


async def _choose_anchor(run: Run, vm: VM, failed: Operation) -> Command | None:
    """Return the command that keeps a recovered VM on its source: the end of this operation's
    standby or ban, or a location constraint. Raises `Refused` if none does.

    Return `None` if the VM stays anyway, or must migrate again with a VM that it is tied to.
    """
    backend, cluster, source = run.backend, run.cluster, failed.node
    recovery = list_rescue_commands(cluster, vm, RescueMode.RECOVER, earlier=list_causes(run, vm))

    def leaves(action: Action) -> bool:
        return action.resource == vm.id and action.target != source

    planned = [*filter(leaves, await backend.simulate(recovery))]
    retractions = list(_list_retractions(run, vm.id, source))
    if not planned:
        return next(iter(retractions), None)
    for anchor in (*retractions, _make_pin(cluster, vm, source)):
        actions = await backend.simulate((*recovery, anchor))
        if not any(map(leaves, actions)) and not stopped_guests(cluster, actions):
            return anchor
    if vm.id in run.safeguards.tied and all(each.kind is ActionKind.MIGRATE for each in planned):
        return None
    raise Refused(
        f"its guest keeps running on {source}, but Pacemaker would immediately {planned[0]}"
    )


def _make_pin(cluster: Cluster, vm: VM, node: str) -> Command:
    """Return the edit that makes the VM prefer its node, without losing its own preference."""
    if (own := find_preference(cluster, vm)) is not None:
        return suspend_preference(vm.id, node, own)
    purpose = f"set the constraint cli-prefer-{vm.id} until `vmferry clear {shlex.quote(vm.id)}`"
    return replace(constraint_commands.pin({vm.id: node}), purpose=purpose)


def _list_retractions(run: Run, vm: str, source: str) -> Iterator[Command]:
    """Yield the commands that revert a standby or a ban which this operation has set."""
    is_in_standby = require_node(run.cluster, source).standby
    is_banned = any(each.node == source for each in require_vm(run.cluster, vm).constraints)
    if is_in_standby and run.has_sent(node_commands.standby(source, on=True)):
        yield node_commands.delete_standby(source)
    if is_banned and run.has_sent(constraint_commands.ban(vm, source)):
        lift_ban = constraint_commands.clear_move(vm, source)
        yield replace(lift_ban, purpose=f"remove its ban from {source}")
