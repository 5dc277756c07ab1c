"""VMs that must run on one node get their constraints in one write, and lose them in one."""

import asyncio

import pytest

from backends.journal.store import Journal
from backends.model.cluster import Constraint, ConstraintKind
from backends.model.commands import constraint_commands
from backends.operations.planning.proposal import Context
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.undo import past_actions, propose_undo
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.move.proposal import MoveOptions, propose_move, propose_moves
from backends.operations.workflows.move.returns import plan_returns
from support.operations.acts import evacuate, rescue
from support.operations.scene import boots, left_behind, living, place, rebooted, typed
from support.operations.staged import StagedCluster
from support.waiting import until
from support.workflow_helpers import (
    carry_out,
    confirm_and_run,
    failure_of,
    written,
    written_as_planned,
)

PRIMARY, FOLLOWER = PAIR = ("web1", "db-replica")
"""Both run on alpha. The second must run with the first."""


def home(vm, node="alpha", expires=None):
    return Constraint(f"cli-prefer-{vm}", vm, node, ConstraintKind.PREFER, expires)


def ban(vm, node, expires=None):
    return Constraint(f"cli-ban-{vm}-on-{node}", vm, node, ConstraintKind.BAN, expires)


HOMES = tuple(map(home, PAIR))


async def add(backend, *constraints):
    for each in constraints:
        typed(backend, *constraint_commands.add_constraint(each).argv)
    await backend.refresh()


def list_constraints(backend):
    return {each for vm in backend.cluster.vms for each in vm.constraints}


def list_places(backend):
    return {place(backend, vm) for vm in PAIR}


@pytest.fixture
async def backend():
    async with living(StagedCluster(6)) as cluster:
        for guest in cluster.world.state.guests.values():
            guest.after, guest.group, guest.companions, guest.allow_migrate = (), None, (), True
            guest.migration_speed_bytes_per_s = 16 << 20
            cluster.world.state.touch(guest)
        cluster.world.guest(FOLLOWER).colocated_with = PRIMARY
        cluster.world.state.configured()
        await cluster.refresh()
        before = boots(cluster)
        yield cluster
        assert (rebooted(cluster, before), cluster.cluster.records) == (set(), ())


@pytest.mark.parametrize(
    "in_the_way",
    [
        (),
        HOMES,
        HOMES[1:],
        (ban(FOLLOWER, "bravo"),),
        (home(FOLLOWER, expires="2099-01-01 00:00:00Z"),),
    ],
    ids=["nothing", "both homes", "one home", "a ban", "a lifetime"],
)
async def test_a_pair_moves_as_planned(backend, context, in_the_way):
    await add(backend, *in_the_way)
    proposal = await propose_move(context, PAIR, "bravo")
    await confirm_and_run(proposal)
    assert (list_places(backend), list_constraints(backend)) == ({"bravo"}, set())
    first = next(each for each in written(backend) if "cli-prefer-" in each)
    assert all(f"cli-prefer-{vm}" in first for vm in PAIR)
    assert written_as_planned(backend) == [*map(str, proposal.work.commands)]


async def test_a_pair_need_not_be_named_side_by_side(backend, context):
    await add(backend, *HOMES)
    await confirm_and_run(await propose_move(context, [PRIMARY, "web2", FOLLOWER], "charlie"))
    assert {*list_places(backend), place(backend, "web2")} == {"charlie"}


async def test_a_pair_keeps_its_new_homes(backend, context):
    await add(backend, *HOMES)
    await confirm_and_run(await propose_move(context, PAIR, "bravo", MoveOptions(keep=True)))
    assert list_constraints(backend) == {home(vm, "bravo") for vm in PAIR}


@pytest.mark.parametrize(("homes", "keep"), [((), True), (HOMES, False), (HOMES, True)])
@pytest.mark.parametrize("failing", PAIR)
async def test_a_failed_copy_calls_both_moves_off(backend, context, failing, homes, keep):
    await add(backend, *homes)
    backend.world.fail_next_migration(failing)
    proposal = await propose_move(context, PAIR, "bravo", MoveOptions(keep=keep))
    error = await failure_of(confirm_and_run(proposal))
    assert str(error).startswith(f"{failing} keeps running on alpha; the migration of {failing}")
    assert (list_places(backend), list_constraints(backend)) == ({"alpha"}, {*homes})


@pytest.mark.parametrize("homes", [(), HOMES], ids=["no homes", "homes"])
@pytest.mark.parametrize("failing", PAIR)
async def test_the_move_goes_on_if_the_guest_has_arrived(backend, context, failing, homes):
    await add(backend, *homes)
    backend.world.fail_next_migration(failing, "migrate_from")
    await failure_of(confirm_and_run(await propose_move(context, PAIR, "bravo")))
    assert (list_places(backend), list_constraints(backend)) == ({"bravo"}, set())


