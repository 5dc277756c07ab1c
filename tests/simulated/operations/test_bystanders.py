"""What must run with a VM is in maintenance while that has no history, and not afterwards."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.change import ChangeKind
from backends.model.commands import constraint_commands
from backends.operations.planning.proposal import Context
from backends.operations.progress import Stage
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.proposal import propose_change
from support.operations.acts import confirm, next_start, rescue
from support.operations.scene import boots, calm, left_behind, rebooted, typed
from support.waiting import until
from support.workflow_helpers import at, cut_short, found, written_as_planned


@pytest.fixture
async def backend() -> AsyncIterator[SimulatedBackend]:
    async with calm() as cluster:
        cluster.world.guest("cache").colocated_with = "web1"
        cluster.world.state.configured()
        await cluster.advance(300)
        before = boots(cluster)
        yield cluster
        assert (rebooted(cluster, before), left_behind(cluster)) == (set(), [])


async def test_refresh_holds_the_bystander_as_planned(
    backend: SimulatedBackend, journal: Journal
) -> None:
    change = plan_change(backend.cluster, ChangeKind.REFRESH, "web1")
    proposal = await propose_change(Context(backend, journal), change)
    held = []
    await confirm(proposal, lambda _: held.append(found(backend, "cache").maintenance))
    assert written_as_planned(backend) == [*map(str, proposal.work.commands)]
    assert any(held)


async def test_refresh_holds_all_bystanders_in_one_write_with_an_end_date(
    backend: SimulatedBackend, journal: Journal
) -> None:
    backend.world.guest("web2").after = ("web1",)
    backend.world.state.configured()
    change = plan_change(backend.cluster, ChangeKind.REFRESH, "web1")
    proposal = await propose_change(Context(backend, journal), change)
    seen = set()

    def note_dated_holds(_) -> None:
        holds = (each for each in backend.cluster.records if each.maintenance)
        seen.add(frozenset(each.resource for each in holds if each.maintenance.until) - {"web1"})

    await confirm(proposal, note_dated_holds)
    assert written_as_planned(backend) == [*map(str, proposal.work.commands)]
    assert seen == {frozenset(), frozenset({"cache", "web2"})}


async def test_refresh_holds_a_dependent_that_is_newer_than_its_plan(
    backend: SimulatedBackend, journal: Journal
) -> None:
    backend.world.guest("cache").colocated_with = None
    change = plan_change(backend.cluster, ChangeKind.REFRESH, "web1")
    proposal = await propose_change(Context(backend, journal), change)
    assert "cache" not in str(proposal.work.commands)
    backend.world.guest("cache").after = ("web1",)
    backend.world.state.configured()
    held = []
    await confirm(proposal, lambda _: held.append(found(backend, "cache").maintenance))
    assert any(held)


async def test_the_next_run_ends_the_holds_of_an_interrupted_abort(
    backend: SimulatedBackend, journal: Journal
) -> None:
    backend.world.guest("web1").dirty_rate_bytes_per_s = 1e12
    typed(backend, *constraint_commands.move("web1", "charlie").argv)
    await until(lambda: any(each.percent for each in backend.cluster.migrations), "the copy")
    await cut_short(at(Stage.PROBING), rescue, backend, "web1", RescueMode.ABORT, journal)
    assert found(backend, "cache").maintenance
    await next_start(backend, journal)
    assert not found(backend, "cache").maintenance
    assert found(backend, "cache").node == found(backend, "web1").node == "alpha"
