"""The preference of a VM's group is treated like the VM's own."""

import pytest

from backends.journal.store import Journal
from backends.model.cluster import Constraint, ConstraintKind
from backends.model.commands import constraint_commands
from backends.operations.undo import past_actions, propose_undo
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.move.proposal import MoveOptions, propose_move
from backends.operations.workflows.move.returns import plan_returns
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from support.operations.acts import clear, end_standby, evacuate, move, rolling_reboot
from support.operations.scene import boots, living, place, rebooted, typed
from support.operations.staged import StagedCluster
from support.workflow_helpers import (
    carry_out,
    confirm_and_run,
    cut_short,
    failure_of,
    found,
    is_copying,
    written_as_planned,
)

VM_BY_VM = EvacuationWay.VM_BY_VM


def home(node="alpha", expires=None, owner="web"):
    return Constraint(f"cli-prefer-{owner}", owner, node, ConstraintKind.PREFER, expires)


async def add(backend, constraint):
    typed(backend, *constraint_commands.add_constraint(constraint).argv)
    await backend.refresh()


def read_state(backend):
    """Return the node of web1, and the constraints of it and its group."""
    vm = found(backend, "web1")
    return vm.node, {*vm.constraints, *vm.group_constraints}


@pytest.fixture
async def backend():
    """web1 is in the group `web`, which prefers its node."""
    async with living(StagedCluster()) as cluster:
        guest = cluster.world.guest("web1")
        guest.group, guest.migration_speed_bytes_per_s = "web", 16 << 20
        await add(cluster, home())
        before = boots(cluster)
        yield cluster
        assert (rebooted(cluster, before), cluster.cluster.records) == (set(), ())


@pytest.mark.parametrize(
    ("keep", "left"), [(False, set()), (True, {home("bravo"), home("bravo", owner="web1")})]
)
async def test_a_move_changes_it_as_planned_and_can_be_undone(backend, context, keep, left):
    proposal = await propose_move(context, ["web1"], "bravo", MoveOptions(keep=keep))
    assert any("cli-prefer-web " in each for each in proposal.briefing.warnings)
    await confirm_and_run(proposal)
    assert read_state(backend) == ("bravo", left)
    assert written_as_planned(backend) == [*map(str, proposal.work.commands)]
    for _ in ("the move", "the preference"):
        [past] = past_actions(context.journal, backend.cluster)
        await confirm_and_run(await propose_undo(context, past))
    assert read_state(backend) == ("alpha", {home()})
    assert not past_actions(context.journal, backend.cluster)


@pytest.mark.parametrize("keep", [False, True])
async def test_a_failed_move_restores_it(backend, context, keep):
    backend.world.fail_next_migration("web1")
    proposal = await propose_move(context, ["web1"], "bravo", MoveOptions(keep=keep))
    await failure_of(confirm_and_run(proposal))
    assert read_state(backend) == ("alpha", {home()})


@pytest.mark.parametrize("expires", [None, "2099-01-01 00:00:00Z"])
async def test_an_evacuation_moves_the_vm_and_keeps_it(backend, context, journal, expires):
    await add(backend, home(expires=expires))
    proposal = await propose_evacuation(context, "alpha")
    assert [each.vm for each in proposal.plan.moves] == ["web1"]
    await confirm_and_run(proposal)
    assert place(backend, "web1") != "alpha"
    await carry_out(end_standby, backend, "alpha", journal)
    assert read_state(backend) == ("alpha", {home(expires=expires)})


async def test_a_move_keeps_one_that_has_expired(backend, journal):
    expired = home(expires="2001-01-01 00:00:00Z")
    await add(backend, expired)
    await carry_out(move, backend, "web1", "bravo", journal)
    assert read_state(backend) == ("bravo", {expired})


async def test_a_rolling_reboot_keeps_it(backend, journal):
    await carry_out(rolling_reboot, backend, await plan_rolling_reboot(backend, ["alpha"]), journal)
    assert read_state(backend) == ("alpha", {home()})


async def test_a_failback_leaves_the_vm_at_the_home_of_its_group(context):
    returns = await plan_returns(context, {"web1": "bravo"})
    assert returns.staying["web1"].why == "cli-prefer-web keeps it on alpha"


@pytest.mark.parametrize("cleared", [["web1"], ["web", "web1"]])
async def test_a_colleague_restores_it_after_a_kill(backend, journal, tmp_path, cleared):
    await cut_short(is_copying, evacuate, backend, "alpha", VM_BY_VM, journal)
    await backend.advance(60)
    for name in cleared:
        await carry_out(clear, backend, name, Journal(tmp_path / "colleague"))
    assert read_state(backend) == ("alpha", {home()})


async def test_a_colleague_completes_a_killed_evacuation(backend, journal, tmp_path):
    await cut_short(is_copying, evacuate, backend, "alpha", VM_BY_VM, journal)
    await backend.advance(60)
    await carry_out(evacuate, backend, "alpha", VM_BY_VM, Journal(tmp_path / "colleague"))
    assert read_state(backend)[1] == {home()}


async def test_a_refusal_names_the_ban_of_the_group(backend, context):
    await add(backend, Constraint("cli-ban-web-on-bravo", "web", "bravo", ConstraintKind.BAN))
    assert "cli-ban-web-on-bravo" in (await propose_move(context, ["web1"], "bravo")).refusal
