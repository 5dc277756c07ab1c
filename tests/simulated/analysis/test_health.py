"""What is wrong, how serious it is, and in which order it is shown."""

from __future__ import annotations

import pytest

from backends.analysis.constraints import left_over
from backends.analysis.health.assessment import HealthAssessor, judge_health
from backends.analysis.health.problems import Grade, Health, HealthInputs
from backends.analysis.moves.mobility import Mobility, MobilityKind
from backends.analysis.moves.queue import Move, QueueItem, QueueState
from backends.analysis.states import describe_silence
from backends.clusters.simulated import SCENARIOS, SimulatedBackend
from backends.model.cluster import (
    Cluster,
    Constraint,
    ConstraintKind,
    Failure,
    HypervisorState,
    LibvirtStatus,
    Migration,
    NodeState,
    Operation,
    Phase,
    StaleSource,
    VMState,
)
from backends.model.findings import Finding, Report, State, Topic
from backends.model.impact import HARMLESS
from backends.model.replace import replace
from support.core.clusters import NODES, make_cluster, vm

WELL = replace(make_cluster(vm()), fencing_enabled=True)


def health(cluster: Cluster, known: HealthInputs | None = None) -> Health:
    return judge_health(cluster, known or HealthInputs())


def test_a_cluster_without_a_fault_has_no_problem() -> None:
    assert health(WELL) == Health()
    assert health(WELL).worst is None
    assert health(WELL).of_vm("web1") is Grade.FINE
    assert health(WELL).of_node("alpha") is Grade.FINE


@pytest.mark.parametrize(
    ("state", "grade"),
    [
        (VMState.FAILED, Grade.ERROR),
        (VMState.BLOCKED, Grade.ERROR),
        (VMState.STOPPED, Grade.ERROR),
        (VMState.UNKNOWN, Grade.WARNING),
        (VMState.PAUSED, Grade.WARNING),
        (VMState.RUNNING, Grade.FINE),
        (VMState.STARTING, Grade.FINE),
    ],
)
def test_a_state_has_its_grade(state: VMState, grade: Grade) -> None:
    assert health(make_cluster(vm(state=state))).of_vm("web1") is grade


def test_who_is_stopped_on_purpose_is_no_problem_to_go_to() -> None:
    meant = replace(vm(node=None, state=VMState.STOPPED), target_role="stopped")
    found = health(replace(WELL, vms=(meant,)))
    assert found.of_vm("web1") is Grade.NOTE
    assert found.worst is None
    assert found.urgent == ()


def test_a_lost_node_comes_before_all_else() -> None:
    lost = replace(NODES[2], state=NodeState.UNCLEAN, unclean=True)
    blocked = vm("a-blocked", state=VMState.BLOCKED)
    found = health(replace(make_cluster(blocked, nodes=(*NODES[:2], lost)), fencing_enabled=False))
    assert [p.node or p.vm for p in found.problems] == ["charlie", "a-blocked", None]
    assert found.worst is not None
    assert "charlie is unclean" in found.worst.text
    assert found.of_node("charlie") is Grade.ERROR


def test_libvirt_that_is_down_and_a_source_that_is_old_are_the_nodes() -> None:
    down = replace(NODES[1], hypervisor=LibvirtStatus(HypervisorState.DOWN, "refused"))
    old = replace(
        WELL, nodes=(NODES[0], down), stale=(StaleSource("libvirt", "alpha", 0.0, "no answer"),)
    )
    found = health(old)
    assert found.of_node("alpha") is Grade.WARNING
    assert found.of_node("bravo") is Grade.WARNING
    assert any("refused" in problem.text for problem in found.problems)


def test_a_failure_is_told_with_its_reason() -> None:
    failed = Failure("web1", "bravo", "migrate_to", 1, "no route to host", None)
    ip = Failure("vip", "bravo", "start", 1, "", None)
    found = health(replace(WELL, failures=(failed, ip)))
    assert found.vms["web1"][0].text == "migrate_to of web1 failed on bravo: no route to host"
    assert found.nodes["bravo"][0].text == "start of vip failed on bravo"


