"""A finding counts for the moves that it concerns, and one cause counts once."""

from __future__ import annotations

import json

import pytest

from backends.audit.storage import Disks
from backends.doctor.advice import failures, why_data_is_lost
from backends.doctor.checks.network import listener, transport
from backends.doctor.checks.resource import config, domain_file, fencing
from backends.doctor.checks.storage import drbd, suite
from backends.doctor.checks.storage.disks import PLACES
from backends.doctor.examine import judge
from backends.doctor.resources import Resource, parse_configuration
from backends.doctor.text import first_step, group_findings, total
from backends.model.cluster import Node, NodeKind, NodeState
from backends.model.findings import Code, Finding, ProbeResult, Report, State, Topic
from backends.model.impact import MIGRATION_FAILS
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.operations.workflows.fixes.shortcomings import _find_obstacle
from support.doctor.cases import make, resource, vm
from support.storage.cases import answer, block, disk, domain, place, places
from support.storage.replicas import BELOW, DISK

NODES = ("alpha", "bravo", "charlie")
NETWORK = (listener.CHECK, transport.CHECK, config.CHECK)
COLD = (vm("db1"), resource("db1", meta={}))
LIVE = (vm(), resource())


def move(target, name="web1"):
    return Action(ActionKind.MIGRATE, name, source="alpha", target=target)


def errors(report):
    return [each for each in report.findings if each.state is State.WRONG]


def nobody_listens(*vms, options=None):
    refused = ProbeResult(1, stderr="error: Connection refused")
    outputs = {f"transport qemu+tcp://{node}/system": refused for node in NODES}
    outputs |= {"listening sockets": "", "capabilities": "<capabilities/>"}
    return make({"*": outputs}, nodes=NODES, vms=vms, options=options)


def test_what_only_a_live_migration_needs_is_no_error_of_a_vm_that_moves_cold():
    report = judge(nobody_listens(COLD), NETWORK)
    assert not report.wrong
    checklist = {each.code: each.state for each in report.of_vm("db1")}
    assert checklist[Code.LISTENER] is State.WARNING
    assert Code.NOT_PREPARED in checklist and Code.NOT_ALLOWED not in checklist
    assert failures(report, move("bravo", "db1")), "once it may migrate"


def test_it_stays_an_error_of_the_vms_that_may_migrate():
    assert {each.concerns for each in errors(judge(nobody_listens(COLD, LIVE), NETWORK))} == {
        ("web1",)
    }


def test_one_cause_is_one_error_however_many_pairs_show_it():
    report = judge(nobody_listens(LIVE), NETWORK)
    assert len(errors(report)) == 3 + 6
    [group] = group_findings(errors(report))
    assert [each.cause for each in group] == [None] * 3 + [Code.LISTENER] * 6
    assert total(errors(report)) == "1 error"


def test_what_endangers_data_is_mended_first():
    context = nobody_listens(LIVE, options={"stonith-enabled": "false"})
    step = first_step(judge(context, (*NETWORK, fencing.CHECK)).findings)
    assert step == "fix first (of 2 errors): fencing is off"


def test_a_guest_node_is_no_doubt():
    guest = Node("inner", "inner", NodeState.ONLINE, kind=NodeKind.GUEST)
    assert judge(make(nodes=("alpha", guest)), ()).unchecked.findings == ()


@pytest.mark.parametrize("migrates", [True, False])
def test_one_primary_is_enough_for_a_cold_move(migrates):
    show = answer("drbdsetup-9-show.json").replace('primaries": true', 'primaries": false')
    said = {drbd.STATUS.name: answer("drbdsetup-9-status.json"), drbd.SHOW.name: show}
    outputs = {node: {**said, PLACES: places(node, BELOW)} for node in NODES[:2]}
    outputs["alpha"]["domains"] = domain(DISK, name="web1")
    own = resource(meta={"allow-migrate": str(migrates)})
    assert judge(make(outputs, vms=[(vm(), own)]), [suite.CHECK]).wrong is migrates


