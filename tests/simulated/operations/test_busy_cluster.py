"""A busy cluster is no reason to refuse, and no reason to skip a check."""

import asyncio
import time
from itertools import count

import pytest

from backends.clusters.simulated import SimulatedBackend, snapshot
from backends.model.cluster import LIBVIRT_HUNG_AFTER_S, HypervisorState, LibvirtStatus
from backends.model.commands import resource_commands
from backends.model.errors import Refused
from backends.model.plan import VerdictKind
from backends.model.replace import replace
from backends.operations.progress import Stage
from backends.operations.supervising.supervisor import start_operation
from backends.operations.workflows.evacuation.plan import EvacuationWay
from support.operations.acts import confirm, evacuate, move, planned_move
from support.operations.scene import HookedWriter, boots, place, running_on, typed
from support.workflow_helpers import carry_out, found

each_way = pytest.mark.parametrize("way", ["change", "during_copy", "after_copy"])


@pytest.fixture
async def backend():
    async with SimulatedBackend(3, 5, 1, speed=1, scenario="calm") as backend:
        yield backend


def set_attribute(backend, name, value):
    typed(backend, "crm_attribute", "--node", "charlie", "--name", name, "--update", str(value))


def other_node(backend):
    return "bravo" if place(backend, "web1") == "alpha" else "alpha"


def overtake(backend, change, times=1):
    """Make this change just before each of the next writes."""
    numbers = count()

    async def before(_):
        if (number := next(numbers)) < times:
            change(number)

    backend.writer = HookedWriter(backend.writer, before)


async def count_checks(backend, journal, way, during_first=None):
    """Put web1 into maintenance mode, and return how often that was checked."""
    checks = count()

    async def check():
        if next(checks) == 0 and during_first:
            await during_first()

    async with start_operation(backend, journal, lambda _: None) as run:
        await getattr(run, way)(
            resource_commands.hold("web1", "web1"), Stage.PREPARING, check=check
        )
    assert found(backend, "web1").maintenance
    return next(checks)


@pytest.fixture
async def changing_attribute(backend):
    async def change():
        for value in count():
            set_attribute(backend, "backup-age", value)
            await asyncio.sleep(0.5)

    changing = asyncio.create_task(change())
    yield
    changing.cancel()


async def test_move_succeeds_while_an_attribute_keeps_changing(
    backend, journal, changing_attribute
):
    target, before = other_node(backend), boots(backend)
    await carry_out(move, backend, "web1", target, journal)
    assert (place(backend, "web1"), boots(backend)) == (target, before)
    assert not backend.cluster.records


async def test_evacuation_succeeds_while_an_attribute_keeps_changing(
    backend, journal, changing_attribute
):
    for guest in backend.world.state.guests.values():
        guest.allow_migrate = True
        backend.world.state.touch(guest)
    await backend.refresh()
    node, before = place(backend, "web1"), boots(backend)
    await carry_out(evacuate, backend, node, EvacuationWay.STANDBY, journal)
    assert backend.cluster.node(node).standby and not running_on(backend, node)
    assert boots(backend) == before


@each_way
async def test_irrelevant_change_does_not_restart_the_checks(backend, journal, way):
    overtake(backend, lambda number: set_attribute(backend, "backup-age", number), times=3)
    assert await count_checks(backend, journal, way) == 1


@each_way
async def test_relevant_change_restarts_the_checks(backend, journal, way):
    overtake(backend, lambda _: set_attribute(backend, "site-name", "north"))
    assert await count_checks(backend, journal, way) == 2


async def test_relevant_change_restarts_the_checks_even_if_it_was_reverted(backend, journal):
    async def toggle_maintenance():
        for value in ("on", "off"):
            set_attribute(backend, "maintenance", value)
            await backend.refresh()
            await backend.simulate(())

    assert await count_checks(backend, journal, "change", toggle_maintenance) == 2


