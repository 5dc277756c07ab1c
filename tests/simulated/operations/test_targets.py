"""Where evacuation, failback and balance send VMs when memory is short or the operator chooses."""

from unittest.mock import AsyncMock

import pytest

from backends.analysis.moves.footprint import occupied_bytes
from backends.clusters.simulated import SimulatedBackend
from backends.model.overview import PlanEdits
from backends.operations.planning.proposal import Context
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.prediction import plan_evacuation
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.failback import find_returns
from backends.operations.workflows.move.balance import plan_balance, propose_balance
from backends.operations.workflows.move.returns import plan_returns
from support.cli.scene import calm, on
from support.operations.staged import StagedCluster
from support.virtual_clock import virtually
from support.workflow_helpers import confirm_and_run

GiB = 1 << 30
WAY = EvacuationWay.VM_BY_VM


async def leave_free(backend, **gib):
    for name, free in gib.items():
        used = backend.cluster.node(name).memory_used_bytes
        backend.world.state.hosts[name].memory_bytes = used + free * GiB
    await backend.advance(2)


def targets_of(plan):
    return {move.vm: move.node for move in plan.moves}


async def test_an_evacuation_with_colocated_vms_fits_into_a_nearly_full_cluster():
    async with SimulatedBackend(8, 300, 1, speed=0, scenario="calm") as backend:
        plan = await plan_evacuation(backend, "golf")
    assert len(plan.moves) == len(plan.vms) and not plan.misfits
    assert all(load.added < load.free for load in plan.loads(WAY))


@virtually
async def test_vms_that_do_not_fit_stay_and_the_node_stays_in_service(journal):
    async with calm() as backend:
        await leave_free(backend, alpha=9, bravo=13)
        whole = await propose_evacuation(Context(backend, journal), "charlie")
        part = whole.fallback
        assert part.plan.moves and all(load.fits for load in part.plan.loads(WAY))
        await confirm_and_run(part)
        assert on(backend, "charlie") == {*whole.plan.misfits}
        assert not backend.cluster.node("charlie").standby


@virtually
async def test_a_vm_that_is_left_out_stays_with_its_colocated_partner(journal):
    async with calm() as backend:
        node = backend.cluster.vm("cache").node
        context = Context(backend, journal, edits=PlanEdits(frozenset({"cache"})))
        before = on(backend, node)
        await confirm_and_run(await propose_evacuation(context, node))
        assert {"api", "cache"} <= on(backend, node) < before
        assert not backend.cluster.node(node).standby


async def test_a_vm_goes_where_the_operator_sends_it_or_stays_with_a_reason():
    async with calm(0) as backend:
        places = {vm.id: vm.node for vm in backend.cluster.vms}
        for target in {"alpha", "bravo", "charlie"} - {places["api"]}:
            edits = PlanEdits(targets={"api": target})
            targets = targets_of(await plan_evacuation(backend, places["api"], edits=edits))
            assert targets["api"] == targets["cache"] == target
        edits = PlanEdits(targets={"db-replica": places["db-primary"]})
        plan = await plan_evacuation(backend, places["db-replica"], edits=edits)
    [staying] = plan.forbidding_standby(WAY)
    assert staying.vm == "db-replica" and "db-primary" in staying.why


async def test_only_vms_that_fit_together_are_moved_back(journal):
    async with calm(0) as backend:
        context, former = Context(backend, journal), sorted(on(backend, "charlie"))
        await leave_free(backend, bravo=16)
        going = await find_returns(context, "bravo", former)
        alone = [vm for vm in former if await find_returns(context, "bravo", [vm])]
        assert 0 < sum(backend.cluster.vm(vm).memory_bytes for vm in going) <= 16 * GiB
    assert len(going) < len(alone)


async def test_balance_moves_no_vm_that_would_have_to_be_throttled(journal):
    busy = []
    for _ in range(2):
        async with calm(0) as backend:
            for vm in busy:
                backend.world.guest(vm).dirty_rate_bytes_per_s = 4 * GiB
            await leave_free(backend, alpha=1)
            verdicts, _ = await plan_balance(Context(backend, journal))
            moved = [each.vms[0] for each in verdicts]
        assert (moved or busy) and not {*moved} & {*busy}
        busy = moved


@pytest.mark.parametrize(
    ("trait", "value", "obstacle", "cure"),
    [
        ("allow_migrate", False, "cannot migrate live", "vmferry fix"),
        ("dirty_rate_bytes_per_s", 4 * GiB, "too busy", "when it is idle"),
        ("preferences", {"alpha": 1000}, "back to alpha", "vmferry why"),
    ],
)
async def test_balance_names_its_obstacle_and_the_cure(journal, trait, value, obstacle, cure):
    backend = StagedCluster(vms=4)
    for guest in backend.world.state.on("alpha"):
        guest.memory_bytes = 8 * GiB
        setattr(guest, trait, value)
        backend.world.state.touch(guest)
    async with backend:
        await backend.advance(2)
        await leave_free(backend, alpha=1)
        answer = await propose_balance(Context(backend, journal))
    assert obstacle in answer.why and cure in answer.fix


async def test_evacuation_and_failback_begin_with_the_largest_vm(journal):
    async with calm(0) as backend:
        leaving = targets_of(await plan_evacuation(backend, "charlie"))
        returns = await plan_returns(Context(backend, journal), dict(sorted(leaving.items())))
    for vms in (leaving, returns.verdicts):
        sizes = [occupied_bytes(backend.cluster.vm(vm)) for vm in vms]
        assert len({*sizes}) > 1 and sizes == sorted(sizes, reverse=True)


async def test_evacuation_asks_the_scheduler_about_all_moves_together(monkeypatch):
    backend = StagedCluster(vms=24)
    for guest in backend.world.state.guests.values():
        guest.allow_migrate = True
    questions = []
    for name in ("simulate", "simulate_states", "predict"):
        questions.append(AsyncMock(wraps=getattr(backend, name)))
        monkeypatch.setattr(backend, name, questions[-1])
    async with backend:
        assert len((await plan_evacuation(backend, "alpha")).moves) >= 6
    assert sum(each.await_count for each in questions) == 2  # The standby, and the moves.
