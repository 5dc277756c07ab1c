"""A move that succeeds leaves its VM on the target, and its undo brings back the VM's home."""

import pytest

from backends.analysis.moves.verdict import assess_move
from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import MiB
from backends.model.cluster import Constraint, ConstraintKind
from backends.model.commands import constraint_commands
from backends.model.errors import VmferryError, WorkflowFailed
from backends.model.plan import Action, ActionKind, Prediction
from backends.operations.planning.proposal import Context
from backends.operations.progress import Stage
from backends.operations.undo import past_actions, propose_undo
from backends.operations.workflows.move.proposal import MoveOptions, propose_move
from support.operations.acts import confirm, next_start
from support.operations.scene import boots, living, place, typed
from support.workflow_helpers import (
    confirm_and_run,
    cut_short,
    is_copying,
    outline,
    written,
)
from tui.cli.formats.proposal import move_document

BAN = Constraint("cli-ban-web1-on-charlie", "web1", "charlie", ConstraintKind.BAN)
BAN_FROM_BRAVO = Constraint("cli-ban-web1-on-bravo", "web1", "bravo", ConstraintKind.BAN)
FUTURE = "2099-01-01 00:00:00Z"


def home(vm, node="alpha", expires=None):
    return Constraint(f"cli-prefer-{vm}", vm, node, ConstraintKind.PREFER, expires)


@pytest.fixture
async def backend():
    """web1 and db-replica run on alpha, web2 and mail on bravo, and db-primary on charlie."""
    async with living(SimulatedBackend(3, 5, 1, speed=0, scenario="calm")) as cluster:
        state = cluster.world.state
        for guest in state.guests.values():
            guest.after, guest.colocated_with, guest.apart_from = (), None, None
            guest.preferences, guest.allow_migrate = {}, True
            guest.memory_bytes, guest.working_set_bytes = 256 * MiB, 8 * MiB
            guest.migration_speed_bytes_per_s, guest.dirty_rate_bytes_per_s = 40 * MiB, MiB
            state.touch(guest)
        state.configured()
        await cluster.refresh()
        yield cluster


@pytest.fixture
def context(backend, journal):
    return Context(backend, journal)


async def add(backend, *constraints, scores=None):
    """Add these constraints, and location scores for web1."""
    backend.world.guest("web1").preferences = scores or {}
    backend.world.state.configured()
    for each in constraints:
        typed(backend, *constraint_commands.add_constraint(each).argv)
    await backend.refresh()


async def settle(backend):
    """Return the node of web1 and all constraints once Pacemaker is idle."""
    await backend.advance(120)
    assert backend.cluster.records == ()
    return place(backend, "web1"), {each for vm in backend.cluster.vms for each in vm.constraints}


async def undo(context):
    past = past_actions(context.journal, context.backend.cluster)
    return await confirm_and_run(await propose_undo(context, past[0]))


@pytest.mark.parametrize("homes", [(), (home("web1"),)])
@pytest.mark.parametrize("vms", [["web1"], ["db-replica", "web1"]])
async def test_a_vm_that_would_return_keeps_its_constraint(backend, context, homes, vms):
    await add(backend, BAN, *homes, scores={"alpha": 500})
    before = boots(backend)
    proposal = await propose_move(context, vms, "bravo")
    assert "undo this move of web1, so its constraint is kept" in proposal.briefing.warnings[0]
    document = move_document(proposal)
    assert (document["vms"], document["kept"]) == (vms, ["web1"])
    assert (document["verdict"], document["returns_to"]) == ("LIVE WITH SIDE EFFECTS", "alpha")

    last = (await confirm_and_run(proposal))[-1]
    assert last.text == "web1 is now on bravo, and the constraint cli-prefer-web1 keeps it there"
    assert await settle(backend) == ("bravo", {BAN, home("web1", "bravo")})
    if vms == ["web1"]:
        assert outline(map(str, proposal.work.commands)) == outline(written(backend))

    await undo(context)
    assert await settle(backend) == ("alpha", {BAN, *homes})
    assert past_actions(context.journal, backend.cluster) == ()
    assert boots(backend) == before


