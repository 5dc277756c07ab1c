"""Find out where a guest runs while it is in maintenance."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection

from backends.analysis.op_history import calls, operation_key
from backends.analysis.preconditions import unprotected
from backends.backend import Backend
from backends.journal.intents import RescueIntent
from backends.model.cluster import LOST, VM, Cluster, Fencing, NodeState
from backends.model.cluster_shell import ClusterShell, in_shell
from backends.model.commands import history_commands
from backends.model.commands.power_commands import confirm_fencing
from backends.model.errors import WorkflowFailed
from backends.model.plan import Command
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import list_due_stops, require_vm
from backends.operations.supervising.rescue.absence import can_be_probed, nodes_in_doubt
from backends.operations.supervising.rescue.jobs import (
    MIGRATION_OUT,
    REPORT_EVERY_S,
    abort_job,
    ask_job,
    is_copying,
)

ENDED_WITHIN_S = 3600.0
"""Long, because a guarded migration may take as long as it needs."""
DISK_TIMEOUT_S = 300.0
"""A job survives its abort while the target's QEMU opens a disk. librbd gives up after this."""
PROBED_WITHIN_S = 60.0
ABORTED_WITHIN_S = 60.0
FENCED_WITHIN_S = 300.0
"""How long to wait until a lost node is fenced or comes back."""
STOPS_WITHIN_S = 3.0
"""A stop that waits for nothing has begun by then."""
LOOK_AGAIN_S = 1.0
MIGRATION_TASKS = ("migrate_to", "migrate_from")


class MaintenanceEnded(Exception):
    """Somebody else has ended the maintenance. To delete the VM's history now could restart it."""


async def require_maintenance(backend: Backend, vm: str) -> None:
    """Raise `MaintenanceEnded` if the VM is no longer in maintenance."""
    await backend.refresh()
    if not require_vm(backend.cluster, vm).maintenance:
        raise MaintenanceEnded


async def locate_guest(
    run: Run, intent: RescueIntent, fenced_before: Collection[Fencing], *, ends: bool
) -> None:
    """Have Pacemaker probe where the guest of `intent` runs, because its record may be wrong.

    After a failed `migrate_to`, Pacemaker considers the VM active on both nodes. After one that
    succeeded in maintenance, it considers the VM stopped if the VM was on the target before
    (2.1.5). Also, libvirt's job may outlast the operation that timed out. Until that job has ended,
    the domain exists on both nodes, and nobody knows where the guest will stay. `ends`: end the
    job.

    A guest that is found nowhere may be started only if no node is in doubt. `fenced_before`: the
    fencing events before the rescue began. Raises `WorkflowFailed` and `MaintenanceEnded`.
    """
    vm, backend, run = intent.vm, run.backend, run.about(intent.vm)
    await _finish_job(run, intent, ends=ends)
    began = time.monotonic()
    places: tuple[str, ...] | None = None
    while time.monotonic() < began + ENDED_WITHIN_S:
        if leaving := _leaving(backend):
            run.say(Stage.PROBING, f"waiting until {leaving} has left the cluster")
            await run.until_vm(
                vm,
                lambda _: not _leaving(backend),
                f"{leaving} to leave the cluster",
                within_s=ENDED_WITHIN_S,
            )
        await require_maintenance(backend, vm)
        if reason := unprotected(backend.cluster, require_vm(backend.cluster, vm)):
            raise WorkflowFailed(f"{vm} stays in maintenance mode: {reason.reason}", fix=reason.fix)
        if (found := await _look_anew(run, intent)) is None:
            continue
        # For a node where Pacemaker does not probe, the history shows the past, not the present.
        seen = {node.name for node in backend.cluster.nodes if can_be_probed(node)}
        if any(op.node in seen and op.task in MIGRATION_TASKS for op in found.history):
            # It ended only after the history had been deleted. With that in its history, Pacemaker
            # would restart the guest instead of migrating it live.
            run.say(Stage.PROBING, "the migration has only just ended: looking again")
            continue
        before, places = places, tuple(node for node in found.nodes if node in seen)
        if len(places) == 1 and places == found.nodes:
            return
        doubt = () if len(places) > 1 else await nodes_in_doubt(backend, intent, fenced_before)
        # To start a guest that still runs somewhere would corrupt its disks. So it must be found
        # nowhere twice in a row.
        if not doubt and (len(places) == 1 or before == places == ()):
            return
        if doubt and time.monotonic() > began + _patience_s(backend.cluster, doubt):
            raise _in_doubt(vm, doubt, backend.cluster.shell)
        if doubt:
            text = f"it may still run on {all_of(doubt)}: waiting until that is clear"
            run.say(Stage.PROBING, text)
        if len(places) > 1:
            run.say(Stage.PROBING, f"its domain still exists on {all_of(places)}: waiting")
            await _finish_job(run, replace(intent, source=intent.source or places[0]), ends=ends)
        await asyncio.sleep(LOOK_AGAIN_S)
    where = f"still active on {all_of(places)}" if places else "Pacemaker cannot find it anywhere"
    raise WorkflowFailed(
        f"{vm} is in maintenance mode, and {where}",
        fix="check with virsh where it runs",
    )


