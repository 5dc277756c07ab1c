"""Several guests migrate at the same time, in a cluster that changes meanwhile."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager

import pytest

from backends.analysis.moves.queue import ItemState, Move
from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.cluster import Phase
from backends.model.errors import Refused, VmferryError
from backends.operations.core.protection import set_on_fail_block
from backends.operations.core.steps import Progress
from backends.operations.move.queue import MoveQueue
from backends.operations.move.run import clear
from backends.operations.rescue.run import rescue
from backends.operations.rescue.steps import RescueMode
from lab import Lab
from lab.pace import held
from support.engine.acting import copied, foreign_move, moving, to_and_fro
from support.engine.aftermath import Aftermath
from support.engine.fixtures import Connect
from support.waiting import until
from support.workflow_helpers import carry_out, found

BOTH = ("web1", "web2")


def note(lab: Lab) -> None:
    """Change the configuration as little as can be, and take that back."""
    attribute = ("crm_attribute", "--node", "charlie", "--name", "noted")
    lab.run("bravo", *attribute, "--update", "1")
    lab.run("bravo", *attribute, "--delete")


@asynccontextmanager
async def queued(
    backend: Backend, journal: Journal, vms: Sequence[str], node: str
) -> AsyncIterator[tuple[MoveQueue, asyncio.Task[list[Progress]]]]:
    await until(lambda: not backend.cluster.stale, "all answer")
    queue = MoveQueue(backend, journal, [Move(vm, node) for vm in vms])
    task = asyncio.create_task(carry_out(queue.run))
    try:
        yield queue, task
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def in_flight(backend: Backend, task: asyncio.Task[list[Progress]], *vms: str) -> None:
    """All of them are being copied at the same moment."""

    def copying() -> bool:
        now = {m.vm for m in backend.cluster.migrations if m.phase is Phase.COPYING and m.percent}
        return now >= set(vms)

    await until(lambda: task.done() or copying(), f"{' and '.join(vms)} in flight")
    if task.done():
        raise AssertionError(f"the queue has ended: {await task}")


@pytest.mark.variant
async def test_the_configuration_changes_during_a_copy_to_where_it_had_been(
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


@pytest.mark.long
async def test_two_go_side_by_side_though_the_configuration_changes_meanwhile(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    to_and_fro(lab, BOTH, "bravo", "alpha")
    async with connect() as backend:
        await carry_out(set_on_fail_block, backend, BOTH)
        aftermath.begin()
        async with queued(backend, journal, BOTH, "bravo") as (queue, task):
            with held(lab, *BOTH):
                await in_flight(backend, task, *BOTH)
                note(lab)
            await task
            assert {item.state for item in queue.state.items} == {ItemState.DONE}
        assert {lab.where(vm) for vm in BOTH} == {"bravo"}
    assert not list(journal.interrupted())
    aftermath.check()


@pytest.mark.long
async def test_one_of_two_in_flight_is_aborted_and_the_other_arrives(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    to_and_fro(lab, BOTH, "bravo", "alpha")
    async with connect() as backend:
        await carry_out(set_on_fail_block, backend, BOTH)
        aftermath.begin()
        async with queued(backend, journal, BOTH, "bravo") as (queue, task):
            with held(lab, "web1"):
                with held(lab, "web2"):
                    await in_flight(backend, task, *BOTH)
                await carry_out(rescue, backend, "web1", RescueMode.ABORT, journal)
            with pytest.raises(VmferryError, match="web1"):
                await task
            assert {item.vm: item.state for item in queue.state.items} == {
                "web1": ItemState.FAILED,
                "web2": ItemState.DONE,
            }
        assert {vm: lab.where(vm) for vm in BOTH} == {"web1": "alpha", "web2": "bravo"}
    assert not list(journal.interrupted())
    aftermath.check()


@pytest.mark.long
async def test_nothing_is_written_while_a_colleague_migrates_another_guest(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    """It goes to where it had been: a write of ours could have it restarted."""
    to_and_fro(lab, ["web1"], "bravo", "alpha")
    async with connect() as backend, AsyncExitStack() as stack:
        with held(lab, "web1"):
            foreign_move(lab, "web1", "bravo")
            begun = await copied(backend, "web1")
            with pytest.raises(Refused, match="web1"):
                await carry_out(clear, backend, "app1", journal)
            assert begun.percent is not None
            task = await stack.enter_async_context(moving(backend, "web2", "charlie", journal))
            await copied(backend, "web1", begun.percent + 5)
            assert not any(sent.writes for sent in backend.commands.sent)
        await task
        assert lab.where("web2") == "charlie" and lab.where("web1") == "bravo"
        await carry_out(clear, backend, "web1", journal)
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
            guard = asyncio.create_task(
                carry_out(rescue, backend, "web2", RescueMode.GUARD, journal)
            )
            await until(lambda: found(backend, "web2").maintenance, "guarded")
            await carry_out(rescue, backend, "web2", RescueMode.ABORT, journal)
            await guard
        assert lab.where("web2") == "alpha"
        assert not found(backend, "web2").maintenance
    assert not list(journal.interrupted())
    aftermath.check()
