"""VMs leave a node and return to it only where they fit, and no guest is restarted for that."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.generator import remember_migration
from backends.clusters.simulated.state import MiB
from backends.doctor import examine
from backends.journal.store import Journal
from backends.model.findings import Finding, Report, State, Topic
from backends.model.impact import HARMLESS
from backends.model.reboot import Pause
from backends.model.replace import replace
from backends.operations.planning.proposal import Context
from backends.operations.progress import Stage
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.prediction import plan_evacuation
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.move.returns import plan_returns
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from backends.operations.workflows.reboot.proposal import propose_reboot, propose_rest
from support.operations.acts import continue_reboot, go_on, rolling_reboot
from support.operations.scene import boots, configured, living, place, rebooted
from support.workflow_helpers import (
    carry_out,
    confirm_and_run,
    failure_of,
)

VM = "db-primary"
"""It runs on charlie, and `db-replica` on alpha."""
SIZE = 256 * MiB


@pytest.fixture
async def backend() -> AsyncIterator[SimulatedBackend]:
    cluster = SimulatedBackend(3, 5, 1, speed=0, scenario="calm")
    for guest in cluster.world.state.guests.values():
        guest.dirty_rate_bytes_per_s, guest.memory_bytes = 0.0, SIZE
        guest.apart_from = guest.on_fail = None
    async with living(cluster) as backend:
        yield backend


async def fill(backend: SimulatedBackend, *names: str) -> None:
    """These nodes have no memory left."""
    for node in backend.cluster.nodes:
        if node.name in names:
            backend.world.state.hosts[node.name].memory_bytes = node.memory_used_bytes
    await backend.advance(2)


async def until_charlie_is_back(backend: SimulatedBackend, journal: Journal) -> None:
    plan = await plan_rolling_reboot(backend, ["charlie"], pauses=[Pause.AFTER])
    await carry_out(rolling_reboot, backend, plan, journal)


async def test_two_vms_on_full_nodes_do_not_change_places(
    backend: SimulatedBackend, journal: Journal
) -> None:
    homes = {VM: "alpha", "db-replica": "charlie"}
    await fill(backend, "alpha", "charlie")
    returns = await plan_returns(Context(backend, journal), homes)
    assert not returns.verdicts and returns.staying.keys() == homes.keys()


@pytest.mark.parametrize("is_restarted", [False, True])
async def test_no_vm_returns_to_a_node_that_came_back_with_too_little_memory(
    backend: SimulatedBackend, journal: Journal, is_restarted: bool
) -> None:
    backend.world.guest(VM).allow_migrate = not is_restarted
    backend.world.state.touch(backend.world.guest(VM))
    await backend.refresh()
    plan = await plan_rolling_reboot(backend, ["charlie"], pauses=[Pause.AFTER], restarted=[VM])
    await carry_out(rolling_reboot, backend, plan, journal)
    await fill(backend, "charlie")
    why, guests = "(charlie does not have enough free memory for it)", boots(backend)
    rest = await propose_rest(Context(backend, journal))
    assert f"{VM} will not return to charlie {why}" in rest.briefing.warnings
    assert not rest.stakes.stopped
    reports = await carry_out(continue_reboot, backend, journal)
    assert reports[-1].text == f"1 node done; now on different nodes: {VM} {why}"
    assert place(backend, VM) != "charlie" and not rebooted(backend, guests)


async def test_no_vm_returns_if_that_restarts_another(
    backend: SimulatedBackend, journal: Journal
) -> None:
    await until_charlie_is_back(backend, journal)
    there = backend.world.state.on(place(backend, VM))
    other = next(guest for guest in there if guest.id != VM)
    other.colocated_with, other.allow_migrate = VM, False
    guests = boots(backend)
    reports = await carry_out(continue_reboot, backend, journal)
    assert f"now on different nodes: {VM} (" in reports[-1].text and other.id in reports[-1].text
    assert rebooted(backend, guests) == set()


async def test_a_vm_that_pacemaker_would_move_away_again_is_not_moved_and_is_named(
    backend: SimulatedBackend, journal: Journal
) -> None:
    await until_charlie_is_back(backend, journal)
    backend.world.guest(VM).preferences = {place(backend, VM): 100_000}
    reports = await carry_out(continue_reboot, backend, journal)
    assert reports[-1].text.startswith(f"1 node done; now on different nodes: {VM} (")
    assert VM not in [each.vm for each in reports if each.stage is Stage.MOVING]


async def test_vms_return_only_after_the_storage_has_caught_up(
    backend: SimulatedBackend, journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    seen = []

    async def resyncs_at_first(_backend: object) -> Report:
        seen.append(place(backend, VM))
        resync = Finding(
            Topic.STORAGE, "drbd", State.WARNING, "resync", node="charlie", impact=HARMLESS
        )
        return Report((replace(resync, passes=len(seen) < 2),))

    await until_charlie_is_back(backend, journal)
    monkeypatch.setattr(examine, "examine", resyncs_at_first)
    await go_on(backend, journal)
    assert len(seen) == 2 and "charlie" not in seen and place(backend, VM) == "charlie"


async def test_a_target_that_has_become_full_is_refused_and_the_next_plan_has_another(
    backend: SimulatedBackend, journal: Journal
) -> None:
    way, before = EvacuationWay.VM_BY_VM, await configured(backend)
    proposal = await propose_evacuation(Context(backend, journal), "charlie")
    await fill(backend, full := proposal.plan.moves[0].node)
    assert "DOES NOT FIT" in str(await failure_of(confirm_and_run(proposal)))
    assert (place(backend, VM), await configured(backend)) == ("charlie", before)
    plan = await plan_evacuation(backend, "charlie")
    assert [(load.node != full, load.fits) for load in plan.loads(way)] == [(True, True)]


async def test_the_forecast_of_a_rolling_reboot_is_that_of_its_moves_there_and_back(
    backend: SimulatedBackend, journal: Journal
) -> None:
    state, guest = backend.world.state, backend.world.guest("web1")
    remember_migration(state, guest, "bravo", state.now - 60)
    state.touch(guest)
    await backend.refresh()
    context = Context(backend, journal)
    evacuation = await propose_evacuation(context, "charlie")
    reboot = await propose_reboot(context, await plan_rolling_reboot(backend, ["charlie"]))
    assert reboot.migrations.safeguards.forecasts == evacuation.migrations.safeguards.forecasts
    assert reboot.duration_s == 2 * evacuation.duration_s
    assert reboot.duration_s > 2 * max(
        each.expected_s for each in reboot.migrations.safeguards.forecasts
    )
    assert "there and back" in reboot.briefing.forecast[-1]
