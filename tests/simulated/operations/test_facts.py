"""Every operation is judged by what the nodes tell, and a missing answer is not a good one."""

import time

import pytest

from backends.analysis.health.assessment import HealthAssessor
from backends.analysis.health.problems import HealthInputs
from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.domains import start_by_hand
from backends.doctor.checks.storage import drbd, iscsi
from backends.doctor.checks.storage.disks import PLACES
from backends.doctor.examine import examine
from backends.journal.store import Journal
from backends.model.change import ChangeKind
from backends.model.errors import Refused, WorkflowFailed
from backends.model.findings import Facts, Finding, ProbeResult, Report, State, Topic
from backends.model.impact import MIGRATION_FAILS
from backends.model.replace import replace
from backends.operations.execution import run_proposal
from backends.operations.planning.proposal import Consent, Context
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.proposal import propose_change
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.move.proposal import propose_move
from support.storage.replicas import connected, on_drbd, split
from support.workflow_helpers import confirm_and_run, written


class Cluster(SimulatedBackend):
    """bravo gives the `instead` answers, for so many `times`, or only the `failure`."""

    def __init__(self):
        super().__init__(3, 9, speed=500, scenario="calm")
        self.instead, self.times, self.failure = {}, 1000, None

    async def collect(self, node, probes):
        facts = await super().collect(node, probes)
        if node != "bravo":
            return facts
        if self.times and (names := self.instead.keys() & facts.outputs.keys()):
            self.times -= 1
            return replace(facts, outputs={**facts.outputs, **{n: self.instead[n] for n in names}})
        return self.failure or facts

    def run_by_hand(self, vm, *nodes):
        self.world.guest(vm).found_on = nodes
        self.world.state.touch(self.world.guest(vm))


@pytest.fixture
async def backend():
    async with Cluster() as backend:
        yield backend


@pytest.fixture
def context(backend, tmp_path):
    return Context(backend, Journal(tmp_path))


async def propose(context, kind, name="", node=None):
    await context.backend.refresh()
    return await propose_change(context, plan_change(context.backend.cluster, kind, name, node))


@pytest.mark.parametrize(
    ("begin", "end", "name"),
    [
        (ChangeKind.CLUSTER_MAINTENANCE, ChangeKind.END_CLUSTER_MAINTENANCE, ""),
        (ChangeKind.NODE_MAINTENANCE, ChangeKind.END_NODE_MAINTENANCE, "alpha"),
        (ChangeKind.MAINTENANCE, ChangeKind.END_MAINTENANCE, "web1"),
        (ChangeKind.UNMANAGE, ChangeKind.MANAGE, "web1"),
    ],
)
async def test_a_guest_that_was_moved_by_hand_is_probed_before_it_is_managed(
    backend, context, begin, end, name
):
    await confirm_and_run(await propose(context, begin, name))
    earlier = await propose(context, end, name)
    backend.run_by_hand("web1", "bravo")
    with pytest.raises(
        Refused, match="web1 is running on bravo, but Pacemaker reports it on alpha"
    ):
        await confirm_and_run(earlier)
    assert "vmferry refresh web1" in (await propose(context, end, name)).refusal
    await confirm_and_run(await propose(context, ChangeKind.REFRESH, "web1"))
    await confirm_and_run(await propose(context, end, name))
    assert (backend.cluster.vm("web1").node, backend.world.guest("web1").boots) == ("bravo", 1)


@pytest.mark.parametrize("libvirt_runs", [True, False])
async def test_a_guest_that_was_started_by_hand_is_not_started_again(
    backend, context, libvirt_runs
):
    await confirm_and_run(await propose(context, ChangeKind.STOP, "web1"))
    backend.run_by_hand("web1", "bravo")
    if not libvirt_runs:
        backend.world.stop_libvirt("bravo")
    assert "web1 is running on bravo" in (await propose(context, ChangeKind.START, "web1")).refusal


