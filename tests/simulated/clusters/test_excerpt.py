"""Predictions from a shortened state are those from the whole state."""

import pytest

from backends.clusters.simulated import SCENARIOS, scenarios
from backends.clusters.simulated.excerpt import SettledVMs
from backends.clusters.simulated.world import World


@pytest.mark.parametrize("scenario", sorted(SCENARIOS))
def test_a_move_is_predicted_the_same_without_the_settled_vms(scenario):
    world = scenarios.build(scenario, 4, 24, 1, 1_700_000_000.0)
    left_out = 0
    for _ in range(3):
        for vm in world.state.guests:
            short = World(SettledVMs(world.state, [vm]).state_without(), decided=False)
            left_out += len(world.state.guests) - len(short.state.guests)
            for node in world.state.hosts:
                assert short.predict([vm], node) == world.predict([vm], node), (vm, node)
        world.advance(20)
    assert left_out
