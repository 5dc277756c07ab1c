"""Leaving out the VMs that stay does not change what the simulated scheduler predicts."""

from itertools import combinations

import pytest

from backends.clusters.simulated import SimulatedBackend, leave_out_settled_vms, predict_losses
from backends.clusters.simulated.scenarios import SCENARIOS
from backends.model.node_loss import Loss


@pytest.mark.parametrize("scenario", sorted(SCENARIOS))
def test_the_actions_are_those_for_the_whole_cluster(scenario, monkeypatch):
    world = SimulatedBackend(5, 40, 1, 0, scenario).world
    for _ in range(4):
        world.advance(7.0)
        up = [name for name, host in world.state.hosts.items() if host.online]
        losses = [Loss(nodes, len(up) - n >= 3) for n in (1, 2) for nodes in combinations(up, n)]
        predicted = dict(predict_losses.responses(world.state, losses))
        with monkeypatch.context() as patch:
            patch.setattr(leave_out_settled_vms, "_settled", lambda *_: {})
            assert predicted == dict(predict_losses.responses(world.state, losses))
        assert any(predicted.values())
