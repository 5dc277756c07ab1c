"""Moves of VMs that a preference of INFINITY or a tied VM holds, compared with the scheduler."""

from __future__ import annotations

import pytest

from backends.model.plan import ActionKind, VerdictKind
from support.options.recorded_cluster import RecordedCluster, Tools
from support.pacemaker.cibs import cib, history, nvpairs, op, vm

LIVE = {"allow-migrate": "true"}
NODES = ("alpha", "bravo", "charlie")
WEB, DB = vm("web", LIVE), vm("db", LIVE)
TOGETHER = '<rsc_colocation id="with" rsc="web" with-rsc="db" score="INFINITY"/>'


def prefer(subject: str = 'rsc="web"', node: str = "alpha", inside: str = "") -> str:
    where = f'node="{node}" score="INFINITY"'
    return f'<rsc_location id="home-{node}" {subject} {where}>{inside}</rsc_location>'


def running_on(place: str) -> str:
    def ops(name: str, node: str) -> list[str]:
        return [op(name, "start", 5) if node == place else op(name, "monitor", 4, rc=7)]

    return "".join(
        history(number, node, web=ops("web", node), db=ops("db", node))
        for number, node in enumerate(NODES, start=1)
    )


RULE = (
    '<rsc_location id="home-alpha" rsc="web"><rule id="rule" score="INFINITY"><expression id="is" '
    'attribute="#uname" operation="eq" value="alpha"/></rule></rsc_location>'
)
SET = '<resource_set id="set"><resource_ref id="web"/></resource_set>'
STICKY = nvpairs("meta_attributes", "defaults", {"resource-stickiness": "100"})
SITES = {
    "plain": (WEB + DB, prefer()),
    "rule": (WEB + DB, RULE),
    "pattern": (WEB + DB, prefer('rsc-pattern="^we"')),
    "set": (WEB + DB, prefer("", inside=SET)),
    "group": (f'<group id="g">{WEB}</group>{DB}', prefer('rsc="g"')),
    "member of its group": (f'<group id="g">{WEB}{DB}</group>', prefer('rsc="db"')),
    "two nodes": (WEB + DB, prefer() + prefer(node="bravo")),
}


@pytest.mark.parametrize("defaults", ["", STICKY], ids=["loose", "sticky"])
@pytest.mark.parametrize("source", ["alpha", "bravo"])
@pytest.mark.parametrize("site", SITES)
async def test_a_vm_leaves_the_node_that_it_prefers_and_stays_without_the_ban(
    tools: Tools, site: str, source: str, defaults: str
) -> None:
    resources, constraints = SITES[site]
    if source == "bravo":  # An earlier move has left it there.
        constraints += prefer(node="bravo").replace("home-bravo", "cli-prefer-web")
    data = cib(
        resources,
        constraints=constraints,
        rsc_defaults=defaults,
        status=running_on(source),
        schema=tools.schema,
    )
    async with RecordedCluster(tools, data) as backend:
        verdict = (await backend.plan(["web"], "charlie")).verdict
        assert (verdict.kind, verdict.reboots) == (VerdictKind.RETURNS, ())
        assert "(home-alpha" in verdict.reasons[-1]
        plan = await backend.plan(["web"], "charlie", keep=True)
        states = await backend.simulate_states([[each] for each in plan.commands])
    own = [(a.kind, a.target) for state in states for a in state if a.resource == "web"]
    assert own == [(ActionKind.MIGRATE, "charlie")]


async def refuse_web(tools: Tools, data: bytes) -> str:
    async with RecordedCluster(tools, data) as backend:
        verdict = (await backend.plan(["web"], "bravo")).verdict
    assert verdict.kind is VerdictKind.REFUSED
    return "; ".join(verdict.reasons)


async def test_the_advice_to_move_tied_vms_together_works(tools: Tools) -> None:
    constraints = TOGETHER + prefer('rsc="db"')
    data = cib(WEB + DB, constraints=constraints, status=running_on("alpha"), schema=tools.schema)
    assert "home-alpha keeps db on alpha. To move them together" in await refuse_web(tools, data)
    async with RecordedCluster(tools, data) as backend:
        verdict = (await backend.plan(["web", "db"], "bravo", keep=True)).verdict
    assert verdict.kind is VerdictKind.LIVE


async def test_no_joint_move_is_advised_that_the_scheduler_refuses(tools: Tools) -> None:
    """The reason of this refusal is not known: a rule takes its score from a colour."""
    ban = (
        '<rsc_location id="ban" rsc="db"><rule id="rule" score-attribute="weight">'
        '<expression id="is" attribute="weight" operation="defined"/></rule></rsc_location>'
    )
    constraints = TOGETHER + prefer('rsc="db"') + ban
    data = cib(
        WEB + DB,
        constraints=constraints,
        options={"node-health-strategy": "migrate-on-red"},
        status=running_on("alpha"),
        schema=tools.schema,
    )
    weight = nvpairs("instance_attributes", "n2", {"weight": "red"})
    refusal = await refuse_web(tools, data.replace(b'"bravo">', f'"bravo">{weight}'.encode(), 1))
    assert "They cannot move together either" in refusal
    assert "vmferry move" not in refusal


async def test_the_refusal_says_that_tied_vms_do_not_fit_together(tools: Tools) -> None:
    def with_memory(text: str, after: str, owner: str, size: int) -> str:
        return text.replace(after, after + nvpairs("utilization", owner, {"memory": str(size)}), 1)

    text = cib(
        with_memory(WEB, "</operations>", "web", 4) + with_memory(DB, "</operations>", "db", 4),
        constraints=TOGETHER + prefer('rsc="db"'),
        options={"placement-strategy": "utilization"},
        status=running_on("alpha"),
        schema=tools.schema,
    ).decode()
    text = with_memory(with_memory(text, '"alpha">', "n1", 8), '"bravo">', "n2", 6)
    refusal = await refuse_web(tools, text.encode())
    assert refusal.endswith("together they need 8 of memory, but only 6 are left there")
