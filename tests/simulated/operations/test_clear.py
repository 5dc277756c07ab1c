"""Leftover constraints are removed, and only guests that were named are stopped by that."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.commands import constraint_commands, history_commands
from backends.model.errors import Refused, Unknown, WorkflowFailed
from backends.operations.planning.proposal import AnyProposal, Context
from backends.operations.progress import Progress, Stage
from backends.operations.workflows.move.clear import propose_clear
from support.operations.acts import UNPROTECTED, clear, confirm, next_start, planned_move
from support.operations.scene import boots, calm, configured, place, rebooted, typed
from support.waiting import until
from support.workflow_helpers import (
    at,
    carry_out,
    confirm_and_run,
    cut_short,
    failure_of,
    found,
    is_copying,
    unfinished,
    written,
    written_as_planned,
)

VM = "web1"


@pytest.fixture
async def backend() -> AsyncIterator[SimulatedBackend]:
    async with calm() as backend:
        yield backend


async def held_away(backend: SimulatedBackend) -> tuple[str, str]:
    """The VM wants to be where it was, and a colleague's constraint holds it elsewhere."""
    home = place(backend, VM)
    away = next(n.name for n in backend.cluster.nodes if n.can_host and n.name != home)
    assert home is not None
    typed(backend, *constraint_commands.move(VM, away).argv)
    backend.world.guest(VM).preferences[home] = 500
    await until(lambda: place(backend, VM) == away and not backend.cluster.migrations, "it away")
    return home, away


async def shown(backend: SimulatedBackend, journal: Journal) -> AnyProposal:
    return await propose_clear(Context(backend, journal), VM)


async def test_leftovers_of_somebody_else_are_removed(
    backend: SimulatedBackend, journal: Journal
) -> None:
    typed(backend, "crm_resource", "--ban", "-r", VM, "-N", "delta")
    await backend.refresh()
    assert found(backend, VM).constraints
    reports = await carry_out(clear, backend, VM, journal)
    assert [report.stage for report in reports] == [Stage.CLEARING, Stage.DONE]
    assert (found(backend, VM).constraints, unfinished(journal)) == ((), [])


async def test_clear_without_leftovers_removes_nothing(
    backend: SimulatedBackend, journal: Journal
) -> None:
    error = await failure_of(carry_out(clear, backend, VM, journal))
    assert isinstance(error, Refused) and "no ban or preference" in str(error)
    assert isinstance(await failure_of(carry_out(clear, backend, "no-such-vm", journal)), Unknown)
    assert (written(backend), unfinished(journal)) == ([], [])


async def test_nothing_is_removed_under_a_migration(
    backend: SimulatedBackend, journal: Journal
) -> None:
    away = next(n.name for n in backend.cluster.nodes if n.name != place(backend, VM))
    plan = await planned_move(backend, VM, away, journal)
    await cut_short(is_copying, confirm, plan)
    error = await failure_of(carry_out(clear, backend, VM, journal))
    assert isinstance(error, Refused) and VM in str(error)
    assert found(backend, VM).constraints


async def test_clear_deletes_old_history_before_a_vm_migrates_back(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """As with a move: an earlier stay there could have the guest restarted during its copy."""
    home, _ = await held_away(backend)
    before, proposal = boots(backend), await shown(backend, journal)
    await confirm_and_run(proposal)
    assert str(history_commands.clear_node_history(VM, home)) in written(backend)
    assert written_as_planned(backend) == [*map(str, proposal.work.commands)]
    await until(lambda: place(backend, VM) == home and not backend.cluster.migrations, "it home")
    assert (rebooted(backend, before), unfinished(journal)) == (set(), [])


async def test_a_restart_that_was_not_shown_is_not_begun(
    backend: SimulatedBackend, journal: Journal
) -> None:
    _, away = await held_away(backend)
    proposal = await shown(backend, journal)
    backend.world.guest(VM).allow_migrate = False
    await backend.refresh()
    before = await configured(backend)
    error = await failure_of(confirm_and_run(proposal))
    assert isinstance(error, Refused) and "the cluster has changed since" in str(error)
    assert (place(backend, VM), await configured(backend), unfinished(journal)) == (
        away,
        before,
        [],
    )
    proposal = await shown(backend, journal)
    assert proposal.stakes.stopped == (VM,)
    await confirm_and_run(proposal)
    assert found(backend, VM).constraints == ()


async def test_a_later_run_begins_no_restart_that_was_confirmed(
    backend: SimulatedBackend, journal: Journal
) -> None:
    await held_away(backend)
    backend.world.guest(VM).allow_migrate = False
    await backend.refresh()
    before = boots(backend)
    await cut_short(at(Stage.CLEARING), clear, backend, VM, journal)
    assert written(backend) == []
    assert await next_start(backend, journal)
    assert (written(backend), rebooted(backend, before), unfinished(journal)) == ([], set(), [])
    assert found(backend, VM).constraints


async def test_a_vm_whose_migration_failed_is_not_sent_back_by_another(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """That one may fail like the first, and would restart the guest a second time."""
    home = place(backend, VM)
    away = next(n.name for n in backend.cluster.nodes if n.can_host and n.name != home)
    assert home is not None
    backend.world.guest(VM).preferences[home] = 500
    plan = await planned_move(backend, VM, away, journal, UNPROTECTED, may_return=True)
    backend.world.fail_next_migration(VM)
    with pytest.raises(WorkflowFailed, match=f"on {away} after the move"):
        await confirm_and_run(plan)
    assert (place(backend, VM), unfinished(journal)) == (away, [])
    assert found(backend, VM).constraints


async def test_a_move_leaves_its_constraint_where_its_removal_would_restart_the_guest_now(
    backend: SimulatedBackend, journal: Journal
) -> None:
    home = place(backend, VM)
    away = next(n.name for n in backend.cluster.nodes if n.can_host and n.name != home)
    assert home is not None
    plan, before = await planned_move(backend, VM, away, journal), boots(backend)

    def change(progress: Progress) -> None:
        if (guest := backend.world.guest(VM)).host == away:
            guest.allow_migrate, guest.preferences = False, {home: 500}

    error = await failure_of(confirm(plan, change))
    assert isinstance(error, WorkflowFailed) and f"on {away} after the move" in str(error)
    assert f"vmferry clear {VM}" in str(error)
    assert place(backend, VM) == away
    assert (rebooted(backend, before), unfinished(journal)) == (set(), [])