async def test_write_is_not_remade_once_a_migration_has_begun_without_a_new_epoch(backend, journal):
    guest, target = backend.world.guest("web1"), other_node(backend)

    def begin_migration(_):
        guest.preferences = {target: 100_000}  # like a ping rule, this changes no configuration
        backend.world.state.touch(guest)
        set_attribute(backend, "backup-age", 1)
        backend.world.advance(2)
        assert backend.world.cluster().migrations

    overtake(backend, begin_migration)
    assert await count_checks(backend, journal, "change") == 2
    assert place(backend, "web1") == target and not backend.cluster.migrations


def delay_libvirt(monkeypatch, node, delay_s):
    """Show the node's libvirt as a live cluster does while a call takes this long."""
    usual, began = snapshot._hypervisor, time.monotonic()

    def status(host):
        late_s = time.monotonic() - began
        if host.name != node or late_s > delay_s:
            return usual(host)
        state = HypervisorState.DOWN if late_s > LIBVIRT_HUNG_AFTER_S else HypervisorState.UNKNOWN
        return LibvirtStatus(state, "no answer", 1.0, is_late=True)

    monkeypatch.setattr(snapshot, "_hypervisor", status)


async def test_move_waits_for_a_slow_libvirt(backend, journal, monkeypatch):
    delay_libvirt(monkeypatch, target := other_node(backend), 10)
    await backend.refresh()
    proposal = await planned_move(backend, "web1", target, journal)
    assert backend.cluster.node(target).hypervisor.state is HypervisorState.UP
    await carry_out(confirm, proposal)
    assert place(backend, "web1") == target


async def test_move_does_not_wait_for_libvirt_on_another_node(backend, journal, monkeypatch):
    delay_libvirt(monkeypatch, "charlie", 3600)
    await backend.refresh()
    assert (await planned_move(backend, "web1", other_node(backend), journal)).refusal is None
    assert backend.cluster.node("charlie").hypervisor.is_slow


@pytest.mark.parametrize("node", ["alpha", "bravo"])
async def test_move_is_refused_if_libvirt_hangs_after_the_plan(backend, journal, monkeypatch, node):
    proposal = await planned_move(backend, "web1", other_node(backend), journal)
    delay_libvirt(monkeypatch, node, 3600)
    version = backend.cluster.version
    with pytest.raises(Refused, match=f"libvirt is hung on {node}"):
        await carry_out(confirm, proposal)
    assert backend.cluster.version == version


async def test_stop_is_refused_once_a_slow_libvirt_counts_as_hung(backend, journal, monkeypatch):
    delay_libvirt(monkeypatch, place(backend, "web1"), 3600)
    stop = resource_commands.set_meta("web1", "target-role", "Stopped")
    async with start_operation(backend, journal, lambda _: None) as run:
        with pytest.raises(Refused, match=r"libvirt is hung .* would be fenced"):
            await run.allowing([*boots(backend)]).change(stop, Stage.CHANGING)


@pytest.mark.parametrize("role", ["Stopped", "Started"])
async def test_a_colleagues_stop_or_start_that_ends_during_a_plan_is_no_side_effect(
    backend, monkeypatch, role
):
    other = next(vm.id for vm in backend.cluster.vms if vm.id != "web1")
    set_role = ("crm_resource", "--resource", other, "--meta", "--set-parameter", "target-role")
    predict = backend.predict

    async def carry_out_role(role):
        typed(backend, *set_role, "--parameter-value", role)
        backend.world.advance(120)
        await backend.refresh()

    async def predict_slowly(vms, nodes):
        due = backend.world.simulate([(*set_role, "--parameter-value", role)])
        assert [action.resource for action in due] == [other]
        predictions = await predict(vms, nodes)
        await carry_out_role(role)
        return {
            node: replace(each, moved=(*each.moved, *due)) for node, each in predictions.items()
        }

    await carry_out_role("Started" if role == "Stopped" else "Stopped")
    monkeypatch.setattr(backend, "predict", predict_slowly)
    plan = await backend.plan(("web1",), other_node(backend))
    assert plan.verdict.kind is VerdictKind.LIVE
