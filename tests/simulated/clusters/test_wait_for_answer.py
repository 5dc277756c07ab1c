"""How long a caller waits for an answer, and what it learns if there is none."""

from __future__ import annotations

import asyncio

import pytest

from backends.clusters.simulated.backend import SimulatedBackend
from backends.model.cluster import HypervisorState, LibvirtStatus, NodeState, StaleSource
from backends.model.record import Life, Record
from backends.model.replace import replace


async def test_a_libvirt_that_has_not_answered_yet_is_named_as_that() -> None:
    async with SimulatedBackend(speed=0) as backend:
        first, *others = backend.cluster.nodes
        silent = replace(first, hypervisor=LibvirtStatus())
        backend._states.publish(replace(backend.cluster, nodes=(silent, *others)))
        seen = (await backend.settled(within_s=0.05)).nodes
        assert seen[0].hypervisor.state is HypervisorState.UNKNOWN
        assert seen[0].hypervisor.reason == "it did not respond within 0.05 s"
        assert seen[1:] == tuple(others)


@pytest.mark.parametrize("late", [True, False])
async def test_only_a_late_answer_is_waited_for_beyond_the_limit(late: bool) -> None:
    async with SimulatedBackend(speed=0) as backend:
        fresh = backend.cluster
        silence = StaleSource("pacemaker", "alpha", fresh.taken_at - 20, "slow", late)
        backend._states.publish(replace(fresh, stale=(silence,)))
        asyncio.get_running_loop().call_later(0.2, backend._states.publish, fresh)
        assert (await backend.wait_for_answer()).stale == (() if late else (silence,))


async def test_cpu_load_of_offline_nodes_is_not_waited_for() -> None:
    async with SimulatedBackend(speed=0) as backend:
        nodes = backend.cluster.nodes
        offline = (replace(each, state=NodeState.OFFLINE, cpu_percent=None) for each in nodes)
        stopped = replace(backend.cluster, nodes=tuple(offline))
        backend._states.publish(stopped)
        assert await backend.settled() is stopped  # At its time limit, it returns a copy.


async def test_a_heartbeat_that_was_not_read_in_time_is_unknown() -> None:
    """Otherwise `check` would take an abandoned operation for a running one, and say OK."""
    async with SimulatedBackend(speed=0) as backend:
        record = Record("web", "3fa9c2d1", "ann@jump1", "2026-12-28T03:12:07Z")
        backend._states.publish(replace(backend.cluster, records=(record,)))
        assert (await backend.settled(within_s=0.05)).records[0].life is Life.UNKNOWN
