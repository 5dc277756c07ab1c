"""What the simulated scheduler predicts for the loss of nodes."""

from itertools import combinations

import pytest

from backends.audit.run import audit
from backends.clusters.simulated import SimulatedBackend, excerpt
from backends.clusters.simulated import losses as predict_losses
from backends.clusters.simulated.scenarios import SCENARIOS
from backends.model.audit import Loss
from backends.model.cluster import Phase
from backends.model.commands import constraint_commands


@pytest.mark.parametrize("scenario", sorted(SCENARIOS))
def test_the_actions_are_those_for_the_whole_cluster(scenario, monkeypatch):
    world = SimulatedBackend(5, 40, 1, 0, scenario).world
    for _ in range(4):
        world.advance(7.0)
        up = [name for name, host in world.state.hosts.items() if host.online]
        losses = [Loss(nodes, len(up) - n >= 3) for n in (1, 2) for nodes in combinations(up, n)]
        predicted = dict(predict_losses.responses(world.state, losses))
        with monkeypatch.context() as patch:
            patch.setattr(excerpt, "_settled", lambda *_: {})
            assert predicted == dict(predict_losses.responses(world.state, losses))
        assert any(predicted.values()) or not world.state.quorum  # then all have stopped


async def test_no_moment_of_a_migration_looks_like_a_lost_guest():
    async with SimulatedBackend(4, 8, 1, 0, "calm") as backend:
        before = await audit(backend)
        assert before.is_survived
        target = next(
            n.name for n in backend.cluster.nodes if n.name != backend.cluster.vm("web1").node
        )
        backend.world.execute(constraint_commands.move("web1", target).argv)
        phases = set()
        while backend.cluster.vm("web1").nodes != (target,) or backend.cluster.migrations:
            await backend.advance(0.25)
            phases |= {each.phase for each in backend.cluster.migrations}
            assert (await audit(backend)).is_survived, backend.cluster.migrations
        assert {Phase.COPYING, Phase.SWITCHING} <= phases


async def test_a_migration_that_ends_while_the_nodes_are_asked_raises_no_alarm(monkeypatch):
    async with SimulatedBackend(4, 8, 1, 0, "calm") as backend:
        source = backend.cluster.vm("web1").node
        target = next(n.name for n in backend.cluster.nodes if n.name != source)
        backend.world.execute(constraint_commands.move("web1", target).argv)
        while not any(each.phase is Phase.COPYING for each in backend.cluster.migrations):
            await backend.advance(0.25)
        simulate_losses = backend.simulate_losses

        async def after_the_migration(*arguments):
            await backend.advance(120)
            assert backend.cluster.vm("web1").nodes == (target,)
            return await simulate_losses(*arguments)

        monkeypatch.setattr(backend, "simulate_losses", after_the_migration)
        assert (await audit(backend)).is_survived
