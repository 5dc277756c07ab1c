"""Waiting moves are cancelled, or their VMs are moved by somebody else."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from backends.analysis.moves.queue import ItemState, Move
from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Intent, Journal, JournalEntry
from backends.model import commands
from backends.model.cluster import Cluster
from backends.model.errors import BadConfiguration
from backends.model.plan import Verdict, VerdictKind
from backends.model.replace import replace
from backends.operations.move.queue import MoveQueue
from backends.operations.move.start import open_entries, send_moves
from support.operations.scene import place
from support.waiting import until
from support.workflow_helpers import carry_out, failure_of, unfinished, written

PAIR = [Move("web1", "bravo", protect=True), Move("build-7", "bravo", protect=True)]
"""They would go side by side."""


@pytest.fixture
async def backend() -> AsyncIterator[SimulatedBackend]:
    """Slow enough to see somebody else's migration."""
    async with SimulatedBackend(3, 16, 1, speed=20, scenario="calm") as backend:
        yield backend


async def colleague_moves(backend: SimulatedBackend, vm: str, node: str) -> None:
    argv = commands.move(vm, node).argv
    assert backend.world.execute(argv).exit_status == 0
    await backend.refresh()
    await until(lambda: backend.cluster.migration(vm), f"{vm} in flight")


def states(queue: MoveQueue) -> dict[str, ItemState]:
    return {item.vm: item.state for item in queue.state.items}


class Filling(Journal):
    """Its disk is full after the first act."""

    def create_entry(self, intent: Intent, cluster: Cluster | None = None) -> JournalEntry:
        if cluster is not None and list(self.unfinished(cluster)):
            raise BadConfiguration("the journal cannot be written: no space left")
        return super().create_entry(intent, cluster)


async def test_one_that_was_taken_out_may_be_anywhere(
    backend: SimulatedBackend, journal: Journal
) -> None:
    await colleague_moves(backend, "build-7", "alpha")
    queue = MoveQueue(backend, journal, PAIR)
    carried_out = asyncio.create_task(carry_out(queue.run))
    await until(lambda: states(queue)["web1"] is ItemState.RUNNING, "it waits to begin")
    queue.remove("build-7")
    await carried_out
    assert (place(backend, "web1"), place(backend, "build-7")) == ("bravo", "alpha")
    assert states(queue) == {"web1": ItemState.DONE}


async def test_one_that_cannot_begin_keeps_nobody_before_it(
    backend: SimulatedBackend, journal: Journal
) -> None:
    await colleague_moves(backend, "db-primary", "bravo")
    queue = MoveQueue(backend, journal, PAIR)
    failing = asyncio.create_task(failure_of(carry_out(queue.run)))
    await until(lambda: states(queue)["web1"] is ItemState.RUNNING, "it waits to begin")
    del backend.world.state.guests["build-7"]
    error = await failing
    assert "build-7" in str(error)
    assert states(queue) == {"web1": ItemState.DONE, "build-7": ItemState.FAILED}
    assert place(backend, "web1") == "bravo"
    assert unfinished(journal) == []


async def test_what_cannot_be_journaled_is_not_sent_and_nothing_stays_locked(
    backend: SimulatedBackend, tmp_path: Path
) -> None:
    journal = Filling(tmp_path)
    queue = MoveQueue(backend, journal, PAIR)
    assert "no space left" in str(await failure_of(carry_out(queue.run)))
    assert not any("rsc_location" in command for command in written(backend))
    assert unfinished(journal) == ["move"], "to be found by the next start"


async def test_those_that_may_no_longer_be_together_are_not_sent_together(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """Each of them alone would still go live."""
    plans = [await backend.plan([move.vm], move.node) for move in PAIR]
    acts = open_entries(backend, plans, journal)
    backend.world.guest("web1").apart_from = "build-7"
    await colleague_moves(backend, "db-primary", "alpha")
    error = await failure_of(carry_out(send_moves, backend, acts, plans))
    for act in acts:
        act.release()
    assert "web1 and build-7 can no longer migrate in parallel" in str(error)
    assert (written(backend), unfinished(journal)) == ([], [])


async def test_what_the_doctor_has_found_since_keeps_a_move_that_waited(
    backend: SimulatedBackend, journal: Journal
) -> None:
    def advised(verdict: Verdict) -> Verdict:
        if verdict.vms != ("build-7",):
            return verdict
        why = ("the migration would fail: no route to bravo",)
        return replace(verdict, kind=VerdictKind.REBOOT, reasons=why, reboots=verdict.vms)

    moves = [replace(move, protect=False) for move in PAIR]
    queue = MoveQueue(backend, journal, moves, advised=advised)
    error = await failure_of(carry_out(queue.run))
    assert "is now REBOOT (the migration would fail: no route to bravo)" in str(error)
    assert states(queue) == {"web1": ItemState.DONE, "build-7": ItemState.FAILED}
    assert str(commands.move("build-7", "bravo")) not in written(backend)
