"""An evacuation displaces no other VM if it need not, and sends none to the node it empties."""

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import GiB, MiB
from backends.model.findings import Finding, MigrationPath, Report, State, Topic
from backends.model.impact import MIGRATION_FAILS
from backends.model.overview import Fate, PlanEdits
from backends.operations.planning.proposal import Context
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.prediction import plan_evacuation
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from support.virtual_clock import virtually
from support.workflow_helpers import confirm_and_run

FAILS_ON_CHARLIE = Report(
    (
        Finding(
            Topic.CPU,
            "model",
            State.WRONG,
            "no avx",
            impact=MIGRATION_FAILS,
            paths=(MigrationPath(target="charlie"),),
        ),
    )
)


def site(**traits):
    """web1 runs on alpha, and would rather go to bravo. web2 runs there, and has to avoid web1.
    `traits`: more settings of VMs."""
    backend = SimulatedBackend(3, 4, 1, speed=20, scenario="calm")
    state = backend.world.state
    for guest in state.guests.values():
        guest.dirty_rate_bytes_per_s, guest.memory_bytes, guest.apart_from = 0.0, 64 * MiB, None
        guest.host = {"web1": "alpha", "web2": "bravo"}.get(guest.id, "charlie")
    state.guests["web1"].preferences = {"bravo": 10}
    state.guests["web2"].apart_from = "web1"
    for name, values in traits.items():
        for trait, value in values.items():
            setattr(state.guests[name], trait, value)
    for guest in state.guests.values():
        state.touch(guest)
    return backend


def list_migrations(plan):
    actions = plan.actions(EvacuationWay.VM_BY_VM, standby=True)
    return sorted((a.resource, a.target) for a in actions if plan.cluster.vm(a.resource))


@virtually
async def test_a_vm_goes_where_it_displaces_no_other(journal):
    async with site() as backend:
        await confirm_and_run(await propose_evacuation(Context(backend, journal), "alpha"))
        assert [backend.cluster.vm(vm).node for vm in ("web1", "web2")] == ["charlie", "bravo"]


@virtually
async def test_a_guest_that_cannot_migrate_is_not_displaced():
    async with site(web2={"allow_migrate": False}) as backend:
        plan = await plan_evacuation(backend, "alpha")
    assert list_migrations(plan) == [("web1", "charlie")]


@virtually
async def test_the_target_of_an_earlier_plan_is_given_up_if_it_now_displaces_a_vm():
    async with site(web1={"preferences": {}}) as backend:
        plan = await plan_evacuation(backend, "alpha", wished={"web1": "bravo"})
    assert list_migrations(plan) == [("web1", "charlie")]


@virtually
async def test_the_operators_target_is_kept():
    async with site() as backend:
        plan = await plan_evacuation(backend, "alpha", edits=PlanEdits(targets={"web1": "bravo"}))
    assert [(move.vm, move.node) for move in plan.moves] == [("web1", "bravo")]


@virtually
async def test_no_vm_is_diverted_to_a_node_where_its_migration_would_fail():
    async with site() as backend:
        plan = await plan_evacuation(backend, "alpha", FAILS_ON_CHARLIE)
    assert ("web1", "bravo") in list_migrations(plan)


@virtually
async def test_no_vm_is_diverted_to_a_node_without_room():
    async with site(web1={"memory_bytes": 4 * GiB}) as backend:
        used = backend.cluster.node("charlie").memory_used_bytes
        backend.world.state.hosts["charlie"].memory_bytes = used + GiB
        await backend.advance(2)
        plan = await plan_evacuation(backend, "alpha")
    assert ("web1", "bravo") in list_migrations(plan) and not plan.misfits


BANNED = {"preferences": {"charlie": -1_000_000}}


@virtually
async def test_a_vm_that_has_to_give_way_does_not_pass_through_the_emptied_node(journal):
    async with site(web1=BANNED) as backend:
        proposal = await propose_evacuation(Context(backend, journal), "alpha")
        assert list_migrations(proposal.plan) == [("web1", "bravo"), ("web2", "charlie")]
        await confirm_and_run(proposal)
        assert [backend.cluster.vm(vm).node for vm in ("web1", "web2")] == ["bravo", "charlie"]
        assert backend.cluster.node("alpha").standby


@virtually
async def test_a_partial_evacuation_names_the_vm_that_waits_for_the_standby(journal):
    stuck = {"db-primary": {"host": "alpha", "allow_migrate": False}}
    async with site(web1=BANNED, **stuck) as backend:
        part = (await propose_evacuation(Context(backend, journal), "alpha")).fallback
        rows = {row.vm: row for row in part.table.rows}
        assert rows["web1"].fate is Fate.STAYS and "standby" in rows["web1"].why
        await confirm_and_run(part)
        assert backend.cluster.vm("web2").node == "bravo"
