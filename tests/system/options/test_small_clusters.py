"""Small clusters with unusual options, compared with the scheduler."""

from __future__ import annotations

import time
from collections.abc import Mapping

import pytest
from lxml import etree

from backends.analysis.moves.mobility import MobilityKind
from backends.doctor.mobility import assess_mobility
from backends.history.why.placement import explain_placement
from backends.model.errors import Refused
from backends.model.findings import Report
from backends.model.plan import Command, VerdictKind
from backends.operations.checks.safeguards import Safeguards
from backends.operations.planning.commands import list_writes
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.supervising.rescue.plan import plan_rescue
from backends.operations.workflows.evacuation.prediction import plan_evacuation
from backends.pacemaker.cib.parser import parse_cib
from backends.pacemaker.dates import Clock
from support.incidents.saved_incident import Kept
from support.options.recorded_cluster import RecordedCluster, Tools
from support.pacemaker.cibs import SAMPLES, cib, history, nvpairs, op, vm

LIVE = {"allow-migrate": "true"}


class Unscored(RecordedCluster):
    async def scores(self, vm: str) -> Mapping[str, int]:
        return {}


def node(number: int, name: str, *here: str, others: tuple[str, ...] = ()) -> str:
    """The history of a node where some VMs run and others do not."""
    found = {each: [op(each, "start", 5)] for each in here}
    return history(
        number, name, **found, **{each: [op(each, "monitor", 4, rc=7)] for each in others}
    )


FAR = '<primitive id="far" class="ocf" provider="pacemaker" type="remote"><operations/></primitive>'
CONNECTED = (
    '<lrm_resource id="far" type="remote" class="ocf" provider="pacemaker">'
    f"{op('far', 'start', 3)}</lrm_resource></lrm_resources>"
)
ON_FAR = (
    '<node_state id="far" uname="far" remote_node="true" in_ccm="true"><lrm id="far">'
    '<lrm_resources><lrm_resource id="vm3" type="VirtualDomain" class="ocf" provider="heartbeat">'
    f"{op('vm3', 'start', 5)}</lrm_resource></lrm_resources></lrm></node_state>"
)


async def test_a_remote_node_without_an_entry_of_its_own_is_a_node_like_others(
    tools: Tools,
) -> None:
    """Pacemaker writes the entry when the first permanent attribute is set."""
    alpha = node(1, "alpha", "vm1", others=("vm2", "vm3"))
    alpha = alpha.replace("</lrm_resources>", CONNECTED)
    bravo = node(2, "bravo", "vm2", others=("vm1", "vm3"))
    vms = "".join(vm(name, LIVE) for name in ("vm1", "vm2", "vm3"))
    data = cib(
        FAR + vms, status=alpha + bravo + ON_FAR, nodes=("alpha", "bravo"), schema=tools.schema
    )
    async with RecordedCluster(tools, data) as backend:
        found = await assess_mobility(backend, Report(()))
        assert {name: each.kind for name, each in found.items()} == dict.fromkeys(
            ("vm1", "vm2", "vm3"), MobilityKind.LIVE
        )
        plan = await plan_evacuation(backend, "far")
        assert [(each.vm, each.target) for each in plan.vms] == [("vm3", "alpha")]


@pytest.mark.parametrize("policy", ["stop", "demote", "freeze", "ignore", "suicide"])
@pytest.mark.parametrize("requires", ["nothing", "quorum"])
async def test_without_quorum_moves_what_pacemaker_leaves_running(
    tools: Tools, policy: str, requires: str
) -> None:
    data = cib(
        vm("vm1", {**LIVE, "requires": requires}),
        status=node(1, "alpha", "vm1") + node(2, "bravo", others=("vm1",)),
        options={"no-quorum-policy": policy},
        nodes=("alpha", "bravo"),
        schema=tools.schema,
    ).replace(b'have-quorum="1"', b'have-quorum="0"')
    async with RecordedCluster(tools, data) as backend:
        verdict = (await backend.preview(["vm1"], ["bravo"]))["bravo"]
        runs_on = requires == "nothing" or policy in ("freeze", "ignore")
        assert verdict.kind is (VerdictKind.LIVE if runs_on else VerdictKind.REFUSED)
        if runs_on:
            assert (await plan_evacuation(backend, "alpha")).moves
        else:
            assert "Pacemaker stops all VMs" in verdict.reasons[0]


