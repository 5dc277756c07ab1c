"""No VM moves onto a node that is being emptied, and the plan shows where each VM ends."""

import asyncio
from contextlib import suppress

import pytest

from backends.model.errors import WorkflowFailed
from backends.model.overview import PlanEdits
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.operations.resume import find_interrupted, resume
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from support.operations.scene import boots, left_behind, living, place
from support.operations.staged import StagedCluster
from support.workflow_helpers import carry_out, confirm_and_run


@pytest.fixture
async def backend():
    """web2 on bravo wants to run on alpha, but not beside web1."""
    cluster = StagedCluster(vms=4)
    cluster.world.guest("web1").cannot_start_on = frozenset({"bravo"})
    waiting = cluster.world.guest("web2")
    waiting.apart_from, waiting.preferences = "web1", {"alpha": 1000}
    async with living(cluster):
        yield cluster


async def test_vm_of_another_node_stays_where_it_is(backend, context):
    before, history = boots(backend), backend.cluster.vm("web2").history
    proposal = await propose_evacuation(context, "alpha")
    await confirm_and_run(proposal)
    assert "web2" not in {row.vm for row in proposal.table.overview.rows}
    assert backend.cluster.vm("web2").history == history
    assert (boots(backend), left_behind(backend)) == (before, [])


async def test_evacuation_that_displaces_no_vm_pins_none(context):
    assert not (await propose_evacuation(context, "charlie")).plan.pins


@pytest.mark.parametrize("way", list(EvacuationWay))
async def test_plan_restarts_no_vm_that_only_the_moves_would_attract(backend, context, way):
    backend.world.guest("web2").allow_migrate = False
    proposal = await propose_evacuation(context, "alpha", way)
    assert not proposal.stakes.stopped
    assert {row.source for row in proposal.table.overview.rows} == {"alpha"}


async def test_plan_shows_where_a_vm_ends_that_does_not_stay_on_its_target(backend, context):
    backend.world.guest("db-primary").preferences = {"charlie": 2000, "alpha": 1000}
    edited = replace(context, edits=PlanEdits(targets={"db-primary": "bravo"}))
    proposal = await propose_evacuation(edited, "charlie")
    await confirm_and_run(proposal)
    [row] = proposal.table.overview.rows
    assert row.target == place(backend, "db-primary") == "alpha"
    assert "bravo" in row.why


async def test_pins_of_a_partial_evacuation_go_with_the_complete_one(backend, context):
    [other] = {guest.id for guest in backend.world.state.on("alpha")} - {"web1"}
    edited = replace(context, edits=PlanEdits(frozenset({other})))
    reports = await confirm_and_run(await propose_evacuation(edited, "alpha"))
    assert "keep web2 in place" in reports[-1].text and place(backend, "web2") == "bravo"
    await confirm_and_run(await propose_evacuation(context, "alpha"))
    assert not left_behind(backend)


async def test_pins_go_if_a_migration_fails(backend, context):
    backend.world.guest("web1").migration_speed_bytes_per_s = 8 << 20
    backend.world.fail_next_migration("web1")
    with pytest.raises(WorkflowFailed):
        await confirm_and_run(await propose_evacuation(context, "alpha"))
    assert not left_behind(backend)


@pytest.mark.parametrize("command", ["web1 on charlie", "crm_standby"])
async def test_pins_go_after_a_kill(backend, context, command):
    before = boots(backend)
    task = asyncio.create_task(confirm_and_run(await propose_evacuation(context, "alpha")))
    backend.before_sending(command, task.cancel)
    await asyncio.wait([task])
    await backend.advance(30)
    assert task.cancelled() and backend.cluster.vm("web2").constraints
    for entry in find_interrupted(backend, context.journal).entries:
        with suppress(WorkflowFailed):  # It says that the evacuation has ended early.
            await carry_out(resume, backend, entry)
    assert (boots(backend), left_behind(backend)) == (before, [])


async def test_restart_at_the_end_of_a_pin_needs_consent(backend, context):
    restart = Action(ActionKind.MOVE, "web2", "bravo", "charlie")
    backend.predict_also("--clear --resource web2", restart)
    proposal = await propose_evacuation(context, "alpha")
    assert proposal.stakes.stopped == ("web2",)
    reports = await confirm_and_run(proposal.fallback)
    assert "would stop web2" in reports[-1].text
    assert not backend.cluster.node("alpha").standby and backend.cluster.vm("web2").constraints