@pytest.mark.parametrize("directory", ["/vm", "/other"])
def test_a_cold_move_finds_the_files_that_pacemaker_mounts_for_it(directory):
    mount = Resource("fs", "ocf:heartbeat:Filesystem", {"directory": directory})
    outputs = {"alpha": {"config files": "1234  /vm/db1.xml\n"}, "bravo": {"config files": ""}}
    report = judge(make(outputs, vms=[COLD], others=[mount]), [domain_file.CHECK])
    assert report.wrong is (directory != "/vm")
    assert any(each.fixes for each in report.findings) is (directory != "/vm")


def test_the_obstacle_of_a_fix_is_the_storage_and_not_the_config_file_on_it():
    missing = Finding(Topic.RESOURCE, "config file", State.WRONG, "missing", impact=MIGRATION_FAILS)
    ext4 = Finding(Topic.STORAGE, "disks", State.WRONG, "on ext4", impact=MIGRATION_FAILS)
    assert "ext4" in _find_obstacle(make(), Report((missing, ext4)), vm(), connects=True)


@pytest.mark.parametrize("managed", [True, False])
def test_a_cold_move_finds_the_volume_that_pacemaker_activates_for_it(managed):
    path = "/dev/vg/db1"
    below = json.dumps({"blockdevices": [{"name": "/dev/mapper/vg-db1", "type": "lvm"}]})
    outputs = {
        "alpha": {
            "domains": domain(disk(path, kind="block"), name="db1"),
            PLACES: places("alpha", block(path, below)),
        },
        "bravo": {PLACES: places("bravo", place(path, kind="", mount=None))},
    }
    volume = Resource("vg", "ocf:heartbeat:LVM-activate", {"vgname": "vg"})
    report = judge(make(outputs, vms=[COLD], others=[volume] * managed), [suite.CHECK])
    assert (Code.DISK_MISSING in {each.code for each in errors(report)}) is not managed


def two_sites(scores):
    """charlie has another disk under the same name."""

    def answers(node):
        lun = {"name": "/dev/sdb", "type": "disk", "wwn": "0x2" if node == "charlie" else "0x1"}
        below = json.dumps({"blockdevices": [lun]})
        xml = domain(disk("/dev/sdb", kind="block"), name="web1")
        return {PLACES: places(node, block("/dev/sdb", below)), "domains": xml}

    nodes = "".join(f'<node id="{node}" uname="{node}"/>' for node in NODES)
    locations = "".join(
        f'<rsc_location id="on-{node}" rsc="web1" node="{node}" score="{score}"/>'
        for node, score in scores.items()
    )
    cib = (
        f"<cib><configuration><crm_config/><nodes>{nodes}</nodes><resources>"
        '<primitive id="web1" class="ocf" provider="heartbeat" type="VirtualDomain"/>'
        f"</resources><constraints>{locations}</constraints></configuration></cib>"
    )
    context = make({node: answers(node) for node in NODES}, nodes=NODES)
    favoured = parse_configuration(cib.encode()).favoured
    configuration = replace(context.configuration, favoured=favoured)
    return judge(replace(context, configuration=configuration), [suite.CHECK])


@pytest.mark.parametrize(
    ("scores", "is_error"),
    [
        ({}, True),
        ({"alpha": 100}, True),
        ({"alpha": 100, "charlie": 50}, True),
        ({"alpha": 100, "bravo": 50}, False),
        ({"charlie": -100}, False),
    ],
)
def test_a_move_is_judged_by_its_source_and_its_target(scores, is_error):
    report = two_sites(scores)
    assert failures(report, move("bravo")) == ()
    assert why_data_is_lost(report, move("charlie"))
    assert report.wrong is is_error
    disks = Disks(report)
    assert [node for node in NODES[1:] if disks.find_wrong_data(vm(), node)] == ["charlie"]
