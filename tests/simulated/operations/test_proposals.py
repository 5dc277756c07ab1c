"""Both front ends show all of a proposal, and its run ends with a check of all guests."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from functools import partial

import pytest

from backends.clusters.simulated import SimulatedBackend, resources
from backends.clusters.simulated.domains import start_by_hand
from backends.clusters.simulated.state import MiB
from backends.journal.store import Journal
from backends.model.change import ChangeKind
from backends.model.cluster import VM, Cluster, Phase, VMState
from backends.model.commands import constraint_commands, resource_commands
from backends.model.errors import Refused, WorkflowFailed
from backends.model.migration import MigrationPolicy
from backends.model.overview import PlanEdits
from backends.model.plan import Command
from backends.model.replace import replace
from backends.model.resources import Resource
from backends.operations.execution import run_proposal
from backends.operations.planning.completion import with_report
from backends.operations.planning.proposal import AnyProposal, Consent, Context
from backends.operations.progress import Stage
from backends.operations.supervising.closing import ClosingCheck
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.supervising.supervisor import start_operation
from backends.operations.undo import past_actions, propose_undo
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.proposal import propose_change
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.fence_test import propose_fence_test
from backends.operations.workflows.fixes.catalog import vm_fixes
from backends.operations.workflows.fixes.proposal import propose_fixes
from backends.operations.workflows.move.clear import propose_clear
from backends.operations.workflows.move.proposal import MoveOptions, propose_move
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from backends.operations.workflows.reboot.proposal import propose_reboot
from backends.operations.workflows.rescue import propose_rescue
from backends.operations.workflows.unstandby import propose_unstandby
from support.cli.still_backend import StillBackend
from support.faulty_cluster import Faulty
from support.operations.scene import HookedWriter, boots, living, place, typed
from support.plans import warned_of
from support.recording_ui import Table, text
from support.waiting import until
from support.workflow_helpers import (
    carry_out,
    confirm_and_run,
    failure_of,
    written,
    written_as_planned,
)
from tui.actions.unstandby import EndStandbyAction
from tui.cli.formats.proposal import proposal_document, show_proposal
from tui.dialogs.proposal import proposal_dialog
from tui.session.failback import FailbackService
from widgets.base.selection import Selection


def small(scenario: str = "calm", nodes: int = 3, vms: int = 12) -> SimulatedBackend:
    backend = SimulatedBackend(nodes, vms, 1, 0, scenario)
    for guest in backend.world.state.guests.values():
        guest.dirty_rate_bytes_per_s, guest.memory_bytes = 0.0, 64 * MiB
    return backend


@pytest.fixture
async def context(journal: Journal) -> AsyncIterator[Context]:
    async with living(small()) as backend:
        yield Context(backend, journal)


async def change(context: Context, kind: ChangeKind, name: str = "web1") -> AnyProposal:
    return await propose_change(context, plan_change(context.backend.cluster, kind, name))


async def emptied(context: Context) -> Context:
    await confirm_and_run(await propose_evacuation(context, "charlie"))
    return context


async def copying(context: Context) -> Context:
    backend = context.backend
    guest = backend.world.guest("web1")
    guest.migration_speed_bytes_per_s, guest.migrate_to_timeout_s = 1024, 1e6
    typed(backend, *constraint_commands.move("web1", "bravo").argv)
    await until(lambda: any(m.phase is Phase.COPYING for m in backend.cluster.migrations), "a copy")
    return context


async def propose(context: Context, operation: str) -> AnyProposal:
    backend = context.backend
    match operation:
        case "move":
            return await propose_move(context, ["web1", "legacy-erp"], "charlie")
        case "evacuate":
            return await propose_evacuation(context, "bravo")
        case "unstandby":
            return await propose_unstandby(await emptied(context), "charlie")
        case "fence test":
            return await propose_fence_test(await emptied(context), "charlie")
        case "abort" | "guard":
            return await propose_rescue(await copying(context), "web1", RescueMode(operation))
        case "rolling reboot":
            return await propose_reboot(
                context, await plan_rolling_reboot(backend, policy=context.policy)
            )
        case "fix":
            return await propose_fixes(context, vm_fixes((await with_report(context)).report))
        case "clear" | "undo":
            await confirm_and_run(
                await propose_move(context, ["web1"], "bravo", MoveOptions(keep=True))
            )
            past = past_actions(context.journal, backend.cluster)[0]
            return await (
                propose_undo(context, past)
                if operation == "undo"
                else propose_clear(context, "web1")
            )
    return await change(context, ChangeKind(operation))


def both_texts(proposal: AnyProposal, capsys: pytest.CaptureFixture[str]) -> tuple[str, str]:
    show_proposal(proposal, verbose=True)
    return capsys.readouterr().out, text(proposal_dialog(replace(proposal, fallback=None), print))


@pytest.mark.parametrize(
    "operation",
    [
        *("move", "evacuate", "unstandby", "fence test", "abort", "guard", "rolling reboot"),
        *("fix", "clear", "undo", "restart", "power off", "maintenance", "ban", "refresh"),
    ],
)
async def test_both_front_ends_show_all_warnings_and_commands(context, operation, capsys):
    whole = await propose(context, operation)
    for proposal in filter(None, (whole, whole.fallback)):
        warnings, sent = (
            [*proposal.briefing.warnings, *proposal.briefing.risks],
            [*map(str, proposal.work.commands)],
        )
        assert sent and proposal.refusal is None
        expected = (
            *warnings,
            *sent,
            *proposal.stakes.stopped,
            *(e.text for e in proposal.briefing.effects),
        )
        for shown in both_texts(proposal, capsys):
            assert [each for each in expected if each not in shown] == []
        document = proposal_document(proposal)
        assert document["warnings"] == warnings
        assert [each["command"] for each in document["commands"]] == sent


async def test_both_front_ends_explain_failures_during_a_rolling_reboot(context, capsys):
    proposal = await propose(replace(context, policy=MigrationPolicy(False)), "rolling reboot")
    for shown in both_texts(proposal, capsys):
        assert "Pacemaker restarts the guest" in shown and "Pacemaker fences charlie" in shown


async def test_both_front_ends_say_that_a_ban_protects_its_vm(journal, capsys):
    async with SimulatedBackend(4, 24, 1, 0, "unfit") as backend:
        [banned] = (vm.id for vm in backend.cluster.vms if vm.constraints)
        proposal = await propose_clear(Context(backend, journal), banned)
    for shown in both_texts(proposal, capsys):
        assert f"protects {banned} from a fault" in shown


async def test_both_offer_to_end_a_standby_during_a_migration_between_other_nodes(context):
    proposal = await propose_unstandby(await copying(await emptied(context)), "charlie")
    assert proposal.refusal is None
    table = Table(context.backend, context.journal)
    action = EndStandbyAction(table.runner, table.queue, FailbackService(table.runner, {}))
    assert action.objection(Selection("charlie")) is None


async def test_the_board_moves_by_the_same_commands_as_the_command_line(context):
    proposal = await propose_move(context, ["web1"], "bravo")
    table = Table(context.backend, context.journal)
    table.moving.dropped(("web1",), "bravo")
    assert not (await table.proposal()).switches
    await table.confirm()
    await table.ui.close()
    assert written_as_planned(context.backend) == [*map(str, proposal.work.commands)]


async def test_nothing_is_sent_without_consent_for_each_guest(context):
    proposal = await propose(context, "move")
    error = await failure_of(carry_out(run_proposal, proposal, Consent(("web1",))))
    assert isinstance(error, Refused) and not written(context.backend)


def meanwhile(backend: SimulatedBackend, word: str, act: Callable[[], object]) -> None:
    """Let something happen right before the first command with this word is sent."""
    acts = [act]

    async def hook(command: Command) -> None:
        if word in str(command) and acts:
            acts.pop()()

    backend.writer = HookedWriter(backend.writer, hook)


def set_on(backend: SimulatedBackend, vm: str, name: str, value: str, *flags: str) -> None:
    words = ("--set-parameter", name, "--parameter-value", value)
    typed(backend, "crm_resource", "--resource", vm, *flags, *words)


def restart_cache(backend: SimulatedBackend) -> None:
    """Have Pacemaker restart it for a cause that the configuration does not show."""
    guest = backend.world.guest("cache")
    guest.started_with = {**guest.parameters, "migration_transport": "unix"}
    typed(backend, *resource_commands.set_meta("cache", "target-role", "Started").argv)


def copy_cache(backend: SimulatedBackend) -> None:
    guest = backend.world.guest("cache")
    guest.found_on = ("alpha", "bravo")
    backend.world.state.touch(guest)


@pytest.mark.parametrize(
    ("harm", "message"),
    [
        (restart_cache, "cache was restarted without your confirmation"),
        (copy_cache, "cache RUNS TWICE"),
    ],
)
async def test_a_bystander_that_came_to_harm_is_named_instead_of_a_success(context, harm, message):
    proposal, reports = await change(context, ChangeKind.MAINTENANCE), []
    meanwhile(context.backend, "maintenance", partial(harm, context.backend))
    error = await failure_of(run_proposal(proposal, Consent(), reports.append))
    assert isinstance(error, WorkflowFailed) and message in error.what
    assert not any(each.stage is Stage.DONE for each in reports)


@pytest.mark.parametrize(
    ("vm", "ending"),
    [
        ("web1", "; web1 is running on bravo, and was not restarted"),
        ("legacy-erp", "; legacy-erp is running on bravo"),
    ],
    ids=["live", "by a restart"],
)
async def test_harm_to_a_bystander_does_not_hide_how_a_move_has_ended(context, vm, ending):
    proposal = await propose_move(context, [vm], "bravo")
    meanwhile(context.backend, '"delete"', partial(restart_cache, context.backend))
    error = await failure_of(confirm_and_run(proposal))
    assert error.what.startswith("cache was restarted") and error.what.endswith(ending)


async def test_harm_to_a_bystander_does_not_hide_the_summary_of_an_evacuation(context):
    proposal = await propose_evacuation(context, "charlie")
    meanwhile(context.backend, "standby", partial(restart_cache, context.backend))
    error = await failure_of(confirm_and_run(proposal))
    assert error.what.startswith("charlie is in standby and empty: 3 VMs moved live")
    assert error.what.endswith("cache was restarted without your confirmation")


async def test_a_stop_that_was_confirmed_at_the_same_time_is_no_surprise(context):
    operation = start_operation(context.backend, context.journal, lambda _: None)
    async with operation as run, ClosingCheck(run, ()).watching():
        await confirm_and_run(await change(context, ChangeKind.STOP, "cache"))
    assert place(context.backend, "cache") is None


async def test_unexpected_harm_to_a_guest_ends_a_queue(context):
    one_by_one = replace(context, policy=MigrationPolicy(False))
    proposal = await propose_move(one_by_one, ["web1", "vpn"], "bravo")
    meanwhile(context.backend, '"delete"', partial(restart_cache, context.backend))
    error = await failure_of(confirm_and_run(proposal))
    assert error.what.count("cache was restarted") == 1
    assert [place(context.backend, vm) for vm in ("web1", "vpn")] == ["bravo", "alpha"]


async def test_unexpected_harm_to_a_guest_ends_a_rolling_reboot(context):
    backend = context.backend
    plan = await plan_rolling_reboot(backend, restarted=("mail", "legacy-erp"))
    meanwhile(backend, "rolling-reboot --delete", partial(restart_cache, backend))
    error = await failure_of(confirm_and_run(await propose_reboot(context, plan)))
    assert "cache was restarted" in error.what
    assert sorted(host.boots for host in backend.world.state.hosts.values()) == [1, 1, 2]


@pytest.fixture
def mounts(monkeypatch: pytest.MonkeyPatch) -> list[Resource]:
    """Storage that is active on charlie for as long as it is in this list."""
    active, clones = [Resource("gfs2", roles=(("charlie", "Started"),))], resources._clones
    monkeypatch.setattr(resources, "_clones", lambda *args: (*clones(*args), *active))
    return active


async def test_an_evacuation_waits_until_the_storage_has_stopped(mounts, context):
    proposal, reports = await propose_evacuation(context, "charlie"), []
    task = asyncio.create_task(run_proposal(proposal, Consent(), reports.append))
    await until(lambda: any("waiting for gfs2" in each.text for each in reports), "it waits")
    assert not task.done()
    mounts.clear()
    context.backend.world.state.touch(context.backend.world.guest("web1"))
    await task
    assert "in standby and empty" in reports[-1].text


async def test_storage_that_cannot_be_stopped_keeps_a_node_from_being_empty(mounts, context):
    mounts[0] = replace(mounts[0], failed=True, blocked=True)
    assert "gfs2 has failed" in (await failure_of(emptied(context))).what
    assert "gfs2" in (await failure_of(propose_fence_test(context, "charlie"))).what


async def test_a_domain_that_pacemaker_does_not_know_keeps_a_node_from_being_empty(journal):
    backend = small()
    start_by_hand(backend.world.state, "scratch", "charlie")
    async with living(backend):
        proposal = await propose_evacuation(Context(backend, journal), "charlie")
        assert any("scratch" in warning for warning in proposal.briefing.warnings)
        assert "scratch" in (await failure_of(confirm_and_run(proposal))).what


async def test_an_evacuation_names_the_vm_that_its_moves_displace(journal):
    async with living(small(nodes=2, vms=6)) as backend:
        context = Context(backend, journal, edits=PlanEdits(targets={"db-primary": "bravo"}))
        proposal = await propose_evacuation(context, "alpha")
        dialog, before = proposal_dialog(proposal, print), boots(backend)
        assert "3 VMs on alpha" in text(dialog)
        assert "migrate db-replica from bravo to alpha" in text(dialog)
        assert "STOP" in dialog.words and "db-replica" in proposal.stakes.stopped
        assert not any("(it is in standby)" in warning for warning in proposal.briefing.warnings)
        reports = await confirm_and_run(proposal.fallback)
        assert "db-replica has migrated onto alpha" in reports[-1].text
        assert boots(backend) == before


async def test_an_evacuation_without_live_moves_claims_no_duration(journal, capsys):
    backend = small(nodes=2, vms=2)
    backend.world.guest("web1").allow_migrate = False
    backend.world.state.touch(backend.world.guest("web1"))
    async with backend:
        proposal = await propose_evacuation(Context(backend, journal), "alpha")
    for shown in both_texts(proposal, capsys):
        assert "about 0 s" not in shown and "(alpha is in standby)" in shown


async def test_a_vm_whose_move_stops_a_companion_leaves_only_with_consent(journal):
    backend = small()
    follower = backend.world.guest("legacy-erp")
    leader = next(
        g
        for g in backend.world.state.guests.values()
        if g.host == follower.host and g.allow_migrate and not g.group
    )
    follower.colocated_with, node = leader.id, follower.host
    async with living(backend):
        proposal = await propose_evacuation(Context(backend, journal), node)
        assert not proposal.fallback.stakes.stopped
        await confirm_and_run(proposal.fallback)
        assert (leader.host, follower.boots) == (node, 1)
        await confirm_and_run(await propose_evacuation(Context(backend, journal), node))
        assert leader.host == follower.host != node and leader.boots == 1


async def test_last_line_names_the_node_to_which_a_vm_returned(context):
    proposal = await propose_move(context, ["vpn"], "charlie", MoveOptions(may_return=True))
    last_line = "vpn is running on alpha, not on charlie; before that, it was on charlie"
    with pytest.raises(WorkflowFailed, match=last_line):
        await confirm_and_run(proposal)
    assert place(context.backend, "vpn") == "alpha"


@pytest.mark.parametrize("minutes", [0, 12])
async def test_findings_of_the_doctor_are_in_the_plan_with_their_age(journal, minutes):
    async with Faulty() as backend:
        context = await with_report(Context(backend, journal, policy=MigrationPolicy(False)))
        report = replace(context.report, at=time.time() - 60 * minutes)
        failing = await propose_move(replace(context, report=report), ["web1"], "bravo")
        routine = await propose_move(replace(context, report=report), ["web1"], "charlie")
    assert failing.stakes.stopped == ("web1",) and "expected to fail" in failing.briefing.steps[1]
    assert "to shut down" in " ".join(failing.briefing.risks)
    age = f"the doctor examined the cluster {minutes} minutes ago"
    assert (age in failing.briefing.warnings, age in routine.briefing.warnings) == (
        bool(minutes),
        False,
    )


async def test_a_guest_whose_domain_has_vanished_is_not_taken_for_running(journal, monkeypatch):
    monkeypatch.setattr("backends.operations.supervising.closing.IDLE_S", 0.0)
    vm = VM("web1", VMState.RUNNING, node="alpha", nodes=("alpha",))
    async with StillBackend(Cluster(vms=(vm,))) as backend:
        backend.writer = object()  # only so that it is not read-only
        operation = start_operation(backend, journal, lambda _: None)
        with pytest.raises(WorkflowFailed, match=r"cannot tell whether .* web1"):
            async with operation as run, ClosingCheck(run, ()).watching():
                backend._states.publish(Cluster(vms=(replace(vm, state=VMState.UNKNOWN),)))


async def test_a_queue_passes_on_reports_about_a_vm_that_is_not_in_it(context):
    """The companion returns with vpn, to a node where its history has to be deleted first."""
    context.backend.world.guest("web1").colocated_with = "vpn"
    context.backend.world.guest("vpn").preferences = {"alpha": 1000}
    proposal = await propose_move(context, ["vpn"], "charlie", MoveOptions(may_return=True))
    reports = []
    with pytest.raises(WorkflowFailed, match="not on charlie"):
        await run_proposal(proposal, proposal.stakes.full_consent, reports.append)
    assert any(each.vm == "web1" and "history" in each.text for each in reports)
    assert [place(context.backend, vm) for vm in ("vpn", "web1")] == ["alpha", "alpha"]


async def test_an_evacuation_names_the_guest_that_moves_along_and_cannot_be_held(journal):
    async with SimulatedBackend(3, 16, 1, speed=200, scenario="calm") as backend:
        companion = backend.world.guest("dns1")
        companion.colocated_with, companion.after = "web1", ("web1",)
        proposal = await propose_evacuation(Context(backend, journal), "alpha")
    for failed, others in (("web1", {"dns1"}), ("dns1", set())):
        assert warned_of({"warnings": proposal.briefing.warnings}, failed) == others
