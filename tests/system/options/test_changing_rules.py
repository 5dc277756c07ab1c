"""Rules on the time and on node attributes, compared with the scheduler."""

from __future__ import annotations

import time

import pytest
from lxml import etree

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs, ProblemKind
from backends.clusters.live.state import _parse_clock
from backends.model.commands.node_commands import standby as standby_command
from backends.model.plan import ActionKind, Command, VerdictKind
from backends.model.replace import replace
from backends.operations.checks.safeguards import Safeguards
from backends.operations.planning.commands import list_writes
from backends.pacemaker.cib.parser import parse_cib
from support.options.recorded_cluster import RecordedCluster, Tools
from support.pacemaker.cibs import cib, history, nvpairs, op, vm

LIVE = {"allow-migrate": "true"}
WEAK = {"resource-stickiness": "100"}


def status(**attributes: dict[str, str]) -> str:
    """vm1 runs on alpha. `attributes`: the transient ones of each node."""
    nodes = []
    for number, name in enumerate(("alpha", "bravo"), start=1):
        done = op("vm1", "start", 5) if name == "alpha" else op("vm1", "monitor", 4, rc=7)
        pairs = nvpairs("instance_attributes", f"status-{number}", attributes.get(name, {}))
        transient = f'<transient_attributes id="{number}">{pairs}</transient_attributes>'
        state = history(number, name, vm1=[done])
        nodes.append(state.replace("</node_state>", f"{transient}</node_state>"))
    return "".join(nodes)


def pair(tools: Tools, resources: str = vm("vm1", LIVE), **given) -> bytes:
    given.setdefault("status", status())
    return cib(resources, nodes=("alpha", "bravo"), schema=tools.schema, **given)


def during(hours: str) -> str:
    spec = f'<date_spec id="spec" hours="{hours}"/>'
    return f'<date_expression id="office" operation="date_spec">{spec}</date_expression>'


def sticky(hours: str) -> str:
    return (
        f'<meta_attributes id="hours" score="3"><rule id="when" score="0">{during(hours)}</rule>'
        '<nvpair id="stay" name="resource-stickiness" value="INFINITY"/></meta_attributes>'
    )


def location(score: str, *conditions: str, joined: str = "or") -> str:
    rule = f'<rule id="rule" {score} boolean-op="{joined}">{"".join(conditions)}</rule>'
    return f'<rsc_location id="site" rsc="vm1">{rule}</rsc_location>'


def expression(attribute: str, operation: str, value: str | None = None) -> str:
    said = "" if value is None else f'value="{value}"'
    return (
        f'<expression id="e-{operation}" attribute="{attribute}" operation="{operation}" {said}/>'
    )


def hours_from_now(tools: Tools, first: int, last: int) -> str:
    """Return a range of hours in the tools' time zone, cut off at midnight."""
    hour = (int(tools.run("date", "+%H", cib=b"").stdout) + first) % 24
    return f"{hour}-{min(23, hour + last - first)}"


def with_set(resource: str, nvset: str) -> str:
    return resource.replace("<operations>", f"{nvset}<operations>")


PLACES = {
    "defaults": lambda rule: {"rsc_defaults": rule},
    "own": lambda rule: {"resources": with_set(vm("vm1", LIVE), rule)},
    "above its own": lambda rule: {"resources": with_set(vm("vm1", LIVE | WEAK), rule)},
    "group": lambda rule: {"resources": f'<group id="g">{rule}{vm("vm1", LIVE)}</group>'},
    "preference": lambda rule: {
        "constraints": location(
            'score="INFINITY"',
            expression("#uname", "eq", "alpha"),
            rule[rule.index("<date_expression") : rule.index("</rule>")],
            joined="and",
        )
    },
}


@pytest.mark.parametrize("place", PLACES)
async def test_a_vm_moves_in_office_hours(tools: Tools, place: str) -> None:
    """The plan's commands are run as they stand, and leave nothing behind."""
    data = pair(tools, **PLACES[place](sticky(hours_from_now(tools, 0, 1))))
    async with RecordedCluster(tools, data) as backend:
        plan = await backend.plan(["vm1"], "bravo")
        assert plan.verdict.kind in (VerdictKind.LIVE, VerdictKind.RETURNS), plan.verdict
        actions = await backend.simulate(plan.commands[:1])
        now = replace(backend.cluster, taken_at=time.time())
        there, back = list_writes(data, now, plan.commands, actions, Safeguards(), ()).commands

    def after(command: Command, before: bytes) -> bytes:
        done = tools.run("sh", "-c", f"{command} && cibadmin --query", cib=before)
        assert done.exit_status == 0, done.stderr
        return done.stdout

    def configuration(text: bytes) -> list[object]:
        found = etree.fromstring(text).iterfind("configuration//*")
        return [(each.tag, {**each.attrib, "id": ""}) for each in found]

    moving = after(there, data)
    async with RecordedCluster(tools, moving) as backend:
        planned = [(each.kind, each.target) for each in await backend.simulate(())]
    assert planned == [(ActionKind.MIGRATE, "bravo")]
    assert configuration(after(back, moving)) == configuration(data)