async def test_a_partition_that_had_quorum_is_fenced_if_the_policy_says_so(tools: Tools) -> None:
    data = cib(
        vm("vm1", {**LIVE, "requires": "nothing"}),
        status=node(1, "alpha", "vm1") + node(2, "bravo", others=("vm1",)),
        options={"no-quorum-policy": "suicide", "stonith-enabled": "true"},
        nodes=("alpha", "bravo"),
        schema=tools.schema,
    ).replace(b'have-quorum="1"', b'have-quorum="0" no-quorum-panic="1"')
    async with RecordedCluster(tools, data) as backend:
        verdict = (await backend.preview(["vm1"], ["bravo"]))["bravo"]
    assert verdict.kind is VerdictKind.REFUSED and "fence themselves" in verdict.reasons[0]


TWICE = "".join(nvpairs("instance_attributes", name, {"standby": "off"}) for name in ("a", "b"))
UNTIL_REBOOT = (
    f'<transient_attributes id="1">{nvpairs("instance_attributes", "t", {"standby": "off"})}'
    "</transient_attributes></node_state>"
)


@pytest.mark.parametrize(
    ("before", "after", "reason"),
    [
        ('uname="alpha">', f'uname="alpha">{TWICE}', "standby of alpha is set in several places"),
        ("</node_state>", UNTIL_REBOOT, "standby of alpha is off until its next reboot"),
    ],
)
async def test_a_node_that_no_command_puts_into_standby_is_not_emptied_first(
    tools: Tools, before: str, after: str, reason: str
) -> None:
    status = node(1, "alpha", "vm1") + node(2, "bravo", others=("vm1",))
    data = cib(
        vm("vm1", LIVE), status=status, nodes=("alpha", "bravo"), schema=tools.schema
    ).decode()
    async with RecordedCluster(tools, data.replace(before, after, 1).encode()) as backend:
        with pytest.raises(Refused, match=reason):
            await plan_evacuation(backend, "alpha")


async def test_an_abort_names_the_guests_that_had_made_room_and_would_be_stopped_again(
    tools: Tools,
) -> None:
    """vm2 had to leave bravo for vm1, and goes back as soon as vm1 is to stay on alpha."""
    copied = op("vm1", "migrate_to", 9, rc=193, status=-1, source="alpha", target="bravo")
    status = (
        history(
            1, "alpha", vm1=[op("vm1", "start", 5), copied], vm2=[op("vm2", "monitor", 4, rc=7)]
        )
        + history(2, "bravo", vm1=[op("vm1", "monitor", 4, rc=7)], vm2=[op("vm2", "stop", 9)])
        + node(3, "charlie", "vm2", others=("vm1",))
    )
    constraints = (
        '<rsc_location id="cli-prefer-vm1" rsc="vm1" role="Started" node="bravo" score="INFINITY"/>'
        '<rsc_location id="home" rsc="vm2" node="bravo" score="100"/>'
        '<rsc_colocation id="apart" rsc="vm2" with-rsc="vm1" score="-INFINITY"/>'
    )
    data = cib(
        vm("vm1", LIVE) + vm("vm2"), constraints=constraints, status=status, schema=tools.schema
    )
    async with RecordedCluster(tools, data) as backend:
        moving = backend.cluster.vm("vm1")
        assert moving is not None and backend.cluster.migration("vm1") is not None
        assert (await plan_rescue(backend, moving, RescueMode.ABORT)).stopped == ("vm2",)


STICKY = {"resource-stickiness": "INFINITY"}
LENT = (
    '<template id="lent" class="ocf" provider="heartbeat" type="VirtualDomain">'
    f"{nvpairs('meta_attributes', 'lent', LIVE | STICKY)}</template>"
    '<primitive id="vm1" template="lent"/>'
)


