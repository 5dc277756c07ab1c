"""Somebody else starts a migration while vmferry prepares: it sends nothing until that has
ended."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Any

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.commands import constraint_commands, resource_commands
from backends.model.plan import Command
from backends.operations.progress import Progress
from backends.operations.workflows.evacuation.plan import EvacuationWay
from support.operations.acts import evacuate, move
from support.operations.scene import HookedWriter, boots, place, rebooted, running_on
from support.waiting import until
from support.workflow_helpers import Workflow, carry_out


@pytest.fixture
async def backend() -> AsyncIterator[SimulatedBackend]:
    """Slow enough to see somebody else's migration."""
    async with SimulatedBackend(3, 16, 1, speed=20, scenario="calm") as backend:
        yield backend


async def everywhere(backend: SimulatedBackend, journal: Journal, vm: str) -> str:
    """Been on all nodes, and home again: Pacemaker remembers. Where it was first."""
    home = place(backend, vm) or ""
    away = [node.name for node in backend.cluster.nodes if node.name != home]
    for node in (*away, home):
        await carry_out(move, backend, vm, node, journal)
    return away[0]


async def stopped(backend: SimulatedBackend, vm: str) -> None:
    argv = resource_commands.set_meta(vm, "target-role", "Stopped").argv
    assert backend.world.execute(argv).exit_status == 0
    await until(lambda: place(backend, vm) is None, f"{vm} stopped")


async def disturbed(backend: SimulatedBackend, workflow: Workflow, *args: Any) -> None:
    """Carried out while a colleague moves db-primary just before an earlier stay is forgotten.

    What is told after that is told when nothing is in flight.
    """
    where = place(backend, "db-primary")
    others = [node.name for node in backend.cluster.nodes if node.name != where]
    target = next(node for node in others if node != place(backend, "web1"))

    async def colleague_moves(command: Command) -> None:
        if "--refresh" in command.argv and place(backend, "db-primary") == where:
            argv = constraint_commands.move("db-primary", target).argv
            assert backend.world.execute(argv).exit_status == 0
            await backend.refresh()
            await until(lambda: backend.cluster.migration("db-primary"), "the colleague's")

    def check(progress: Progress) -> None:
        if progress.is_command:
            assert backend.cluster.migrations == ()

    backend.writer = HookedWriter(backend.writer, colleague_moves)
    await workflow(backend, *args, report=check)
    assert place(backend, "db-primary") == target, "nothing was forgotten"


async def test_standby_waits_for_a_running_migration(
    backend: SimulatedBackend, journal: Journal
) -> None:
    await everywhere(backend, journal, "web1")
    node = place(backend, "web1") or ""
    for name in running_on(backend, node) - {"web1"}:
        await stopped(backend, name)
    before = boots(backend)
    await disturbed(backend, evacuate, node, EvacuationWay.STANDBY, journal)
    assert place(backend, "web1") not in (None, node)
    assert rebooted(backend, before) == set()
