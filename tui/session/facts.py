"""Collects what the judgement of health needs besides the cluster state.

Board, `status`, `check`, `why` and `report` all ask here, so that they name the same causes. What
only a sick cluster needs is imported late.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Mapping
from contextlib import suppress

from backends.aio.race import cancel
from backends.analysis.health.causes import Errors, failed_fencings
from backends.analysis.health.migrations import needs_watching
from backends.analysis.health.problems import HealthInputs
from backends.analysis.power.state import is_pacemaker_silent
from backends.analysis.states import SILENT, is_slow_start, presence
from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.errors import VmferryError
from backends.model.findings import NO_ANSWER
from backends.model.replace import replace

LOOKS_BACK_S = 12 * 3600.0
MOST_FILES = 200
"""Older files are not read by themselves in a cluster that decides every second."""
_WITHIN_S = 5.0
"""How long logs and records of healthy nodes may delay the news of an outage."""
_WATCH_S = 2.0


async def collect_facts(
    backend: Backend, cluster: Cluster, at_most_s: float = math.inf
) -> tuple[Cluster, HealthInputs]:
    """Return a state that can be judged, and its facts. A cluster that is well is not asked.

    This is for a single look. The board has read history and journal already, and so needs only
    `find_causes`. `at_most_s`: the longest wait for the facts, however slow the nodes are.
    """
    within_s = min(backend.limit_s(_WITHIN_S), at_most_s)
    cluster = await _watch_migrations(backend, cluster)
    causes, since = await asyncio.gather(
        find_causes(backend, cluster, within_s, known_errors={}),
        _date_outages(backend, cluster, within_s),
    )
    return cluster, replace(causes, down_since=since, left_off=_find_left_off(cluster))


async def find_causes(
    backend: Backend, cluster: Cluster, within_s: float, *, known_errors: Errors
) -> HealthInputs:
    """Ask the nodes why operations have failed or do not end. Raises nothing."""
    finding_errors = _find_errors(backend, cluster, within_s, known_errors)
    if not has_delays(cluster):
        return HealthInputs(errors=await finding_errors)
    errors, lease_waits, fencing_errors = await asyncio.gather(
        finding_errors,
        _find_lease_waits(backend, cluster, within_s),
        _find_fencing_errors(backend, cluster, within_s),
    )
    return HealthInputs(errors=errors, lease_waits=lease_waits, fencing_errors=fencing_errors)


def has_delays(cluster: Cluster) -> bool:
    """Return whether a start or a fencing does not end. Its cause may change at any time."""
    if cluster.history_position is not None:
        return False  # The nodes can only tell about the present.
    return bool(_list_unfenced(cluster)) or any(is_slow_start(cluster, vm) for vm in cluster.vms)


async def with_moves(backend: Backend, known: HealthInputs) -> HealthInputs:
    """Add what the doctor finds, and how each VM could leave its node. Raises `VmferryError`."""
    from backends.doctor.examine import examine
    from backends.doctor.mobility import assess_mobility, predict_standbys

    if backend.cluster.shutdown and is_pacemaker_silent(backend.cluster):
        return known  # There is no scheduler to ask.
    predicting = asyncio.create_task(predict_standbys(backend))
    try:
        report = await examine(backend)
        if backend.cluster.migrations:  # the scheduler would leave everything where it is
            return replace(known, report=report)
        mobilities = await assess_mobility(backend, report, await predicting)
    finally:
        await cancel(predicting)
    return replace(known, report=report, mobilities=mobilities)


async def _watch_migrations(backend: Backend, cluster: Cluster) -> Cluster:
    """Return a state in which running migrations can be judged, or the newest after a short wait.

    The first state of a connection may not have the figures of libvirt's jobs yet.
    """
    if not any(map(needs_watching, cluster.migrations)):
        return cluster
    with suppress(TimeoutError):
        async with asyncio.timeout(backend.limit_s(_WATCH_S)):
            async for newer in backend.states():
                if not any(map(needs_watching, newer.migrations)):
                    break
    return await backend.settled()


def _find_left_off(cluster: Cluster) -> tuple[str, ...]:
    if not any(node.rolling_reboot for node in cluster.nodes):
        return ()
    from backends.journal.store import Journal
    from backends.operations.workflows.reboot.journal import find_left_off

    return find_left_off(Journal.default(), cluster)


async def _date_outages(backend: Backend, cluster: Cluster, within_s: float) -> Mapping[str, float]:
    if not any(presence(cluster, vm).is_outage for vm in cluster.vms):
        return {}
    from backends.history.protocol import HasHistory
    from backends.history.timeline.builder import ungrouped_timeline
    from backends.model.timeline import down_at

    if isinstance(backend, HasHistory):
        with suppress(TimeoutError, VmferryError):
            async with asyncio.timeout(within_s):
                record = backend.record
                if not record.nodes:
                    await record.open()
                await record.index({node.name for node in cluster.nodes if node.state in SILENT})
                oldest = [file.at for file in record.files[-MOST_FILES : 1 - MOST_FILES]]
                began = max([cluster.taken_at - LOOKS_BACK_S, *oldest])
                entries = ungrouped_timeline(await record.span(began)).entries
                down = down_at(entries, cluster.taken_at)
                return {vm: since for vm, since in down.items() if since > began}
    return {}


async def _find_errors(
    backend: Backend, cluster: Cluster, within_s: float, known: Errors
) -> Errors:
    """Return the real error of each failure, or `None` where the logs were not read in time."""
    errors = {failure: known.get(failure) for failure in cluster.failures}
    if new := [failure for failure in cluster.failures if failure not in known]:
        from backends.logs.failures import explain_failures

        with suppress(TimeoutError, VmferryError):
            async with asyncio.timeout(within_s):
                found = await explain_failures(backend, new, cluster)
                errors.update(zip(new, found, strict=True))
    return errors


def _list_unfenced(cluster: Cluster) -> list[str]:
    return [n.name for n in cluster.nodes if n.unclean and failed_fencings(cluster, n.name)]


async def _find_lease_waits(backend: Backend, cluster: Cluster, within_s: float) -> frozenset[str]:
    waiting: set[str] = set()
    if slow := [vm for vm in cluster.vms if is_slow_start(cluster, vm)]:
        from backends.doctor.checks.storage.sanlock import STATUS, waits_for_lease

        with suppress(TimeoutError, VmferryError):
            async with asyncio.timeout(within_s):
                for node in sorted({vm.node for vm in slow if vm.node}):
                    facts = await backend.collect(node, [STATUS])
                    status = facts.outputs.get(STATUS.name, NO_ANSWER)
                    waiting |= {vm.id for vm in slow if waits_for_lease(status, vm.domain or vm.id)}
    return frozenset(waiting)


async def _find_fencing_errors(
    backend: Backend, cluster: Cluster, within_s: float
) -> Mapping[str, str]:
    errors: dict[str, str] = {}
    if nodes := _list_unfenced(cluster):
        from backends.logs.failures import explain_fencing

        with suppress(TimeoutError, VmferryError):
            async with asyncio.timeout(within_s):
                for node in nodes:
                    ended = failed_fencings(cluster, node)[-1].at or cluster.taken_at
                    if error := await explain_fencing(backend, node, ended):
                        errors[node] = error
    return errors