@pytest.mark.parametrize(
    ("resources", "defaults"),
    [(vm("vm1", LIVE), STICKY), (vm("vm1", LIVE | STICKY), {}), (LENT, {})],
    ids=["defaults", "own", "template"],
)
async def test_the_commands_of_a_plan_move_a_vm_with_a_stickiness_of_infinity(
    tools: Tools, resources: str, defaults: dict[str, str]
) -> None:
    """They are run as they stand in the plan, and leave nothing behind."""
    status = node(1, "alpha", "vm1") + node(2, "bravo", others=("vm1",))
    sticky = nvpairs("meta_attributes", "sticky", defaults)
    data = cib(resources, status=status, rsc_defaults=sticky, schema=tools.schema)
    async with RecordedCluster(tools, data) as backend:
        plan = await backend.plan(["vm1"], "bravo")
        assert plan.verdict.kind is VerdictKind.LIVE and "stickiness" in plan.verdict.reasons[0]
        actions = await backend.simulate(plan.commands[:1])
        assert actions == plan.verdict.actions
        given = (data, backend.cluster, plan.commands, actions, Safeguards(), ())
    there, back = list_writes(*given).commands

    def after(command: Command, before: bytes) -> bytes:
        done = tools.run("sh", "-c", f"{command} && cibadmin --query", cib=before)
        assert done.exit_status == 0, done.stderr
        return done.stdout

    def configuration(text: bytes) -> list[object]:
        found = etree.fromstring(text).iterfind("configuration//*")
        return [(each.tag, dict(each.attrib)) for each in found]

    moving = after(there, data)
    async with RecordedCluster(tools, moving) as backend:
        assert await backend.simulate(()) == actions
    assert configuration(after(back, moving)) == configuration(data)


async def test_a_vm_that_waits_for_what_is_stopped_says_so(tools: Tools) -> None:
    first = vm("vm2", {"target-role": "Stopped"})
    order = '<rsc_order id="o" first="vm2" then="vm1" kind="Mandatory"/>'
    status = node(1, "alpha", others=("vm1", "vm2")) + node(2, "bravo", others=("vm1", "vm2"))
    data = cib(vm("vm1") + first, constraints=order, status=status, schema=tools.schema)
    async with Unscored(tools, data) as backend:
        waiting = backend.cluster.vm("vm1")
        assert waiting is not None
        told = await explain_placement(backend, backend.cluster, waiting)
        assert "Pacemaker cannot start it: vm2 cannot be started" in told.reasons


RECORDED = SAMPLES / "incidents/bookworm/migration_threshold_was_reached.tar.xz"


@pytest.mark.parametrize(("passed_s", "expired"), [(10, False), (70, True)])
async def test_a_recorded_failure_bars_a_vm_until_its_failure_timeout(
    tools: Tools, passed_s: int, *, expired: bool
) -> None:
    """A failure of web2 on alpha, as often as its migration-threshold allows."""
    recorded = Kept.read(RECORDED).inputs[-1]
    root = etree.fromstring(recorded.text)
    last = root.find(".//nvpair[@name='last-failure-web2#monitor_10000']")
    web2 = root.find(".//primitive[@id='web2']")
    assert last is not None and web2 is not None
    expires = nvpairs("meta_attributes", "expires", {"failure-timeout": "60s"})
    web2.insert(0, etree.fromstring(expires))
    clock = Clock(float(last.get("value", "0")) + passed_s)
    barred = parse_cib(etree.tostring(root), clock=clock).obstacles.on_nodes.get("web2", ())
    assert bool(barred) is not expired
    last.set("value", f"{time.time() - passed_s:.0f}")
    root.set("validate-with", tools.schema)
    async with RecordedCluster(tools, etree.tostring(root)) as backend:
        verdict = (await backend.preview(["web2"], ["alpha"]))["alpha"]
        assert (verdict.kind is not VerdictKind.REFUSED) is expired, verdict


async def test_a_recorded_cluster_without_quorum_moves_a_vm_that_needs_none(tools: Tools) -> None:
    root = etree.fromstring((SAMPLES / "cib-before.xml").read_bytes())
    root.set("have-quorum", "0")
    root.set("validate-with", tools.schema)
    own = root.find(".//meta_attributes[@id='vm1-ma']")
    assert own is not None
    etree.SubElement(own, "nvpair", id="vm1-ma-requires", name="requires", value="nothing")
    async with RecordedCluster(tools, etree.tostring(root)) as backend:
        for name, moves in (("vm1", True), ("vm2", False)):
            known = backend.cluster.vm(name)
            assert known is not None
            target = next(n.name for n in backend.cluster.nodes if n.name != known.node)
            verdict = (await backend.preview([name], [target]))[target]
            assert (verdict.kind is not VerdictKind.REFUSED) is moves, verdict
