"""A restart keeps each guest on its node, and leaves the configuration as it was."""

from __future__ import annotations

import pytest

from backends.model.change import ChangeKind
from backends.model.cluster import VMState
from backends.operations.planning.proposal import Context
from backends.operations.progress import Stage
from backends.operations.workflows.change.batch import propose_changes
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.proposal import propose_change
from support.operations.acts import confirm, move, next_start
from support.operations.scene import boots, calm, configured, left_behind, place, rebooted, typed
from support.workflow_helpers import (
    at,
    carry_out,
    confirm_and_run,
    cut_short,
    failure_of,
    found,
    unfinished,
    written_as_planned,
)

one_or_several = pytest.mark.parametrize("vms", [["web1"], ["web1", "web2"]], ids=",".join)


@pytest.fixture
async def crowded(journal):
    """A cluster that would start web1 and web2 anywhere but on charlie, where they run."""
    async with calm() as backend:
        for vm in ("web1", "web2"):
            if place(backend, vm) != "charlie":
                await carry_out(move, backend, vm, "charlie", journal)
        yield backend


async def propose_restart(backend, journal, vms):
    context = Context(backend, journal)
    planned = {vm: plan_change(backend.cluster, ChangeKind.RESTART, vm) for vm in vms}
    if len(vms) == 1:
        return await propose_change(context, planned[vms[0]])
    return await propose_changes(context, planned)


def places(backend):
    return {vm.id: vm.node for vm in backend.cluster.vms}


@one_or_several
async def test_restarted_guests_stay_on_their_node(crowded, journal, vms):
    before, cib, booted = places(crowded), await configured(crowded), boots(crowded)
    earlier = len(written_as_planned(crowded))
    proposal = await propose_restart(crowded, journal, vms)
    await confirm_and_run(proposal)
    assert rebooted(crowded, booted) == set(vms)
    assert places(crowded) == before
    assert await configured(crowded) == cib
    assert written_as_planned(crowded)[earlier:] == [*map(str, proposal.work.commands)]


async def test_a_dependent_that_restarts_too_stays_on_its_node(crowded, journal):
    crowded.world.guest("web2").after = ("web1",)
    before, booted = places(crowded), boots(crowded)
    await confirm_and_run(await propose_restart(crowded, journal, ["web1"]))
    assert rebooted(crowded, booted) == {"web1", "web2"}
    assert places(crowded) == before
    assert left_behind(crowded) == []


@one_or_several
@pytest.mark.parametrize("stage", [Stage.FOLLOWING, Stage.CLEARING])
async def test_a_killed_restart_is_finished_on_the_same_node(crowded, journal, vms, stage):
    before, cib = places(crowded), await configured(crowded)
    await cut_short(at(stage), confirm, await propose_restart(crowded, journal, vms))
    assert {each.prefers for each in crowded.cluster.records} == {"charlie"}
    await next_start(crowded, journal)
    assert places(crowded) == before
    assert await configured(crowded) == cib
    assert unfinished(journal) == []


@one_or_several
async def test_finishing_a_restart_does_not_undo_a_later_stop(crowded, journal, vms):
    await cut_short(at(Stage.CLEARING), confirm, await propose_restart(crowded, journal, vms))
    typed(crowded, "crm_resource", "-r", "web1", "--meta", "-p", "target-role", "-v", "Stopped")
    await crowded.advance(120)
    await next_start(crowded, journal)
    assert found(crowded, "web1").state is VMState.STOPPED
    assert left_behind(crowded) == []


async def test_a_preference_that_is_set_while_the_plan_is_open_stays(crowded, journal):
    proposal = await propose_restart(crowded, journal, ["web1"])
    typed(crowded, "crm_resource", "--move", "-r", "web1", "--node", "charlie", "--force")
    await confirm_and_run(proposal)
    assert left_behind(crowded) == ["cli-prefer-web1"]


async def test_a_move_during_the_restart_stays(crowded, journal):
    await cut_short(at(Stage.FOLLOWING), confirm, await propose_restart(crowded, journal, ["web1"]))
    typed(crowded, "crm_resource", "--move", "-r", "web1", "--node", "bravo")
    await next_start(crowded, journal)
    assert place(crowded, "web1") == "bravo"
    assert left_behind(crowded) == ["cli-prefer-web1"]


async def test_only_the_pin_stays_whose_removal_would_restart_its_guest_again(crowded, journal):
    booted, guest = boots(crowded), crowded.world.guest("web1")

    def lure(progress):
        if progress.stage is Stage.FOLLOWING:
            guest.allow_migrate, guest.preferences = False, {"bravo": 500}

    proposal = await propose_restart(crowded, journal, ["web1", "web2"])
    error = await failure_of(confirm(proposal, lure))
    assert "has left a temporary constraint on web1 (" in str(error)
    assert left_behind(crowded) == ["cli-prefer-web1"]
    assert guest.boots == booted["web1"] + 1
