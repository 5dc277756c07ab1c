"""What is wrong with a cluster now, as `status`, `check`, `why` and `report` lead with it."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from contextlib import suppress

from backends.aio.race import cancel
from backends.analysis.health.causes import Errors
from backends.analysis.health.migrations import needs_watching
from backends.analysis.health.problems import Grade, Health, HealthInputs, Problem
from backends.analysis.health.text import details, headline, step_text
from backends.analysis.power.state import is_pacemaker_silent
from backends.analysis.states import SILENT, presence
from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.errors import ClusterStopped, VmferryError
from backends.model.replace import replace
from backends.model.shutdown import START_CLUSTER
from tui.cli.output import Tone, say
from tui.session.delays import explain_delays

LOOKS_BACK_S = 12 * 3600.0
WITHIN_S = 5.0
"""How long logs and records may delay the news of an outage."""
_MOST_FILES = 200
_WATCH_S = 2.0


async def watch_migrations(backend: Backend, cluster: Cluster) -> Cluster:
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


async def look_up(backend: Backend, cluster: Cluster, within_s: float = WITHIN_S) -> HealthInputs:
    """The real errors of its failures, and since when guests are down, as far as the nodes tell in
    time. A cluster that is well is not asked. Raises nothing."""
    errors, since, delays = await asyncio.gather(
        _errors(backend, cluster, within_s),
        _down_since(backend, cluster, within_s),
        explain_delays(backend, cluster, within_s),
    )
    return HealthInputs(
        errors=errors,
        down_since=since,
        lease_waits=delays.lease_waits,
        fencing_errors=delays.fencing_errors,
        left_off=_find_left_off(cluster),
    )


def _find_left_off(cluster: Cluster) -> tuple[str, ...]:
    if not any(node.rolling_reboot for node in cluster.nodes):
        return ()
    from backends.journal.store import Journal
    from backends.operations.reboot.progress import find_left_off

    return find_left_off(Journal.default(), cluster)


async def _errors(backend: Backend, cluster: Cluster, within_s: float) -> Errors:
    if cluster.failures:
        from backends.logs.failures import explain_failures

        with suppress(TimeoutError, VmferryError):
            async with asyncio.timeout(within_s):
                errors = await explain_failures(backend, cluster.failures, cluster)
                return dict(zip(cluster.failures, errors, strict=True))
    return {}


async def _down_since(backend: Backend, cluster: Cluster, within_s: float) -> Mapping[str, float]:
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
                oldest = [file.at for file in record.files[-_MOST_FILES : 1 - _MOST_FILES]]
                began = max([cluster.taken_at - LOOKS_BACK_S, *oldest])
                entries = ungrouped_timeline(await record.span(began)).entries
                down = down_at(entries, cluster.taken_at)
                return {vm: since for vm, since in down.items() if since > began}
    return {}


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


def require_pacemaker(cluster: Cluster) -> None:
    """Raise `ClusterStopped` after an answer without Pacemaker. Scripts wait for a cluster by the
    exit code of a query."""
    if cluster.shutdown and is_pacemaker_silent(cluster):
        raise ClusterStopped(
            "Pacemaker does not answer on any node", fix=f"`{START_CLUSTER}` starts it again"
        )


def tell(health: Health, causes: Iterable[Problem], now: float) -> None:
    for cause in causes:
        tone = Tone.BAD if cause.grade is Grade.ERROR else Tone.WARNING
        say(headline(health, cause, now), Tone.STRONG if health.is_planned(cause) else tone)
        for line in details(health, cause, now):
            say(f"  {line}")
        for step in cause.steps:
            say(f"  → {step_text(step)}")
