"""Huge pages are counted by size and NUMA node, and together for guests that move together."""

import pytest

from backends.audit.failover import with_findings
from backends.audit.text import audit_change
from backends.doctor.checks.guest import memory
from backends.doctor.examine import judge
from backends.domain.parser import parse_domain
from backends.model.audit import Audit, Fate, Loss, LossReport, VMFate
from backends.model.findings import Report, State
from backends.model.huge_pages import FreePages, HugePages, PageBudget
from backends.model.overview import Memory
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.operations.workflows.evacuation.expected_failures import adjust_evacuation
from backends.operations.workflows.evacuation.plan import (
    Departure,
    EvacuationWay,
    make_evacuation_plan,
)
from backends.operations.workflows.evacuation.prediction import plan_evacuation
from support.doctor.cases import GiB, make, only, resource, vm
from support.faulty_cluster import Faulty
from support.virtual_clock import virtually

BOUND = "<numatune><memory mode='strict' nodeset='0'/></numatune>"
SPLIT = (
    "<cpu><numa><cell id='0' memory='6' unit='GiB'/><cell id='1' memory='2' unit='GiB'/></numa>"
    "</cpu><numatune><memnode cellid='0' mode='strict' nodeset='0'/>"
    "<memnode cellid='1' mode='strict' nodeset='1'/></numatune>"
)
FILE = "hugepages/hugepages-1048576kB/free_hugepages"


def cluster(tuning, free, names=("db1",)):
    """Put guests of 8 GiB on alpha. `free`: the GiB of each NUMA node."""
    domains = "".join(
        f"<domain><name>{name}</name><memory unit='GiB'>8</memory>{tuning}"
        "<memoryBacking><hugepages/></memoryBacking></domain>"
        for name in names
    )
    total = f"/sys/kernel/mm/{FILE}:{sum(free) or 64}"
    cells = (f"/sys/devices/system/node/node{n}/{FILE}:{count}" for n, count in enumerate(free))
    answers = {
        "domains": domains,
        "memory": f"MemAvailable: 1024 kB\nHugepagesize: 1048576 kB\n{total}",
        memory.CELLS.name: "\n".join(cells),
    }
    vms = (replace(vm(name, memory_bytes=8 * GiB), on_huge_pages=True) for name in names)
    return make({"*": answers}, vms=[(each, resource(each.id)) for each in vms])


@pytest.mark.parametrize(
    ("tuning", "free", "state"),
    [
        ("", (4, 4), State.OK),
        (BOUND, (8, 0), State.OK),
        (BOUND, (0, 24), State.WRONG),
        (BOUND, (), State.UNKNOWN),
        (BOUND.replace("strict", "preferred"), (0, 24), State.OK),
        (SPLIT, (6, 2), State.OK),
        (SPLIT, (2, 6), State.WRONG),
    ],
)
def test_bound_memory_needs_pages_on_its_numa_node(tuning, free, state):
    finding = only(memory.judge, cluster(tuning, free), "room")
    assert (finding.state, finding.hinders) == (state, state is State.WRONG)


@pytest.mark.parametrize("tuning", ["", BOUND])
@pytest.mark.parametrize(
    ("counters", "available_gib", "state"),
    [
        ({"free": 4096}, 1, State.OK),
        ({"free": 4096, "resv": 512}, 1, State.WRONG),
        ({"free": 0, "nr_overcommit": 8192, "surplus": 4096}, 64, State.OK),
        ({"free": 0, "nr_overcommit": 8192, "surplus": 4097}, 64, State.WRONG),
        ({"free": 0, "nr_overcommit": 8192}, 7, State.WRONG),
    ],
)
def test_reserved_pages_are_taken_and_surplus_pages_are_room(
    tuning, counters, available_gib, state
):
    pool = "hugepages/hugepages-2048kB"
    lines = (f"/sys/kernel/mm/{pool}/{name}_hugepages:{n}\n" for name, n in counters.items())
    answers = {
        "domains": f"<domain><name>web1</name><memory unit='GiB'>8</memory>{tuning}"
        "<memoryBacking><hugepages/></memoryBacking></domain>",
        "memory": f"MemAvailable: {available_gib << 20} kB\nHugepagesize: 2048 kB\n"
        + "".join(lines),
        memory.CELLS.name: f"node0/{pool}/free_hugepages:{counters['free']}",
    }
    assert only(memory.judge, make({"*": answers}), "room").state is state


