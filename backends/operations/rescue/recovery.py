"""Recover a protected VM after its migration has failed, without being asked again.

What made the VM migrate may still be there: a standby, a ban, or a node that it prefers. Pacemaker
would then try again as soon as the VM is recovered, and fail again. So it is first held where it
is.
"""

from __future__ import annotations

from collections.abc import Iterator

from backends.analysis.op_history import failed_migration
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.journal.store import Journal, JournalEntry
from backends.model import commands
from backends.model.cluster import VM, Cluster, Constraint, ConstraintKind, Operation, VMState
from backends.model.errors import Refused, VmferryError, WorkflowFailed
from backends.model.plan import Command
from backends.model.replace import replace
from backends.operations.core.guests import PROCESSES
from backends.operations.core.preflight import wait_until_safe
from backends.operations.core.steps import (
    Progress,
    ProgressCallback,
    Stage,
    is_busy,
    require_node,
    require_vm,
    send,
    sending,
    settled,
    wait_for,
)
from backends.operations.rescue.absence import is_absent
from backends.operations.rescue.location import FENCED_WITHIN_S
from backends.operations.rescue.run import rescue, steps
from backends.operations.rescue.steps import RescueMode

SUPERVISION = "supervise"
"""`Intent.kind` of a supervision. Its `evacuees` are the VMs that it protects."""


def is_protected(journal: Journal, cluster: Cluster, vm: str) -> bool:
    """Whether the operator has confirmed that this VM is recovered if its migration fails."""
    return any(
        intent.kind == SUPERVISION and any(each.vm == vm for each in intent.evacuees)
        for _, intent in journal.unfinished(cluster)
    )


def blocking_migration(vm: VM) -> Operation | None:
    """The `migrate_to` of the migration whose failure blocks the VM. In maintenance, somebody is
    already taking care of it."""
    return failed_migration(vm) if vm.state is VMState.BLOCKED and not vm.maintenance else None


async def has_died(backend: Backend, vm: VM) -> bool:
    """Whether each node on which Pacemaker takes the VM for active proves that it is not."""
    facts = await backend.examine(dict.fromkeys(vm.nodes, (PROCESSES,)))
    return all(is_absent(each, vm.domain or vm.id) for each in facts.values())


async def recover(
    backend: Backend, entry: JournalEntry, vm: VM, failed: Operation, report: ProgressCallback
) -> WorkflowFailed:
    """Hand the blocked VM back to Pacemaker. Returns the error that tells the operator of the
    failure, and of what has become of the guest. `entry`: of the operation that has moved it."""
    journal = Journal(entry.path.parent)
    reason = f" ({failed.exit_reason})" if failed.exit_reason else ""
    what = f"the migration of {vm.id} to {failed.target} failed{reason}"
    why = f"`vmferry why {vm.id}` shows the cause"
    report(Progress(vm.id, Stage.GUARDING, f"{what}: recovering it"))

    def report_step(progress: Progress) -> None:
        is_last = progress.stage is Stage.DONE
        report(replace(progress, stage=Stage.RELEASING) if is_last else progress)

    died, anchor = await has_died(backend, vm), None
    try:
        if not died and not failed.succeeded:
            anchor = await _choose_anchor(backend, journal, entry, vm, failed.node)
        if anchor is not None:
            await wait_until_safe(backend, entry, anchor, report, stage=Stage.CLEARING)
            report(sending(vm.id, Stage.CLEARING, anchor))
            await send(backend, entry, Stage.CLEARING, anchor)
            await settled(backend, [each.id for each in backend.cluster.vms])
        try:
            await rescue(backend, vm.id, RescueMode.RECOVER, journal, report_step)
        except Refused:
            # While Pacemaker deals with a lost node, its stops may look like the recovery's.
            await _wait_for_failover(backend, vm.id)
            await rescue(backend, vm.id, RescueMode.RECOVER, journal, report_step)
    except VmferryError as error:
        if blocking_migration(require_vm(backend.cluster, vm.id)) is not None:
            return WorkflowFailed(
                f"{what}, and {vm.id} stays blocked: {error.text}",
                fix=f"fix the cause, then `vmferry abort {vm.id}` recovers it",
            )
        lost = ", and its guest has died" if died else ""
        return WorkflowFailed(f"{what}{lost}: {error.text}", fix=error.fix or why)
    node = require_vm(backend.cluster, vm.id).node
    held = f"; to keep it there, vmferry had to {anchor.purpose}" if anchor is not None else ""
    return WorkflowFailed(
        f"{what}: its guest keeps running on {node}, and Pacemaker manages it again{held}", fix=why
    )


async def _wait_for_failover(backend: Backend, vm: str) -> None:
    def has_ended(_: VM) -> bool:
        cluster = backend.cluster
        return not is_busy(cluster) and not any(node.unclean for node in cluster.nodes)

    await backend.refresh()
    await wait_for(backend, vm, has_ended, "the cluster to settle", within_s=FENCED_WITHIN_S)


async def _choose_anchor(
    backend: Backend, journal: Journal, entry: JournalEntry, vm: VM, source: str
) -> Command | None:
    """The command after which the recovered VM stays on its source; `None` if it does anyway.
    Raises `Refused` if there is none."""
    cluster = backend.cluster
    recovery = steps(cluster, vm, RescueMode.RECOVER)
    planned = [action for action in await backend.simulate(recovery) if action.resource == vm.id]
    retractions = list(_list_retractions(journal, cluster, entry, vm.id, source))
    if not planned:
        return next(iter(retractions), None)
    pin = Constraint(f"cli-prefer-{vm.id}", vm.id, source, ConstraintKind.PREFER)
    for anchor in (*retractions, commands.add_constraint(pin)):
        actions = await backend.simulate((*recovery, anchor))
        if all(each.resource != vm.id for each in actions) and not stopped_guests(cluster, actions):
            return anchor
    raise Refused(f"its guest keeps running on {source}, but Pacemaker would at once {planned[0]}")


def _list_retractions(
    journal: Journal, cluster: Cluster, entry: JournalEntry, vm: str, source: str
) -> Iterator[Command]:
    """A standby or a ban is only taken back if this operation has set it."""
    sent = [f"{note.command} " for note in journal.notes(cluster) if note.at >= entry.intent.at]
    node, bans = require_node(cluster, source), require_vm(cluster, vm).constraints
    lift_ban = replace(commands.clear_move(vm, source), purpose=f"lift its ban from {source}")
    for is_in_force, cause, anchor in (
        (node.standby, commands.standby(source, on=True), commands.delete_standby(source)),
        (any(ban.node == source for ban in bans), commands.ban(vm, source), lift_ban),
    ):
        if is_in_force and any(command.startswith(f"{cause} ") for command in sent):
            yield anchor
