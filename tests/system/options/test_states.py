"""A plan names what the real scheduler does in every state, not only in the last one."""

from __future__ import annotations

from collections.abc import Sequence
from types import SimpleNamespace

import pytest
from lxml import etree

from backends.analysis.stops import stopped_guests
from backends.journal.intents import EvacuationIntent
from backends.model.change import ChangeKind
from backends.model.cluster import UnmanagedDomain
from backends.model.commands import history_commands, node_commands, resource_commands
from backends.model.effects import probed_by
from backends.model.errors import Refused
from backends.model.findings import Facts, Probe, ProbeResult
from backends.model.plan import Command
from backends.model.replace import replace
from backends.operations.checks.bystanders import warn_of_stopped_storage
from backends.operations.checks.side_effects import add_later_stops, predict_side_effects
from backends.operations.checks.state_losses import find_losses
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.supervising.rescue.plan import plan_rescue
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.prediction import (
    PredictedChange,
    predict_change,
)
from backends.operations.workflows.evacuation.latecomers import (
    find_latecomers,
    require_safe_departure,
)
from support.options.recorded_cluster import RecordedCluster, Tools
from support.options.scheduled import settled
from support.pacemaker.cibs import cib, history, nvpairs, op, vm

LIVE = {"allow-migrate": "true"}
NODES = ("alpha", "bravo")
STOPPED = {"target-role": "Stopped"}


def at_rest(tools: Tools, resources: str, constraints: str = "", attributes=None, **more) -> bytes:
    """`attributes`: what agents have set on each node that is not in standby."""
    states = []
    for number, name in enumerate(NODES, 1):
        values = {} if name in more.get("standby", ()) else attributes or {}
        pairs = nvpairs("instance_attributes", f"status-{number}", values)
        transient = f'<transient_attributes id="{number}">{pairs}</transient_attributes>'
        states.append(history(number, name).replace("<lrm ", f"{transient}<lrm "))
    sticky = nvpairs("meta_attributes", "defaults", {"resource-stickiness": "100"})
    more |= {"nodes": NODES, "schema": tools.schema, "rsc_defaults": sticky}
    return settled(tools, cib(resources, constraints=constraints, status="".join(states), **more))


def clone(agent: str, parameters=None, **meta: str) -> str:
    kind = f'class="ocf" provider="heartbeat" type="{agent}"'
    options = nvpairs("meta_attributes", "all", {"interleave": "true", **meta})
    return f'<clone id="all">{options}{vm("one", None, "", parameters, kind)}</clone>'


def together(name: str, other: str, more: str = "") -> str:
    return (
        f'<rsc_colocation id="c-{name}" rsc="{name}" with-rsc="{other}" score="INFINITY" {more}/>'
    )


def after(name: str, other: str) -> str:
    return f'<rsc_order id="o-{name}" first="{other}" then="{name}"/>'


def prefers(name: str, node: str) -> str:
    return f'<rsc_location id="l-{name}" rsc="{name}" node="{node}" score="500"/>'


def needs(attribute: str) -> str:
    return (
        '<rsc_location id="needs" rsc="db"><rule id="r" score="-INFINITY" boolean-op="or">'
        f'<expression id="e1" attribute="{attribute}" operation="not_defined"/>'
        f'<expression id="e2" attribute="{attribute}" operation="lt" value="1" type="integer"/>'
        "</rule></rsc_location>"
    )


class WithDisks(RecordedCluster):
    """Each guest has its disk in a directory of its name. libvirt does not describe `silent`."""

    async def collect(self, node: str, probes: Sequence[Probe]) -> Facts:
        xml = "<domain><devices><disk><source file='/srv/{}/disk'/></disk></devices></domain>"
        names = {p.name: p.script.split()[-1] for p in probes if "dumpxml" in p.script}
        described = {probe: name for probe, name in names.items() if name != "silent"}
        answers = {p: ProbeResult(0, xml.format(n)) for p, n in described.items()}
        for probe in probes:
            if probe.name == "real paths":  # None of them is a link.
                paths = probe.script.partition(" -- ")[2].split()
                answers[probe.name] = ProbeResult(0, "\n".join(paths))
        return Facts(node, answers)


