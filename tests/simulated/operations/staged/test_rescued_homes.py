"""A rescue loses no constraint of the site, and reports truly what has become of the guest."""

import asyncio

import pytest

from backends.clusters.simulated.state import MiB
from backends.model.change import ChangeKind
from backends.model.cluster import Constraint, ConstraintKind, Phase
from backends.model.commands import constraint_commands
from backends.model.errors import WorkflowFailed
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.evacuation.plan import EvacuationWay
from support.operations.acts import clear, evacuate, make_change, move, rescue
from support.operations.scene import boots, place, typed
from support.waiting import until
from support.workflow_helpers import carry_out, found

HOME = Constraint("cli-prefer-web1", "web1", "alpha", ConstraintKind.PREFER)


@pytest.fixture(autouse=True)
def slow_copies(backend):
    """Let each copy take about 15 s."""
    for guest in backend.world.state.guests.values():
        guest.migration_speed_bytes_per_s = 4 * MiB


async def add(backend, constraint):
    typed(backend, *constraint_commands.add_constraint(constraint).argv)
    await backend.refresh()


async def wait_for_copy(backend):
    await until(lambda: any(m.phase is Phase.COPYING for m in backend.cluster.migrations), "a copy")


async def disturb_copy(backend):
    """Have a colleague make a change after which only a guard saves the guest."""
    await wait_for_copy(backend)
    typed(backend, "crm_resource", "-r", "web1", "--meta", "-p", "allow-migrate", "-v", "false")
    await until(lambda: found(backend, "web1").maintenance, "the guard")
    typed(backend, "crm_resource", "-r", "web1", "--meta", "-p", "allow-migrate", "-v", "true")


async def test_home_outlasts_a_failed_return_after_a_ban(backend, journal):
    await add(backend, HOME)
    await add(backend, Constraint("cli-ban-web1-on-alpha", "web1", "alpha", ConstraintKind.BAN))
    await backend.advance(120)
    before, away = boots(backend), place(backend, "web1")
    backend.world.fail_next_migration("web1")
    lift = plan_change(backend.cluster, ChangeKind.LIFT_BAN, "web1", "alpha")
    with pytest.raises(WorkflowFailed, match=f"web1 keeps running on {away}"):
        await carry_out(make_change, backend, lift, journal)
    await backend.advance(60)
    await carry_out(clear, backend, "web1", journal)
    assert (found(backend, "web1").constraints, place(backend, "web1")) == ((HOME,), "alpha")
    assert (boots(backend), backend.cluster.records) == (before, ())


async def test_abort_names_the_constraint_that_it_has_removed(backend, journal):
    typed(backend, *constraint_commands.move("web1", "bravo").argv)
    await wait_for_copy(backend)
    reports = await carry_out(rescue, backend, "web1", RescueMode.ABORT, journal)
    assert "note: cli-prefer-web1 was removed" in [each.text for each in reports]


async def test_guard_restores_the_home_of_a_vm_that_has_not_arrived(backend, journal):
    await add(backend, HOME)
    moving = asyncio.create_task(carry_out(move, backend, "web1", "bravo", journal))
    await disturb_copy(backend)
    typed(backend, "virsh", "domjobabort", "web1")
    with pytest.raises(WorkflowFailed):
        await moving
    assert (found(backend, "web1").constraints, place(backend, "web1")) == ((HOME,), "alpha")


async def test_recovery_does_not_send_an_evacuated_vm_home(backend, journal):
    await add(backend, HOME)
    backend.world.fail_next_migration("web1", "migrate_from")
    with pytest.raises(WorkflowFailed, match="its health check failed"):
        await carry_out(evacuate, backend, "alpha", EvacuationWay.VM_BY_VM, journal)
    await backend.advance(120)
    assert place(backend, "web1") != "alpha"


async def test_restart_after_a_failed_copy_is_no_second_try(backend, journal):
    backend.world.guest("web2").colocated_with = "web1"
    backend.world.state.configured()
    await backend.advance(120)
    backend.world.fail_next_migration("web2")
    reports = []
    evacuation = asyncio.create_task(
        evacuate(backend, "alpha", EvacuationWay.STANDBY, journal, reports.append)
    )
    await until(lambda: found(backend, "web2").failed, "the failure")
    backend.world.execute(("virsh", "destroy", "web2"), "alpha")
    with pytest.raises(WorkflowFailed, match="web2 was restarted") as raised:
        await evacuation
    said = " ".join((str(raised.value), *(each.text for each in reports)))
    assert "second attempt" not in said and "2 VMs moved live" not in said