@pytest.mark.parametrize(
    ("arch", "size_kib", "is_huge"),
    [("x86_64", 4, False), ("ppc64le", 64, False), ("aarch64", 64, True)],
)
def test_a_cell_on_pages_of_the_ordinary_size_needs_no_huge_pages(arch, size_kib, is_huge):
    pages = f"<page size='2048'/><page size='{size_kib}' nodeset='1'/>"
    guest = parse_domain(
        f"<domain><memory unit='GiB'>8</memory><os><type arch='{arch}'/></os>{SPLIT}"
        f"<memoryBacking><hugepages>{pages}</hugepages></memoryBacking></domain>"
    )
    assert [each.size_kib for each in guest.huge_pages] == [2048] + [size_kib] * is_huge


def test_an_evacuation_promises_pages_only_once():
    context = cluster(BOUND, (12, 24), ("db1", "db2"))
    standby = [Action(ActionKind.MIGRATE, name, "alpha", "bravo") for name in ("db1", "db2")]
    plan = make_evacuation_plan(context.cluster, "alpha", standby, {"db1": "bravo"})
    plan = adjust_evacuation(context.cluster, plan, judge(context, [memory.CHECK]), 0)
    for way in EvacuationWay:
        assert [each.fate(way) for each in plan.vms] == [Departure.LIVE, Departure.STOP]
        assert plan.loads(way) == (Memory("bravo", None, None, 8 * GiB, huge_pages=True),)
    assert "huge pages needed on NUMA node 0" in plan.vms[1].why


@virtually
async def test_an_evacuation_spreads_guests_over_the_nodes_that_have_pages():
    async with Faulty() as backend:
        names = [move.vm for move in (await plan_evacuation(backend, "alpha")).moves]
        free = dict.fromkeys(("bravo", "charlie"), FreePages({2048: GiB}))
        budget = PageBudget(dict.fromkeys(names, (HugePages(GiB, 2048),)), free)
        wished = dict.fromkeys(names, "bravo")
        plan = await plan_evacuation(backend, "alpha", Report((), huge_pages=budget), wished=wished)
    assert sorted(move.node for move in plan.moves) == ["bravo", "charlie"]


@virtually
async def test_an_evacuation_moves_no_guest_whose_colocated_partner_gets_no_pages():
    free = dict.fromkeys(("bravo", "charlie"), FreePages({2048: GiB}))
    budget = PageBudget(dict.fromkeys(("api", "cache"), (HugePages(GiB, 2048),)), free)
    async with Faulty() as backend:
        plan = await plan_evacuation(backend, "alpha", Report((), huge_pages=budget))
    assert plan.moves and budget.needs.keys().isdisjoint(a.resource for a in plan.by_moves)


def test_the_audit_counts_the_guests_of_a_numa_node_together():
    context = cluster(BOUND, (12, 24), ("db1", "db2"))
    fates = tuple(VMFate(name, "alpha", Fate.STARTED, "bravo") for name in ("db1", "db2"))
    audit = Audit((LossReport(Loss(("alpha",)), fates),))
    (loss,) = with_findings(context.cluster, audit, judge(context, [memory.CHECK])).reports
    assert [each.fate for each in loss.vms] == [Fate.STARTED, Fate.NO_ROOM]


def test_a_standby_is_no_way_to_survive_the_loss_of_that_node():
    loss = Loss(("alpha",))
    before = Audit((LossReport(loss, (VMFate("db1", "alpha", Fate.NO_ROOM),)),))
    after = Audit((LossReport(loss, ()),))
    assert audit_change(before, after, 0, "afterwards").improvements
    assert not audit_change(before, after, 0, "afterwards", ["alpha"]).improvements