@pytest.mark.parametrize("aborted", PAIR)
async def test_the_abort_of_either_copy_restores_both_homes(backend, context, tmp_path, aborted):
    await add(backend, *HOMES)
    moving = asyncio.create_task(confirm_and_run(await propose_move(context, PAIR, "bravo")))
    await until(lambda: getattr(backend.cluster.migration(aborted), "percent", 0), "the copy")
    await carry_out(rescue, backend, aborted, RescueMode.ABORT, Journal(tmp_path / "colleague"))
    await failure_of(moving)
    assert (list_places(backend), list_constraints(backend)) == ({"alpha"}, {*HOMES})


async def test_an_evacuation_moves_a_pair_before_the_standby(backend, context):
    await add(backend, *HOMES)
    proposal = await propose_evacuation(context, "alpha")
    assert {*PAIR} <= {move.vm for move in proposal.plan.moves}
    await confirm_and_run(proposal)
    assert "alpha" not in list_places(backend)
    assert list_constraints(backend) == {*HOMES}


@pytest.mark.parametrize(("failing", "task"), [(PRIMARY, "migrate_to"), (FOLLOWER, "migrate_from")])
async def test_a_failed_evacuation_of_a_pair_can_be_repeated(backend, journal, failing, task):
    await add(backend, *HOMES)
    backend.world.fail_next_migration(failing, task)
    await failure_of(carry_out(evacuate, backend, "alpha", EvacuationWay.VM_BY_VM, journal))
    assert not backend.cluster.node("alpha").standby
    await carry_out(evacuate, backend, "alpha", EvacuationWay.VM_BY_VM, journal)
    assert list_constraints(backend) == {*HOMES}


async def test_an_undo_brings_a_pair_back(backend, context, journal):
    await add(backend, *HOMES)
    await confirm_and_run(await propose_move(context, PAIR, "bravo", MoveOptions(keep=True)))
    [past] = past_actions(journal, backend.cluster)
    await confirm_and_run(await propose_undo(context, past))
    assert list_places(backend) == {"alpha"}


async def test_a_pair_returns_from_a_partial_evacuation(backend, context, journal, tmp_path):
    await add(backend, *HOMES)
    await confirm_and_run(await propose_move(context, ["web2"], "alpha"))
    guest = backend.world.guest("web2")
    guest.allow_migrate = False
    backend.world.state.touch(guest)
    await backend.refresh()
    await confirm_and_run((await propose_evacuation(context, "alpha")).fallback)
    await backend.advance(60)
    context = Context(backend, Journal(tmp_path / "colleague"))
    returns = await plan_returns(context, dict.fromkeys(PAIR, "alpha"))
    await confirm_and_run(await propose_moves(context, "Move back", returns.moves))
    assert (list_places(backend), list_constraints(backend)) == ({"alpha"}, {*HOMES})


async def test_a_vm_tries_again_if_its_primary_has_arrived(backend, context):
    backend.world.guest(FOLLOWER).after = (PRIMARY,)
    await add(backend, *HOMES)
    backend.world.fail_next_migration(FOLLOWER)
    await confirm_and_run(await propose_move(context, PAIR, "bravo"))
    assert (list_places(backend), list_constraints(backend)) == ({"bravo"}, set())


@pytest.mark.parametrize("named", PAIR)
async def test_the_refusal_of_one_names_the_home_of_the_other(backend, context, named):
    await add(backend, *HOMES)
    [other] = {*PAIR} - {named}
    refusal = (await propose_move(context, [named], "bravo")).refusal
    assert f"cli-prefer-{other} keeps {other} on alpha" in refusal
    assert f"`vmferry move {named},{other} bravo`" in refusal


@pytest.mark.parametrize("busy", PAIR)
async def test_a_pair_waits_together_for_a_backup(backend, context, busy):
    await add(backend, *HOMES)
    proposal = await propose_move(context, PAIR, "bravo")
    guest = backend.world.guest(busy)
    guest.job = "Backup"
    asyncio.get_running_loop().call_later(30, setattr, guest, "job", None)
    await confirm_and_run(proposal)
    assert list_places(backend) == {"bravo"}


async def test_the_queue_goes_on_once_a_vm_that_moves_along_has_arrived(backend, context):
    await confirm_and_run(await propose_move(context, [PRIMARY, "web2"], "charlie"))
    assert {*list_places(backend), place(backend, "web2")} == {"charlie"}


async def test_the_queue_stops_if_a_vm_that_moves_along_needs_a_recovery(backend, context):
    backend.world.guest(FOLLOWER).after = (PRIMARY,)
    backend.world.fail_next_migration(FOLLOWER, "migrate_from")
    proposal = await propose_move(context, [PRIMARY, "web2"], "charlie")
    error = await failure_of(confirm_and_run(proposal))
    assert str(error).startswith(f"{FOLLOWER} keeps running on charlie")
    assert "did not reach" not in str(error)
    assert (place(backend, "web2"), left_behind(backend)) == ("bravo", [])
