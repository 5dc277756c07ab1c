"""Find out where a guest runs while it is in maintenance."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection

from backends.analysis.op_history import calls, operation_key
from backends.analysis.preconditions import unprotected
from backends.backend import Backend
from backends.journal.intents import RescueIntent
from backends.model.cluster import LOST, VM, Cluster, Fencing, Node, NodeState
from backends.model.cluster_shell import ClusterShell, in_shell
from backends.model.commands import history_commands
from backends.model.commands.power_commands import confirm_fencing
from backends.model.errors import WorkflowFailed
from backends.model.plan import Command
from backends.model.replace import replace
from backends.model.text import all_of, some_of
from backends.operations.checks.bystanders import find_departing
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import list_due_stops, require_vm, wait_until_settled
from backends.operations.supervising.rescue.absence import (
    can_be_probed,
    forget_dead_guest,
    is_absent_everywhere,
    nodes_in_doubt,
)
from backends.operations.supervising.rescue.connections import (
    close_dead_connections,
    wait_for_closing,
)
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
    run: Run, intent: RescueIntent, fenced_before: Collection[Fencing], *, aborts_job: bool
) -> None:
    """Reprobe a VM in maintenance mode until it is certain where its guest runs, since its
    operation history may be wrong.

    After a failed `migrate_to`, Pacemaker considers the VM active on both nodes. After one that
    succeeded in maintenance, it considers the VM stopped if the VM was on the target before
    (2.1.5). Also, libvirt's job may outlast the operation that timed out. Until that job has ended,
    the domain exists on both nodes, and nobody knows where the guest will stay.
    `aborts_job`: end that job, rather than wait for it.

    A guest that is found nowhere may be started only if no node is in doubt. `fenced_before`: the
    fencing events before the rescue began. Raises `WorkflowFailed` and `MaintenanceEnded`.
    """
    vm, backend, run = intent.vm, run.backend, run.about(intent.vm)
    await wait_for_closing(backend, vm)
    await _finish_leftover_job(run, intent, aborts_job=aborts_job)
    began = time.monotonic()
    in_doubt_since: float | None = None
    places: tuple[str, ...] | None = None
    while time.monotonic() < began + ENDED_WITHIN_S:
        await _prepare_probe(run, vm)
        found = await _probe_again(run, intent)
        if found is None:
            continue  # A node was lost during the probe.
        if _has_migration_in_history(backend.cluster, found):
            # It ended only after the history had been deleted. With that in its history, Pacemaker
            # would restart the guest instead of migrating it live.
            run.say(Stage.PROBING, "the migration has only just ended; checking again")
            continue
        previous_places = places
        places = _list_probed_places(backend.cluster, found)
        if len(places) > 1:
            run.say(Stage.PROBING, f"waiting, because its domain still exists on {all_of(places)}")
            with_source = replace(intent, source=intent.source or places[0])
            await _finish_leftover_job(run, with_source, aborts_job=aborts_job)
        elif places and places == found.nodes:
            return  # It runs on one node, and Pacemaker suspects it on no other.
        elif doubt := await nodes_in_doubt(backend, intent, fenced_before):
            if in_doubt_since is None:  # The wait for a node's shutdown does not count.
                in_doubt_since = time.monotonic()
            if time.monotonic() > in_doubt_since + _choose_patience_s(backend.cluster, doubt):
                raise _explain_doubt(vm, doubt, backend.cluster.shell)
            text = f"waiting, because it may still be running on {all_of(doubt)}"
            run.say(Stage.PROBING, text)
        elif places:
            return  # It runs on one node, and is proven absent from those without a probe.
        elif previous_places == () or await is_absent_everywhere(backend, found):
            # To start a guest that still runs somewhere would corrupt its disks. So it must be
            # found nowhere twice in a row: by two probes, or by a probe and the process lists.
            await require_maintenance(backend, vm)
            await forget_dead_guest(run, vm)
            return
        await asyncio.sleep(LOOK_AGAIN_S)
    where = f"still active on {all_of(places)}" if places else "Pacemaker cannot find it anywhere"
    raise WorkflowFailed(
        f"{vm} is in maintenance mode, and {where}",
        fix="use virsh to check where it is running",
    )


async def _prepare_probe(run: Run, vm: str) -> None:
    """Wait until no node is shutting down. Raises `MaintenanceEnded` or `WorkflowFailed` if a probe
    could then restart the guest."""
    backend = run.backend
    if leaving := _name_leaving_nodes(backend):
        run.say(Stage.PROBING, f"waiting for {leaving} to leave the cluster")
        await run.until_vm(
            vm,
            lambda _: not _name_leaving_nodes(backend),
            f"{leaving} to leave the cluster",
            within_s=ENDED_WITHIN_S,
        )
    await require_maintenance(backend, vm)
    if reason := unprotected(backend.cluster, require_vm(backend.cluster, vm)):
        raise WorkflowFailed(f"{vm} stays in maintenance mode: {reason.reason}", fix=reason.fix)


def _list_probed_nodes(cluster: Cluster) -> set[str]:
    """Return the nodes where Pacemaker probes. For the others, the history shows only the past."""
    return {node.name for node in cluster.nodes if can_be_probed(node)}


def _list_probed_places(cluster: Cluster, vm: VM) -> tuple[str, ...]:
    """Return the nodes on which a probe has found the VM active."""
    probed = _list_probed_nodes(cluster)
    return tuple(node for node in vm.nodes if node in probed)


def _has_migration_in_history(cluster: Cluster, vm: VM) -> bool:
    """Return whether the VM's history shows a migration on a node that has just been probed."""
    probed = _list_probed_nodes(cluster)
    return any(op.node in probed and op.task in MIGRATION_TASKS for op in vm.history)