async def predict(tools: Tools, data: bytes, kind: ChangeKind, name: str) -> PredictedChange:
    async with WithDisks(tools, data) as backend:
        return await predict_change(backend, plan_change(backend.cluster, kind, name))


async def stopped_by(tools: Tools, data: bytes, *sent: Command) -> set[str]:
    async with WithDisks(tools, data) as backend:
        return {*stopped_guests(backend.cluster, await predict_side_effects(backend, sent))}


async def test_what_runs_with_a_probed_vm_is_held_meanwhile(tools: Tools) -> None:
    vms = "".join(map(vm, ("db", "web", "cache", "other")))
    data = at_rest(tools, vms, together("web", "db") + together("cache", "web"))
    alone = resource_commands.set_maintenance("db"), history_commands.reprobe("db")
    assert await stopped_by(tools, data, *alone) == {"web", "cache"}
    predicted = await predict(tools, data, ChangeKind.REFRESH, "db")
    assert predicted.actions == ()
    assert {step.bystander for step in predicted.change.steps} == {None, "web", "cache"}


async def test_many_bystanders_are_held_by_one_write(tools: Tools) -> None:
    names = [f"vm{number}" for number in range(12)]
    orders = "".join(after(name, "all") for name in names)
    data = at_rest(tools, clone("Dummy") + "".join(map(vm, names)), orders)
    predicted = await predict(tools, data, ChangeKind.REFRESH, "one")
    holds = [step for step in predicted.change.steps if step.bystander is not None]
    assert {step.bystander for step in holds} >= {*names}
    assert len({step.command.edit.write for step in holds}) == 2
    assert predicted.actions == ()


@pytest.mark.parametrize("mode", [RescueMode.ABORT, RescueMode.GUARD])
async def test_a_rescue_holds_the_vm_that_migrates_along(tools: Tools, mode: RescueMode) -> None:
    move = '<rsc_location id="cli-prefer-db" rsc="db" node="bravo" score="INFINITY"/>'
    data = at_rest(tools, vm("db", LIVE) + vm("web", LIVE), together("web", "db"))
    root = etree.fromstring(data)
    root.find("configuration/constraints").append(etree.fromstring(move))
    for each in root.iterfind("status/node_state[@uname='alpha']//lrm_resource"):
        copy = op(
            each.get("id"), "migrate_to", 9, rc=193, status=-1, source="alpha", target="bravo"
        )
        each.append(etree.fromstring(copy))
    async with RecordedCluster(tools, etree.tostring(root)) as backend:
        plan = await plan_rescue(backend, backend.cluster.vm("db"), mode)
    assert ([hold.resource for hold in plan.held], plan.stopped) == (["web"], ())
    assert plan.objection is None
    assert history_commands.reprobe("web") in plan.commands


async def test_a_probe_finds_a_vm_of_which_a_new_dc_knows_only_the_failed_copy(
    tools: Tools,
) -> None:
    root = etree.fromstring(at_rest(tools, vm("db", LIVE)))
    [known] = root.iterfind("status/node_state[@uname='alpha']//lrm_resource")
    known[:] = [etree.fromstring(op("db", "migrate_to", 9, rc=1, source="alpha", target="bravo"))]
    async with RecordedCluster(tools, etree.tostring(root)) as backend:
        assert await backend.simulate([history_commands.reprobe("db")]) == ()


@pytest.mark.parametrize(
    ("agent", "parameters", "attribute"),
    [
        ("ping", {"host_list": "gateway"}, "pingd"),
        ("ethmonitor", {"interface": "br0"}, "ethmonitor-br0"),
        ("attribute", {}, "opa-one"),
        ("OfTheSite", {"attribute": "uplink"}, "uplink"),
    ],
)
async def test_an_attribute_comes_and_goes_with_its_agent(
    tools: Tools, agent: str, parameters: dict[str, str], attribute: str
) -> None:
    resources = clone(agent, parameters) + vm("db") + vm("other")
    rules = needs(attribute) + prefers("db", "bravo")
    data = at_rest(tools, resources, rules, {attribute: "1"}, standby=["bravo"])
    assert (await predict(tools, data, ChangeKind.STOP, "one")).stopped == ("db",)
    assert await stopped_by(tools, data, node_commands.delete_standby("bravo")) == {"db"}


