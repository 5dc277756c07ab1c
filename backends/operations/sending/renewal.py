"""Keeps the end dates of an operation's temporary settings from passing while it runs, and takes
them off the holds that must not end by themselves."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Sequence
from contextlib import aclosing

from backends.analysis.health.leftovers import find_block_ends
from backends.analysis.op_history import failed_migration
from backends.backend import Backend, ticking
from backends.model.cluster import Cluster
from backends.model.commands import resource_commands
from backends.model.errors import Refused, VmferryError
from backends.model.record import ON_FAIL, RENEWED_WITHIN_S, Record, format_date
from backends.model.replace import replace
from backends.operations.checks.bystanders import is_active
from backends.operations.checks.feasibility import require_live
from backends.operations.checks.on_fail_block import needs_block
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.sending.waiter import has_fragile_copy
from backends.operations.states import is_busy, require_vm

_URGENT_WITHIN_S = 30.0
"""Until then, a renewal waits for the migrations that a write would endanger."""
_PROBED_WITHIN_S = 5.0
"""Until its probes have begun, a VM whose history was deleted seems to run nowhere."""
_AGAIN_AFTER_S = 1.0


async def tend_dates(run: Run) -> None:
    """Until it is cancelled, postpone the run's end date whenever that comes near, and remove it
    from the hold of a guest that Pacemaker cannot see. Its end could start a second instance, or
    get the guest's node fenced."""
    run = replace(run, report=lambda _: None)
    found_at = time.monotonic()
    async with aclosing(ticking(run.backend)) as states:
        async for cluster in states:
            own = [each for each in cluster.records if each.run == run.life.run]
            if not (lost := _list_lost(cluster, own)):
                found_at = time.monotonic()
            try:
                if time.monotonic() - found_at > _PROBED_WITHIN_S:
                    await _undate(run, lost)
                elif _is_due(cluster, own, run.backend.read_clock(), run.backend.read_lead_s()):
                    await run.during_copy(lambda _: (), Stage.GUARDING)  # Each write renews.
            except VmferryError as error:
                logging.warning(
                    "cannot change the end date of operation %s: %s", run.life.run, error
                )
                await asyncio.sleep(_AGAIN_AFTER_S)


async def keep_holds(run: Run) -> None:
    """Remove the end date from the holds that an operation leaves because their end would endanger
    a guest. Those for a blocked VM keep it, since the block ends with them, unless the VM could
    then restart on stale data."""
    cluster = run.cluster
    guarded = {vm.id for vm in cluster.vms if vm.maintenance}
    # A colleague who rescues the same VM may have set some of its holds.
    own = guarded & {r.resource for r in run.records if r.maintenance and r.cause == r.resource}
    shared = (r for r in cluster.records if r.cause in own and r not in run.records)
    left = [*filter(_has_dated_hold, (*run.records, *shared))]
    blocked = {r.cause for r in left if needs_block(cluster, r.cause)} - guarded
    ending = {vm for vm in sorted(blocked) if await _may_restart(run.backend, vm)}
    if kept := [each for each in left if each.cause not in ending]:
        await run.until(lambda now: not has_fragile_copy(now))
        await _undate(run, kept)

    # A block has a date of its own if the VM's dependents are down, or had to leave their nodes.
    lone = find_block_ends(run.records).keys() - blocked - guarded
    for vm in sorted(lone):
        if needs_block(cluster, vm) and not await _may_restart(run.backend, vm):
            await run.after_copy(resource_commands.hold(vm, vm, expires=False), Stage.GUARDING)


async def _may_restart(backend: Backend, name: str) -> bool:
    """Return whether a blocked VM would find its data on the target of its failed migration."""
    failed = failed_migration(require_vm(backend.cluster, name))
    target = backend.cluster.node(failed.target or "") if failed else None
    if target is None or not target.can_host:
        return True  # Pacemaker will not start it there.
    vms = {name: target.name}
    try:
        await require_live(backend, vms, lambda _vm, _doubt: None, confirmed=vms, restarted=vms)
    except Refused:
        return False
    return True


async def _undate(run: Run, records: Sequence[Record]) -> None:
    """Let these holds last until somebody ends them, unless they have ended meanwhile."""
    keys = {each.key for each in records}
    await run.during_copy(
        lambda cluster: [
            resource_commands.hold(each.resource, each.cause, " without an end date", expires=False)
            for each in cluster.records
            if each.key in keys and _has_dated_hold(each)
        ],
        Stage.GUARDING,
    )


def _has_dated_hold(record: Record) -> bool:
    return record.maintenance is not None and record.maintenance.until is not None


def _list_lost(cluster: Cluster, records: Sequence[Record]) -> list[Record]:
    """Return the dated holds of VMs that Pacemaker finds nowhere, or on a node that has left. While
    a node is unclean, it would fence that before it starts anything."""
    lost = []
    for record in filter(_has_dated_hold, records):
        vm = cluster.vm(record.resource)
        if vm is None or vm.is_disabled or is_active(cluster, vm.id):
            continue
        if vm.nodes or not is_busy(cluster):  # Otherwise its probes may be waiting.
            lost.append(record)
    return [] if lost and any(node.unclean for node in cluster.nodes) else lost


def _is_due(cluster: Cluster, records: Sequence[Record], now: float, lead_s: float) -> bool:
    """Return whether the end date has to be moved on now. A block follows the holds of its VM's
    dependents, if there are any."""
    followed = {r.cause for r in cluster.records if r.maintenance and r.cause != r.resource}
    dated = (
        each
        for record in records
        for each in record.settings
        if each.name != ON_FAIL or record.resource not in followed
    )
    ends = (*(each.until for each in dated), *(record.bans_until for record in records))
    end = min((each for each in ends if each and each > format_date(now)), default=None)
    if end is None or cluster.stale_pacemaker() is not None:
        return False
    within_s = _URGENT_WITHIN_S if has_fragile_copy(cluster) else RENEWED_WITHIN_S
    return end < format_date(now + lead_s + within_s)