async def _finish_leftover_job(run: Run, intent: RescueIntent, *, aborts_job: bool) -> None:
    """Wait for the end of a migration job of libvirt that has outlasted `migrate_to`.

    The job is aborted if `aborts_job`, if its target is lost, or after `ENDED_WITHIN_S`. Raises
    `WorkflowFailed` if it survives the abort and may still arrive, and `MaintenanceEnded`.
    """
    began = report_at = time.monotonic()
    aborted_at: float | None = None
    is_abort_accepted = False
    while (source := run.cluster.node(intent.source or "")) and source.state not in LOST:
        vm = require_vm(run.cluster, intent.vm)
        job = await ask_job(run.backend, source.name, vm.domain or vm.id)
        if job.kind not in (MIGRATION_OUT, None) or is_copying(vm, source.name):
            return
        if await close_dead_connections(run, vm, source.name, intent.target):
            continue
        if job.kind is None:
            return
        await require_maintenance(run.backend, vm.id)
        target, now = run.cluster.node(intent.target or ""), time.monotonic()
        what = f"libvirt on {source.name} still has a migration job for {vm.id}"
        if aborted_at is not None and now > aborted_at + _choose_abort_limit_s(run, target):
            _report_surviving_job(run, vm.id, source.name, target, what)
            return
        if now >= report_at:
            report_at = now + REPORT_EVERY_S
            run.say(Stage.FOLLOWING, f"{what}: {job.remaining} left" if job.remaining else what)
        is_target_gone = target is not None and not can_be_probed(target)
        is_overdue = now > began + ENDED_WITHIN_S
        if not is_abort_accepted and (aborts_job or is_target_gone or is_overdue):
            aborted_at = aborted_at or now
            is_abort_accepted = await abort_job(run, vm, source.name)
        await asyncio.sleep(LOOK_AGAIN_S)


def _choose_abort_limit_s(run: Run, target: Node | None) -> float:
    """Return for how long a job may survive its abort: longer if the target may wait for a disk."""
    limit_s = run.backend.limit_s(ABORTED_WITHIN_S)
    if target is not None and target.state not in LOST:
        return limit_s + DISK_TIMEOUT_S
    return limit_s


def _report_surviving_job(run: Run, vm: str, source: str, target: Node | None, what: str) -> None:
    """Tell the operator how to get rid of a job that no abort ends. Raises `WorkflowFailed` unless
    the target is offline, since the guest might still arrive there."""
    fix = f"restart libvirt on {source}, which leaves its guests running"
    if target is not None and target.state not in LOST:
        fix = f"check whether QEMU on {target.name} waits for a disk; otherwise {fix}"
    if target is None or target.state is not NodeState.OFFLINE:
        raise WorkflowFailed(
            f"{vm} stays in maintenance mode: {what}, even after an abort",
            fix=f"{fix}; then run `vmferry abort {vm}`",
        )
    run.say(Stage.ABORTING, f"{what}. Before the next migration, {fix}")


