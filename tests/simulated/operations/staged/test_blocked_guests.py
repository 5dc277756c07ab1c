"""The recovery of a blocked VM waits for the other migrations, but only while its guest runs."""

import asyncio

import pytest

from backends.clusters.simulated import operations
from backends.operations.workflows.evacuation.plan import EvacuationWay
from support.operations.acts import evacuate
from support.operations.scene import boots, calm_guests, living, rebooted
from support.operations.staged import StagedCluster
from support.waiting import until
from support.workflow_helpers import carry_out, failure_of


@pytest.mark.parametrize("dies", [False, True])
async def test_only_a_dead_guest_is_recovered_during_another_migration(journal, dies):
    async with living(StagedCluster(6)) as backend:
        world, before = backend.world, boots(backend)
        blocked, slow = world.guest("web1"), world.guest("db-replica")
        slow.migration_speed_bytes_per_s, slow.migrate_to_timeout_s = 2 << 20, 600.0
        calm_guests(backend)
        blocked.migration_speed_bytes_per_s = 16 << 20
        world.fail_next_migration(blocked.id)
        evacuation = carry_out(evacuate, backend, "alpha", EvacuationWay.STANDBY, journal)
        failure = asyncio.create_task(failure_of(evacuation))
        await until(lambda: blocked.blocked, "the failure", within_s=600)
        if dies:
            operations.end_domain(world.state, blocked, "alpha")
        await until(lambda: blocked.maintenance, "the recovery", within_s=600)
        assert (slow.host == "alpha") is dies
        await failure
        assert blocked.runs_on and not blocked.blocked
        assert rebooted(backend, before) == ({blocked.id} if dies else set())
