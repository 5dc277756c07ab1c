"""DRBD is watched during a migration with few commands, and silence does not count as good."""

import asyncio

import pytest

from backends.doctor.checks.storage import drbd
from backends.doctor.recheck import check_migrations
from backends.model.errors import TimedOut
from backends.operations.supervising.replicas import ReplicaWatch
from support.operations.scene import calm
from support.storage import replicas

MOVE = VM, SOURCE, TARGET = "web1", "alpha", "bravo"


@pytest.fixture
async def backend():
    async with calm() as simulated:
        yield simulated


@pytest.fixture
async def watch(backend):
    replicas.on_drbd(backend, VM, replicas.connected())
    await check_migrations(backend, {VM: TARGET})
    return ReplicaWatch(backend)


def record_probes(backend, hanging=None):
    asked, collect = [], backend.collect

    async def recording(node, probes):
        asked.append(probes)
        if node == hanging:
            await asyncio.Future()
        return await collect(node, probes)

    backend.collect = recording
    return asked


@pytest.mark.parametrize(("was_checked", "commands"), [(True, 0), (False, 1)])
async def test_vm_without_drbd_costs_at_most_one_command(backend, was_checked, commands):
    if was_checked:
        await check_migrations(backend, {VM: TARGET})
    asked, watch = record_probes(backend), ReplicaWatch(backend)
    assert [await watch.find_stale(*MOVE) for _ in range(2)] == [None, None]
    assert len(asked) == commands


@pytest.mark.parametrize("hanging", [None, SOURCE, TARGET])
async def test_status_of_either_end_reveals_a_split(backend, watch, hanging):
    asked = record_probes(backend, hanging)
    assert await watch.find_stale(*MOVE) is None
    replicas.on_drbd(backend, VM, replicas.split(SOURCE))
    assert "not connected" in await watch.find_stale(*MOVE)
    assert set(asked) == {(drbd.STATUS, drbd.PROC)}


async def test_split_is_found_without_an_earlier_check(backend):
    replicas.on_drbd(backend, VM, replicas.split(SOURCE))
    assert "on bravo is not up to date" in await ReplicaWatch(backend).find_stale(*MOVE)


async def test_stopping_drbd_on_the_source_leaves_the_target_current(backend, watch):
    replicas.on_drbd(backend, VM, replicas.split(SOURCE))
    backend.world.state.hosts[SOURCE].tells[drbd.PROC.name] = "version: 8.4.11\n"
    assert await watch.find_stale(*MOVE) is None


async def test_no_status_from_either_end_is_an_error(backend, watch):
    replicas.on_drbd(backend, VM, "")
    with pytest.raises(TimedOut):
        await watch.find_stale(*MOVE)
