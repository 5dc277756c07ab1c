"""What a plan says of a VM agrees with the rest of the plan, and with what then happens."""

import pytest

from backends.analysis.moves.risks import also_stopped, risks
from backends.model.overview import Fate
from backends.model.plan import Action, ActionKind, FailedOperation, Verdict, VerdictKind
from backends.model.replace import replace
from backends.operations.planning.proposal import Context
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.move.proposal import propose_moves
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from backends.operations.workflows.reboot.proposal import propose_reboot
from support.operations.acts import confirm, planned_move
from support.operations.scene import boots, calm, rebooted
from support.plans import warned_of
from support.workflow_helpers import failure_of

PAIR = ("web1", "dns1")
"""Both run on alpha."""


@pytest.fixture
async def backend():
    async with calm() as cluster:
        yield cluster


@pytest.mark.parametrize("vms", [PAIR, PAIR[::-1]])
async def test_no_stop_is_announced_for_a_vm_that_moves_in_another_write(backend, journal, vms):
    """It is held while the VM that it is ordered after is copied."""
    guest = backend.world.guest("dns1")
    guest.after, guest.colocated_with = ("web1",), None
    await backend.refresh()
    before = boots(backend)
    proposal = await planned_move(backend, vms, "bravo", journal)
    backend.world.fail_next_migration("web1")
    await failure_of(confirm(proposal, lambda _: None))
    await backend.advance(300)
    warned = warned_of({"warnings": proposal.briefing.warnings}, "web1")
    assert warned == rebooted(backend, before) == set()


@pytest.mark.parametrize("vms", [PAIR, PAIR[::-1]])
async def test_the_stop_of_a_vm_that_moves_in_the_same_write_is_announced(backend, journal, vms):
    guest = backend.world.guest("dns1")
    guest.after, guest.colocated_with = ("web1",), "web1"
    await backend.refresh()
    proposal = await planned_move(backend, vms, "bravo", journal)
    assert warned_of({"warnings": proposal.briefing.warnings}, "web1") == {"dns1"}


async def test_vms_that_move_for_different_nodes_do_not_endanger_each_other(backend, journal):
    guest = backend.world.guest("web2")  # It runs on bravo.
    guest.after, guest.apart_from = ("web1",), "web1"
    backend.world.guest("web1").preferences = {"bravo": -1_000_000}  # It would displace web2.
    await backend.refresh()
    plan = await plan_rolling_reboot(backend, ["alpha", "bravo"], restarted=["mail", "legacy-erp"])
    proposal = await propose_reboot(Context(backend, journal), plan)
    assert {"web1", "web2"} <= proposal.migrations.safeguards.tied
    assert not warned_of({"warnings": proposal.briefing.warnings}, "web1")


async def test_a_stop_that_depends_on_timing_is_not_announced_as_certain(backend):
    verdict = Verdict(PAIR, "bravo", VerdictKind.LIVE)
    restarts = [Action(ActionKind.RESTART, vm, "alpha", "alpha") for vm in ("dns1", "ldap")]
    responses = {FailedOperation("web1", "migrate_to", "alpha"): restarts}
    warnings = also_stopped(backend.cluster, verdict, responses, racing=PAIR)
    assert warned_of({"warnings": warnings}, "web1") == {"ldap"}


@pytest.mark.parametrize("task", ["stop", "migrate_to"])
async def test_what_a_fencing_of_the_source_stops_elsewhere_is_only_possible(backend, task):
    """web2 on bravo depends on a VM that may have left alpha by then."""
    actions = [Action(ActionKind.FENCE, "alpha", "alpha"), Action(ActionKind.RESTART, "web2")]
    verdict = Verdict(PAIR, "bravo", VerdictKind.LIVE)
    responses = {FailedOperation("web1", task, "alpha"): actions}
    [warning] = also_stopped(backend.cluster, verdict, responses)
    assert warning.endswith("fails, Pacemaker may also stop the guest of web2")


async def test_a_fencing_is_not_said_to_stop_guests_that_may_have_left(backend):
    vms = [replace(backend.cluster.vm(name), migrate_to_on_fail="fence") for name in PAIR]
    warning = next(risks(backend.cluster, vms))
    _, _, guests = warning.partition("Pacemaker fences alpha")
    assert "mail" in guests and "web1" not in guests and "dns1" not in guests


async def test_a_move_of_the_plan_is_no_side_effect_of_another(backend, journal):
    backend.world.guest("dns1").colocated_with = "web1"
    await backend.refresh()
    verdicts = [(await backend.plan([vm], "bravo")).verdict for vm in PAIR]
    assert all(each.reasons[0].startswith("also: migrate") for each in verdicts)
    proposal = await propose_moves(Context(backend, journal), "Move", verdicts)
    assert not proposal.briefing.effects
    assert sorted(each.resource for each in proposal.work.actions) == sorted(PAIR)


async def order_after_cold_vm(backend):
    """Let dns1 migrate live, but restart whenever web1 does."""
    backend.world.guest("web1").allow_migrate = False
    backend.world.guest("dns1").after = ("web1",)
    await backend.refresh()


async def test_an_evacuation_has_the_consent_for_a_restart_after_a_live_move(backend, journal):
    await order_after_cold_vm(backend)
    before = boots(backend)
    whole = await propose_evacuation(Context(backend, journal), "alpha")
    assert {*whole.plan.interrupted(EvacuationWay.VM_BY_VM)} == {*whole.stakes.stopped} >= {*PAIR}

    part = whole.fallback
    fates = {row.vm: row.fate for row in part.table.overview.rows}
    assert (fates["web1"], fates["dns1"]) == (Fate.STAYS, Fate.LIVE)
    condition = next(each.text for each in part.briefing.effects if "unless" in each.text)
    assert all(vm in condition for vm in PAIR)

    await confirm(whole, lambda _: None)
    await backend.advance(300)
    assert rebooted(backend, before) == {*whole.stakes.stopped}


async def test_a_rolling_reboot_asks_about_a_restart_after_a_live_move(backend):
    await order_after_cold_vm(backend)
    plan = await plan_rolling_reboot(backend, ["alpha"], restarted=["web1", "mail"])
    assert plan.undecided == {"alpha": ("dns1",)}
    assert "dns1 would stop after its migration" in plan.left_out["alpha"]


async def test_a_single_live_move_is_not_announced_as_parallel(backend, journal):
    for guest in backend.world.state.guests.values():
        guest.allow_migrate, guest.colocated_with = guest.id == "web1", None
    await backend.refresh()
    proposal = await propose_evacuation(Context(backend, journal), "alpha")
    assert "at once" not in proposal.briefing.effects[0].text
