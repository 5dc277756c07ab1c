"""An operation removes only the constraints that its plan showed, and names what others left."""

from __future__ import annotations

import json

import pytest

from backends.doctor.examine import examine
from backends.journal.store import Journal
from backends.model.commands import constraint_commands
from backends.operations.planning.proposal import Context
from backends.operations.progress import Stage
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.fixes.catalog import vm_fixes
from backends.operations.workflows.fixes.proposal import propose_fixes
from backends.operations.workflows.move.clear import propose_clear, propose_clears
from backends.operations.workflows.rescue import propose_rescue
from support.operations.acts import clear, evacuate, next_start, rescue
from support.operations.scene import calm, calm_guests, typed
from support.workflow_helpers import confirm_and_run, cut_short, failure_of, found, is_copying

BAN = "cli-ban-web1-on-charlie"
MODES = pytest.mark.parametrize("mode", [RescueMode.ABORT, RescueMode.GUARD, RescueMode.RECOVER])
AGES = pytest.mark.parametrize("is_old", [False, True], ids=["new journal", "old journal"])


@pytest.fixture
async def backend():
    async with calm() as simulated:
        yield simulated


async def move_by_hand(backend, mode=None):
    """Bring web1 into the state that this mode needs; without a mode, let it arrive."""
    if mode is RescueMode.RECOVER:
        backend.world.guest("web1").on_fail = "block"
        backend.world.fail_next_migration("web1")
    typed(backend, *constraint_commands.move("web1", "bravo").argv)
    await backend.advance(3 if mode in (RescueMode.ABORT, RescueMode.GUARD) else 300)


async def ban_by_hand(backend, vm="web1", node="charlie"):
    typed(backend, *constraint_commands.ban(vm, node).argv)
    await backend.refresh()


def constraint_ids(backend):
    return [each.id for each in found(backend, "web1").constraints]


def is_clearing(progress):
    return progress.stage is Stage.CLEARING


def make_old(backend, journal):
    """Remove the fields that earlier versions did not write."""
    for path, _ in journal.unfinished(backend.cluster):
        lines = [json.loads(line) for line in path.read_text().splitlines()]
        old = ({k: v for k, v in e.items() if k not in ("shown", "earlier", "sent")} for e in lines)
        path.write_text("".join(f"{json.dumps(each)}\n" for each in old))


@MODES
async def test_rescue_keeps_ban_set_after_its_plan(backend, journal, mode):
    await move_by_hand(backend, mode)
    proposal = await propose_rescue(Context(backend, journal), "web1", mode)
    await ban_by_hand(backend)
    await confirm_and_run(proposal)
    assert constraint_ids(backend) == [BAN]


@MODES
@AGES
async def test_resumed_rescue_keeps_newer_ban(backend, journal, mode, is_old):
    await move_by_hand(backend, mode)
    await cut_short(is_clearing, rescue, backend, "web1", mode, journal)
    await ban_by_hand(backend)
    if is_old:
        make_old(backend, journal)
    await next_start(backend, journal)
    assert constraint_ids(backend) == [BAN]
    assert not found(backend, "web1").maintenance


@AGES
async def test_resumed_clear_keeps_and_names_newer_ban(backend, journal, is_old):
    await move_by_hand(backend)
    await cut_short(is_clearing, clear, backend, "web1", journal)
    for entry in journal.interrupted():  # killed between the note and the command
        entry.note(Stage.CLEARING, "clear", command=str(constraint_commands.clear("web1")))
        entry.release()
    await ban_by_hand(backend)
    if is_old:
        make_old(backend, journal)
    said = await next_start(backend, journal)
    assert constraint_ids(backend) == [BAN]
    assert BAN in said[-1]


async def test_doctors_fix_keeps_ban_set_after_its_plan(backend, journal):
    await ban_by_hand(backend, node="bravo")
    fixes = vm_fixes(await examine(backend), "web1")
    proposal = await propose_fixes(Context(backend, journal), fixes)
    await ban_by_hand(backend)
    assert BAN in str(await failure_of(confirm_and_run(proposal)))
    assert BAN in constraint_ids(backend)


async def test_evacuation_keeps_a_colleagues_move_to_the_planned_target(backend, journal):
    proposal = await propose_evacuation(Context(backend, journal), "alpha")
    [target] = [each.node for each in proposal.plan.moves if each.vm == "web1"]
    backend.world.execute(constraint_commands.move("web1", target).argv)
    await backend.advance(600)
    await confirm_and_run(proposal)
    assert constraint_ids(backend) == ["cli-prefer-web1"]


async def kill_evacuation(backend, journal):
    """Return the VMs that arrive after the evacuation of alpha was killed."""
    calm_guests(backend)
    await cut_short(is_copying, evacuate, backend, "alpha", EvacuationWay.VM_BY_VM, journal)
    await backend.advance(600)
    return [each.resource for each in backend.cluster.records if each.prefers]


async def test_clear_keeps_newer_ban_on_other_vm_of_abandoned_operation(backend, journal, tmp_path):
    first, other, *_ = await kill_evacuation(backend, journal)
    proposal = await propose_clear(Context(backend, Journal(tmp_path / "colleague")), first)
    await ban_by_hand(backend, other, "alpha")
    assert f"cli-ban-{other}-on-alpha is new" in str(await failure_of(confirm_and_run(proposal)))


async def test_evacuation_reverts_what_a_killed_one_has_left(backend, journal, tmp_path):
    vms = await kill_evacuation(backend, journal)
    await ban_by_hand(backend, vms[0], "alpha")
    proposal = await propose_evacuation(Context(backend, Journal(tmp_path / "colleague")), "alpha")
    assert "vmferry clear" not in (await confirm_and_run(proposal))[-1].text
    assert not backend.cluster.records
    left = [each.id for vm in vms for each in backend.cluster.vm(vm).constraints]
    assert left == [f"cli-ban-{vms[0]}-on-alpha"]


async def test_the_vms_of_a_killed_evacuation_are_cleared_together(backend, journal, tmp_path):
    vms = [*await kill_evacuation(backend, journal)]
    proposal = await propose_clears(Context(backend, Journal(tmp_path / "colleague")), vms)
    assert len(proposal.plan) > 1
    await confirm_and_run(proposal)
    assert not backend.cluster.records
    assert not any(backend.cluster.vm(vm).constraints for vm in vms)
