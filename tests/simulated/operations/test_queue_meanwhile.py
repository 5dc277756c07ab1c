"""Waiting moves are cancelled, or their VMs are moved by somebody else."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path

import pytest

from backends.analysis.moves.queue import ItemState
from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Intent, Journal, JournalEntry
from backends.model.cluster import Cluster
from backends.model.commands import constraint_commands, resource_commands
from backends.model.errors import BadConfiguration, VmferryError
from backends.model.plan import Verdict, VerdictKind
from backends.model.replace import replace
from backends.operations.backlog import Backlog
from support.operations.acts import UNPROTECTED, backlog_of, next_start, planned_move
from support.operations.scene import boots, left_behind, place, rebooted, typed
from support.waiting import until
from support.workflow_helpers import carry_out, failure_of, unfinished

PAIR = ("web1", "build-7")
"""They would go side by side."""


@pytest.fixture
async def backend() -> AsyncIterator[SimulatedBackend]:
    """Slow enough to see somebody else's migration."""
    async with SimulatedBackend(3, 16, 1, speed=20, scenario="calm") as backend:
        yield backend


async def colleague_moves(backend: SimulatedBackend, vm: str, node: str) -> None:
    argv = constraint_commands.move(vm, node).argv
    assert backend.world.execute(argv).exit_status == 0
    await backend.refresh()
    await until(lambda: backend.cluster.migration(vm), f"{vm} in flight")


def states(backlog: Backlog) -> dict[str, ItemState]:
    return {item.vm: item.state for item in backlog.queue.state.items}


class Filling(Journal):
    """Its disk is full after the first act."""

    def create_entry(self, intent: Intent, cluster: Cluster | None = None) -> JournalEntry:
        if cluster is not None and list(self.unfinished(cluster)):
            raise BadConfiguration("the journal cannot be written: no space left")
        return super().create_entry(intent, cluster)


async def test_vm_removed_from_the_queue_may_be_on_any_node(
    backend: SimulatedBackend, journal: Journal
) -> None:
    backlog = backlog_of(
        await planned_move(backend, PAIR, "bravo", journal, UNPROTECTED, protect=True)
    )
    await colleague_moves(backend, "build-7", "alpha")
    carried_out = asyncio.create_task(carry_out(backlog.run))
    backlog.queue.remove("build-7")
    await carried_out
    assert (place(backend, "web1"), place(backend, "build-7")) == ("bravo", "alpha")
    assert states(backlog) == {"web1": ItemState.DONE}


async def test_move_that_cannot_begin_does_not_block_earlier_moves(
    backend: SimulatedBackend, journal: Journal
) -> None:
    backlog = backlog_of(await planned_move(backend, PAIR, "bravo", journal))
    typed(backend, *resource_commands.set_meta("build-7", "allow-migrate", "false").argv)
    await backend.refresh()
    assert "build-7" in str(await failure_of(carry_out(backlog.run)))
    assert states(backlog) == {"web1": ItemState.DONE, "build-7": ItemState.SKIPPED}
    assert place(backend, "web1") == "bravo"
    assert unfinished(journal) == []


async def test_journal_failure_sends_nothing_and_releases_all_locks(
    backend: SimulatedBackend, tmp_path: Path
) -> None:
    journal = Filling(tmp_path)
    backlog = backlog_of(
        await planned_move(backend, PAIR, "bravo", journal, UNPROTECTED, protect=True)
    )
    assert "no space left" in str(await failure_of(carry_out(backlog.run)))
    assert backend.world.state.constraints == []
    await next_start(backend, Journal(tmp_path))
    assert unfinished(journal) == []


async def test_moves_that_became_incompatible_are_not_sent_together(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """Each of them alone would still go live."""
    backlog = backlog_of(await planned_move(backend, PAIR, "bravo", journal))
    backend.world.guest("web1").apart_from = "build-7"
    backend.world.state.configured()
    before, together = boots(backend), []
    with suppress(VmferryError):
        await backlog.run(lambda _: together.append(len(backend.world.state.constraints) > 1))
    assert place(backend, "web1") != place(backend, "build-7") and not any(together)
    assert (rebooted(backend, before), left_behind(backend), unfinished(journal)) == (set(), [], [])


async def test_new_finding_of_the_doctor_stops_a_queued_move(
    backend: SimulatedBackend, journal: Journal
) -> None:
    def advised(verdict: Verdict) -> Verdict:
        if verdict.vms != ("build-7",):
            return verdict
        why = ("the migration would fail: no route to bravo",)
        return replace(verdict, kind=VerdictKind.REBOOT, reasons=why, reboots=verdict.vms)

    plan = await planned_move(backend, PAIR, "bravo", journal, UNPROTECTED)
    backlog = Backlog(backend, advised)
    backlog.add(plan)
    error = await failure_of(carry_out(backlog.run))
    assert "is now REBOOT (the migration would fail: no route to bravo)" in str(error)
    assert states(backlog) == {"web1": ItemState.DONE, "build-7": ItemState.SKIPPED}
    assert (place(backend, "build-7"), left_behind(backend)) == ("charlie", [])
