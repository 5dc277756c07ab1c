"""Disks are followed down to their resources, and the constraints between these are checked."""

import shlex

import pytest

from backends.doctor.checks.storage import drbd, suite
from backends.doctor.checks.storage.disks import PLACES
from backends.doctor.resources import parse_configuration
from backends.model.findings import Code, State
from backends.model.replace import replace
from backends.pacemaker.cib.parser import parse_cib
from support.storage.cases import answer, bad, context, disk, place, places


def pairs(tag, name, **values):
    listed = "".join(
        f'<nvpair id="{name}-{key}" name="{key}" value="{value}"/>' for key, value in values.items()
    )
    return f'<{tag} id="{name}-{tag}">{listed}</{tag}>'


def primitive(name, agent, meta="", **parameters):
    provider, kind = agent.split(":")
    return (
        f'<primitive id="{name}" class="ocf" provider="{provider}" type="{kind}">'
        f"{pairs('instance_attributes', name, **parameters)}{meta}</primitive>"
    )


def order(first, then, more=""):
    return f'<rsc_order id="{first}-{then}" first="{first}" then="{then}" {more}/>'


def colocation(one, other, more='score="INFINITY"'):
    return f'<rsc_colocation id="{one}-{other}" rsc="{one}" with-rsc="{other}" {more}/>'


REPLICA = f'<master id="ms">{primitive("drbd", "linbit:drbd", drbd_resource="web")}</master>'
MOUNT = primitive("fs", "heartbeat:Filesystem", directory="/srv/", fstype="xfs")
VM = primitive("web", "heartbeat:VirtualDomain", config="/etc/web.xml")
WITH_PRIMARY = 'score="INFINITY" with-rsc-role="Promoted"'
ON_REPLICA = order("ms", "fs", 'first-action="promote"') + colocation("fs", "ms", WITH_PRIMARY)
COMPLETE = ON_REPLICA + order("fs", "web") + colocation("web", "fs")
SET = '<resource_set id="s"><resource_ref id="fs"/><resource_ref id="web"/></resource_set>'
FENCED = """<rsc_location id="drbd-fence-by-handler-web-ms" rsc="ms">
<rule id="r" role="Master" score="-INFINITY">
<expression id="e" attribute="#uname" operation="ne" value="alpha"/></rule></rsc_location>"""


def cib(constraints, resources=MOUNT + VM):
    return f"""<cib admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config/>
    <nodes><node id="1" uname="alpha"/><node id="2" uname="bravo"/></nodes>
    <resources>{REPLICA}{resources}</resources><constraints>{constraints}</constraints>
    </configuration><status/></cib>""".encode()


def problems(configuration, connection="Connected", fstype="xfs"):
    """XFS on DRBD with one primary."""
    replica = {
        drbd.STATUS.name: answer("drbdsetup-9-status.json").replace("Connected", connection),
        drbd.SHOW.name: answer("drbdsetup-9-show.json").replace('ries": true', 'ries": false'),
    }
    path = "/srv/web.img"
    image = place(path, mount=("/dev/drbd1", fstype, "/srv"), devices=answer("lsblk-drbd.json"))
    outputs = {
        "alpha": {**replica, PLACES: places("alpha", image)},
        "bravo": {**replica, PLACES: places("bravo", place(path, kind="", mount=None))},
    }
    examined = context(outputs, disk(path))
    return bad(suite.judge(replace(examined, configuration=parse_configuration(configuration))))


def advice(findings):
    return [line for each in findings for fix in each.fixes for line in fix.lines]


@pytest.mark.parametrize(
    "configuration",
    [
        cib(COMPLETE),
        cib(ON_REPLICA.replace('"fs"', '"g"'), f'<group id="g">{MOUNT}{VM}</group>'),
        cib(ON_REPLICA + order("fs", "web") + colocation("web", "ms", WITH_PRIMARY)),
        cib(ON_REPLICA + order("web", "fs", 'first-action="stop"') + colocation("fs", "web")),
        cib(
            f'{ON_REPLICA}<rsc_order id="o">{SET}</rsc_order>'
            f'<rsc_colocation id="c" score="INFINITY">{SET}</rsc_colocation>'
        ),
    ],
    ids=["pairs", "group", "both with the primary", "reversed", "sets"],
)
def test_each_way_to_tie_a_vm_to_its_storage_is_accepted(configuration):
    assert problems(configuration) == []


