"""An end date never passes under a running operation, and is removed where it could harm."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager

import pytest

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs
from backends.journal.store import Journal
from backends.model.change import ChangeKind
from backends.model.commands import constraint_commands, op_commands, resource_commands
from backends.model.record import format_date
from backends.operations.progress import Stage
from backends.operations.sending.renewal import keep_holds
from backends.operations.supervising.supervisor import start_operation
from backends.operations.workflows.change.commands import plan_change
from support.operations.acts import make_change
from support.operations.scene import calm, typed
from support.operations.states import STOPPED, with_vm
from support.storage.replicas import connected, on_drbd, split
from support.virtual_clock import virtually
from support.waiting import until
from support.workflow_helpers import carry_out, failure_of, found

HOUR_S = 3600


@asynccontextmanager
async def holding(backend, tmp_path, *edits):
    """An operation that holds web2 for the sake of web1, and reverts nothing."""
    async with start_operation(backend, Journal(tmp_path), lambda _: None) as run:
        await run.during_copy(
            lambda _: [*edits, resource_commands.hold("web2", "web1")], Stage.GUARDING
        )
        yield run


def is_held(backend):
    return backend.world.guest("web2").maintenance


async def pass_an_hour(backend):
    backend.world.state.now += HOUR_S
    await backend.advance(60)


@virtually
async def test_a_hold_lasts_as_long_as_its_operation_and_then_ends(tmp_path):
    async with calm() as backend:
        async with holding(backend, tmp_path):
            for _ in range(800):
                await asyncio.sleep(1)
                assert is_held(backend)
        await pass_an_hour(backend)
        assert not is_held(backend)


@virtually
async def test_a_date_is_renewed_when_a_member_with_a_fast_clock_joins(tmp_path, monkeypatch):
    async with calm() as backend, holding(backend, tmp_path):
        monkeypatch.setattr(backend, "read_lead_s", lambda: HOUR_S)
        ahead = format_date(backend.read_clock() + HOUR_S)
        await until(lambda: backend.cluster.records[0].until > ahead, "a later date", within_s=30)


@pytest.mark.parametrize("has_expired", [False, True])
@virtually
async def test_a_colleagues_maintenance_mode_outlasts_the_date(tmp_path, has_expired):
    async with calm() as backend:
        async with holding(backend, tmp_path):
            typed(backend, *resource_commands.delete_meta("web2", "maintenance").argv)
            assert is_held(backend)  # No tool finds a dated value.
        if has_expired:
            await pass_an_hour(backend)
        typed(backend, *resource_commands.set_maintenance("web2").argv)
        await pass_an_hour(backend)
        assert is_held(backend)


@virtually
async def test_the_hold_of_a_guest_that_is_found_nowhere_gets_no_date(tmp_path):
    async with calm() as backend:
        async with holding(backend, tmp_path) as run:
            await run.during_copy(resource_commands.hold("web2", "web2"), Stage.GUARDING)
            backend.world.stop_pacemaker(found(backend, "web2").node)
            await until(lambda: not backend.cluster.records[0].until, "no date", within_s=600)
        await pass_an_hour(backend)
        assert is_held(backend)


@virtually
async def test_a_hold_that_an_operation_has_to_leave_gets_no_date(tmp_path):
    async with calm() as backend:
        async with holding(backend, tmp_path) as run:
            await keep_holds(run)
        await pass_an_hour(backend)
        assert is_held(backend)


@virtually
async def test_a_blocked_vm_is_shown_with_the_time_of_its_restart_and_the_way_out(tmp_path):
    async with calm() as backend:
        own = found(backend, "web1").settings
        block = op_commands.override_migration(
            "web1", own.migrate_to, own.migrate_from, block=True, timeout_s=None, parameters={}
        )
        backend.world.fail_next_migration("web1")
        async with holding(backend, tmp_path, block) as run:
            typed(backend, *constraint_commands.move("web1", "bravo").argv)
            await until(lambda: backend.world.guest("web1").blocked, "the failure", within_s=600)
            await backend.refresh()
            await keep_holds(run)
        [end] = {each.until for each in backend.cluster.records}
        problem = judge_health(backend.cluster, HealthInputs()).urgent[0]
        assert problem.text.endswith(f"Pacemaker will restart it at {end}")
        assert problem.steps[0].command == "vmferry abort web1"

        boots = backend.world.guest("web1").boots
        await pass_an_hour(backend)
        assert (backend.world.guest("web1").boots, is_held(backend)) == (boots + 1, False)


@pytest.mark.parametrize("is_stale", [False, True])
async def test_a_block_keeps_its_date_unless_the_target_has_stale_data(backend, journal, is_stale):
    """A colleague's ban keeps vmferry from recovering the VM."""
    guest = backend.world.guest("web1")
    guest.migration_speed_bytes_per_s, boots = 4 << 20, guest.boots
    backend.world.guest("web2").after = ("web1",)
    on_drbd(backend, "web1", connected())
    typed(backend, *resource_commands.set_meta("web1", "is-managed", "false").argv)
    typed(backend, *constraint_commands.ban("web1", "alpha").argv)
    await backend.refresh()
    manage = plan_change(backend.cluster, ChangeKind.MANAGE, "web1")
    failure = asyncio.create_task(failure_of(carry_out(make_change, backend, manage, journal)))
    await until(lambda: getattr(backend.cluster.migration("web1"), "percent", 0), "the copy")
    if is_stale:
        on_drbd(backend, "web1", split("alpha"))
    else:
        backend.world.fail_next_migration("web1")
    error = str(await failure)
    assert "web1 stays blocked" in error
    assert ("Pacemaker will then restart web1" in error) is not is_stale
    await pass_an_hour(backend)
    assert (guest.boots == boots, is_held(backend)) == (is_stale, is_stale)


async def test_a_block_whose_dependent_had_to_leave_does_not_end_on_stale_data(backend, journal):
    guest = backend.world.guest("web1")
    guest.migration_speed_bytes_per_s, boots = 4 << 20, guest.boots
    backend.world.guest("web2").after = ("web1",)
    on_drbd(backend, "web1", connected())
    typed(backend, *resource_commands.set_meta("web1", "is-managed", "false").argv)
    typed(backend, *constraint_commands.ban("web1", "alpha").argv)
    await backend.refresh()
    manage = plan_change(backend.cluster, ChangeKind.MANAGE, "web1")
    failure = asyncio.create_task(failure_of(carry_out(make_change, backend, manage, journal)))
    await until(lambda: getattr(backend.cluster.migration("web1"), "percent", 0), "the copy")
    typed(backend, *constraint_commands.ban("web2", "bravo").argv)
    await until(lambda: not is_held(backend), "the end of the hold")
    backend.world.fail_next_migration("web1")
    await until(lambda: guest.blocked, "the failure")
    on_drbd(backend, "web1", split("alpha"))
    await failure
    await pass_an_hour(backend)
    assert (guest.boots, guest.maintenance) == (boots, True)


async def test_the_hold_of_a_guest_whose_probes_have_found_nothing_gets_no_date(backend, tmp_path):
    async with holding(backend, tmp_path, resource_commands.hold("web1", "web1")):
        backend.show(lambda now: with_vm(now, "web2", **STOPPED))
        await until(lambda: not all(each.until for each in backend.cluster.records), "no date")
