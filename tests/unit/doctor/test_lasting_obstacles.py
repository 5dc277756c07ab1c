"""The doctor and the plan lead with the obstacle that allow-migrate would not remove."""

import pytest

from backends.analysis.moves.verdict import assess_move
from backends.doctor.advice import adjust_verdict
from backends.doctor.checks.guest import blockers, devices
from backends.doctor.checks.resource import config
from backends.doctor.checks.storage import suite
from backends.doctor.checks.storage.disks import PLACES
from backends.doctor.examine import judge
from backends.doctor.resources import parse_configuration
from backends.doctor.text import group_findings
from backends.model.cluster import LiveMigration
from backends.model.findings import Code
from backends.model.plan import Action, ActionKind, Prediction
from backends.model.replace import replace
from support.doctor.cases import make, resource, vm
from support.storage.cases import disk, domain, place, places

COLD = replace(vm(), live_migration=LiveMigration(False, "allow-migrate is not set"))
VM = (
    '<primitive id="web1" class="ocf" provider="heartbeat" type="VirtualDomain">'
    '<instance_attributes id="i"><nvpair id="n" name="config" value="/etc/web1.xml"/>'
    "</instance_attributes></primitive>"
)
ADDRESS = '<primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2"/>'
MOUNT = (
    '<primitive id="images" class="ocf" provider="heartbeat" type="Filesystem">'
    '<instance_attributes id="a"><nvpair id="b" name="directory" value="/vm"/>'
    "</instance_attributes></primitive>"
)
BESIDE = '<rsc_colocation id="c" rsc="web1" with-rsc="address" score="INFINITY"/>'
AFTER = '<rsc_order id="o" first="address" then="web1" kind="{}"/>'


def assert_leads_with(cause, context, *checks):
    report = judge(context, [config.CHECK, *checks])
    move = Action(ActionKind.MOVE, "web1", "alpha", "bravo")
    verdict = assess_move(
        context.cluster, ("web1",), "bravo", Prediction(moved=(move,), cleared=())
    )
    [reason] = adjust_verdict(context.cluster, verdict, report).reasons
    assert cause in reason
    assert cause in group_findings(report.findings)[0][0].seen
    [cold] = [f for f in report.findings if f.code in (Code.NOT_ALLOWED, Code.NOT_PREPARED)]
    assert bool(cold.fixes) is (cause == "allow-migrate")


@pytest.mark.parametrize(
    ("resources", "constraints", "cause"),
    [
        (f'<group id="g">{MOUNT}{ADDRESS}{VM}</group>', "", "images mounts"),
        (f'<group id="g">{ADDRESS}{VM}</group>', "", "address"),
        (f'<group id="g">{VM}{ADDRESS}</group>', "", "allow-migrate"),
        (ADDRESS + VM, BESIDE + AFTER.format("Mandatory"), "address"),
        (ADDRESS + VM, BESIDE + AFTER.format("Optional"), "allow-migrate"),
        (ADDRESS + VM, AFTER.format("Mandatory"), "allow-migrate"),
    ],
    ids=["mount", "last in group", "first in group", "order", "optional order", "order alone"],
)
def test_a_resource_that_has_to_stop_comes_first(resources, constraints, cause):
    cib = (
        f"<cib><configuration><crm_config/><nodes/><resources>{resources}</resources>"
        f"<constraints>{constraints}</constraints></configuration></cib>"
    )
    context = make(vms=[(COLD, resource())])
    assert_leads_with(cause, replace(context, configuration=parse_configuration(cib.encode())))


@pytest.mark.parametrize(
    ("device", "cause"),
    [("<hostdev mode='subsystem' type='pci'/>", "pci"), ("<sound model='usb'/>", "sound card")],
)
def test_a_device_comes_first(device, cause):
    outputs = {"alpha": {"domains": domain(device, name="web1")}, "bravo": {}}
    context = make(outputs, vms=[(COLD, resource(meta={}))])
    assert_leads_with(cause, context, devices.CHECK, blockers.CHECK)


def test_a_disk_that_the_target_lacks_comes_first():
    path = "/vm/web1.img"
    outputs = {
        "alpha": {"domains": domain(disk(path), name="web1"), PLACES: places("alpha", place(path))},
        "bravo": {PLACES: places("bravo", place(path, kind=""))},
    }
    assert_leads_with(path, make(outputs, vms=[(COLD, resource(meta={}))]), suite.CHECK)
