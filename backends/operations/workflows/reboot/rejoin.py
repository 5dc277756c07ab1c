"""Bring a node that has booted back into the cluster, and keep a remote one out meanwhile."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress

from backends.aio.limits import stretch
from backends.analysis.hosts import runs_libvirt
from backends.analysis.remote import SERVICE, is_connection_disabled
from backends.backend import Backend
from backends.model.change import Change, ChangeKind
from backends.model.cluster import LOST, Cluster, HypervisorState, Node
from backends.model.errors import Refused, TimedOut, VmferryError, WorkflowFailed
from backends.model.findings import NO_ANSWER
from backends.model.plan import Command
from backends.model.text import all_of, span_text
from backends.operations.checks.census import PROCESSES
from backends.operations.progress import Progress, ProgressCallback, Stage
from backends.operations.sending.run import Run
from backends.operations.states import wait_for_pacemaker
from backends.operations.supervising.lifecycle import supervise
from backends.operations.workflows.change.run import make_change
from backends.operations.workflows.reboot.connection import plan_disconnection
from backends.operations.workflows.reboot.examination import examine_after_resync, let_time_pass
from backends.operations.workflows.reboot.journal import find_start_steps

JOINS_WITHIN_S = 600.0
_REPORT_EVERY_S = 60.0
_ASK_EVERY_S = 2.0


def has_libvirt(node: Node) -> bool:
    """Return whether libvirt is known to answer on the node."""
    return node.hypervisor.state is HypervisorState.UP


def manages_libvirt(cluster: Cluster) -> bool:
    """Return whether Pacemaker starts libvirt, which then does not run in a standby."""
    return any(map(runs_libvirt, cluster.resources))


async def rejoin(run: Run, node: str, start: Sequence[Command]) -> None:
    """Send the confirmed commands that `start` the cluster there, and wait until the node is a
    member. Raises `WorkflowFailed`, and what `Writer.send` raises."""
    backend, report = run.backend, run.report
    for command in start:
        with suppress(TimedOut):  # systemd goes on, and SBD may delay the start
            await run.on_node(command, Stage.MOVING)
    report(Progress("", Stage.PROVING, f"waiting for {node} to join the cluster"))
    with suppress(VmferryError):
        await backend.refresh()  # the last state may be from before the reboot
    await reconnect(run, node)
    missing = "Pacemaker is not running there"
    await _wait_for_node(backend, node, lambda each: each.state not in LOST, missing, report)


async def disconnect(run: Run, node: str) -> None:
    """Disable the connection to this node, if it is a remote node. Raises `Refused`, and what
    `make_change` raises."""
    change = plan_disconnection(run.cluster, node)
    if isinstance(change, str):
        raise Refused(change)
    if change is not None:
        await _change_connection(run, change)


async def reconnect(run: Run, node: str) -> None:
    """Enable the connection to this node if that is disabled, once Pacemaker Remote runs there.
    Raises `WorkflowFailed`."""
    if not is_connection_disabled(run.cluster, node):
        return
    end = run.cluster.taken_at + stretch(JOINS_WITHIN_S)
    while not await _runs_pacemaker_remote(run.backend, node):
        if run.cluster.taken_at > end:
            fix = f"run `systemctl enable --now {SERVICE}` there"
            raise WorkflowFailed(f"Pacemaker Remote is not running on {node}", fix=fix)
        await let_time_pass(run.backend, _ASK_EVERY_S)
    steps = find_start_steps(run.journal, run.cluster, node)
    await _change_connection(run, Change(ChangeKind.START, steps, vm=node))


async def _runs_pacemaker_remote(backend: Backend, node: str) -> bool:
    answer = (await backend.collect(node, [PROCESSES])).outputs.get(PROCESSES.name, NO_ANSWER)
    return bool(re.search(r"pacemaker[-_]remoted", answer.stdout))


async def _change_connection(run: Run, change: Change) -> None:
    async with supervise(run):
        await make_change(run, change)


async def wait_for_libvirt(backend: Backend, node: str, report: ProgressCallback) -> None:
    """Wait until libvirt answers on the node. Raises `WorkflowFailed`."""
    await _wait_for_node(backend, node, has_libvirt, "libvirt is not responding", report)


async def wait_for_promotions(
    backend: Backend, before: Sequence[tuple[str, str]], report: ProgressCallback
) -> None:
    """Wait until each clone has as many promoted instances as `before`, on whichever nodes.

    DRBD's agent asks for the promotion only at its first monitor after the resync. Until then the
    cluster is idle, and no VM can run on that node. If it stays so, the next checks name the VMs.
    """

    def find_missing() -> list[str]:
        """Return the clones that have fewer promoted instances than before the reboot."""
        promoted = Counter(name for name, _ in backend.cluster.promoted)
        return sorted(Counter(name for name, _ in before) - promoted)

    if not (missing := find_missing()):
        return
    await examine_after_resync(backend, report)
    report(Progress("", Stage.PROVING, f"waiting for {all_of(missing)} to be promoted"))
    end = backend.cluster.taken_at + stretch(JOINS_WITHIN_S)

    async def is_wait_over(cluster: Cluster) -> bool:
        """Return whether all clones are promoted again, or the time is up, which is reported."""
        if not (missing := find_missing()):
            return True
        if cluster.taken_at > end:
            text = f"Pacemaker has not promoted {all_of(missing)} again"
            report(Progress("", Stage.PROVING, text, is_note=True))
            return True
        return False

    await wait_for_pacemaker(backend, is_wait_over, limits_silence=False)


async def _wait_for_node(
    backend: Backend,
    name: str,
    is_ready: Callable[[Node], bool],
    missing: str,
    report: ProgressCallback,
) -> None:
    """Wait until the node `is_ready`. Raises `WorkflowFailed`, which says what is `missing`."""
    began = reported_at = backend.cluster.taken_at
    problem = f"{name} has booted, but {missing}"

    async def has_become_ready(cluster: Cluster) -> bool:
        """Return whether the booted node is ready, and report a long wait. Raises `WorkflowFailed`
        when the time is up."""
        nonlocal reported_at
        node = cluster.node(name)
        if node is not None and cluster.stale_pacemaker() is None and is_ready(node):
            return True
        if cluster.taken_at - began > stretch(JOINS_WITHIN_S):
            fix = f"start it there, and enable it, so that it starts when {name} boots"
            raise WorkflowFailed(problem, fix=fix)
        if cluster.taken_at - reported_at > _REPORT_EVERY_S:
            reported_at = cluster.taken_at
            text = f"{problem}; waiting up to {span_text(stretch(JOINS_WITHIN_S))}"
            report(Progress("", Stage.PROVING, text))
        return False

    await wait_for_pacemaker(backend, has_become_ready, limits_silence=False)
