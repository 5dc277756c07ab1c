"""Prove that a node was rebooted: by a new boot id, not by its state in the cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Collection

from backends.aio.limits import stretch
from backends.backend import Backend
from backends.model.errors import Refused, WorkflowFailed
from backends.model.failures import cite
from backends.model.findings import Probe, ProbeResult
from backends.model.text import span_text
from backends.model.update import is_update_process
from backends.operations.checks.census import DOMAINS, PROCESSES, list_guests
from backends.operations.progress import Progress, ProgressCallback, Stage
from backends.operations.workflows.evacuation.plan import describe_leftovers, list_vms_on
from backends.operations.workflows.reboot.examination import let_time_pass

BOOT_ID = Probe.of("boot id", "cat", "/proc/sys/kernel/random/boot_id")
GOES_DOWN_WITHIN_S = 300.0
"""A node that still has its old boot id after this long is not being rebooted."""
_SYSTEM_STATE = Probe.of("system state", "systemctl", "is-system-running")
_SHUTDOWN_BEGINS_WITHIN_S = 120.0
"""After a plain `reboot`. An inhibitor of systemd may delay it, usually by 30 s at most."""
BOOTS_WITHIN_S = 1800.0
"""Servers with much memory need many minutes."""
_ASK_EVERY_S = 2.0
_REPORT_EVERY_S = 60.0


async def read_boot_id(backend: Backend, node: str) -> str | None:
    """Return the random id that the node's kernel draws at each boot; `None` without an answer."""
    facts = await backend.collect(node, [BOOT_ID])
    output = facts.outputs.get(BOOT_ID.name, ProbeResult())
    if not output.ok:
        return None
    return output.stdout.strip() or None


async def require_boot_id(backend: Backend, node: str) -> str:
    """Return the node's boot id. Raises `WorkflowFailed` with the reason if it cannot be read."""
    facts = await backend.collect(node, [BOOT_ID])
    output = facts.outputs.get(BOOT_ID.name, ProbeResult())
    if output.ok and output.stdout.strip():
        return output.stdout.strip()
    why = cite(facts.error or output.said) or "no answer in time"
    raise WorkflowFailed(
        f"the boot id of {node} cannot be read ({why}), so vmferry could not verify a reboot"
    )


async def read_boot_ids(backend: Backend, nodes: Collection[str]) -> dict[str, str | None]:
    """Read the boot ids of these nodes at the same time."""
    found = await asyncio.gather(*(read_boot_id(backend, node) for node in nodes))
    return dict(zip(nodes, found, strict=True))


async def require_empty(backend: Backend, node: str) -> None:
    """Raises `Refused` if a guest runs on the node, also one that Pacemaker does not know, if an
    update is running there, or if that cannot be found out."""
    here = [vm.id for vm in list_vms_on(backend.cluster, node)]
    if not here:
        facts = await backend.collect(node, [PROCESSES])
        output = facts.outputs.get(PROCESSES.name, ProbeResult())
        guests = list_guests(facts)
        if guests is None:
            # libvirt still knows the guests of Xen, and those that this login cannot see.
            guests = list_guests(await backend.collect(node, [DOMAINS]))
        if guests is None or not output.ok:
            why = cite(facts.error or output.said) or "no answer in time"
            why = "the list may be incomplete" if output.ok else why
            raise Refused(
                f"cannot tell whether a guest is running on {node}: its processes could not be "
                f"listed ({why})"
            )
        if any(map(is_update_process, output.lines)):
            raise Refused(f"an update is still running on {node}", fix="wait for it to finish")
        here = sorted(guests)
    if here:
        raise Refused(f"still running on {node}: {', '.join(here)}")
    if leftovers := "; ".join(describe_leftovers(backend.cluster, node)):
        raise Refused(leftovers)


async def wait_for_new_boot(
    backend: Backend,
    node: str,
    before: str,
    report: ProgressCallback,
    *,
    goes_down_within_s: float | None = None,
    is_plain_reboot: bool = False,
) -> None:
    """Wait until the node answers with another boot id than `before`. Raises `WorkflowFailed`.

    `is_plain_reboot`: the command begins the shutdown at once, which a site's own need not do.
    """
    began = backend.cluster.taken_at
    limit_s = stretch(GOES_DOWN_WITHIN_S) if goes_down_within_s is None else goes_down_within_s
    report(Progress("", Stage.PROVING, f"waiting for {node} to come back with a new boot id"))
    reported_s = 0.0
    while (now := await read_boot_id(backend, node)) in (None, before):
        passed_s = backend.cluster.taken_at - began
        is_overdue = is_plain_reboot and passed_s > stretch(_SHUTDOWN_BEGINS_WITHIN_S)
        if now == before and is_overdue and await _is_running_normally(backend, node):
            raise WorkflowFailed(
                f"{node} was not rebooted: {span_text(passed_s)} later it has not begun to shut "
                "down, so the command may not have arrived",
                fix=f"check the journal of {node}",
            )
        if now == before and passed_s > limit_s:
            raise WorkflowFailed(
                f"{node} was not rebooted: {span_text(passed_s)} later it still has the boot id "
                f"{before}",
                fix=f"reboot {node} by hand, or find out why the command does nothing",
            )
        if passed_s > stretch(BOOTS_WITHIN_S):
            raise WorkflowFailed(
                f"{node} has not come back {span_text(passed_s)} after its reboot",
                fix=f"check the console of {node}",
            )
        if passed_s - reported_s >= _REPORT_EVERY_S:
            reported_s = passed_s
            state = "has not gone down" if now else "is not back"
            limit = span_text(limit_s if now else stretch(BOOTS_WITHIN_S))
            text = f"{node} {state} after {span_text(passed_s)}; waiting up to {limit}"
            report(Progress("", Stage.PROVING, text))
        await let_time_pass(backend, _ASK_EVERY_S)


async def _is_running_normally(backend: Backend, node: str) -> bool:
    """Return whether systemd on the node says that it is neither starting nor stopping."""
    facts = await backend.collect(node, [_SYSTEM_STATE])
    output = facts.outputs.get(_SYSTEM_STATE.name, ProbeResult())
    return output.stdout.strip() in ("running", "degraded")
