"""A node is updated only while it is empty, and rebooted only after its update has succeeded."""

from __future__ import annotations

import asyncio

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.domains import start_by_hand
from backends.clusters.simulated.state import MiB
from backends.model.errors import Refused, WorkflowFailed
from backends.model.reboot import Pause
from backends.operations.execution import run_proposal
from backends.operations.planning.proposal import Context
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from backends.operations.workflows.reboot.proposal import propose_reboot, propose_rest
from support.operations.scene import living


@pytest.fixture
async def context(journal):
    cluster = SimulatedBackend(3, 5, 1, speed=0, scenario="calm")
    for guest in cluster.world.state.guests.values():
        guest.dirty_rate_bytes_per_s, guest.memory_bytes = 0.0, 64 * MiB
        guest.apart_from = None
    async with living(cluster) as backend:
        yield Context(backend, journal)


@pytest.fixture
def charlie(context):
    return context.backend.world.state.hosts["charlie"]


async def begin(context, update, on_output=lambda _: None, nodes=("charlie",), **choices):
    plan = await plan_rolling_reboot(context.backend, nodes, update=update, **choices)
    proposal = await propose_reboot(context, plan)
    await run_proposal(
        proposal, proposal.stakes.full_consent, lambda p: p.is_output and on_output(p)
    )


async def go_on(context, **choices):
    proposal, reports = await propose_rest(context, **choices), []
    await run_proposal(proposal, proposal.stakes.full_consent, reports.append)
    return reports[-1].text


def commands_on(host):
    return sorted(each.command for each in host.updates.values())


async def test_the_update_runs_on_the_empty_node_before_the_pause_and_the_reboot(context, charlie):
    seen = []

    def look(line):
        assert charlie.standby and not any(context.backend.world.state.on("charlie"))
        seen.append(line.text)

    await begin(context, "upgrade", look, pauses=[Pause.BEFORE])
    assert len(seen) == len(set(seen)) == 8 and charlie.boots == 1
    await go_on(context)
    assert (commands_on(charlie), charlie.boots) == (["upgrade"], 2)


async def test_a_failed_update_leaves_the_node_empty_until_one_succeeds(context, charlie):
    with pytest.raises(WorkflowFailed, match=r"exited with 1.*-1\.log.*--skip-update"):
        await begin(context, "false")
    stale = await propose_rest(context)
    with pytest.raises(WorkflowFailed, match=r"-2\.log"):
        await go_on(context)
    with pytest.raises(Refused, match="since this plan"):
        await run_proposal(stale, stale.stakes.full_consent, lambda _: None)
    assert (charlie.standby, charlie.boots) == (True, 1)
    await go_on(context, update="upgrade")
    assert (commands_on(charlie), charlie.boots) == (["false", "false", "upgrade"], 2)


async def test_skipping_covers_only_the_node_that_failed(context, charlie):
    with pytest.raises(WorkflowFailed):
        await begin(context, "false", nodes=["charlie", "alpha"])
    last = await go_on(context, update="upgrade", skip_update=True)
    assert "the update of charlie was skipped" in last
    assert (commands_on(charlie), charlie.boots) == (["false"], 2)
    assert commands_on(context.backend.world.state.hosts["alpha"]) == ["upgrade"]


async def test_an_interrupted_update_is_followed_and_cannot_be_skipped(context, charlie):
    running = asyncio.create_task(begin(context, "upgrade", lambda _: running.cancel()))
    await asyncio.wait([running])
    with pytest.raises(Refused, match="none to skip"):
        await go_on(context, skip_update=True)
    await go_on(context)
    assert (commands_on(charlie), charlie.boots) == (["upgrade"], 2)


@pytest.mark.parametrize("stays_off", [False, True])
async def test_an_update_whose_node_goes_down_is_no_success(context, charlie, stays_off):
    charlie.stays_off = stays_off
    with pytest.raises(WorkflowFailed, match=r"(cannot tell|is unknown).*--continue"):
        await begin(
            context,
            "upgrade",
            lambda _: charlie.boots == 1 and context.backend.world.execute(["reboot"], "charlie"),
        )
    assert charlie.standby and commands_on(charlie) == ["upgrade"]


async def test_no_update_begins_beside_a_guest_that_pacemaker_does_not_know(context, charlie):
    start_by_hand(context.backend.world.state, "wiki", "charlie")
    with pytest.raises(WorkflowFailed, match="wiki"):
        await begin(context, "upgrade")
    assert not charlie.updates


async def test_an_update_may_stop_pacemaker_and_libvirt(context, charlie):
    def stop_daemons(line):
        if line.text.startswith("Reading"):
            context.backend.world.execute(["systemctl", "stop", "pacemaker"], "charlie")
            charlie.libvirt_down = "it is being updated"
        elif line.text.startswith("Setting up linux"):
            assert not charlie.online
            charlie.libvirt_down = None

    await begin(context, "upgrade", stop_daemons)
    assert (charlie.boots, charlie.standby) == (2, False)
