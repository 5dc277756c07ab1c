"""What must run with a VM is in maintenance while that has no history, and not afterwards."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model import commands
from backends.model.change import ChangeKind
from backends.operations.change.proposal import propose_change
from backends.operations.change.rules import plan_change
from backends.operations.core.proposal import Context
from backends.operations.core.steps import Stage
from backends.operations.rescue.run import rescue
from backends.operations.rescue.steps import RescueMode
from backends.operations.resume import resume
from support.operations.scene import boots, calm, left_behind, rebooted, typed
from support.waiting import until
from support.workflow_helpers import at, carry_out, confirm_and_run, cut_short, found, written

HOLD = str(commands.set_maintenance("cache"))
RELEASE = str(commands.restore_maintenance("cache", None))


@pytest.fixture
async def backend() -> AsyncIterator[SimulatedBackend]:
    async with calm() as cluster:
        cluster.world.guest("cache").colocated_with = "web1"
        before = boots(cluster)
        yield cluster
        assert (rebooted(cluster, before), left_behind(cluster)) == (set(), [])


async def test_a_refresh_sends_the_holds_of_its_plan(
    backend: SimulatedBackend, journal: Journal
) -> None:
    change = plan_change(backend.cluster, ChangeKind.REFRESH, "web1")
    proposal = await propose_change(Context(backend, journal), change)
    await confirm_and_run(proposal)
    assert written(backend) == [*map(str, proposal.commands)]
    assert written(backend) == [HOLD, *map(str, change.commands), RELEASE]


async def test_the_next_run_ends_the_holds_of_an_interrupted_abort(
    backend: SimulatedBackend, journal: Journal
) -> None:
    backend.world.guest("web1").dirty_rate_bytes_per_s = 1e12
    typed(backend, *commands.move("web1", "charlie").argv)
    await until(lambda: any(each.percent for each in backend.cluster.migrations), "the copy")
    await cut_short(at(Stage.PROBING), rescue, backend, "web1", RescueMode.ABORT, journal)
    assert found(backend, "cache").maintenance
    for entry in journal.interrupted():
        await carry_out(resume, backend, entry)
    assert (written(backend).count(HOLD), written(backend).count(RELEASE)) == (1, 1)
    assert found(backend, "cache").node == found(backend, "web1").node == "alpha"