@pytest.mark.parametrize(
    ("old", "new", "seen"),
    [
        (order("fs", "web"), "", "web needs fs, but is not ordered after it"),
        (colocation("web", "fs"), "", "web needs fs, but is not colocated with it"),
        ('"INFINITY"/>', '"100"/>', "web needs fs, but is not colocated with it"),
        ('"promote"', '"start"', "fs needs drbd, but is not ordered after its promotion"),
        ("Promoted", "Started", "fs needs drbd, but is not colocated with its promoted instance"),
    ],
)
def test_a_missing_constraint_is_named_and_its_fix_adds_it(old, new, seen):
    constraints = COMPLETE.replace(old, new)
    findings = problems(cib(constraints))
    assert [each.seen for each in findings] == [seen]
    *_, command = advice(findings)
    assert problems(cib(constraints + shlex.split(command)[-1])) == []


def missing_orders(constraints):
    """Of a VM that is in a group with its address, on a cloned file system."""
    meta = pairs("meta_attributes", "web", **{"allow-migrate": "true"})
    web = primitive("web", "heartbeat:VirtualDomain", meta, config="/etc/web.xml")
    group = f'<group id="g">{web}{primitive("ip", "heartbeat:IPaddr2")}</group>'
    constraints += order("ms", "all", 'first-action="promote"') + colocation("g", "all")
    constraints += colocation("all", "ms", WITH_PRIMARY)
    findings = problems(cib(constraints, f'<clone id="all">{MOUNT}</clone>{group}'))
    return [each for each in findings if each.code is Code.ORDER]


@pytest.mark.parametrize(
    ("constraints", "seen"),
    [
        (order("all", "g"), "web needs fs, but is ordered after it only through its group g"),
        ("", "web needs fs, but is not ordered after it"),
    ],
)
def test_a_grouped_vm_is_advised_an_order_of_its_own(constraints, seen):
    [finding] = missing_orders(constraints)
    assert (finding.vm, finding.seen) == ("web", seen)
    added = shlex.split(finding.fixes[0].lines[0])[-1]
    assert 'then="web"' in added
    assert not missing_orders(constraints + added)


def test_under_xfs_the_only_advice_is_not_to_migrate():
    meta = pairs("meta_attributes", "web", **{"allow-migrate": "true"})
    findings = problems(cib(COMPLETE, MOUNT + primitive("web", "heartbeat:VirtualDomain", meta)))
    assert {each.state for each in findings} == {State.WRONG}
    (command,) = advice(findings)
    assert command.endswith("allow-migrate --parameter-value false")


@pytest.mark.parametrize("fstype", ["ext4", "xfs", "nilfs2"])
def test_nothing_suggests_two_primaries_below_a_file_system_for_one_node(fstype):
    meta = pairs("meta_attributes", "web", **{"allow-migrate": "true"})
    resources = MOUNT.replace("xfs", fstype) + primitive("web", "heartbeat:VirtualDomain", meta)
    findings = problems(cib(COMPLETE, resources), fstype=fstype)
    assert any(fstype in each.seen and each.hinders for each in findings)
    for text in (*advice(findings), *(each.seen + each.why for each in findings)):
        assert "primar" not in text and "promoted-max" not in text


def test_a_forgotten_ban_on_the_storage_is_reported_and_a_sites_own_is_not():
    ban = '<rsc_location id="cli-ban-ms-on-bravo" rsc="ms" node="bravo" score="-INFINITY"/>'
    (finding,) = problems(cib(COMPLETE + ban))
    assert finding.seen == "cli-ban-ms-on-bravo keeps ms from running on bravo"
    price, command = advice([finding])
    assert "reboots the VMs" in price
    assert command == "crm_resource --clear --resource ms --node bravo"
    assert problems(cib(COMPLETE + ban.replace("cli-ban", "never"))) == []


def test_a_ban_on_the_storage_is_not_forgotten_where_its_vms_cannot_run():
    ban = '<rsc_location id="cli-ban-ms-on-bravo" rsc="ms" node="bravo" score="-INFINITY"/>'
    never = '<rsc_location id="never" rsc="web" node="bravo" score="-INFINITY"/>'
    assert problems(cib(COMPLETE + ban + never)) == []


@pytest.mark.parametrize(("connection", "removed"), [("Connected", True), ("Connecting", False)])
def test_the_fence_handlers_constraint_stays_until_the_replicas_are_in_sync(connection, removed):
    findings = problems(cib(COMPLETE + FENCED), connection)
    (finding,) = [each for each in findings if "drbd-fence-by-handler" in each.seen]
    assert bool(finding.fixes) is removed


def test_a_ban_on_the_storage_explains_why_a_vm_cannot_go_there():
    (obstacle,) = parse_cib(cib(COMPLETE + FENCED)).obstacles.on_nodes["web"]
    assert obstacle.node == "bravo" and "drbd-fence-by-handler-web-ms" in obstacle.reason
