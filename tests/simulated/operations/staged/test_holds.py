"""A hold never does more harm than the bare command. web2 on bravo is held while web1 migrates from
alpha to charlie."""

import asyncio
from itertools import product

import pytest

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs
from backends.clusters.simulated import operations
from backends.clusters.simulated.state import MiB
from backends.model.change import ChangeKind
from backends.model.plan import Action, ActionKind
from backends.model.record import Life
from backends.model.resources import Resource, ResourceKind
from backends.operations.checks.evictions import find_evicted
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.proposal import propose_change
from support.operations.acts import move, planned_move, rescue
from support.operations.scene import boots, left_behind, place, rebooted, typed
from support.operations.states import (
    hold,
    service,
    with_node,
    with_records,
    with_resources,
)
from support.pacemaker import cibs
from support.waiting import until
from support.workflow_helpers import carry_out, cut_short, failure_of, found, is_copying

STORAGE = "shared-storage"
ACTS = {
    "standby": lambda backend: typed(backend, "crm_standby", "-N", "bravo", "-v", "on"),
    "shutdown": lambda backend: backend.world.stop_pacemaker("bravo"),
    "ban": lambda backend: typed(backend, "crm_resource", "--ban", "-r", "web2", "-N", "bravo"),
}


@pytest.fixture
async def dependent(backend):
    guest = backend.world.guest("web2")
    guest.after, guest.needs = ("web1",), (STORAGE,)
    backend.world.guest("web1").migration_speed_bytes_per_s = 4 * MiB
    backend.world.state.configured()
    await backend.advance(1)
    return guest


async def begin_move(backend, journal):
    moving = asyncio.create_task(carry_out(move, backend, "web1", "charlie", journal))
    await until(lambda: found(backend, "web2").maintenance and backend.cluster.migrations, "a copy")
    await asyncio.sleep(2)
    return moving


def describe(proposal):
    return [each.text for each in proposal.briefing.effects if "maintenance mode" in each.text]


async def test_plans_name_what_they_hold(backend, journal, context, dependent):
    refresh = await propose_change(
        context, plan_change(backend.cluster, ChangeKind.REFRESH, "web1")
    )
    for proposal in (await planned_move(backend, "web1", "charlie", journal), refresh):
        [sentence] = describe(proposal)
        assert sentence.startswith("vmferry puts web2 into maintenance mode")
    assert not describe(await planned_move(backend, "web2", "charlie", journal))


@pytest.mark.parametrize("needs", [(), (STORAGE,)])
@pytest.mark.parametrize("act", ACTS)
async def test_the_hold_ends_during_the_copy_and_its_guest_migrates(
    backend, journal, dependent, act, needs
):
    dependent.needs = needs
    backend.world.state.configured()
    before, moving = boots(backend), await begin_move(backend, journal)
    ACTS[act](backend)
    await until(lambda: not dependent.maintenance, "the end of the hold", within_s=2)
    assert place(backend, "web1") == "alpha"
    assert any("web2 has to leave its node" in each.text for each in await moving)
    await until(lambda: place(backend, "web2") != "bravo", "its migration")
    assert not rebooted(backend, before) and not backend.cluster.records


@pytest.mark.parametrize("act", ACTS)
async def test_a_guest_that_cannot_migrate_is_shut_down_in_good_order(
    backend, journal, dependent, act
):
    dependent.allow_migrate, boot = False, dependent.boots
    moving = await begin_move(backend, journal)
    ACTS[act](backend)
    await asyncio.wait([moving])
    moving.exception()  # Whether the move answers for that restart does not matter here.
    await until(lambda: dependent.runs_on not in ((), ("bravo",)), "its start")
    assert dependent.clean_boot == boot and not backend.cluster.records


async def test_the_standby_of_another_node_leaves_the_hold(backend, journal, dependent):
    moving = await begin_move(backend, journal)
    typed(backend, "crm_standby", "-N", "alpha", "-v", "on")
    await asyncio.sleep(5)
    assert dependent.maintenance and backend.cluster.migrations
    await moving