def _choose_patience_s(cluster: Cluster, nodes: Collection[str]) -> float:
    """Return how long to wait for proof that a guest does not run on these nodes: longer if one of
    them is yet to be fenced."""
    lost = (cluster.node(name) for name in nodes)
    is_unclean = any(node is not None and node.state is NodeState.UNCLEAN for node in lost)
    return FENCED_WITHIN_S if is_unclean else PROBED_WITHIN_S


def _explain_doubt(vm: str, nodes: Collection[str], shell: ClusterShell | None) -> WorkflowFailed:
    """Return the error for a guest that may still run on these nodes, where nothing probes it."""
    names = all_of(nodes)
    confirm = " and ".join(in_shell(str(confirm_fencing(node)), shell) for node in nodes)
    return WorkflowFailed(
        (
            f"{vm} stays in maintenance mode: it may still be running on {names}, where Pacemaker "
            "does not probe it; starting it elsewhere could corrupt its disks"
        ),
        fix=(
            f"start Pacemaker on {names}. Only if you have seen for yourself that the power is "
            f"off on {names}, run {confirm}"
        ),
    )


def list_probe_commands(
    cluster: Cluster, vm: VM, nodes: Collection[str] = ()
) -> tuple[Command, ...]:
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
    """Let the migrations end that a rescue would disturb: those that have arrived, and those by
    which other VMs leave a target that can no longer keep them."""
    await skip_waiting_stops(run)
    await wait_for_departures(run)


async def wait_for_departures(run: Run) -> None:
    """Wait until the VMs of a node that can no longer keep them have left. A probe meanwhile
    could change where Pacemaker sends them, which would restart one that is migrating."""
    if departing := await find_departing(run.backend):
        run.say(Stage.FOLLOWING, f"waiting until Pacemaker is done with {some_of(departing)}")
        await wait_until_settled(run.backend, departing)


async def skip_waiting_stops(run: Run) -> None:
    """Finish the migrations whose stop on the source waits for a VM that is blocked or in
    maintenance mode, by reprobing the migrated VMs there."""

    def has_none(cluster: Cluster) -> bool:
        return not list_due_stops(cluster)

    if has_none(run.cluster) or await run.until(has_none, within_s=STOPS_WITHIN_S):
        return
    for command in skip_due_stops(run.cluster):
        await run.after_copy(command, Stage.PROBING)
    await run.until(has_none, within_s=PROBED_WITHIN_S)


async def _probe_again(run: Run, intent: RescueIntent) -> VM | None:
    """Probe the VM on every node that knows it, and return it when all have answered; `None`
    if one of them was lost meanwhile.

    The nodes are also taken from the intent, since the history may be empty when a rescue is
    resumed.
    """
    backend = run.backend
    known = require_vm(backend.cluster, intent.vm)
    old = set(calls(known))
    nodes = {node for node, *_ in (*old, *intent.calls)}
    for look in list_probe_commands(backend.cluster, known, nodes):
        await run.after_copy(look, Stage.PROBING)

    asked = _list_probed_nodes(backend.cluster)

    def is_probe_over(vm: VM) -> bool:
        alive = _list_probed_nodes(backend.cluster)
        if not asked <= alive:
            return True  # A lost node will not answer.
        answered = {op.node for op in vm.history if operation_key(op) not in old}
        forgotten = not any(operation_key(op) in old for op in vm.history if op.node in alive)
        expected = (nodes & alive) - {*vm.settings.unprobed_nodes}
        return forgotten and bool(answered) and expected <= answered and not is_pending(vm)

    what = "Pacemaker to find out where it is running"
    found = await run.until_vm(known.id, is_probe_over, what, within_s=PROBED_WITHIN_S, idle=True)
    return found if asked <= _list_probed_nodes(backend.cluster) else None


def _name_leaving_nodes(backend: Backend) -> str:
    """Return the names of the nodes that are shutting down. They answer no probe."""
    nodes = backend.cluster.nodes
    return ", ".join(n.name for n in nodes if n.shutting_down and n.state not in LOST)


def is_pending(vm: VM) -> bool:
    """Return whether Pacemaker waits for the end of an operation on the VM."""
    return any(operation.pending for operation in vm.history)