async def test_a_guest_that_runs_twice_is_the_first_problem(backend, context):
    backend.run_by_hand("web1", "alpha", "bravo")
    backend.world.stop_libvirt("charlie")
    await backend.refresh()
    report, text = await examine(backend), "web1 RUNS TWICE, on alpha and bravo"
    assert report.findings[0].seen == text
    assert HealthAssessor().judge(backend.cluster, HealthInputs(report)).worst.text == text
    assert text in (await propose_move(context, ["web1"], "bravo")).refusal
    assert text in (await propose(context, ChangeKind.RESTART, "web1")).refusal


async def test_second_instance_appearing_during_a_move_is_reported(backend, context):
    proposal = await propose_move(context, ["web1"], "charlie")
    backend.instead = {"running domains": ProbeResult(0, backend.world.guest("web1").domain)}
    with pytest.raises(WorkflowFailed, match="web1 RUNS TWICE, on bravo and charlie"):
        await confirm_and_run(proposal)


async def test_a_node_with_an_unmanaged_domain_is_not_empty(backend, context):
    start_by_hand(backend.world.state, "scratch", "bravo")
    await backend.refresh()
    proposal = await propose_evacuation(context, "bravo")
    assert any("scratch" in warning for warning in proposal.briefing.warnings)
    with pytest.raises(WorkflowFailed, match="scratch is running on bravo"):
        await confirm_and_run(proposal)


async def test_the_fencing_of_a_node_that_answers_is_not_confirmed(backend, context):
    backend.world.state.hosts["alpha"].unclean = True
    refusal = (await propose(context, ChangeKind.CONFIRM_FENCING, "alpha")).refusal
    assert "alpha is not powered off" in refusal and "web1" in refusal


async def test_a_silent_node_is_only_marked_where_no_data_is_at_stake(backend, context):
    backend.failure = Facts("bravo", error="nothing came")
    await confirm_and_run(await propose(context, ChangeKind.STOP, "web1"))
    for make in (
        lambda: propose(context, ChangeKind.START, "web1"),
        lambda: propose_move(context, ["web1"], "bravo"),
        lambda: propose(context, ChangeKind.MAINTENANCE, "web1"),
        lambda: propose(context, ChangeKind.END_MAINTENANCE, "web1"),
    ):
        proposal = await make()
        assert proposal.briefing.not_checked or "into maintenance" in proposal.title
        await run_proposal(proposal, Consent(), lambda _: None)
    assert backend.cluster.vm("web1").node == "bravo"


@pytest.mark.parametrize("denied", [True, False])
async def test_a_silent_replica_needs_consent_unless_the_login_can_never_ask(
    backend, context, denied
):
    on_drbd(backend, "web1", connected())
    backend.failure = Facts("bravo", error="nothing came", denied=denied)
    move = await propose_move(context, ["web1"], "bravo")
    assert (move.migrations.verdicts[0].title, move.stakes.needs_unchecked) == (
        "LIVE, NOT CHECKED",
        not denied,
    )


async def test_a_guest_that_has_vanished_may_run_on_a_silent_node(backend, context):
    await confirm_and_run(await propose(context, ChangeKind.MAINTENANCE, "web1"))
    backend.run_by_hand("web1", "bravo")
    backend.failure = Facts("bravo", error="nothing came")
    assert (await propose(context, ChangeKind.END_MAINTENANCE, "web1")).stakes.needs_unchecked


@pytest.mark.parametrize(
    "instead",
    [
        {drbd.PROC.name: ProbeResult()},
        {drbd.PROC.name: ProbeResult(0, "a new format")},
        {PLACES: ProbeResult(0, "a new format")},
        {iscsi.STATES.name: ProbeResult()},
    ],
)
async def test_a_missing_answer_about_the_data_needs_a_consent_of_its_own(
    backend, context, instead
):
    on_drbd(backend, "web1", connected())
    earlier = await propose_move(context, ["web1"], "bravo")
    assert not earlier.briefing.not_checked
    backend.instead = instead
    proposal = await propose_move(context, ["web1"], "bravo")
    assert proposal.migrations.verdicts[0].title == "LIVE, NOT CHECKED"
    for each in (proposal, earlier):
        with pytest.raises((Refused, WorkflowFailed), match="not checked"):
            await run_proposal(each, Consent(), lambda _: None)
    assert not any("--move" in command for command in written(backend))


