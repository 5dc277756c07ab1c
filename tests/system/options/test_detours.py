"""With the real scheduler, an evacuation displaces no other VM if it need not."""

import pytest

from backends.model.commands import node_commands
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.prediction import plan_evacuation
from support.options.recorded_cluster import RecordedCluster
from support.pacemaker.cibs import cib, history, nvpairs, op, vm

NODES = ("alpha", "bravo", "charlie", "delta")
PLACES = {"a": "alpha", "b": "bravo", "c": "charlie", "d": "delta"}


def location(name, node, score):
    return f'<rsc_location id="{name}-{node}" rsc="{name}" node="{node}" score="{score}"/>'


def apart(one, other, score="-INFINITY"):
    return f'<rsc_colocation id="{one}-{other}" rsc="{one}" with-rsc="{other}" score="{score}"/>'


def all_apart(*names):
    members = "".join(f'<resource_ref id="{name}"/>' for name in names)
    return (
        '<rsc_colocation id="all" score="-INFINITY">'
        f'<resource_set id="set">{members}</resource_set></rsc_colocation>'
    )


def site(tools, constraints, *, stickiness=100, capacities=None):
    """One VM on each node. `a` is at home on alpha, and its second choice is bravo."""
    resources = "".join(vm(name, {"allow-migrate": "true"}) for name in PLACES)
    for name in PLACES if capacities else ():
        size = nvpairs("utilization", name, {"cpu": "1"})
        resources = resources.replace(
            f'<meta_attributes id="{name}-', f'{size}<meta_attributes id="{name}-'
        )
    status = ""
    for number, node in enumerate(NODES, start=1):
        found = {
            name: [op(name, "start", 5) if place == node else op(name, "monitor", 4, rc=7)]
            for name, place in PLACES.items()
        }
        status += history(number, node, **found)
    data = cib(
        resources,
        constraints=location("a", "alpha", 500) + constraints,
        options={"placement-strategy": "utilization"} if capacities else {},
        rsc_defaults=nvpairs("meta_attributes", "all", {"resource-stickiness": str(stickiness)}),
        status=status,
        nodes=NODES,
        schema=tools.schema,
    ).decode()
    for node, cpus in zip(NODES, capacities or (), strict=False):
        size = nvpairs("utilization", node, {"cpu": str(cpus)})
        data = data.replace(f'uname="{node}"></node>', f'uname="{node}">{size}</node>')
    return RecordedCluster(tools, data.encode())


def list_migrations(plan):
    return [(a.resource, a.target) for a in plan.actions(EvacuationWay.VM_BY_VM, standby=True)]


TO_BRAVO = location("a", "bravo", 50)
TO_BRAVO_ONLY = location("a", "charlie", "-INFINITY") + location("a", "delta", "-INFINITY")


@pytest.mark.parametrize(
    ("constraints", "settings"),
    [
        pytest.param(TO_BRAVO + apart("b", "a"), {}, id="the other avoids it"),
        pytest.param(TO_BRAVO + apart("a", "b"), {}, id="it avoids the other"),
        pytest.param(TO_BRAVO + apart("b", "a", -1000), {}, id="finite"),
        pytest.param(TO_BRAVO + apart("a", "b", -1000), {}, id="finite, reversed"),
        pytest.param(TO_BRAVO + all_apart("a", "b", "c"), {}, id="set"),
        pytest.param(TO_BRAVO + all_apart("c", "b", "a"), {}, id="set, reversed"),
        pytest.param(TO_BRAVO, {"capacities": (1, 1, 1, 2)}, id="utilization"),
    ],
)
async def test_only_the_nodes_own_vm_migrates(tools, constraints, settings):
    async with site(tools, constraints, **settings) as backend:
        assert not await backend.simulate(())
        plan = await plan_evacuation(backend, "alpha", wished={"a": "bravo"})
    assert list_migrations(plan) in ([("a", "charlie")], [("a", "delta")])


@pytest.mark.parametrize(
    ("constraints", "stickiness"),
    [(TO_BRAVO_ONLY, 100), (TO_BRAVO_ONLY, 0), (TO_BRAVO, 0)],
    ids=["one target", "one target, no stickiness", "no stickiness"],
)
async def test_no_vm_is_sent_to_the_emptied_node(tools, constraints, stickiness):
    async with site(tools, constraints + apart("b", "a"), stickiness=stickiness) as backend:
        by_standby = await backend.simulate([node_commands.standby("alpha", on=True)])
        assert "b" in {each.resource for each in by_standby}
        plan = await plan_evacuation(backend, "alpha")
    assert "alpha" not in {target for _, target in list_migrations(plan)}
    assert not plan.interrupted(EvacuationWay.VM_BY_VM)