@pytest.mark.parametrize(
    ("settings", "grade"),
    [
        ({"migrate_to_on_fail": None}, Grade.ERROR),
        ({"migrate_to_on_fail": "block"}, Grade.WARNING),
        ({"maintenance": True}, Grade.WARNING),
    ],
)
def test_a_stalled_migration_is_an_error_unless_its_guest_is_protected(settings, grade) -> None:
    migration = Migration("web1", "alpha", "bravo", Phase.COPYING, stalled=True)
    cluster = replace(WELL, vms=(replace(vm(), **settings),), migrations=(migration,))
    assert health(cluster).of_vm("web1") is grade


def test_a_migration_first_seen_in_a_late_pass_is_not_fine() -> None:
    migration = Migration("web1", "alpha", "bravo", Phase.COPYING, iteration=9, deadline_s=20)
    cluster = replace(WELL, vms=(replace(vm(), migrate_to_on_fail=None),), migrations=(migration,))
    assert "web1 will be REBOOTED in 0:20 unless" in health(cluster).worst.text


@pytest.mark.parametrize(
    ("used", "free_huge", "grade"),
    [(100, None, Grade.WARNING), (90, 0, Grade.FINE), (99, 40, Grade.FINE)],
)
def test_a_node_without_free_memory_is_a_warning(used, free_huge, grade) -> None:
    node = replace(
        WELL.nodes[0], memory_bytes=100, memory_used_bytes=used, free_huge_pages_bytes=free_huge
    )
    assert health(replace(WELL, nodes=(node, *WELL.nodes[1:]))).of_node(node.name) is grade


def test_what_the_doctor_calls_wrong_reaches_whom_it_concerns() -> None:
    findings = (
        Finding(
            Topic.NAMES,
            "node names",
            State.WRONG,
            "delta is 127.0.1.1",
            node="bravo",
            impact=HARMLESS,
        ),
        Finding(
            Topic.CPU,
            "cpu",
            State.WRONG,
            "incompatible",
            node="bravo",
            concerns=("web1",),
            impact=HARMLESS,
        ),
        Finding(Topic.RESOURCE, "on-fail", State.WARNING, "not set", vm="web1", impact=HARMLESS),
    )
    found = health(WELL, HealthInputs(report=Report(findings)))
    assert [p.text for p in found.vms["web1"]] == ["cpu on bravo: incompatible"]
    assert [p.text for p in found.nodes["bravo"]] == ["node names on bravo: delta is 127.0.1.1"]
    assert sum(each.grade is Grade.ERROR for each in found.problems) == 2


def test_a_migration_that_would_fail_warns_and_a_reboot_is_as_its_owner_wants_it() -> None:
    def grade(kind: MobilityKind) -> Grade:
        return health(WELL, HealthInputs(mobilities={"web1": Mobility(kind)})).of_vm("web1")

    assert grade(MobilityKind.FAILS) is Grade.WARNING
    assert grade(MobilityKind.REBOOT) is Grade.NOTE
    assert grade(MobilityKind.LIVE) is Grade.FINE
    assert grade(MobilityKind.UNKNOWN) is Grade.FINE


async def test_what_is_over_is_no_problem() -> None:
    async with SimulatedBackend(speed=0, scenario="node-loss") as backend:
        await backend.advance(5)
        lost = health(backend.cluster)
        assert [problem.node for problem in lost.urgent] == ["delta"], "one fault, one problem"
        await backend.advance(33)
        assert all(node.can_host for node in backend.cluster.nodes)
        assert health(backend.cluster).urgent == ()


async def test_a_blocked_vm_is_one_problem_with_its_reason() -> None:
    async with SimulatedBackend(speed=0, scenario="failed") as backend:
        await backend.advance(30)
        (only,) = health(backend.cluster).urgent
    assert only.text.startswith(
        "web1 is blocked on alpha, because migrate_to of web1 failed on alpha: "
    )


async def test_a_rebooted_guest_runs_and_is_no_problem() -> None:
    async with SimulatedBackend(speed=0, scenario="stubborn") as backend:
        await backend.advance(70)
        assert backend.cluster.failures
        assert health(backend.cluster).urgent == ()


