"""Several guests migrate at the same time, in a cluster that changes meanwhile."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack

import pytest

from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.cluster import Phase
from backends.model.errors import VmferryError
from backends.operations.planning.proposal import Context
from backends.operations.progress import Progress
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.move.proposal import propose_move
from lab import Lab
from lab.pace import held
from support.engine.acting import (
    beside,
    clear,
    copied,
    foreign_move,
    modify,
    moving,
    rescue,
    to_and_fro,
)
from support.engine.aftermath import Aftermath
from support.engine.fixtures import Connect
from support.waiting import until
from support.workflow_helpers import confirm_and_run, found

BOTH = ("web1", "web2")
LEFTOVER = '<rsc_location id="cli-prefer-db1" rsc="db1" node="bravo" score="INFINITY"/>'


def note(lab: Lab) -> None:
    """Change the configuration as little as can be, and take that back."""
    attribute = ("crm_attribute", "--node", "charlie", "--name", "noted")
    lab.run("bravo", *attribute, "--update", "1")
    lab.run("bravo", *attribute, "--delete")


async def move_both(backend: Backend, journal: Journal) -> list[Progress]:
    await until(lambda: not backend.cluster.stale, "all answer")
    return await confirm_and_run(await propose_move(Context(backend, journal), BOTH, "bravo"))


async def in_flight(backend: Backend, task: asyncio.Task[list[Progress]], *vms: str) -> None:
    """All of them are being copied at the same moment."""

    def copying() -> bool:
        now = {m.vm for m in backend.cluster.migrations if m.phase is Phase.COPYING and m.percent}
        return now >= set(vms)

    await until(lambda: task.done() or copying(), f"{' and '.join(vms)} in flight")
    if task.done():
        raise AssertionError(f"the queue has ended: {await task}")


@pytest.mark.variant
async def test_configuration_change_during_migration_to_a_former_node(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    """Pacemaker 2.1.5 takes the old arrival for the new one, unless it was made to forget it."""
    to_and_fro(lab, ["web2"], "bravo", "alpha")
    async with connect() as backend, moving(backend, "web2", "bravo", journal) as task:
        with held(lab, "web2"):
            await copied(backend, "web2")
            note(lab)
        await task
        assert found(backend, "web2").node == "bravo"
    assert not list(journal.interrupted())
    aftermath.check()


async def test_parallel_migrations_survive_a_configuration_change(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    to_and_fro(lab, BOTH, "bravo", "alpha")
    async with connect() as backend:
        async with beside(move_both(backend, journal)) as task:
            with held(lab, *BOTH):
                await in_flight(backend, task, *BOTH)
                note(lab)
            await task
        assert {lab.where(vm) for vm in BOTH} == {"bravo"}
    assert not list(journal.interrupted())
    aftermath.check()


async def test_one_of_two_in_flight_is_aborted_and_the_other_arrives(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    to_and_fro(lab, BOTH, "bravo", "alpha")
    async with connect() as backend:
        async with beside(move_both(backend, journal)) as task:
            with held(lab, "web1"):
                with held(lab, "web2"):
                    await in_flight(backend, task, *BOTH)
                await rescue(backend, "web1", RescueMode.ABORT, journal)
            with pytest.raises(VmferryError, match="web1"):
                await task
        assert {vm: lab.where(vm) for vm in BOTH} == {"web1": "alpha", "web2": "bravo"}
    assert not list(journal.interrupted())
    aftermath.check()


async def test_nothing_is_written_while_a_colleague_migrates_another_guest(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    """It goes to where it had been: a write of ours could have it restarted."""
    to_and_fro(lab, ["web1"], "bravo", "alpha")
    modify(lab, f"<constraints>{LEFTOVER}</constraints>")
    async with connect() as backend, AsyncExitStack() as stack:
        with held(lab, "web1"):
            foreign_move(lab, "web1", "bravo")
            begun = await copied(backend, "web1")
            clearing = asyncio.create_task(clear(backend, "db1", journal))
            assert begun.percent is not None
            task = await stack.enter_async_context(moving(backend, "web2", "charlie", journal))
            await copied(backend, "web1", begun.percent + 5)
            assert not any(sent.writes for sent in backend.commands.sent)
        await asyncio.gather(task, clearing)
        assert lab.where("web2") == "charlie" and lab.where("web1") == "bravo"
        await clear(backend, "web1", journal)
    assert not list(journal.interrupted())
    aftermath.check()


@pytest.mark.variant
async def test_an_abort_of_a_guarded_migration_only_ends_its_copy(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    async with connect() as backend:
        with held(lab, "web2"):
            foreign_move(lab, "web2", "bravo")
            await copied(backend, "web2")
            guard = asyncio.create_task(rescue(backend, "web2", RescueMode.GUARD, journal))
            await until(lambda: found(backend, "web2").maintenance, "guarded")
            await rescue(backend, "web2", RescueMode.ABORT, journal)
            await guard
        assert lab.where("web2") == "alpha"
        assert not found(backend, "web2").maintenance
    assert not list(journal.interrupted())
    aftermath.check()
