"""What goes on without Pacemaker: guests on a node that has left, and jobs after a timeout."""

from __future__ import annotations

import pytest

from backends.clusters.simulated import World, probes
from backends.clusters.simulated.state import GiB, Guest
from backends.model.cluster import NodeState, VMState
from backends.model.findings import Probe
from backends.model.plan import ActionKind

HOLD = "crm_resource -r web -m -p maintenance -v true"
RELEASE = "crm_resource -r web -m -d maintenance"
REFRESH = "crm_resource --refresh -r web"
MOVE = "crm_resource --move -r web -N bravo"


@pytest.fixture
def web() -> Guest:
    return Guest("web", "web", 1, 4 * GiB, 1, 0, 0, migration_speed_bytes_per_s=GiB // 16)


@pytest.fixture
def world(web: Guest) -> World:
    world = World.of(3, 0)
    world.state.guests["web"], web.host = web, "alpha"
    run(world, REFRESH)
    return world


def run(world: World, *lines: str, wait_s: float = 5) -> None:
    for line in lines:
        assert world.execute(line.split()).exit_status == 0
        world.advance(wait_s)


def ask(world: World, node: str, name: str) -> str:
    state = world.state
    return probes.answers(state, state.hosts[node], [Probe.of(name, "true")])[name].stdout


def hide_on_alpha(world: World) -> None:
    run(world, HOLD)
    world.stop_pacemaker("alpha")
    run(world, REFRESH)


def time_out(world: World) -> None:
    run(world, MOVE, HOLD)
    world.time_out_migration("web")
    world.advance(1)


def test_a_node_leaves_only_after_its_managed_vms_have_migrated(world: World, web: Guest) -> None:
    world.stop_pacemaker("alpha")
    world.advance(10)
    assert world.cluster().node("alpha").shutting_down
    world.advance(90)
    assert world.cluster().node("alpha").state is NodeState.OFFLINE
    assert (web.runs_on, web.boots, world.state.fencing) == (("bravo",), 1, [])


def test_releasing_a_vm_that_is_recorded_on_a_node_that_left_fences_it(
    world: World, web: Guest
) -> None:
    run(world, HOLD)
    world.stop_pacemaker("alpha")
    world.advance(5)
    run(world, REFRESH)
    assert world.cluster().vm("web").nodes == ("alpha",)
    assert ActionKind.FENCE in {action.kind for action in world.simulate([RELEASE.split()])}
    run(world, RELEASE, wait_s=20)
    assert (web.runs_on, web.boots, world.state.hosts["alpha"].alive) == (("bravo",), 2, False)


def test_a_guest_that_no_probe_finds_runs_twice_until_its_node_joins(
    world: World, web: Guest
) -> None:
    hide_on_alpha(world)
    assert world.cluster().vm("web").state is VMState.STOPPED
    assert "guest=web," in ask(world, "alpha", "running guests")
    run(world, RELEASE)
    assert web.runs_on == ("alpha", "bravo")
    world.start_pacemaker("alpha")
    world.advance(20)
    assert (web.runs_on, web.boots) == (("bravo",), 3)


def test_a_joining_node_finds_its_guest_without_a_restart(world: World, web: Guest) -> None:
    hide_on_alpha(world)
    world.start_pacemaker("alpha")
    world.advance(5)
    run(world, RELEASE)
    assert (web.host, web.found_on, web.boots) == ("alpha", (), 1)


@pytest.mark.parametrize("line", ["virsh destroy web", "stonith_admin --reboot alpha"])
def test_ending_one_of_two_guests_leaves_the_other(world: World, web: Guest, line: str) -> None:
    hide_on_alpha(world)
    run(world, RELEASE, line)
    assert (web.runs_on, web.boots) == (("bravo",), 2)


@pytest.mark.parametrize(("line", "node"), [("true", "bravo"), ("virsh domjobabort web", "alpha")])
def test_a_job_outlasts_the_timeout_until_it_finishes_or_is_aborted(
    world: World, web: Guest, line: str, node: str
) -> None:
    time_out(world)
    run(world, REFRESH)
    assert world.cluster().vm("web").nodes == ("alpha", "bravo")
    assert "Outgoing migration" in ask(world, "alpha", "job web")
    run(world, line, REFRESH, wait_s=60)
    assert world.cluster().vm("web").nodes == web.runs_on == (node,)
    assert (web.orphaned_copy, web.boots) == (None, 1)


def test_a_vm_that_is_released_during_its_job_is_restarted(world: World, web: Guest) -> None:
    time_out(world)
    run(world, REFRESH, RELEASE)
    assert (web.orphaned_copy, web.boots) == (None, 2)


def test_a_job_that_has_lost_its_target_makes_the_next_migration_fail(world: World) -> None:
    time_out(world)
    world.kill("bravo")
    run(world, REFRESH, RELEASE, "crm_resource --move -r web -N charlie", wait_s=10)
    assert "another migration job is already running" in str(world.cluster().failures)