async def test_libvirt_that_is_silent_is_one_problem_whatever_it_touches() -> None:
    async with SimulatedBackend(speed=0, scenario="libvirt-down") as backend:
        await backend.advance(10)
        cluster = backend.cluster
        fails = Mobility(MobilityKind.FAILS, "libvirt is down on delta")
        mobilities = {each.id: fails for each in cluster.vms if each.node == "delta"}
        (only,) = health(cluster, HealthInputs(mobilities=mobilities)).urgent
    assert only.text.startswith("libvirt on delta is not responding")


async def test_a_node_that_is_not_responding_is_not_reported_as_its_libvirt() -> None:
    async with SimulatedBackend(speed=0, scenario="calm") as backend:
        backend.world.state.hosts["bravo"].alive = False
        await backend.advance(0)
        (stale,) = backend.world.cluster().stale
    assert describe_silence(stale.source, stale.node, stale.reason) == "bravo is not responding"


def test_one_finding_for_many_vms_is_one_problem() -> None:
    vms = tuple(vm(f"web{number}") for number in range(9))
    names = tuple(each.id for each in vms)
    findings = (
        Finding(
            Topic.MEMORY, "room", State.WRONG, "overcommitted", concerns=names, impact=HARMLESS
        ),
    )
    found = health(replace(make_cluster(*vms), fencing_enabled=True),
                   HealthInputs(report=Report(findings)))  # fmt: skip
    assert len(found.vms) == 9
    assert len(found.urgent) == 1
    same = [each for each in found.problems if each.fault == found.urgent[0].fault]
    assert found.urgent[0].fault and len({(each.vm, each.node) for each in same}) == 9


def test_a_vm_that_bans_leave_with_one_node_is_a_warning_whatever_they_were_for() -> None:
    bans = tuple(
        Constraint(f"cli-ban-web1-on-{node}", "web1", node, ConstraintKind.BAN)
        for node in ("bravo", "charlie")
    )
    probes = tuple(Operation(node, "monitor", 1, 7, 0, 1.0) for node in ("bravo", "charlie"))
    banned = replace(vm(), constraints=bans, history=probes)
    assert left_over(banned) == (), "they look intended"
    (only,) = health(replace(WELL, vms=(banned,))).urgent
    assert only.text == "web1 can run only on alpha: it is banned from bravo, charlie"


def test_a_queue_that_stopped_says_why() -> None:
    waits = QueueItem(Move("web1", "bravo"), "alpha")
    stopped = QueueState((waits,), stopped="web2 failed")
    found = health(WELL, HealthInputs(queue=stopped))
    assert found.worst is not None
    assert found.worst.text == "the queue stopped: web2 failed"


def test_a_leftover_constraint_is_to_be_known() -> None:
    left = Constraint("cli-ban-web1-on-bravo", "web1", "bravo", ConstraintKind.BAN)
    found = health(replace(WELL, vms=(replace(vm(), constraints=(left,)),)))
    assert found.of_vm("web1") is Grade.NOTE


def at_other_loads(cluster: Cluster, percent: float) -> Cluster:
    return replace(cluster, vms=tuple(replace(each, cpu_percent=percent) for each in cluster.vms))


@pytest.mark.parametrize("scenario", SCENARIOS)
async def test_who_judges_what_is_new_alone_comes_to_the_same_as_who_judges_all(
    scenario: str,
) -> None:
    judge, found = HealthAssessor(), Health()
    async with SimulatedBackend(speed=0, scenario=scenario) as backend:
        for after_s in range(12):
            await backend.advance(5)
            cluster = backend.cluster
            fails = {each.id: Mobility(MobilityKind.FAILS) for each in cluster.vms[:after_s]}
            report = Report(tuple(map(finding, range(after_s // 4))))
            known = HealthInputs(report, fails)
            assert judge.judge(cluster, HealthInputs()) == judge_health(cluster, HealthInputs())
            found = judge.judge(cluster, known)
            assert found == judge_health(cluster, known)
            assert judge.judge(at_other_loads(cluster, after_s), known) is found
    assert found.problems


def finding(number: int) -> Finding:
    return Finding(
        Topic.CPU,
        f"check {number}",
        State.WRONG,
        "seen",
        concerns=("web1", "web2"),
        impact=HARMLESS,
    )
