"""No VM is handed back while a migration job of libvirt outlasts migrate_to."""

import asyncio

import pytest

from backends.model.cluster import Phase
from backends.model.commands import resource_commands
from backends.operations.supervising.rescue.mode import RescueMode
from support.operations.acts import move, rescue
from support.operations.scene import calm, place, running_on, typed
from support.waiting import until
from support.workflow_helpers import carry_out, found

VM, SOURCE, TARGET = "web1", "alpha", "bravo"


@pytest.fixture
async def backend():
    """Yield a cluster in which a colleague's copy of a minute has just begun."""
    async with calm() as backend:
        for name in running_on(backend, TARGET):
            typed(backend, *resource_commands.set_meta(name, "target-role", "Stopped").argv)
        await backend.advance(60)
        guest = backend.world.guest(VM)
        guest.memory_bytes, guest.migration_speed_bytes_per_s = 600 << 20, 10 << 20
        guest.dirty_rate_bytes_per_s = 0.0
        guest.on_fail = guest.migrate_from_on_fail = "block"
        backend.world.state.touch(guest)
        typed(backend, "crm_resource", "--move", "--resource", VM, "--node", TARGET)
        await until(
            lambda: any(m.phase is Phase.COPYING for m in backend.cluster.migrations), "copy"
        )
        yield backend


async def time_out(backend):
    backend.world.time_out_migration(VM)
    await until(lambda: backend.world.guest(VM).orphaned_copy, "only the job is left")


async def test_recovery_ends_the_job_to_a_fenced_target(backend, journal):
    await time_out(backend)
    backend.world.kill(TARGET)
    await asyncio.sleep(30)
    await carry_out(rescue, backend, VM, RescueMode.RECOVER, journal)
    assert backend.world.guest(VM).orphaned_copy is None
    await carry_out(move, backend, VM, "charlie", journal)
    assert backend.world.guest(VM).boots == 1


@pytest.mark.parametrize(("is_target_lost", "node"), [(False, TARGET), (True, SOURCE)])
async def test_guard_awaits_the_job_while_its_target_lives(backend, journal, is_target_lost, node):
    guard = asyncio.create_task(carry_out(rescue, backend, VM, RescueMode.GUARD, journal))
    await until(lambda: found(backend, VM).maintenance, "the guard")
    await time_out(backend)
    if is_target_lost:
        backend.world.kill(TARGET)
    assert any("still has a migration job" in each.text for each in await guard)
    guest = backend.world.guest(VM)
    assert (guest.orphaned_copy, guest.boots, place(backend, VM)) == (None, 1, node)
