"""One plan and one consent change several VMs, and no others."""

from __future__ import annotations

import pytest

from backends.model.change import ChangeKind
from backends.model.errors import Refused
from backends.model.overview import PlanEdits
from backends.operations.execution import run_proposal
from backends.operations.planning.proposal import Consent, Context
from backends.operations.progress import Stage
from backends.operations.resume import resume
from backends.operations.undo import past_actions, propose_undo
from backends.operations.workflows.change.batch import propose_changes
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.fixes.live_migration import propose_fits
from backends.operations.workflows.move.clear import propose_clears
from support.operations.scene import HookedWriter, boots, calm, left_behind, rebooted, typed
from support.workflow_helpers import (
    at,
    carry_out,
    cut_short,
    failure_of,
    found,
    interrupted,
    leave_room,
    unfinished,
    written,
    written_as_planned,
)
from tui.dialogs.proposal import proposal_dialog

BOTH = ("web1", "web2")


async def propose(backend, journal, kind, vms=BOTH, left_out=()):
    context = Context(backend, journal, edits=PlanEdits(frozenset(left_out)))
    return await propose_changes(context, {v: plan_change(backend.cluster, kind, v) for v in vms})


async def confirm(proposal):
    return await carry_out(run_proposal, proposal, proposal.stakes.full_consent)


def stopped(backend):
    return {vm.id for vm in backend.cluster.vms if vm.node is None}


async def test_one_write_stops_several_and_one_undo_starts_only_those(journal):
    async with calm() as backend:
        vms = (*BOTH, "staging", "vpn")
        proposal = await propose(backend, journal, ChangeKind.STOP, vms, left_out=["vpn"])
        assert [(row.vm, row.why) for row in proposal.table.rows] == [("staging", "is stopped")]
        with pytest.raises(Refused, match="web2"):
            await carry_out(run_proposal, proposal, Consent(("web1",)))
        await confirm(proposal)
        assert stopped(backend) == {*BOTH, "staging"} and len(written(backend)) == 1
        [past] = past_actions(journal, backend.cluster)
        await confirm(await propose_undo(Context(backend, journal), past))
        assert stopped(backend) == {"staging"}
        assert not past_actions(journal, backend.cluster)


async def test_a_start_foresees_the_memory_of_stopped_vms_and_asks_if_it_is_short(journal):
    async with calm() as backend:
        await confirm(await propose(backend, journal, ChangeKind.STOP))
        roomy = await propose(backend, journal, ChangeKind.START)
        assert roomy.table.overview.memory and not roomy.stakes.overfilled
        await confirm(roomy)
        for each in roomy.table.overview.memory:
            assert each.total - each.free_after == backend.cluster.node(each.node).memory_used_bytes
        await confirm(await propose(backend, journal, ChangeKind.STOP))
        leave_room(backend, alpha=0, bravo=0, charlie=0)
        await backend.refresh()
        short = await propose(backend, journal, ChangeKind.START)
        assert proposal_dialog(short, print).words == ("OVERFILL",)
        with pytest.raises(Refused, match="overfilling"):
            await carry_out(run_proposal, short, Consent())


@pytest.mark.parametrize(
    "kind", ["restart", "power off", "maintenance", "unmanage", "refresh", "prefer", "ban"]
)
async def test_each_kind_sends_what_its_plan_shows(journal, kind):
    async with calm() as backend:
        before, proposal = boots(backend), await propose(backend, journal, ChangeKind(kind))
        reports = await confirm(proposal)
        assert "web1 and web2" in reports[-1].text
        assert written_as_planned(backend) == [*map(str, proposal.work.commands)]
        assert rebooted(backend, before) == ({*BOTH} if kind == "restart" else set())
        assert not unfinished(journal) and not backend.cluster.records


async def test_the_next_run_finishes_an_interrupted_restart(journal):
    async with calm() as backend:
        before, proposal = boots(backend), await propose(backend, journal, ChangeKind.RESTART)
        await cut_short(at(Stage.FOLLOWING), run_proposal, proposal, proposal.stakes.full_consent)
        [entry] = interrupted(backend, journal)
        await carry_out(resume, backend, entry)
        assert rebooted(backend, before) == {*BOTH} and stopped(backend) == {"staging"}


async def test_the_next_run_does_not_stop_a_vm_that_was_started_meanwhile(journal):
    async with calm() as backend:
        proposal = await propose(backend, journal, ChangeKind.STOP)
        await cut_short(at(Stage.FOLLOWING), run_proposal, proposal, proposal.stakes.full_consent)
        await backend.advance(60)
        typed(backend, *proposal.plan[0].undo[0].command.argv)
        await backend.advance(60)
        [entry] = interrupted(backend, journal)
        reports = await carry_out(resume, backend, entry)
        assert stopped(backend) == {"web2", "staging"} and "web1 is running" in reports[-1].text


async def test_a_series_that_fails_says_how_far_it_got(journal):
    async with calm() as backend:
        proposal = await propose(backend, journal, ChangeKind.POWER_OFF, (*BOTH, "vpn"))

        async def refuse_web2(command):
            if "web2" in command.argv:
                raise Refused("not now")

        backend.writer = HookedWriter(backend.writer, refuse_web2)
        error = await failure_of(confirm(proposal))
        assert "done for web1; not started for vpn" in str(error)
        assert stopped(backend) == {"web1", "staging"}


async def test_the_constraints_of_several_vms_are_cleared(journal):
    async with calm() as backend:
        await confirm(await propose(backend, journal, ChangeKind.PREFER))
        proposal = await propose_clears(Context(backend, journal), (*BOTH, "vpn"))
        await confirm(proposal)
        assert [row.vm for row in proposal.table.rows] == ["vpn"] and not left_behind(backend)
        assert written_as_planned(backend)[2:] == [*map(str, proposal.work.commands)]


async def test_several_vms_are_fixed(journal):
    async with calm() as backend:
        for vm in BOTH:
            typed(
                backend,
                "crm_resource",
                "--resource",
                vm,
                "--meta",
                "--set-parameter",
                "allow-migrate",
                "--parameter-value",
                "false",
            )
        await backend.refresh()
        proposal = await propose_fits(Context(backend, journal), BOTH)
        await confirm(proposal)
        assert all(found(backend, vm).live_migration.possible for vm in BOTH)
        assert written_as_planned(backend) == [*map(str, proposal.work.commands)]
