"""A real node with three VMs is evacuated, one of which cannot be migrated."""

from __future__ import annotations

from pathlib import Path

import pytest

from backends.clusters.live.backend import LiveBackend
from backends.journal.store import Journal
from backends.model.cluster import HypervisorState
from backends.operations.planning.proposal import AnyProposal, Context
from backends.operations.progress import Stage
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.unstandby import propose_unstandby
from lab import Lab
from support.live.login import login_to
from support.operations.failback import propose_failback
from support.waiting import until
from support.workflow_helpers import confirm_and_run

LIVE, COLD, NODE = ("web1", "web2"), "db1", "alpha"


def bring_third(lab: Lab) -> None:
    """Have the VM that cannot be migrated on the node as well."""
    lab.run("bravo", "crm_resource", "--move", "--resource", COLD, "--node", NODE)
    lab.wait_for_vm(COLD, NODE)
    lab.run("bravo", "crm_resource", "--clear", "--resource", COLD)
    lab.wait_guest(COLD)


async def proposed(context: Context, way: EvacuationWay) -> AnyProposal:
    """While libvirt answers on all nodes: no VM migrates live to one where it is late."""
    backend = context.backend

    def all_answer() -> bool:
        return {n.hypervisor.state for n in backend.cluster.nodes} == {HypervisorState.UP}

    await until(all_answer, "libvirt up on all nodes")
    return await propose_evacuation(context, NODE, way)


async def offered_after_standby(context: Context) -> dict[str, str]:
    await confirm_and_run(await propose_unstandby(context, NODE))
    offer = await propose_failback(context, NODE)
    return {vm: verdict.node for verdict in offer.migrations.verdicts for vm in verdict.vms}


def assert_nothing_left(lab: Lab, journal: Path) -> None:
    assert "cli-" not in lab.run("bravo", "cibadmin", "-Q", "-o", "constraints")
    assert "maintenance" not in lab.run("bravo", "cibadmin", "-Q", "-o", "resources")
    assert not lab.cluster.failures()
    assert not list(journal.glob("*.jsonl")), "an act was left open"


def assert_untouched(lab: Lab, vm: str, boot_id: str, ticks: int) -> None:
    after = lab.wait_guest(vm, after_ticks=ticks + 1)
    assert after.boot_id == boot_id, f"the guest of {vm} was rebooted"


async def test_evacuation_moves_live_vms_and_needs_consent_for_a_reboot(
    settled_lab: Lab, tmp_path: Path
) -> None:
    lab, journal = settled_lab, Journal(tmp_path)
    bring_third(lab)
    before = {vm: lab.guest(vm) for vm in (*LIVE, COLD)}
    login = login_to(lab)
    async with LiveBackend(["bravo"], login) as backend:
        context = Context(backend, journal)
        whole = await proposed(context, EvacuationWay.VM_BY_VM)
        assert whole.stakes.stopped == (COLD,) and whole.fallback is not None
        reports = await confirm_and_run(whole.fallback)
        assert reports[-1].stage is Stage.DONE and f"{COLD} stays on {NODE}" in reports[-1].text
        assert lab.where(COLD) == NODE
        assert all(lab.where(vm) not in (None, NODE) for vm in LIVE)
        for vm in (*LIVE, COLD):
            assert_untouched(lab, vm, before[vm].boot_id, before[vm].ticks)
        assert_nothing_left(lab, tmp_path)

        reports = await confirm_and_run(await proposed(context, EvacuationWay.VM_BY_VM))
        assert reports[-1].stage is Stage.DONE
        known = backend.cluster.node(NODE)
        assert known is not None and known.standby
        assert NODE not in {lab.where(vm) for vm in (*LIVE, COLD)}
        for vm in LIVE:
            assert_untouched(lab, vm, before[vm].boot_id, before[vm].ticks)
        assert lab.wait_guest(COLD, boots=before[COLD].boots + 1).boot_id != before[COLD].boot_id
        assert_nothing_left(lab, tmp_path)

        assert await offered_after_standby(context) == dict.fromkeys(LIVE, NODE), "who moves live"
        assert_nothing_left(lab, tmp_path)


@pytest.mark.variant
async def test_standby_evacuation_moves_all_vms_and_offers_their_return(
    settled_lab: Lab, tmp_path: Path
) -> None:
    lab, journal = settled_lab, Journal(tmp_path)
    before = {vm: lab.guest(vm) for vm in LIVE}
    async with LiveBackend(["bravo"], login_to(lab)) as backend:
        context = Context(backend, journal)
        proposal = await proposed(context, EvacuationWay.STANDBY)
        assert proposal.stakes.stopped == ()
        await confirm_and_run(proposal)
        assert all(lab.where(vm) not in (None, NODE) for vm in LIVE)
        assert await offered_after_standby(context) == dict.fromkeys(LIVE, NODE)
    for vm in LIVE:
        assert_untouched(lab, vm, before[vm].boot_id, before[vm].ticks)
    assert_nothing_left(lab, tmp_path)
