"""Why the scheduler would not place a VM on a node, in the words of the configuration."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Sequence
from datetime import UTC, datetime

import pytest

from backends.analysis.moves.verdict import assess_move
from backends.model.plan import ActionKind, Prediction, VerdictKind
from backends.pacemaker.cib.parser import parse_cib
from backends.pacemaker.cluster import build_cluster
from backends.pacemaker.dates import Clock
from backends.pacemaker.status import parse_status
from support.pacemaker.actions import parse_actions
from support.pacemaker.cibs import cib, history, nvpairs, op, vm

MON = b"""<pacemaker-result api-version="2.25"><summary>
<current_dc name="alpha" with_quorum="true"/></summary><nodes>
<node name="alpha" id="1" online="true"/>
<node name="bravo" id="2" online="true"/>
</nodes><resources>
<resource id="vm1" role="Started" active="true" managed="true">
<node name="alpha" id="1"/></resource>
<resource id="vm2" role="Started" active="true" managed="true">
<node name="bravo" id="2"/></resource>
</resources></pacemaker-result>"""


def status(
    *,
    here: Sequence[str] = (),
    there: Sequence[str] = (),
    beside: Sequence[str] = (),
    transient: dict[str, str] | None = None,
    more: str = "",
) -> str:
    """vm1 runs on alpha and vm2 on bravo; what else was done with vm1, on alpha and on bravo, and
    there with vm9."""
    absent = [op("vm1", "monitor", 2, rc=7)]
    bravo = history(2, "bravo", vm1=there or absent, vm2=[op("vm2", "start", 9)], vm9=beside)
    if transient:
        inside = nvpairs("instance_attributes", "status-2", transient)
        lasting = f'<transient_attributes id="2">{inside}</transient_attributes>'
        bravo = bravo.replace("</node_state>", f"{lasting}</node_state>")
    return history(1, "alpha", vm1=[op("vm1", "start", 5), *here]) + bravo + more


def transient(values: dict[str, str]) -> str:
    return status(transient=values)


def ended(task: str, rc: int, *, code: int = 0, interval: int = 0) -> str:
    """An operation that was not to end so."""
    entry = op("vm1", task, 3, rc=rc, status=code).replace(":7:", ":0:")
    return entry.replace('interval="0"', f'interval="{interval}" exit-reason="no libvirt"')


def utilized(name: str, needed: int) -> str:
    needs = nvpairs("utilization", name, {"hv_memory": str(needed)})
    return vm(name).replace("<operations>", f"{needs}<operations>")


BAN = '<rsc_location id="never" rsc="vm1" node="bravo" score="-INFINITY"/>'
RULE = (
    '<rsc_location id="never" rsc="vm1"><rule id="r" score="-INFINITY">'
    '<expression id="e" attribute="#uname" operation="eq" value="bravo"/></rule></rsc_location>'
)
APART = '<rsc_colocation id="apart" rsc="vm1" with-rsc="vm2" score="-INFINITY"/>'
FAILED = {"fail-count-vm1#start_0": "INFINITY"}
TWO = vm("vm1") + vm("vm2")
SETS = (
    '<rsc_colocation id="apart" score="-INFINITY"><resource_set id="s1" sequential="false">'
    '<resource_ref id="vm1"/></resource_set><resource_set id="s2"><resource_ref id="vm2"/>'
    "</resource_set></rsc_colocation>"
)
BESIDE = (
    '<rsc_colocation id="beside" rsc="vm1" with-rsc="vm3" score="INFINITY"/>'
    '<rsc_location id="home" rsc="vm3" node="alpha" score="INFINITY"/>'
    '<rsc_location id="away" rsc="vm3" node="bravo" score="-INFINITY"/>'
)
TICKET = '<rsc_ticket id="site" rsc="vm1" ticket="siteA" loss-policy="freeze"/>'
STANDBY = '<tickets><ticket_state id="siteA" granted="true" standby="true"/></tickets>'
HOME = '<rsc_location id="home" rsc="vm1" node="alpha" score="INFINITY"/>'
EXCLUSIVE = HOME.replace("/>", ' resource-discovery="exclusive"/>')
IN_GROUP = f'<group id="g">{vm("vm1")}{vm("vm9")}</group>{vm("vm2")}'


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (cib(TWO, constraints=BAN), "never bans it from there"),
        (cib(TWO, constraints=RULE), "never bans it from there"),
        (cib(TWO, constraints=APART), "anti-colocated with vm2, which runs there (apart)"),
        (
            cib(TWO, status=transient(FAILED)),
            "its start failed there, and Pacemaker does not try again",
        ),
        (
            cib(
                vm("vm1", {"migration-threshold": "3"}) + vm("vm2"),
                status=transient({"fail-count-vm1#monitor_10000": "3"}),
            ),
            "its monitor failed there as often as migration-threshold allows",
        ),
        (
            cib(
                TWO,
                options={"node-health-strategy": "only-green"},
                status=transient({"#health-smart": "yellow"}),
            ),
            "the node's health is yellow (node-health-strategy is only-green)",
        ),
        (
            cib(
                utilized("vm1", 4096) + utilized("vm2", 1024),
                options={"placement-strategy": "balanced"},
            ),
            "it needs 4096 of hv_memory, but none is left there",
        ),
        (cib(TWO, constraints=SETS), "anti-colocated with vm2, which runs there (apart)"),
        (
            cib(TWO + vm("vm3"), constraints=BESIDE),
            "beside requires it on the same node as vm3, which is not there",
        ),
        (
            cib(TWO, constraints=TICKET),
            "site makes it depend on the ticket siteA, which this cluster has not been granted",
        ),
        (cib(TWO, constraints=TICKET, status=status(more=STANDBY)), "siteA, which is in standby"),
        (
            cib(TWO, constraints=EXCLUSIVE, status=status()),
            "home allows probes for it only on other nodes (resource-discovery)",
        ),
        (
            cib(
                TWO,
                options={"symmetric-cluster": "false"},
                constraints=HOME.replace("INFINITY", "1"),
            ),
            "symmetric-cluster is false, and no constraint lets it run there",
        ),
        (
            cib(TWO, status=status(there=[ended("monitor", 5)])),
            "its probe on bravo ended with 'not installed' (no libvirt)",
        ),
        (
            cib(TWO, status=status(there=[ended("start", 2), op("vm1", "stop", 4)])),
            "its start on bravo ended with 'invalid parameter'",
        ),
        (
            cib(TWO, status=status(there=[ended("monitor", 1, code=7)])),
            "its probe on bravo ended with 'not installed'",
        ),
        (
            cib(TWO, status=status(here=[ended("monitor", 6, interval=10000)])),
            "its monitor on alpha ended with 'not configured'",
        ),
        (
            cib(IN_GROUP, status=status(beside=[ended("monitor", 5)])),
            "vm9's probe on bravo ended with 'not installed'",
        ),
        (cib(TWO), "the configuration shows no reason"),
        (cib(TWO, status=transient({"#health-smart": "red"})), "shows no reason"),
    ],
)
def test_a_refusal_names_its_reason(data: bytes, reason: str) -> None:
    cluster = build_cluster(parse_status(MON), parse_cib(data))
    verdict = assess_move(cluster, ("vm1",), "bravo", Prediction(()))
    assert verdict.kind is VerdictKind.REFUSED
    (said,) = verdict.reasons
    assert reason in said
    assert "; " not in said, "no other reason"


@pytest.mark.parametrize(
    ("strategy", "colour", "shown"),
    [
        ("none", "red", None),
        ("migrate-on-red", "red", "red"),
        ("migrate-on-red", "yellow", None),
        ("only-green", "yellow", "yellow"),
        ("progressive", "yellow", None),
        ("only-green", "green", None),
    ],
)
def test_a_nodes_health_is_shown_as_the_strategy_counts_it(
    strategy: str, colour: str, shown: str | None
) -> None:
    data = cib(
        TWO,
        options={"node-health-strategy": strategy},
        status=transient({"#health-smart": colour}),
    )
    node = build_cluster(parse_status(MON), parse_cib(data)).node("bravo")
    assert node is not None and node.health == shown


def test_a_migration_threshold_of_zero_bans_a_vm_from_nowhere() -> None:
    failed = transient({"fail-count-vm1#monitor_10000": "1000000"})
    found = build_cluster(
        parse_status(MON),
        parse_cib(cib(vm("vm1", {"migration-threshold": "0"}) + vm("vm2"), status=failed)),
    ).vm("vm1")
    assert found is not None and found.obstacles == ()


def test_a_red_node_takes_the_vms_that_may_run_on_unhealthy_nodes() -> None:
    data = cib(
        vm("vm1", {"allow-unhealthy-nodes": "true"}) + vm("vm2"),
        options={"node-health-strategy": "only-green"},
        status=transient({"#health-smart": "red"}),
    )
    found = build_cluster(parse_status(MON), parse_cib(data))
    assert [len(each.obstacles) for each in found.vms] == [0, 1]


AT = 1795397258
"""When the failures of these CIBs were recorded."""
MOVED = '<rsc_location id="cli-prefer-vm1" rsc="vm1" node="bravo" score="INFINITY"/>'
COUNTED = {"fail-count-vm1#start_0": "INFINITY", "last-failure-vm1#start_0": str(AT)}
NOT_INSTALLED = [ended("monitor", 5)]
STARTED_WRONGLY = [ended("start", 2), op("vm1", "stop", 4)]


@pytest.mark.usefixtures("tools")
@pytest.mark.parametrize(
    ("counts", "there", "expires", "passed_s", "is_over"),
    [
        (COUNTED, [], "60s", 59, False),
        (COUNTED, [], "60s", 61, True),
        (COUNTED, [], "PT1H", 61, False),
        (COUNTED, [], "PT1M", 61, True),
        (COUNTED, [], "0", 61, False),
        ({"fail-count-vm1#start_0": "INFINITY"}, [], "60s", 61, False),
        ({}, NOT_INSTALLED, "60s", 59, False),
        ({}, NOT_INSTALLED, "60s", 61, True),
        ({}, STARTED_WRONGLY, "60s", 61, True),
    ],
)
def test_failures_older_than_their_failure_timeout_keep_a_vm_from_no_node(
    counts: dict[str, str], there: list[str], expires: str, passed_s: int, *, is_over: bool
) -> None:
    """vmferry names the failure exactly as long as the scheduler counts it."""
    vms = vm("vm1", {"allow-migrate": "true", "failure-timeout": expires}) + vm("vm2")
    data = cib(vms, constraints=MOVED, status=status(transient=counts, there=there))
    cluster = build_cluster(parse_status(MON), parse_cib(data, clock=Clock(AT + passed_s)))
    assert (cluster.vm("vm1").obstacles == ()) is is_over
    moment = datetime.fromtimestamp(AT + passed_s, UTC).strftime("%Y-%m-%d %H:%M:%S")
    argv = ("crm_simulate", "-p", "-S", "-t", moment, "--output-as=xml")
    answer = subprocess.run(
        argv, input=data, capture_output=True, check=True, env={**os.environ, "TZ": "UTC0"}
    )
    planned = {(a.resource, a.kind) for a in parse_actions(answer.stdout)}
    assert (("vm1", ActionKind.MIGRATE) in planned) is is_over


def test_a_failure_that_expires_is_not_kept_from_an_earlier_reading() -> None:
    vms = vm("vm1", {"failure-timeout": "60s"}) + vm("vm2")
    data = cib(vms, status=status(transient=COUNTED))
    before = parse_cib(data, clock=Clock(AT))
    newer = data.replace(b'num_updates="3"', b'num_updates="4"')
    after = parse_cib(newer, clock=Clock(AT + 61), before=before)
    assert before.obstacles.on_nodes and not after.obstacles.on_nodes


def test_a_vm_waits_for_the_members_before_it_in_its_group() -> None:
    """vm9 runs nowhere; vm1 would have to wait for it if it did not run itself."""
    group = f'<group id="g">{vm("vm9")}{vm("vm1")}</group>{vm("vm2")}'
    data = parse_cib(cib(group, status=status()))
    assert build_cluster(parse_status(MON), data).vm("vm1").obstacles == ()
    stopped = MON.replace(b'role="Started"', b'role="Stopped"').replace(
        b'<node name="alpha" id="1"/></resource>', b"</resource>"
    )
    waiting = build_cluster(parse_status(stopped), data).vm("vm1").obstacles
    assert {each.reason for each in waiting} == {"vm9 comes before it in g, and does not run"}
