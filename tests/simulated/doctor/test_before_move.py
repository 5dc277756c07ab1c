"""Both ends are checked right before a migration for causes of failure."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.doctor.examine import examine
from backends.doctor.recheck import check_migrations
from backends.model.findings import TROUBLE, State

VM, SOURCE, TARGET = "web1", "alpha", "bravo"


@pytest.fixture
async def backend() -> AsyncIterator[SimulatedBackend]:
    async with SimulatedBackend(4, 12, speed=0, scenario="calm") as backend:
        yield backend


async def blocking(backend: SimulatedBackend, *vms: str) -> list[tuple[str, str, bool]]:
    vms = vms or (VM,)
    report = await check_migrations(backend, dict.fromkeys(vms, TARGET))
    return [
        (vm, each.check, each.state is not State.UNKNOWN)
        for vm in vms
        for each in report.findings
        if each.state in TROUBLE and each.affects(vm, SOURCE, TARGET)
    ]


async def test_nothing_stands_in_the_way_and_each_end_was_asked_in_two_rounds(
    backend: SimulatedBackend,
) -> None:
    assert await blocking(backend) == []
    asked = [sent.node for sent in backend.commands.sent if sent.command == "sh -s"]
    assert sorted(map(str, asked)) == [SOURCE, SOURCE, TARGET, TARGET]  # domains, then disks


async def test_a_snapshot_and_a_backup_that_began_since_the_examination(
    backend: SimulatedBackend,
) -> None:
    known = await examine(backend)
    guest = backend.world.guest(VM)
    guest.snapshots, guest.job = ("nightly",), "Backup"
    assert await blocking(backend) == [(VM, "snapshots", True), (VM, "jobs", True)]
    newer = await check_migrations(backend, {VM: TARGET}, known)
    assert {each.check for each in newer.affecting(VM) if each.state is State.WRONG} == {
        "snapshots",
        "jobs",
    }
    guest.snapshots, guest.job = (), None
    after = await check_migrations(backend, {VM: TARGET}, newer)
    assert not [each for each in after.affecting(VM) if each.state is State.WRONG]
    assert {each.check for each in after.findings} == {each.check for each in known.findings}


@pytest.mark.parametrize("node", [SOURCE, TARGET])
async def test_a_libvirt_that_does_not_answer_at_either_end(
    backend: SimulatedBackend, node: str
) -> None:
    backend.world.stop_libvirt(node)
    first, *_ = (await check_migrations(backend, {VM: TARGET})).harmful.findings
    assert (first.check, first.node) == ("daemon", node)


async def test_a_node_that_cannot_be_asked_is_not_known_and_no_error(
    backend: SimulatedBackend,
) -> None:
    backend.world.kill(TARGET)
    assert (VM, "answers", False) in await blocking(backend)


async def test_a_target_that_has_become_full(backend: SimulatedBackend) -> None:
    backend.world.state.hosts[TARGET].memory_bytes = 1 << 30
    assert (VM, "room", True) in await blocking(backend)


async def test_two_that_go_together_need_room_together(backend: SimulatedBackend) -> None:
    host = backend.world.state.hosts[TARGET]
    guests = list(backend.world.state.on(SOURCE))[:2]
    used = backend.cluster.node(TARGET).memory_used_bytes
    host.memory_bytes = used + max(each.memory_bytes for each in guests)
    first, second = (each.id for each in guests)
    assert await blocking(backend, first) == [] == await blocking(backend, second)
    assert [check for _, check, _ in await blocking(backend, first, second)] == ["room"]


async def test_who_does_not_run_or_is_there_is_not_asked_about(backend: SimulatedBackend) -> None:
    assert not (await check_migrations(backend, {VM: SOURCE, "nobody": TARGET})).findings
    assert not [sent for sent in backend.commands.sent if sent.command == "sh -s"]