async def test_outside_office_hours_a_vm_is_predicted_to_return(tools: Tools) -> None:
    home = '<rsc_location id="home" rsc="vm1" node="alpha" score="50"/>'
    data = pair(tools, rsc_defaults=sticky(hours_from_now(tools, 6, 7)), constraints=home)
    async with RecordedCluster(tools, data) as backend:
        assert (await backend.plan(["vm1"], "bravo")).verdict.returns_to == "alpha"


@pytest.mark.parametrize(
    ("said", "stickiness", "is_stuck"),
    [
        (b"1799136000 +0130\n", 1_000_000, True),
        (b"1799136000 -0130\n", 0, False),
        (b"1799136000\n", None, True),
    ],
)
def test_office_hours_are_those_of_the_node(said, stickiness, is_stuck) -> None:
    """It is 08:00 UTC."""
    data = cib(vm("vm1"), rsc_defaults=sticky("9-16"))
    [found] = parse_cib(data, clock=_parse_clock(said)).vms
    assert (found.stickiness.total, found.stickiness.is_stuck) == (stickiness, is_stuck)


BAN = 'score="-INFINITY"'
CONNECTED = location(BAN, expression("pingd", "not_defined"), expression("pingd", "lte", "0"))
UP = {"pingd": "3"}
OPT_IN = {"symmetric-cluster": "false"}


@pytest.mark.parametrize(
    ("constraints", "options", "bravo", "value"),
    [
        (CONNECTED, {}, {"pingd": "0"}, "pingd is 0 on bravo"),
        (CONNECTED, {}, {}, "pingd is not set on bravo"),
        (
            location('score="1"', expression("pingd", "gt", "0")),
            OPT_IN,
            {"pingd": "0"},
            "pingd is 0 on bravo",
        ),
        (
            location('score-attribute="pingd"', expression("pingd", "defined")),
            {},
            {"pingd": "-INFINITY"},
            "pingd is -INFINITY on bravo",
        ),
        (
            location(BAN, expression("#uname", "eq", "bravo"), during("0-23"), joined="and"),
            {},
            UP,
            "the time is in the period of office",
        ),
    ],
)
async def test_a_lost_failover_is_a_warning_that_names_the_value(
    tools: Tools, constraints: str, options: dict[str, str], bravo: dict[str, str], value: str
) -> None:
    data = pair(
        tools, constraints=constraints, options=options, status=status(alpha=UP, bravo=bravo)
    )
    async with RecordedCluster(tools, data) as backend:
        standby = await backend.simulate([standby_command("alpha", on=True)])
        assert [each.kind for each in standby] == [ActionKind.STOP]
        assert list_confined(backend) == [f"vm1 can run only on alpha: {value}"]
        if not options:  # There, the move's own constraint opens the node.
            verdict = (await backend.plan(["vm1"], "bravo")).verdict
            assert verdict.kind is VerdictKind.REFUSED and value in verdict.reasons[0]


@pytest.mark.parametrize(
    "given",
    [
        {"constraints": CONNECTED, "status": status(alpha=UP, bravo=UP)},
        {"constraints": CONNECTED, "status": status(alpha=UP), "standby": ["bravo"]},
        {"constraints": location(BAN, expression("#uname", "eq", "bravo"))},
        {
            "constraints": location(
                BAN, expression("#uname", "eq", "bravo"), expression("pingd", "lte", "0")
            ),
            "status": status(alpha=UP, bravo={"pingd": "0"}),
        },
    ],
    ids=["connected", "standby", "by design", "banned anyway"],
)
async def test_no_failover_is_lost_that_the_vm_would_not_have(tools: Tools, given) -> None:
    async with RecordedCluster(tools, pair(tools, **given)) as backend:
        assert list_confined(backend) == []


def list_confined(backend: RecordedCluster) -> list[str]:
    urgent = judge_health(backend.cluster, HealthInputs()).urgent
    return [each.text for each in urgent if each.kind is ProblemKind.CONSTRAINT]
