"""Checks before a stopped VM starts on another node than it last ran on.

libvirt has forgotten the domain, so its disks are not known: any DRBD device there may be one.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial

from backends.aio.threads import run_in_thread
from backends.backend import Backend
from backends.doctor.checks.storage import drbd
from backends.doctor.context import CheckContext
from backends.doctor.resources import parse_vms
from backends.model.cluster import LOST
from backends.model.plan import Unchecked


async def check_starts(backend: Backend, targets: Mapping[str, str]) -> tuple[Unchecked, ...]:
    """`targets`: node by VM. Raises what `Backend.configuration` raises."""
    cib = await backend.configuration()
    resources = await run_in_thread(partial(parse_vms, cib, targets, backend.agents))
    context = CheckContext(backend.cluster, resources)
    probes = {node: tuple(drbd.probes(context, node)) for node in targets.values()}
    context = context.with_facts(await backend.examine(probes))
    reasons = {node: "; ".join(dict.fromkeys(_why_stale(context, node))) for node in probes}
    return tuple(
        Unchecked(f"whether {vm} finds its newest data on {node}", reasons[node], True)
        for vm, node in targets.items()
        if reasons[node]
    )


def _why_stale(context: CheckContext, node: str) -> Iterator[str]:
    """DRBD is expected to be stopped on a node that is down or in standby. A node that cannot be
    reached is named by the search for second copies."""
    views, target = drbd.views(context, node), context.cluster.node(node)
    is_late = not all(context.output(node, p.name).answered for p in (drbd.STATUS, drbd.PROC))
    if context.facts[node].timed_out or (context.answered(node) and is_late):
        yield "DRBD did not respond in time"
    elif drbd.is_loaded(context, node) and not views and not (target and target.standby):
        yield "DRBD is loaded, but the state of no device could be read"
    others = [each for each in context.cluster.nodes if each.name != node]
    in_service = {each.name for each in others if not each.standby and each.state not in LOST}
    for view in views.values():
        for peer in view.resource.peers:
            may_be_any = bool(in_service) and context.cluster.node(peer.name) is None
            if not peer.connected and (peer.name in in_service or may_be_any):
                yield f"DRBD's {view.resource.name} is not connected to {peer.name}"