@pytest.mark.parametrize(
    ("act", "is_late"), [(None, False), *product(("standby", "shutdown"), (False, True))]
)
async def test_a_guest_that_has_died_in_its_hold_is_recovered(
    backend, journal, dependent, act, is_late
):
    dependent.on_fail = "block"  # A migration of the dead guest would leave it down.
    moving = await begin_move(backend, journal)
    if is_late:
        await until(lambda: place(backend, "web1") == "charlie", "the arrival")
    operations.end_domain(backend.world.state, dependent, "bravo")
    if act:
        ACTS[act](backend)
    assert (await failure_of(moving)).what.startswith("web2 was restarted without")
    assert dependent.runs_on and not dependent.maintenance
    assert not backend.cluster.records
    assert not backend.world.state.fencing


async def test_after_a_kill_the_advice_for_a_dead_guest_works(backend, journal, dependent):
    await cut_short(is_copying, move, backend, "web1", "charlie", journal)
    ACTS["standby"](backend)
    await until(lambda: found(backend, "web2").missing, "its end")
    await until(lambda: backend.cluster.records[0].life is Life.ABANDONED, "no heartbeat")
    problems = judge_health(backend.cluster, HealthInputs()).urgent
    assert "web2 is DOWN" in problems[0].text
    assert problems[0].steps[0].command == "vmferry abort web2"
    await carry_out(rescue, backend, "web2", RescueMode.ABORT, journal)
    assert dependent.runs_on and "web2" not in left_behind(backend)


def stage_service(backend, *, order, is_clone=False):
    """Hold the resource `app` for the sake of web1."""
    agent = 'class="ocf" provider="pacemaker" type="Dummy"'
    primitives = {name: cibs.vm(name, None, "", {}, agent) for name in ("app", "fs")}
    held = "app-clone" if is_clone else "app"
    if is_clone:
        primitives["app"] = f'<clone id="{held}">{primitives["app"]}</clone>'
    for xml in primitives.values():
        backend.configure("resources", xml)
    for number, pair in enumerate(order.replace("app", held).split(", ")):
        first, then = pair.split()
        backend.configure(
            "constraints", f'<rsc_order id="o{number}" first="{first}" then="{then}"/>'
        )
    resources = [service("fs", "bravo"), service("app", "bravo", parent=held if is_clone else None)]
    resources += [Resource(held, ResourceKind.CLONE)] * is_clone
    backend.show(lambda now: with_records(with_resources(now, *resources), hold(held, "web1")))
    return held


@pytest.mark.parametrize("is_clone", [False, True])
@pytest.mark.parametrize(("node", "is_evicted"), [("bravo", True), ("charlie", False)])
async def test_a_service_is_evicted_by_a_shutdown(backend, node, is_evicted, is_clone):
    held = stage_service(backend, order="web1 app", is_clone=is_clone)
    backend.show(lambda now: with_node(now, node, shutting_down=True))
    assert await find_evicted(backend, {held}) == ({held} if is_evicted else set())


@pytest.mark.parametrize("is_clone", [False, True])
@pytest.mark.parametrize(
    ("order", "node", "is_evicted"),
    [
        ("web1 app, fs app", "bravo", True),
        ("web1 app, fs app", "charlie", False),
        ("web1 app", "bravo", False),
        pytest.param("web1 fs, fs app", "bravo", False, id="it only follows web1"),
        pytest.param("app web1, fs app", "bravo", False, id="it is the storage of web1"),
    ],
)
async def test_a_service_is_evicted_by_the_stop_of_one_that_it_needs(
    backend, monkeypatch, order, node, is_evicted, is_clone
):
    async def simulate(_commands):
        return (Action(ActionKind.STOP, "fs", node),)

    held = stage_service(backend, order=order, is_clone=is_clone)
    monkeypatch.setattr(backend, "simulate", simulate)
    assert await find_evicted(backend, {held}) == ({held} if is_evicted else set())
