"""Queries of the simulated cluster and of a journal for the tests of workflows."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager

from lxml import etree

from backends.aio.race import cancel
from backends.backend import CommandResult, Writer
from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.world import TICK_S
from backends.model.cluster import VMState
from backends.model.plan import Command
from support.workflow_helpers import found


@asynccontextmanager
async def living(cluster: SimulatedBackend) -> AsyncIterator[SimulatedBackend]:
    """Connected to a cluster whose time is that of the virtual clock, step by step."""

    async def let_time_pass() -> None:
        while True:
            await cluster.advance(TICK_S)
            await asyncio.sleep(TICK_S)

    async with cluster:
        time = asyncio.create_task(let_time_pass())
        try:
            yield cluster
        finally:
            await cancel(time)


@asynccontextmanager
async def calm(*, read_only: bool = False) -> AsyncIterator[SimulatedBackend]:
    """A cluster in which nobody else is at work."""
    async with living(SimulatedBackend(speed=0, scenario="calm", read_only=read_only)) as cluster:
        yield cluster


class HookedWriter(Writer):
    """Lets something happen before each command is sent."""

    def __init__(self, writer: Writer | None, before: Callable[[Command], Awaitable[None]]) -> None:
        assert writer is not None
        self._writer = writer
        self._before = before

    async def send(self, command: Command) -> CommandResult:
        await self._before(command)
        return await self._writer.send(command)


def place(backend: SimulatedBackend, name: str) -> str | None:
    return found(backend, name).node


def running_on(backend: SimulatedBackend, node: str) -> set[str]:
    return {vm.id for vm in backend.cluster.vms if vm.node == node}


def calm_guests(backend: SimulatedBackend) -> None:
    """Let no guest write, so that all may share a link."""
    for guest in backend.world.state.guests.values():
        guest.dirty_rate_bytes_per_s = 0


def boots(backend: SimulatedBackend) -> Mapping[str, int]:
    return {guest.id: guest.boots for guest in backend.world.state.guests.values()}


def rebooted(backend: SimulatedBackend, before: Mapping[str, int]) -> set[str]:
    return {name for name, count in boots(backend).items() if count != before[name]}


def left_behind(backend: SimulatedBackend) -> list[str]:
    """Constraints, failures, VMs in maintenance or anywhere but at rest."""
    cluster = backend.world.cluster()
    return [
        *(c.id for vm in cluster.vms for c in vm.constraints),
        *(failure.resource for failure in cluster.failures),
        *(vm.id for vm in cluster.vms if vm.maintenance or vm.state is VMState.MIGRATING),
    ]


async def configured(backend: SimulatedBackend) -> str:
    """The configuration without its version numbers."""
    cib = etree.fromstring(await backend.configuration())
    return etree.tostring(cib.find("configuration"), pretty_print=True, encoding="unicode")


def typed(backend: SimulatedBackend, *words: str) -> None:
    """Run a command of somebody else."""
    assert backend.world.execute(words).exit_status == 0