async def test_a_vm_that_is_allowed_to_return_has_not_been_moved(backend, context):
    await add(backend, scores={"alpha": 500})
    proposal = await propose_move(context, ["web1"], "bravo", MoveOptions(may_return=True))
    with pytest.raises(WorkflowFailed, match="not on bravo"):
        await confirm_and_run(proposal)


async def test_a_vm_that_goes_home_with_another_is_not_expected_to_return(backend):
    await add(backend, home("web1", "bravo", FUTURE))
    vms = ("db-replica", "web1")
    moved = tuple(Action(ActionKind.MIGRATE, vm, "alpha", "bravo") for vm in vms)
    back = Action(ActionKind.MIGRATE, "web1", "bravo", "alpha")
    assert not assess_move(backend.cluster, vms, "bravo", Prediction(moved, (back,))).returning


@pytest.mark.parametrize("keep", [False, True])
async def test_the_home_stays_if_the_vm_does_not_arrive(backend, context, keep):
    await add(backend, home("web1"), scores={"alpha": 500})
    backend.world.fail_next_migration("web1")
    with pytest.raises(VmferryError):
        await confirm_and_run(
            await propose_move(context, ["web1"], "bravo", MoveOptions(keep=keep))
        )
    assert await settle(backend) == ("alpha", {home("web1")})


@pytest.mark.parametrize("keep", [False, True])
async def test_the_ban_from_the_target_stays_if_the_vm_does_not_arrive(backend, context, keep):
    await add(backend, BAN, home("web1"))
    backend.world.fail_next_migration("web1")
    with pytest.raises(VmferryError):
        await confirm_and_run(
            await propose_move(context, ["web1"], "charlie", MoveOptions(keep=keep))
        )
    assert await settle(backend) == ("alpha", {BAN, home("web1")})


@pytest.mark.parametrize("homes", [(), (home("web1"),), (BAN_FROM_BRAVO,)])
async def test_a_move_that_is_called_off_keeps_no_constraint(backend, context, homes):
    await add(backend, *homes, scores={"alpha": 500})

    def close_target(progress):
        if progress.is_command and progress.stage is Stage.MOVING:
            backend.world.state.hosts["bravo"].standby = True

    with pytest.raises(VmferryError, match="move was cancelled"):
        await confirm(await propose_move(context, ["web1"], "bravo"), close_target)
    assert await settle(backend) == ("alpha", {*homes})


async def test_a_later_run_keeps_the_constraint_too(backend, context):
    await add(backend, home("web1"), scores={"alpha": 500})
    await cut_short(is_copying, confirm, await propose_move(context, ["web1"], "bravo"))
    await next_start(backend, context.journal)
    assert await settle(backend) == ("bravo", {home("web1", "bravo")})


@pytest.mark.parametrize("keep", [False, True])
async def test_one_undo_restores_the_homes_that_a_move_has_taken(backend, context, keep):
    homes = {home("web1"), home("db-replica")}
    await add(backend, *homes)
    options = MoveOptions(keep=keep)
    await confirm_and_run(await propose_move(context, ["web1", "db-replica"], "bravo", options))
    await undo(context)
    assert await settle(backend) == ("alpha", homes)
    assert past_actions(context.journal, backend.cluster) == ()


@pytest.mark.parametrize("scores", [{}, {"alpha": 500}, {"charlie": 500}])
async def test_further_undos_restore_a_ban_and_a_home_with_a_lifetime(backend, context, scores):
    ban = Constraint("cli-ban-web1-on-bravo", "web1", "bravo", ConstraintKind.BAN)
    site = {ban, home("web1", expires=FUTURE)}
    await add(backend, *site, scores=scores)
    await confirm_and_run(await propose_move(context, ["web1"], "bravo"))
    for _ in range(3):
        await undo(context)
    assert await settle(backend) == ("alpha", site)
    assert past_actions(context.journal, backend.cluster) == ()