async def _finish_job(run: Run, intent: RescueIntent, *, ends: bool) -> None:
    """Wait for the end of a migration job of libvirt that has outlasted `migrate_to`.

    The job is aborted if `ends`, if its target is lost, or after `ENDED_WITHIN_S`. Raises
    `WorkflowFailed` if it survives the abort and may still arrive, and `MaintenanceEnded`.
    """
    began = due_at = time.monotonic()
    aborted_at: float | None = None
    is_abort_accepted = False
    while (source := run.cluster.node(intent.source or "")) and source.state not in LOST:
        vm = require_vm(run.cluster, intent.vm)
        job = await ask_job(run.backend, source.name, vm.domain or vm.id)
        if job.kind != MIGRATION_OUT or is_copying(vm, source.name):
            return
        await require_maintenance(run.backend, vm.id)
        target, now = run.cluster.node(intent.target or ""), time.monotonic()
        what = f"libvirt on {source.name} still has a migration job for {vm.id}"
        may_hang = target is not None and target.state not in LOST
        limit_s = run.backend.limit_s(ABORTED_WITHIN_S) + may_hang * DISK_TIMEOUT_S
        if aborted_at is not None and now > aborted_at + limit_s:
            fix = f"restart libvirt on {source.name}, which leaves its guests running"
            if may_hang:
                fix = f"check whether QEMU on {intent.target} waits for a disk; otherwise {fix}"
            if target is None or target.state is not NodeState.OFFLINE:
                raise WorkflowFailed(
                    f"{vm.id} stays in maintenance mode: {what}, in spite of an abort",
                    fix=f"{fix}; then run `vmferry abort {vm.id}`",
                )
            run.say(Stage.ABORTING, f"{what}. Before the next migration, {fix}")
            return
        if now >= due_at:
            due_at = now + REPORT_EVERY_S
            run.say(Stage.FOLLOWING, f"{what}: {job.remaining} left" if job.remaining else what)
        is_futile = (
            target is not None and not can_be_probed(target)
        ) or now > began + ENDED_WITHIN_S
        if not is_abort_accepted and (ends or is_futile):
            aborted_at = aborted_at or now
            is_abort_accepted = await abort_job(run, vm, source.name)
        await asyncio.sleep(LOOK_AGAIN_S)


def _patience_s(cluster: Cluster, nodes: Collection[str]) -> float:
    """Return how long to wait for proof. Fencing takes its time, but a node that left the cluster
    cleanly will not be fenced."""
    lost = (cluster.node(name) for name in nodes)
    is_unclean = any(node is not None and node.state is NodeState.UNCLEAN for node in lost)
    return FENCED_WITHIN_S if is_unclean else PROBED_WITHIN_S


