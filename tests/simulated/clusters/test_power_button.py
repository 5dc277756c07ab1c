"""Simulated guests answer their power button as those of libvirt and VirtualDomain do."""

from __future__ import annotations

import math

import pytest

from backends.clusters.simulated import World
from backends.clusters.simulated.domains import start_by_hand
from backends.clusters.simulated.generator import generate

STOP = "crm_resource -r web -m -p target-role -v Stopped"


@pytest.fixture
def world() -> World:
    state = generate(3, 2, 1, 0.0, ("web", "app"))
    for guest in state.guests.values():
        guest.stop_timeout_s = 60.0
    return World(state)


def run(world: World, line: str, then_s: float = 0.0) -> int:
    status = world.execute(line.split()).exit_status
    world.advance(then_s)
    return status


def get_fate(world: World, name: str = "web") -> str:
    guest = world.state.all_guests[name]
    if guest.runs_on:
        return "running"
    return "shut down" if guest.clean_boot == guest.boots else "destroyed"


@pytest.mark.parametrize(
    ("shutdown_s", "ends_after_s", "fate"),
    [(30, 30, "shut down"), (70, 55, "destroyed"), (math.inf, 55, "destroyed")],
)
def test_agent_waits_until_five_seconds_before_its_timeout(world, shutdown_s, ends_after_s, fate):
    world.guest("web").shutdown_s = shutdown_s
    run(world, STOP, ends_after_s - 1)
    assert get_fate(world) == "running"
    world.advance(3)
    assert (get_fate(world), world.state.fencing) == (fate, [])


def test_paused_guest_needs_another_press_after_it_is_resumed(world):
    run(world, "virsh suspend web")
    assert run(world, "virsh shutdown web") == 1
    run(world, STOP, 10)
    run(world, "virsh resume web", 10)
    assert get_fate(world) == "running"
    run(world, "virsh shutdown web", 4)
    assert get_fate(world) == "shut down"


def test_pacemaker_restarts_an_enabled_vm_which_misses_the_button_while_it_boots(world):
    world.guest("web").boot_s = 30
    run(world, "virsh shutdown web", 15)
    run(world, "virsh shutdown web", 60)
    assert (get_fate(world), world.guest("web").boots) == ("running", 2)


@pytest.mark.parametrize(("verb", "fate"), [("shutdown", "shut down"), ("destroy", "destroyed")])
def test_virsh_ends_a_guest_without_a_resource(world, verb, fate):
    start_by_hand(world.state, "scratch", "bravo")
    run(world, f"virsh {verb} scratch", 4)
    assert get_fate(world, "scratch") == fate


def test_vm_stops_after_its_slow_dependent(world):
    world.guest("app").after, world.guest("app").shutdown_s = ("web",), 30
    run(world, STOP, 29)
    assert get_fate(world) == "running"
    world.advance(6)
    assert get_fate(world) == get_fate(world, "app") == "shut down"


def test_nodes_that_return_together_from_a_power_cut_are_not_fenced(world):
    world.cut_power()
    assert get_fate(world) == "destroyed"
    for node in world.state.hosts:
        world.boot(node)
    world.advance(30)
    assert (get_fate(world), world.state.fencing) == ("running", [])


@pytest.mark.parametrize("on_fail", [None, "block"])
def test_failed_stop_fences_the_node_unless_it_blocks(world, on_fail):
    guest = world.guest("web")
    guest.stop_on_fail, guest.shutdown_s = on_fail, math.inf
    world.stop_libvirt(guest.host)
    run(world, STOP, 70)
    assert (guest.blocked, bool(world.state.fencing)) == (bool(on_fail), not on_fail)
