"""A node that stops answering is replaced within seconds, and new workflows wait for that."""

from __future__ import annotations

import asyncio

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.commands import constraint_commands, resource_commands
from backends.model.errors import Refused
from backends.model.plan import VerdictKind
from backends.operations.planning.proposal import Context
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from support.operations.acts import evacuate, planned_move
from support.operations.scene import calm, place
from support.workflow_helpers import carry_out, confirm_and_run, failure_of, written


def silence(backend: SimulatedBackend, for_s: float) -> None:
    backend.world.stop_pacemaker_answers("no route to host")
    asyncio.get_running_loop().call_later(for_s, backend.world.resume_pacemaker_answers)


async def test_evacuation_waits_while_the_queried_node_is_silent(journal: Journal) -> None:
    async with calm() as backend:
        proposal = await propose_evacuation(Context(backend, journal), "alpha")
        silence(backend, 0.5)
        await backend.refresh()
        assert backend.cluster.stale_pacemaker()
        await confirm_and_run(proposal)
        assert backend.world.state.hosts["alpha"].standby


async def test_operation_is_refused_if_no_node_answers_for_long(journal: Journal) -> None:
    async with calm() as backend:
        silence(backend, 120.0)
        await backend.refresh()
        run = carry_out(evacuate, backend, "alpha", EvacuationWay.VM_BY_VM, journal)
        error = await failure_of(run)
        assert isinstance(error, Refused) and "Pacemaker is not responding on any node" in str(
            error
        )
        assert written(backend) == []


async def test_move_is_simulated_on_the_next_node_that_answers() -> None:
    async with calm() as backend:
        silence(backend, 0.5)
        await backend.refresh()
        assert backend.cluster.stale_pacemaker()
        assert (await backend.plan(["gitlab"], "bravo")).verdict.kind is VerdictKind.LIVE


async def test_long_silent_node_is_not_waited_for_again() -> None:
    async with calm() as backend:
        silence(backend, 1.0)  # whoever waits would hear it again
        await backend.advance(60.0)
        assert (await backend.plan(["gitlab"], "bravo")).verdict.kind is VerdictKind.REFUSED


async def test_a_migration_that_began_while_a_move_was_judged_is_waited_for(
    journal: Journal,
) -> None:
    """No constraint is touched while anything is in flight, also by whoever takes over."""
    async with calm() as backend:
        plan = await planned_move(backend, "gitlab", "bravo", journal)
        for command in (
            resource_commands.set_maintenance("legacy-erp"),
            resource_commands.restore_maintenance("legacy-erp", None),
        ):
            assert backend.world.execute(command.argv).exit_status == 0
        await backend.refresh()
        assert plan.work.version != backend.cluster.version
        silence(backend, 0.5)
        await backend.refresh()

        def somebody_moves() -> None:
            assert (
                backend.world.execute(
                    constraint_commands.moves({"web1": "charlie"}).argv
                ).exit_status
                == 0
            )

        asyncio.get_running_loop().call_later(0.45, somebody_moves)
        first = asyncio.create_task(in_flight_at_the_first_write(backend))
        await confirm_and_run(plan)
        assert place(backend, "gitlab") == "bravo" and place(backend, "web1") == "charlie"
        assert "web1" not in await first


async def in_flight_at_the_first_write(backend: SimulatedBackend) -> list[str]:
    async for sent in backend.commands.changes():
        if any(each.writes for each in sent):
            break
    return [migration.vm for migration in backend.world.cluster().migrations]
