"""Failed migrations in the simulated cluster do to guests what the plan said."""

from __future__ import annotations

import pytest

from backends.clusters.simulated import SimulatedBackend, World
from backends.model.cluster import VMState
from backends.model.plan import Plan
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.supervising.rescue.objections import find_objection
from backends.operations.workflows.evacuation.prediction import plan_evacuation


async def said(backend: SimulatedBackend, vm: str, node: str) -> tuple[Plan, str]:
    plan = await backend.plan([vm], node)
    return plan, "\n".join((*plan.warnings, *await backend.stopped_by_failures(plan)))


@pytest.mark.parametrize("task", ["migrate_to", "migrate_from", "stop"])
async def test_whoever_is_rebooted_by_a_failed_migration_was_named_before(task: str) -> None:
    """web2 is started only after web1."""
    async with SimulatedBackend(speed=0, scenario="calm") as backend:
        world = backend.world
        world.guest("web2").after = ("web1",)
        plan, warnings = await said(backend, "web1", "bravo")
        before = {guest.id: guest.boots for guest in world.state.guests.values()}
        world.fail_next_migration("web1", task)
        world.execute(plan.commands[0].argv)
        await backend.advance(180)
        rebooted = {name for name, boots in before.items() if world.guest(name).boots > boots}
        assert {"web1", "web2"} <= rebooted and not plan.reboots
        assert not {name for name in rebooted if name not in warnings}, warnings


async def test_a_guest_that_is_blocked_on_its_target_can_be_recovered_there() -> None:
    async with SimulatedBackend(speed=0, scenario="arrival-fails") as backend:
        await backend.advance(120)
        [blocked] = [vm for vm in backend.cluster.vms if vm.state is VMState.BLOCKED]
        guest = backend.world.guest(blocked.id)
        assert (blocked.node, guest.boots) == (guest.host, 1)
        assert find_objection(backend, blocked, RescueMode.RECOVER) is None


async def test_without_probes_an_abort_is_refused_in_the_demo_too() -> None:
    async with SimulatedBackend(speed=0, scenario="no-probes") as backend:
        await backend.advance(10)
        [migration] = backend.cluster.migrations
        moving = backend.cluster.vm(migration.vm)
        assert moving is not None
        why = find_objection(backend, moving, RescueMode.ABORT)
        assert why is not None and "enable-startup-probes is false" in why
        assert b"enable-startup-probes" in await backend.configuration()


async def test_the_guests_of_a_node_that_would_be_fenced_are_named_once() -> None:
    async with SimulatedBackend(speed=0, scenario="calm") as backend:
        _, warnings = await said(backend, "dns1", "bravo")
        assert "Pacemaker fences alpha" in warnings
        assert warnings.count("vpn") == 1, warnings


async def test_an_evacuation_says_once_that_its_node_may_be_fenced() -> None:
    async with SimulatedBackend(speed=0, scenario="calm") as backend:
        plan = await plan_evacuation(backend, "delta")
        assert sum("fences delta" in warning for warning in plan.move_risks) == 1


async def test_a_failed_migration_is_not_said_to_stop_one_that_runs_elsewhere() -> None:
    async with SimulatedBackend(speed=0, scenario="stubborn") as backend:
        await backend.advance(10)
        assert backend.cluster.migration("web1") is not None
        plan = await backend.plan(["ldap"], "charlie")
        assert plan.commands and not await backend.stopped_by_failures(plan)


async def test_after_a_failed_stop_the_vm_is_restarted_only_once_its_source_is_fenced() -> None:
    async with SimulatedBackend(speed=0, scenario="stop-fails") as backend:
        unclean = []
        for _ in range(40):
            await backend.advance(1)
            if backend.cluster.vm("web1").state == "starting":
                unclean.append(backend.cluster.node("alpha").unclean)
        assert unclean and not any(unclean)


def test_what_is_ordered_after_a_blocked_vm_is_stopped_unless_it_is_held() -> None:
    world = World.of(3, 12)
    world.guest("web1").on_fail = "block"
    for name in ("web2", "monitoring"):
        world.guest(name).after = ("web1",)
    world.guest("monitoring").maintenance = True
    world.fail_next_migration("web1")
    world.execute(("crm_resource", "--move", "--resource", "web1", "--node", "bravo"))
    world.advance(60)
    running = {name for name in ("web1", "web2", "monitoring") if world.guest(name).host}
    assert running == {"web1", "monitoring"}
