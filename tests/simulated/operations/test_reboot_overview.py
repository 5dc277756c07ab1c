"""The overview of a rolling reboot: each node's peak, and the edits of its rows."""

from __future__ import annotations

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import GiB
from backends.model.overview import NO_EDITS, Fate, PlanEdits
from backends.model.replace import replace
from backends.operations.execution import run_proposal
from backends.operations.planning.overview import add_overview
from backends.operations.planning.proposal import Context
from backends.operations.workflows.reboot.examination import find_problems
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from backends.operations.workflows.reboot.proposal import propose_reboot
from support.operations.scene import living
from support.workflow_helpers import found, leave_room

SIZE = 8 * GiB
"""More than a node needs for itself, which the doctor counts as available."""


@pytest.fixture
async def backend():
    """`mail`, on bravo, cannot migrate live."""
    cluster = SimulatedBackend(3, 5, 1, speed=0, scenario="calm")
    for guest in cluster.world.state.guests.values():
        guest.dirty_rate_bytes_per_s, guest.memory_bytes = 0.0, SIZE
        guest.apart_from = None
    async with living(cluster) as backend:
        yield backend


async def propose(backend, journal, edits=NO_EDITS, **choices):
    examination = await find_problems(backend)
    plan = await plan_rolling_reboot(backend, edits=edits, found=examination, **choices)
    return await propose_reboot(Context(backend, journal, examination.report, edits=edits), plan)


def row_of(proposal, vm):
    return next(row for row in proposal.table.overview.rows if row.vm == vm)


def all_to_bravo(backend):
    return PlanEdits(targets={vm.id: "bravo" for vm in backend.cluster.vms if vm.node != "bravo"})


async def test_the_peaks_are_those_of_the_run(backend, journal):
    proposal = await propose(backend, journal, shut_down=["mail"])
    used = {node.name: node.memory_used_bytes for node in backend.cluster.nodes}
    peaks = dict(used)

    def measure(_progress):
        for node in backend.cluster.nodes:
            peaks[node.name] = max(peaks[node.name], node.memory_used_bytes or 0)

    await run_proposal(proposal, proposal.stakes.full_consent, measure)
    grown = {node: peak - used[node] for node, peak in peaks.items() if peak > used[node]}
    assert grown and grown == {each.node: each.added for each in proposal.table.overview.memory}


async def test_the_vms_of_different_turns_need_no_room_together(backend, journal):
    counts = {n: sum(vm.node == n for vm in backend.cluster.vms) for n in ("alpha", "charlie")}
    leave_room(backend, bravo=max(counts.values()) * SIZE)
    await backend.refresh()
    proposal = await propose(backend, journal, all_to_bravo(backend))
    [peak] = proposal.table.overview.memory
    assert {*proposal.plan.reboot.nodes} == {*counts}
    assert (peak.node, peak.free_after) == ("bravo", 0)
    assert counts[peak.while_empty] == max(counts.values())
    assert not proposal.stakes.overfilled and not [
        each for each in proposal.briefing.warnings if "room" in each
    ]


async def test_a_peak_that_overfills_needs_consent(backend, journal):
    proposal = await propose(backend, journal, all_to_bravo(backend))
    leave_room(backend, bravo=0)
    await backend.refresh()
    assert add_overview(
        backend.cluster, replace(proposal, table=replace(proposal.table, overview=None))
    ).stakes.overfilled == ("bravo",)


@pytest.mark.parametrize("target", ["bravo", "charlie"])
async def test_a_vm_waits_on_the_node_that_was_chosen(backend, journal, target):
    proposal = await propose(backend, journal, PlanEdits(targets={"web1": target}), nodes=["alpha"])
    assert row_of(proposal, "web1").target == target
    seen = set()
    await run_proposal(
        proposal, proposal.stakes.full_consent, lambda _: seen.add(found(backend, "web1").node)
    )
    assert seen - {None} == {"alpha", target}


async def test_a_target_without_room_leaves_the_node_out_and_keeps_the_row(backend, journal):
    leave_room(backend, bravo=SIZE // 2)
    await backend.refresh()
    proposal = await propose(backend, journal, PlanEdits(targets={"web1": "bravo"}))
    assert "alpha" in proposal.plan.left_out
    assert row_of(proposal, "web1").fate is Fate.NO_ROOM


async def test_a_vm_that_is_left_out_takes_its_node_out(backend, journal):
    proposal = await propose(backend, journal, PlanEdits(frozenset({"web1"})))
    assert proposal.plan.reboot.nodes == ("charlie",)
    assert proposal.plan.left_out["alpha"] == "you left out web1"
    assert row_of(proposal, "web1").fate is Fate.LEFT_OUT


async def test_a_target_for_a_restart_is_not_ignored_in_silence(backend, journal):
    meta = ("--meta", "--set-parameter", "allow-migrate", "--parameter-value", "false")
    backend.world.execute(("crm_resource", "--resource", "web1", *meta))
    backend.world.advance(2)
    await backend.refresh()
    edits = PlanEdits(targets={"web1": "bravo"})
    proposal = await propose(backend, journal, edits, restarted=["web1"])
    assert any(
        "you cannot choose a target for web1" in each.text for each in proposal.briefing.effects
    )
