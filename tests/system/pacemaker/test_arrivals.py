"""Many migrations are written into the CIB, with the same result as if they were simulated."""

import asyncio
import subprocess

import pytest

from backends.backend import CommandResult
from backends.clusters.live import transitions
from backends.model.commands import node_commands
from support.pacemaker import large_clusters
from support.pacemaker.generated_clusters import cluster

pytestmark = pytest.mark.usefixtures("tools")


async def simulate(cib, *steps):
    """The transitions, and how many of them crm_simulate has carried out."""
    carried_out = []

    async def run(argv, stdin):
        done = await asyncio.to_thread(
            subprocess.run, argv, input=stdin, capture_output=True, check=False
        )
        carried_out.append(b"</cib>" in done.stdout)
        return CommandResult(done.returncode, done.stdout, done.stderr)

    return await transitions.simulate_states(cib, [[step] for step in steps], run), sum(carried_out)


async def test_an_evacuation_needs_no_simulated_actions():
    standby = node_commands.standby("node1", on=True)
    [actions], carried_out = await simulate(large_clusters.at_rest(4, 40), standby)
    assert (len(actions), carried_out) == (10, 0)


async def test_all_later_transitions_are_the_same(monkeypatch):
    spared = 0
    for seed in range(12):
        asked = cluster(seed)
        steps = [
            node_commands.standby(node, on=on) for node in asked.nodes[:2] for on in (True, False)
        ]
        monkeypatch.setattr(transitions, "MANY_MIGRATIONS", 1000)
        simulated, more = await simulate(asked.cib, *steps)
        monkeypatch.setattr(transitions, "MANY_MIGRATIONS", 1)
        recorded, fewer = await simulate(asked.cib, *steps)
        assert recorded == simulated, f"seed {seed}"
        spared += more - fewer
    assert spared


async def test_looking_ahead_changes_no_transition(monkeypatch):
    for seed in range(12):
        asked = cluster(seed)
        steps = [node_commands.standby(asked.nodes[0], on=on) for on in (True, False)]
        ahead, _ = await simulate(asked.cib, *steps)
        with monkeypatch.context() as patch:
            patch.setattr(transitions, "is_little_work", lambda *_, **__: False)
            assert ahead == (await simulate(asked.cib, *steps))[0], f"seed {seed}"
