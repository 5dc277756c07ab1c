"""The cluster changes during a copy in a way that would restart the guest."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.change import ChangeKind
from backends.model.commands import constraint_commands, node_commands, resource_commands
from backends.model.errors import TimedOut
from backends.operations.planning.proposal import Context
from backends.operations.progress import Progress
from backends.operations.supervising.hazards import EndangeredCopies
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.proposal import propose_change
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.move.proposal import propose_move
from support.operations.acts import evacuate
from support.waiting import until
from support.workflow_helpers import confirm_and_run, cut_short, found, unfinished

VM = "web1"


@pytest.fixture
async def backend() -> AsyncIterator[SimulatedBackend]:
    """Slow enough to see a migration from its beginning to its end."""
    async with SimulatedBackend(5, 16, 1, speed=6, scenario="calm") as backend:
        yield backend


async def test_a_standby_of_the_target_during_a_standby_is_guarded(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """Two colleagues empty two nodes at once."""
    vm, target = "", ""

    def is_guarded(progress: Progress) -> bool:
        nonlocal vm, target
        migration = progress.migration
        if not target and migration is not None and (migration.percent or 0) > 10:
            vm, target = migration.vm, migration.target or ""
            backend.world.execute(node_commands.standby(target, on=True).argv)
        return found(backend, vm or VM).maintenance

    way = EvacuationWay.STANDBY
    await cut_short(is_guarded, evacuate, backend, "bravo", way, journal, allow_reboot=True)
    assert found(backend, vm).maintenance
    assert "guard" in unfinished(journal)


async def test_scheduler_is_asked_about_changes_outside_the_configuration(
    backend: SimulatedBackend,
) -> None:
    """An attribute of the target's health, or of its shutdown, is part of the status alone."""
    home = found(backend, VM).node
    target = next(node.name for node in backend.cluster.nodes if node.name != home)
    backend.world.execute(constraint_commands.move(VM, target).argv)
    await until(lambda: (m := backend.cluster.migration(VM)) and m.percent, "being copied")
    arrivals = EndangeredCopies(backend)
    assert await arrivals.find([VM]) == frozenset()
    backend.world.state.hosts[target].standby = True
    backend.world.state.happened()
    await backend.refresh()
    assert await arrivals.find([VM]) == {VM}
    backend.world.execute(resource_commands.set_maintenance(VM).argv)
    await backend.refresh()
    assert await arrivals.find([VM]) == frozenset()


async def test_without_the_scheduler_a_failure_beside_the_copy_counts_as_a_danger(
    backend: SimulatedBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def time_out(_: object) -> None:
        raise TimedOut("the scheduler did not respond")

    other = "web2"
    backend.world.guest(other).on_fail = "block"
    homes = {found(backend, vm).node for vm in (VM, other)}
    target = next(node.name for node in backend.cluster.nodes if node.name not in homes)
    for vm in (VM, other):
        backend.world.execute(constraint_commands.move(vm, target).argv)
    await until(lambda: sum(bool(m.percent) for m in backend.cluster.migrations) == 2, "copies")
    monkeypatch.setattr(backend, "simulate", time_out)
    arrivals = EndangeredCopies(backend)
    assert await arrivals.find([VM]) == frozenset()
    backend.world.execute(("virsh", "domjobabort", found(backend, other).domain))
    await backend.refresh()
    assert await arrivals.find([VM]) == {VM}


@pytest.mark.parametrize("operation", ["move", "ban"])
async def test_a_copy_is_guarded_if_the_scheduler_stays_silent(
    backend: SimulatedBackend, journal: Journal, monkeypatch: pytest.MonkeyPatch, operation: str
) -> None:
    """Nothing else shows that a node attribute has closed the target."""

    def silence(name: str) -> None:
        ask = getattr(backend, name)

        async def ask_unless_silent(*question: object) -> object:
            if backend.cluster.migration(VM) and not found(backend, VM).maintenance:
                await asyncio.sleep(1)
                raise TimedOut("crm_simulate gave no answer")
            return await ask(*question)

        monkeypatch.setattr(backend, name, ask_unless_silent)

    guest, context = backend.world.guest(VM), Context(backend, journal)
    guest.memory_bytes, guest.migrate_to_timeout_s, boots = 64 << 30, 3600.0, guest.boots
    home = guest.host
    target = next(node.name for node in backend.cluster.nodes if node.name != home)
    ban = plan_change(backend.cluster, ChangeKind.BAN, VM, home)
    proposal = await (
        propose_move(context, [VM], target) if operation == "move" else propose_change(context, ban)
    )
    silence("simulate")
    silence("simulate_states")
    running = asyncio.create_task(confirm_and_run(proposal))
    await until(lambda: found(backend, VM).maintenance and backend.cluster.migration(VM), "a guard")
    await running
    assert guest.host != home and guest.boots == boots and not guest.maintenance