async def test_a_late_answer_about_the_data_is_asked_for_again(backend, context):
    on_drbd(backend, "web1", connected())
    backend.instead, backend.times = {drbd.PROC.name: ProbeResult()}, 1
    assert not (await propose_move(context, ["web1"], "bravo")).briefing.not_checked
    assert backend.times == 0


async def test_another_late_answer_is_only_marked(backend, context):
    backend.instead = {"memory": ProbeResult()}
    proposal = await propose_move(context, ["web1"], "bravo")
    assert (proposal.migrations.verdicts[0].title, proposal.stakes.needs_unchecked) == (
        "LIVE, NOT CHECKED",
        False,
    )


@pytest.mark.parametrize("live", [True, False])
@pytest.mark.parametrize(
    ("kind", "node"), [(ChangeKind.BAN, "alpha"), (ChangeKind.PREFER, "bravo")]
)
async def test_no_side_effect_takes_a_guest_to_a_stale_replica(backend, context, kind, node, live):
    backend.world.guest("web1").allow_migrate = live
    on_drbd(backend, "web1", connected())
    context = replace(context, report=await examine(backend))
    earlier = await propose(context, kind, "web1", node)
    on_drbd(backend, "web1", split("alpha"))
    assert "web1 would lose data" in (await propose(context, kind, "web1", node)).refusal
    with pytest.raises(Refused, match="web1 would lose data"):
        await run_proposal(earlier, Consent(("web1",), unchecked=True), lambda _: None)


@pytest.mark.parametrize("node", ["alpha", "bravo"])
async def test_a_start_on_the_other_side_of_a_split_needs_a_consent(backend, context, node):
    await confirm_and_run(await propose(context, ChangeKind.STOP, "web1"))
    await confirm_and_run(await propose(context, ChangeKind.PREFER, "web1", node))
    on_drbd(backend, "web1", connected())
    earlier = await propose(context, ChangeKind.START, "web1")
    assert not earlier.briefing.not_checked
    on_drbd(backend, "web1", split(node))
    assert (await propose(context, ChangeKind.START, "web1")).stakes.needs_unchecked is (
        node == "bravo"
    )
    if node == "bravo":
        with pytest.raises(Refused, match="whether web1 finds its newest data on bravo"):
            await run_proposal(earlier, Consent(), lambda _: None)


@pytest.mark.parametrize("answer", [ProbeResult(), ProbeResult(0, "a new format")])
async def test_a_start_needs_a_consent_without_the_state_of_drbd(backend, context, answer):
    await confirm_and_run(await propose(context, ChangeKind.STOP, "web1"))
    await confirm_and_run(await propose(context, ChangeKind.PREFER, "web1", "bravo"))
    assert not (await propose(context, ChangeKind.START, "web1")).briefing.not_checked
    backend.instead = {drbd.PROC.name: answer}
    assert (await propose(context, ChangeKind.START, "web1")).stakes.needs_unchecked


@pytest.mark.parametrize(("minutes", "faults"), [(1, 1), (12, 1), (12, 0)])
async def test_an_old_fault_is_in_the_plan_with_its_age(context, minutes, faults):
    fault = Finding(Topic.CPU, "cpu", State.WRONG, "older", vm="web1", impact=MIGRATION_FAILS)
    report = Report((fault,) * faults, at=time.time() - 60 * minutes)
    proposal = await propose_move(replace(context, report=report), ["web1"], "bravo")
    assert sum("expected to fail" in step for step in proposal.briefing.steps) == faults
    assert any("minutes ago" in text for text in proposal.briefing.warnings) is (
        minutes * faults > 3
    )


@pytest.mark.parametrize("sign_of_life", [{}, {"denied": True}, {"timed_out": True}])
async def test_a_slow_node_does_not_count_as_powered_off(backend, context, sign_of_life):
    backend.world.state.hosts["bravo"].unclean = True
    backend.failure = Facts("bravo", error="nothing came", **sign_of_life)
    proposal = await propose(context, ChangeKind.CONFIRM_FENCING, "bravo")
    assert (proposal.refusal, proposal.stakes.needs_unchecked) == (None, bool(sign_of_life))
