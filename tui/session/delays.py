"""Asks the nodes why a start or a fencing does not end, for the board and the command line."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress

from msgspec import Struct, field

from backends.analysis.health.causes import failed_fencings
from backends.analysis.states import is_slow_start
from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.errors import VmferryError
from backends.model.findings import NO_ANSWER


class Delays(Struct, frozen=True):
    """The fields of `HealthInputs` with the same names."""

    lease_waits: frozenset[str] = frozenset()
    fencing_errors: Mapping[str, str] = field(default_factory=dict)


def has_delays(cluster: Cluster) -> bool:
    """Return whether `explain_delays` has anything to ask."""
    return bool(_list_unfenced(cluster)) or any(is_slow_start(cluster, vm) for vm in cluster.vms)


async def explain_delays(backend: Backend, cluster: Cluster, within_s: float) -> Delays:
    """Return the causes that the nodes name in time. Raises nothing."""
    waits, errors = await asyncio.gather(
        _find_lease_waits(backend, cluster, within_s),
        _find_fencing_errors(backend, cluster, within_s),
    )
    return Delays(waits, errors)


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