@pytest.mark.parametrize("prefix", [None, "score"])
async def test_a_vm_follows_the_scores_of_drbd_attr_which_outlast_its_stop(
    tools: Tools, prefix: str | None
) -> None:
    names = [f"{prefix or 'drbd-promotion-score'}-{each}" for each in ("system", "data")]
    resources = clone("drbd-attr", prefix and {"attr_name_prefix": prefix}) + vm("db")
    rules = "".join(
        f'<rsc_location id="{name}" rsc="db"><rule id="{name}-rule" score="-INFINITY">'
        f'<expression id="{name}-test" attribute="{name}" operation="not_defined"/>'
        "</rule></rsc_location>"
        for name in names
    )
    scores = dict.fromkeys(names, "10101")
    data = at_rest(tools, resources, rules + prefers("db", "bravo"), scores, standby=["bravo"])
    assert await stopped_by(tools, data, node_commands.delete_standby("bravo")) == {"db"}
    assert (await predict(tools, data, ChangeKind.STOP, "one")).stopped == ()


async def test_a_vm_follows_the_promotion_that_a_start_leads_to(tools: Tools) -> None:
    resources = clone("Stateful", promotable="true", **{"promoted-max": "2"}) + vm("db")
    rules = together("db", "all", 'with-rsc-role="Promoted"') + prefers("db", "bravo")
    data = at_rest(tools, resources, rules, {"master-one": "10"}, standby=["bravo"])
    assert await stopped_by(tools, data, node_commands.delete_standby("bravo")) == {"db"}
    predicted = await predict(tools, data, ChangeKind.RESTART, "one")
    assert (predicted.objection, str(predicted.actions[-1])) == (None, "start db on alpha")


async def test_a_restart_says_where_the_vm_starts(tools: Tools) -> None:
    data = at_rest(tools, vm("db"), prefers("db", "bravo"))
    predicted = await predict(tools, data, ChangeKind.RESTART, "db")
    assert [*map(str, predicted.actions)] == ["stop db on bravo", "start db on bravo"]


@pytest.mark.parametrize("ordered", [False, True])
async def test_an_unmount_kills_the_guests_that_no_order_protects(
    tools: Tools, ordered: bool
) -> None:
    names = ("db", "elsewhere", "silent")
    resources = clone("Filesystem", {"directory": "/srv/db"}) + "".join(vm(n, LIVE) for n in names)
    rules = "".join(prefers(name, "alpha") + after(name, "all") * ordered for name in names)
    stopped = await stopped_by(
        tools, at_rest(tools, resources, rules), node_commands.standby("alpha", on=True)
    )
    assert stopped == (set() if ordered else {"db", "silent"})


@pytest.mark.parametrize(
    ("force", "killed", "stopped"),
    [("true", {"till", "silent"}, set()), ("false", {"till", "silent", "elsewhere"}, {"db"})],
)
async def test_an_unmount_ends_guests_without_a_resource(tools: Tools, force, killed, stopped):
    class WithUnmanaged(WithDisks):
        @property
        def cluster(self):
            alpha, bravo = (usual := super().cluster).nodes
            domains = tuple(map(UnmanagedDomain, ("till", "silent", "elsewhere")))
            return replace(
                usual,
                nodes=(replace(alpha, unmanaged_domains=domains), bravo),
                fencing_enabled=True,
            )

    mount = clone("Filesystem", {"directory": "/srv/till", "force_unmount": force})
    data = at_rest(tools, mount + vm("db"), prefers("db", "alpha"))
    async with WithUnmanaged(tools, data) as backend:
        stop = await predict_change(backend, plan_change(backend.cluster, ChangeKind.STOP, "one"))
        losses = await find_losses(backend, (), stop.actions)
    assert ({each.guest for each in losses.known}, {*stop.stopped}) == (killed, stopped)


