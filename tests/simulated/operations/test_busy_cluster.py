"""A busy cluster is no reason to refuse, and no reason to skip a check."""

import asyncio
from itertools import count

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.model import commands
from backends.operations.core.run import start_run
from backends.operations.core.steps import Stage
from support.operations.acts import evacuate, move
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

    async with start_run(backend, journal, lambda _: None) as run:
        await getattr(run, way)(commands.hold("web1", "web1"), Stage.PREPARING, check=check)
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
    await carry_out(evacuate, backend, node, journal)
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
