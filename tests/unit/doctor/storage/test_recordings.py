"""The checks of storage and locking, on what real machines have answered."""

import re

import pytest

from backends.doctor.checks.storage import locking, nfs, suite
from backends.doctor.examine import judge
from backends.doctor.text import group_findings
from backends.model.findings import State, Topic
from backends.model.replace import replace
from backends.pacemaker.cib.dependencies import Dependencies
from machines.faults import FAULTS
from support.storage.cases import bad
from support.storage.recordings import load, replay, storage_probes


def problems(context):
    """All but the true warning that block devices have no lock manager."""
    hung = nfs.KIND.serves.judge(context, suite.survey(context))
    findings = bad((*suite.judge(context), *hung, *locking.judge(context)))
    return [each for each in findings if "no lock manager" not in each.seen]


def advice(context):
    return [
        (fix.node or each.node, line)
        for each in problems(context)
        for fix in each.fixes
        for line in fix.lines
    ]


@pytest.mark.parametrize("profile", FAULTS)
def test_the_recordings_answer_todays_probes(profile):
    for probe in storage_probes(replay(profile), "bravo"):
        recorded = load(profile).get(f"bravo: {probe.name}", {})
        assert recorded.get("script") == probe.script, "run `make record`"


@pytest.mark.parametrize("profile", FAULTS)
def test_healthy_storage_raises_no_alarm(profile):
    assert problems(replay(profile)) == []


@pytest.mark.parametrize(
    ("profile", "fault"),
    [(profile, fault) for profile, faults in FAULTS.items() for fault in faults],
    ids=lambda value: getattr(value, "name", value),
)
def test_each_fault_is_named_and_the_last_stops_the_move(profile, fault):
    findings = problems(replay(profile, fault.name))
    named = [each for each in findings if re.search(fault.finding, each.seen)]
    assert named and State.UNKNOWN not in {each.state for each in named}
    if fault is FAULTS[profile][-1]:
        assert any(each.effect and each.affects("web", "alpha", "bravo") for each in named)


@pytest.mark.parametrize(
    ("profile", "needs"),
    [
        ("gfs2", {"web needs vmfs", "vmfs needs dlm"}),
        ("lvmlockd", {"web needs vg", "vg needs lvmlockd", "lvmlockd needs dlm"}),
        ("ocfs2", {"web needs vmfs"}),
        ("drbd", {"web needs drbd"}),
        ("sbd", set()),
    ],
)
def test_each_disk_is_followed_down_to_its_resources(profile, needs):
    context = replay(profile)
    loose = replace(context.configuration, dependencies=Dependencies())
    findings = problems(replace(context, configuration=loose))
    assert {each.seen.partition(",")[0] for each in findings if " needs " in each.seen} == needs


def test_settings_that_were_never_applied_only_need_adjust():
    lines = advice(replay("drbd", "unadjusted"))
    assert {line for _, line in lines if not line.startswith("#")} == {"drbdadm adjust r0"}


def test_of_a_split_brain_the_side_without_the_guest_is_discarded():
    lines = advice(replay("drbd", "split"))
    assert {node for node, line in lines if "--discard-my-data" in line} == {"bravo"}
    assert not [line for _, line in lines if "drbdadm disconnect" in line], "it is StandAlone"
    assert not any(line == "drbdadm connect r0" for _, line in lines)
    assert ("bravo", "crm_resource --refresh --resource drbd-clone --node bravo") in lines


@pytest.mark.parametrize(
    ("profile", "state", "node", "line"),
    [
        ("lvmlockd", "exclusive", "alpha", "lvchange -asy vg-san/web-disk"),
        ("ocfs2", "offline", "bravo", "systemctl enable o2cb.service"),
    ],
)
def test_the_lowest_layer_is_mended_first(profile, state, node, line):
    report = judge(replay(profile, state), [suite.CHECK])
    errors = [each for each in report.findings if each.topic is Topic.STORAGE and each.hinders]
    assert (errors[0].node, errors[0].fixes[0].lines[0]) == (node, line)
    assert [group[0] for group in group_findings(errors)] == errors[:1]
    assert len(errors) > 1


def test_a_mount_is_advised_by_a_name_that_holds_on_every_node():
    context = replay("ocfs2", "unmounted")
    only_vm = {"web": context.configuration.resources["web"]}
    lines = advice(
        replace(context, configuration=replace(context.configuration, resources=only_vm))
    )
    commands = [line for _, line in lines if not line.startswith("#")]
    assert commands
    for line in commands:
        assert "/dev/disk/by-id/wwn-0x60000000000000000e00000000010001" in line
        assert "/dev/sd" not in line and "dlm" not in line
