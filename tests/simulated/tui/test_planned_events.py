"""Hooks and notices are for what nobody has asked for."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from backends.aio.race import cancel
from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.commands import constraint_commands, node_commands, power_commands
from backends.operations.workflows.fence_test import plan_fence_test
from support.operations.acts import move, prove_fencing
from support.operations.scene import calm, running_on
from support.waiting import until
from support.workflow_helpers import carry_out
from tui.session.events import SessionEvents


@asynccontextmanager
async def notified(backend: Backend, journal: Journal) -> AsyncIterator[list]:
    """The events that hooks get. At the end, an alarm or its planned twin was seen."""
    events, told = SessionEvents(journal, lambda: backend.cluster.taken_at), []
    events.on_incidents = told.extend
    events.take(backend.cluster)

    async def follow() -> None:
        async for cluster in backend.states():
            events.take(cluster)

    following = asyncio.create_task(follow())
    try:
        yield told
        await until(
            lambda: events.unread or any("as planned" in e.text for e in events.log.events),
            "a bad event",
            within_s=3600,
        )
    finally:
        await cancel(following)


async def empty(backend: Backend, node: str) -> None:
    backend.world.execute(node_commands.standby(node, on=True).argv)
    await until(
        lambda: not running_on(backend, node) and not backend.world.state.busy,
        "it is empty",
        within_s=3600,
    )
    await backend.refresh()


@pytest.mark.parametrize("planned", [True, False])
async def test_the_reboot_of_a_guest(journal: Journal, planned: bool) -> None:
    async with calm() as backend, notified(backend, journal) as told:
        if planned:
            await carry_out(move, backend, "legacy-erp", "alpha", journal)
        else:
            backend.world.execute(constraint_commands.move("legacy-erp", "alpha").argv)
    assert len(told) == (not planned)


@pytest.mark.parametrize("planned", [True, False])
async def test_the_reboot_of_a_node(journal: Journal, planned: bool) -> None:
    async with calm() as backend:
        await empty(backend, "charlie")
        if planned:
            await backend.writer.send(node_commands.mark_for_reboot("charlie", "somebody"))
        async with notified(backend, journal) as told:
            await backend.writer.send(power_commands.reboot("charlie", ["reboot"]))
    assert len(told) == (not planned)


@pytest.mark.parametrize("planned", [True, False])
async def test_a_fencing(journal: Journal, planned: bool) -> None:
    async with calm() as backend:
        await empty(backend, "charlie")
        async with notified(backend, journal) as told:
            if planned:
                await carry_out(prove_fencing, backend, "charlie", journal)
            else:
                await backend.writer.send((await plan_fence_test(backend, "charlie")).fence)
    assert len(told) == (not planned)
