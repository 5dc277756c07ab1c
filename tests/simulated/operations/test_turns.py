"""VMs that migrate together take turns, so that the failure of one copy restarts no other guest."""

import asyncio

import pytest

from backends.journal.store import Journal
from backends.model.cluster import Phase
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.evacuation.plan import EvacuationWay
from support.operations.acts import clear, confirm, evacuate, move, planned_move, rescue
from support.operations.scene import boots, calm, configured, left_behind, rebooted
from support.plans import warned_of
from support.waiting import until
from support.workflow_helpers import carry_out, cut_short, failure_of, found, written_as_planned

PAIR = ("web1", "dns1")
"""Both run on alpha. The second must run with the first."""


@pytest.fixture
async def backend():
    async with calm() as cluster:
        cluster.world.guest("dns1").colocated_with = "web1"
        before = boots(cluster)
        yield cluster
        assert (rebooted(cluster, before), left_behind(cluster)) == (set(), [])


@pytest.mark.parametrize("moved", PAIR)
async def test_the_primary_is_copied_last_as_the_plan_says(backend, journal, moved):
    before, copies = await configured(backend), {}

    def look(_):
        copies[tuple(m.vm for m in backend.cluster.migrations if m.phase is Phase.COPYING)] = None

    proposal = await planned_move(backend, moved, "bravo", journal)
    await confirm(proposal, look)
    assert [*filter(None, copies)] == [("dns1",), ("web1",)]
    assert not any(warned_of({"warnings": proposal.briefing.warnings}, vm) for vm in PAIR)
    assert written_as_planned(backend) == [*map(str, proposal.work.commands)]
    assert await configured(backend) == before


@pytest.mark.parametrize("task", ["migrate_to", "migrate_from"])
@pytest.mark.parametrize("failing", PAIR)
@pytest.mark.parametrize("moved", PAIR)
async def test_both_companions_keep_running_together_after_a_failure(
    backend, journal, moved, failing, task
):
    backend.world.fail_next_migration(failing, task)
    error = await failure_of(carry_out(move, backend, moved, "bravo", journal))
    what = "to bravo" if task == "migrate_to" else "reached bravo, but its health check"
    assert f"{failing} {what} failed" in str(error)
    assert found(backend, "web1").nodes == found(backend, "dns1").nodes


async def test_colleague_reverts_an_abandoned_migration_order(backend, journal, tmp_path):
    before = await configured(backend)
    await cut_short(
        lambda said: "waiting for dns1" in said.text, move, backend, "web1", "bravo", journal
    )
    await backend.advance(300)
    assert b"vmferry-web1-turn" in await backend.configuration()
    await carry_out(clear, backend, "web1", Journal(tmp_path / "colleague"))
    assert await configured(backend) == before


async def test_an_evacuation_holds_a_vm_during_the_copy_that_it_is_ordered_after(backend, journal):
    for guest in backend.world.state.guests.values():
        if guest.host == "alpha" and guest.id != "web1":
            guest.colocated_with, guest.after = None, ("web1",)
    await backend.refresh()
    backend.world.fail_next_migration("web1")
    error = await failure_of(carry_out(evacuate, backend, "alpha", EvacuationWay.VM_BY_VM, journal))
    assert "the migration of web1" in str(error)


@pytest.mark.parametrize("moved", PAIR)
async def test_giving_up_a_copy_spares_the_vm_that_is_ordered_after_it(backend, journal, moved):
    backend.world.guest("dns1").after = ("web1",)
    proposal = await planned_move(backend, moved, "bravo", journal)
    assert warned_of({"warnings": proposal.briefing.warnings}, "web1") == {"dns1"}
    backend.world.state.hosts["alpha"].bandwidth_bytes_per_s = 1 << 17
    error = await failure_of(confirm(proposal, lambda _: None))
    assert "the migration of web1 was aborted" in str(error)


async def test_a_restart_that_the_plan_warned_of_is_reported_as_such(journal):
    async with calm() as backend:
        companion = backend.world.guest("dns1")
        companion.colocated_with, companion.after = "web1", ("web1",)
        backend.world.fail_next_migration("web1")
        evacuation = carry_out(evacuate, backend, "alpha", EvacuationWay.STANDBY, journal)
        error = await failure_of(evacuation)
        assert "after the failed migration of web1, as the plan had warned" in str(error)
        assert "without your confirmation" not in str(error)


async def test_giving_up_a_standby_migration_spares_the_dependent_vm(journal):
    async with calm() as backend:
        companion, before = backend.world.guest("dns1"), boots(backend)
        companion.colocated_with, companion.after = "web1", ("web1",)
        backend.world.guest("web1").dirty_rate_bytes_per_s = 1e12
        backend.world.guest("web1").migration_speed_bytes_per_s = 1 << 20
        evacuation = carry_out(evacuate, backend, "alpha", EvacuationWay.STANDBY, journal)
        assert "the migration of web1 was aborted" in str(await failure_of(evacuation))
        assert rebooted(backend, before).isdisjoint(PAIR)


@pytest.mark.parametrize("aborted", PAIR)
@pytest.mark.parametrize("moved", PAIR)
async def test_the_abort_of_either_copy_ends_the_move(backend, journal, tmp_path, moved, aborted):
    moving = asyncio.create_task(carry_out(move, backend, moved, "bravo", journal))
    await until(lambda: getattr(backend.cluster.migration(aborted), "percent", 0), "the copy")
    await carry_out(rescue, backend, aborted, RescueMode.ABORT, Journal(tmp_path / "colleague"))
    await failure_of(moving)
    assert not backend.cluster.records
    assert [found(backend, vm).nodes for vm in PAIR] == [("alpha",)] * 2


async def test_a_queue_stops_when_a_vm_fails_that_moves_along(backend, journal):
    other = found(backend, "web2")
    backend.world.fail_next_migration("web1")
    error = await failure_of(carry_out(move, backend, ["dns1", other.id], "delta", journal))
    assert "the migration of web1 to delta failed" in str(error)
    assert found(backend, other.id).node == other.node
