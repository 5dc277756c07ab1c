"""What the doctor makes of the answers that the lab's Gluster has given."""

from __future__ import annotations

import pytest

from backends.doctor.checks.storage import gluster, servers, suite
from backends.doctor.examine import judge
from backends.model.findings import Code, Facts, ProbeResult, State
from backends.model.impact import Now
from support.storage.cases import bad
from support.storage.recordings import outdated, recorded, replay

CHECKS = (suite.CHECK, servers.CHECK)
GUESTS = {"fuse1", "pool1", "gfapi1"}


def examine(state, **answers):
    facts = {node: Facts(node, outputs) for node, outputs in answers.items()}
    return judge(replay("gluster", state).with_facts(facts), CHECKS)


def find_blocked(report, target):
    return {vm for vm in GUESTS if report.start_failures(vm, "alpha", target)}


def list_advice(report):
    return {line for each in bad(report.findings) for fix in each.fixes for line in fix.lines}


def test_the_recording_answers_todays_probes():
    assert not outdated("gluster", CHECKS)


def test_healthy_gluster_raises_no_alarm_and_can_spare_each_node():
    report = examine("healthy")
    assert bad(report.findings) == []
    assert [set(each.vms) for each in report.servers] == [GUESTS] * 3
    assert not any(each.why_needed or each.doubt for each in report.servers)


def test_a_missing_mount_is_mounted_as_glusterfs():
    report = examine("unmounted")
    assert find_blocked(report, "charlie") == {"fuse1", "pool1"}
    assert not find_blocked(report, "bravo")
    assert list_advice(report) == {
        "mount -t glusterfs alpha:/gv /mnt/gv",
        "# that lasts until the node reboots",
    }


def test_only_libgfapi_needs_glusterd_on_the_target():
    report = examine("no-glusterd")
    assert find_blocked(report, "charlie") == {"gfapi1"}
    assert not find_blocked(report, "bravo")


@pytest.mark.parametrize("answer", [ProbeResult(), ProbeResult(127), ProbeResult(0, "new words")])
def test_a_volume_that_was_not_read_is_not_checked(answer):
    report = examine("healthy", bravo={"gluster localhost:24007/gv": answer})
    assert {each.state for each in bad(report.findings)} == {State.UNKNOWN}
    assert report.restart_doubts("gfapi1", "alpha", "bravo")


def test_a_hung_mount_freezes_the_guests_with_files_on_it():
    (hung,) = (each for each in examine("hung-mount").findings if each.code is Code.MOUNT_HUNG)
    assert hung.seen == "/mnt/gv (alpha:/gv) hangs, which freezes fuse1 and pool1"
    assert (hung.node, hung.impact.now) == ("alpha", Now.IMPAIRED)


def test_a_lost_brick_makes_the_other_nodes_indispensable():
    report = examine("brick-down")
    assert {each.node for each in report.servers if each.why_needed} == {"alpha", "bravo"}
    assert {each.impact.now for each in bad(report.findings)} == {Now.AT_RISK}
    assert "gluster volume start gv force" in list_advice(report)


def test_a_heal_is_a_caveat_but_no_alarm():
    healing = recorded("gluster", gluster.HEALS).replace("entries: 0", "entries: 3", 1)
    report = examine("healthy", alpha={gluster.HEALS.name: ProbeResult(0, healing)})
    assert report.servers[0].may_be_degraded and not bad(report.findings)