@pytest.mark.parametrize("name", ["service", "db"])
async def test_a_stopped_member_of_a_stopped_group_can_be_started(tools: Tools, name: str) -> None:
    address = vm("address", attributes='class="ocf" provider="heartbeat" type="IPaddr2"')
    members = nvpairs("meta_attributes", "service", STOPPED) + address + vm("db", STOPPED)
    data = at_rest(tools, f'<group id="service">{members}</group>')
    predicted = await predict(tools, data, ChangeKind.START, name)
    assert (predicted.objection, str(predicted.actions[-1])) == (None, "start db on alpha")


async def test_a_move_names_the_guest_whose_attribute_moves_along(tools: Tools) -> None:
    flag = vm("one", attributes='class="ocf" provider="pacemaker" type="attribute"')
    rules = together("one", "web") + needs("opa-one") + prefers("db", "alpha")
    data = at_rest(tools, vm("web", LIVE) + flag + vm("db"), rules, {"opa-one": "1"})
    async with RecordedCluster(tools, data) as backend:
        verdict = (await backend.plan(["web"], "bravo")).verdict
        assert (await add_later_stops(backend, verdict)).reboots == ("db",)


async def test_what_a_cleanup_is_meant_to_start_is_not_held(tools: Tools) -> None:
    resources = clone("ping", {"host_list": "gateway"}) + vm("db")
    counts = {"fail-count-one#start_0": "INFINITY", "last-failure-one#start_0": "1"}
    data = at_rest(tools, resources, needs("pingd"), counts)
    predicted = await predict(tools, data, ChangeKind.REFRESH, "one")
    assert str(predicted.actions[-1]).startswith("start db")
    assert {step.bystander for step in predicted.change.steps} == {None}


async def test_a_cleanup_leaves_no_half_of_an_earlier_migration(tools: Tools) -> None:
    trip = {"source": "alpha", "target": "bravo"}
    failure = op("db", "monitor", 6, rc=1).replace("db_last_0", "db_last_failure_0")
    left = [op("db", "migrate_to", 5, **trip), op("db", "stop", 6)]
    arrived = [op("db", "migrate_from", 5, **trip), failure, op("db", "start", 8)]
    status = history(1, "alpha", db=left) + history(2, "bravo", db=arrived)
    rule = prefers("db", "bravo")
    data = cib(vm("db", LIVE), constraints=rule, status=status, nodes=NODES, schema=tools.schema)
    predicted = await predict(tools, data, ChangeKind.CLEANUP, "db")
    assert probed_by(predicted.change.commands) == [("db", "alpha"), ("db", "bravo")]
    assert predicted.actions == ()


async def test_a_standby_warns_that_it_stops_the_storage_under_a_failed_copy(tools):
    resources = clone("Dummy") + vm("db", LIVE) + vm("web", LIVE)
    places = prefers("db", "alpha") + prefers("web", "alpha")
    data = at_rest(tools, resources, after("db", "all") + together("db", "all") + places)
    async with WithDisks(tools, data) as backend:
        actions = await predict_side_effects(backend, [node_commands.standby("alpha", on=True)])
        [warning] = await warn_of_stopped_storage(backend, actions, moved=())
        assert "of db fails, Pacemaker still stops one" in warning
        assert not await warn_of_stopped_storage(backend, actions, moved=["db"])


async def test_a_pinned_latecomer_keeps_its_constraint_and_its_storage(tools):
    pin = '<rsc_location id="cli-prefer-db" rsc="db" node="alpha" score="INFINITY"/>'
    data = at_rest(tools, clone("Dummy") + vm("db", LIVE), after("db", "all") + pin)
    intent = EvacuationIntent(node="alpha", way="vm by vm")
    async with WithDisks(tools, data) as backend:
        run = SimpleNamespace(backend=backend, cluster=backend.cluster, forecasts=())
        assert await find_latecomers(run, intent) == []
        with pytest.raises(Refused, match="of db fails"):
            await require_safe_departure(run, intent)