def _in_doubt(vm: str, nodes: Collection[str], shell: ClusterShell | None) -> WorkflowFailed:
    names = all_of(nodes)
    confirm = " and ".join(in_shell(str(confirm_fencing(node)), shell) for node in nodes)
    return WorkflowFailed(
        (
            f"{vm} stays in maintenance mode: it may still run on {names}, where Pacemaker "
            "does not probe it; starting it elsewhere could corrupt its disks"
        ),
        fix=f"start Pacemaker on {names}. Only if you have seen {names} powered off: {confirm}",
    )


def probe_commands(cluster: Cluster, vm: VM, nodes: Collection[str] = ()) -> tuple[Command, ...]:
    """Return the commands that probe the VM. `nodes`: nodes that know the VM besides those in
    its history.

    If Pacemaker has stopped on a node that is still a member of the cluster, the others are probed
    one by one: a probe of all nodes would wait for that one forever.
    """
    if not any(node.state is NodeState.PENDING for node in cluster.nodes):
        return (history_commands.reprobe(vm.id),)
    known = {op.node for op in vm.history} | set(nodes)
    asked = [node.name for node in cluster.nodes if node.name in known and can_be_probed(node)]
    return tuple(history_commands.reprobe(vm.id, node) for node in asked)


def skip_due_stops(cluster: Cluster) -> list[Command]:
    """Return the commands that finish migrations by a probe on the source instead of a stop.

    While such a stop is due, Pacemaker restarts every VM that is ordered after the migrated one as
    soon as it may. The guest has left the source, so nothing is there to stop.
    """
    return [
        history_commands.clear_node_history(each.vm, each.source)
        for each in list_due_stops(cluster)
    ]


async def finish_arrivals(run: Run) -> None:
    """Finish the migrations whose last stop waits for a VM that is guarded or blocked."""

    def has_none(cluster: Cluster) -> bool:
        return not list_due_stops(cluster)

    if has_none(run.cluster) or await run.until(has_none, within_s=STOPS_WITHIN_S):
        return
    for command in skip_due_stops(run.cluster):
        await run.after_copy(command, Stage.PROBING)
    await run.until(has_none, within_s=PROBED_WITHIN_S)


async def _look_anew(run: Run, intent: RescueIntent) -> VM | None:
    """Probe the VM on every node that knows it, and return it when all have answered; `None`
    if one of them was lost meanwhile.

    The nodes are also taken from the intent, since the history may be empty when a rescue is
    resumed.
    """
    backend = run.backend
    known = require_vm(backend.cluster, intent.vm)
    old = set(calls(known))
    nodes = {node for node, *_ in (*old, *intent.calls)}
    for look in probe_commands(backend.cluster, known, nodes):
        await run.after_copy(look, Stage.PROBING)

    def list_alive() -> set[str]:
        return {node.name for node in backend.cluster.nodes if can_be_probed(node)}

    def probed(vm: VM) -> bool:
        if not asked <= (alive := list_alive()):
            return True
        answered = {op.node for op in vm.history if operation_key(op) not in old}
        forgotten = not any(operation_key(op) in old for op in vm.history if op.node in alive)
        expected = (nodes & alive) - {*vm.settings.unprobed_nodes}
        return forgotten and bool(answered) and expected <= answered and not is_pending(vm)

    what = "Pacemaker to find out where it runs"
    asked = list_alive()
    found = await run.until_vm(known.id, probed, what, within_s=PROBED_WITHIN_S, idle=True)
    return found if asked <= list_alive() else None


def _leaving(backend: Backend) -> str:
    """Return the names of the nodes that are shutting down. They answer no probe."""
    nodes = backend.cluster.nodes
    return ", ".join(n.name for n in nodes if n.shutting_down and n.state not in LOST)


def is_pending(vm: VM) -> bool:
    return any(operation.pending for operation in vm.history)
