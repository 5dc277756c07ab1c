"""The three questions, judged by what real Ceph answered in the lab."""

import pytest

from backends.audit.replicas import judge_replicas
from backends.doctor.checks.storage import ceph, servers, suite
from backends.doctor.examine import judge
from backends.doctor.probes import PROCESSES
from backends.doctor.replicas import parse_daemons
from backends.model.findings import Facts, ProbeResult, State
from backends.model.impact import Now
from support.storage.cases import bad, context
from support.storage.recordings import outdated, replay, results

VM, NODES = "rbd1", ("alpha", "bravo", "charlie")
CHECKS = (suite.CHECK, servers.CHECK)


def examine(state, replaced=None):
    facts = {node: Facts(node, replaced or {}) for node in NODES}
    return judge(replay("ceph", state).with_facts(facts), CHECKS)


def test_the_recording_answers_todays_probes():
    assert not outdated("ceph", CHECKS)


@pytest.mark.parametrize("state", ["healthy", "no-keyring"])
def test_healthy_ceph_raises_no_alarm(state):
    report = examine(state)
    assert bad(report.findings) == []
    assert not any(each.check == "ceph health" for each in report.findings)
    assert not any(each.may_be_degraded for each in report.servers)


@pytest.mark.parametrize(
    ("state", "nodes"),
    [
        ("no-secret", {"charlie"}),
        ("wrong-key", {"charlie"}),
        ("cut-off", {"charlie"}),
        ("osd-down", set()),
        ("monitor-down", set()),
        ("two-osds-down", {*NODES}),
    ],
)
def test_a_guest_cannot_go_to_a_node_that_does_not_open_its_image(state, nodes):
    report = examine(state)
    assert {node for node in NODES if report.start_failures(VM, "alpha", node)} == nodes
    assert {each.node for each in report.harmful.findings} == nodes
    assert any("the same on every node" in each.seen for each in report.findings) == (not nodes)


def test_a_wrong_key_is_replaced_by_one_that_works():
    rejected, differing = bad(examine("wrong-key").findings)
    assert rejected.fixes[0].lines[0].startswith("ssh -n alpha virsh")
    assert "different value" in differing.seen


@pytest.mark.parametrize(
    ("state", "now"),
    [
        ("osd-down", Now.AT_RISK),
        ("monitor-down", Now.AT_RISK),
        ("two-osds-down", Now.IMPAIRED),
    ],
)
def test_faults_are_found_without_daemons_on_the_nodes(state, now):
    report = examine(state, {PROCESSES.name: ProbeResult(0, "1 init init\n")})
    found = {each.impact.now for each in bad(report.findings) if each.affects_guest(VM, "alpha")}
    assert now in found and found <= {now, Now.AT_RISK}


def test_monitors_that_answer_no_node_have_no_quorum():
    silence = ProbeResult(1, "", "[errno 110] RADOS timed out (error connecting to the cluster)")
    [finding] = bad(examine("healthy", {"ceph-health 1": silence}).findings)
    assert finding.impact.now is Now.IMPAIRED and "no quorum" in finding.seen


def test_inactive_placement_groups_warn_but_refuse_no_move_of_an_image_that_opens():
    health = ProbeResult(0, "HEALTH_WARN Reduced data availability: 1 pg inactive\n")
    [finding] = bad(examine("healthy", {"ceph-health 1": health}).findings)
    assert finding.impact.now is Now.IMPAIRED and not finding.hinders


@pytest.mark.parametrize("state", ["healthy", "osd-down", "monitor-down"])
def test_ceph_cannot_spare_a_node_while_a_daemon_is_down_on_another(state):
    is_degraded, answers = state != "healthy", results("ceph", state, "alpha")
    needed = {each.node for each in examine(state).servers if each.why_needed}
    assert needed == ({"alpha", "bravo"} if is_degraded else set())
    problems = judge_replicas("alpha", parse_daemons(answers[PROCESSES.name]), answers)
    assert [each.passes for each in problems] == [True] * is_degraded


@pytest.mark.parametrize("status", [1, 77, 127])
def test_an_image_that_cannot_be_tried_is_not_checked_and_needs_no_consent(status):
    report = examine("healthy", {"rbd image 1": ProbeResult(status)})
    assert {each.state for each in bad(report.findings)} == {State.UNKNOWN}
    assert not report.harmful.findings and not report.unchecked.findings


@pytest.mark.parametrize(("name", "count"), [("vms/{}", 1), ("pool{}/a", ceph.MOST_POOLS)])
def test_hundreds_of_disks_need_few_processes(name, count):
    disk = f"<disk type='network'><source protocol='rbd' name='{name}'/><target dev='vda'/></disk>"
    examined = context({"alpha": {}, "bravo": {}}, *map(disk.format, range(300)))
    assert len(ceph.KIND.opens.further_probes(examined, "bravo")) == count
    assert len(ceph.KIND.serves.further_probes(examined, "bravo")) == 1
    assert any("were not checked" in each.seen for each in suite.judge(examined)) == (count > 1)
