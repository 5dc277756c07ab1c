"""A move as a transaction, on a simulated cluster: its end is proven, or reported as it is."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest

from backends.backend import CommandResult, Writer
from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.cluster import Phase, VMState
from backends.model.errors import CommandFailed, Refused, WorkflowFailed
from backends.model.plan import Command, VerdictKind
from backends.operations.progress import Progress, Stage
from support.operations.acts import UNPROTECTED, clear, confirm, move, next_start, planned_move
from support.operations.scene import HookedWriter, calm, configured
from support.waiting import until
from support.workflow_helpers import (
    at,
    carry_out,
    confirm_and_run,
    cut_short,
    failure_of,
    found,
    unfinished,
    written,
    written_as_planned,
)

LIVE, COLD = "web1", "legacy-erp"


@pytest.fixture
def journal(tmp_path: Path) -> Journal:
    return Journal(tmp_path / "acts")


@pytest.fixture
async def backend() -> AsyncIterator[SimulatedBackend]:
    async with calm() as backend:
        yield backend


def elsewhere(backend: SimulatedBackend, name: str) -> str:
    home = found(backend, name).node
    return next(n.name for n in backend.cluster.nodes if n.can_host and n.name != home)


class Refusing(Writer):
    """Lets the commands fail that are sent while `when` holds."""

    def __init__(self, inner: Writer | None, when: Callable[[], bool]) -> None:
        assert inner is not None
        self.inner, self.when = inner, when

    async def send(self, command: Command) -> CommandResult:
        if self.when():
            raise CommandFailed(f"`{command}` ended with 1: no", where="alpha")
        return await self.inner.send(command)


async def test_a_live_move_is_followed_proven_cleared_and_closed(
    backend: SimulatedBackend, journal: Journal
) -> None:
    source, target = found(backend, LIVE).node, elsewhere(backend, LIVE)
    boots = backend.world.guest(LIVE).boots
    before = await configured(backend)
    plan = await planned_move(backend, LIVE, target, journal)
    reports = await confirm_and_run(plan)
    stages = list(dict.fromkeys(report.stage for report in reports))
    order = [Stage.MOVING, Stage.FOLLOWING, Stage.PROVING, Stage.CLEARING, Stage.DONE]
    assert [stage for stage in stages if stage in order] == order
    assert reports[-1].text.startswith(f"{LIVE} is now running on {target}: ")
    vm = found(backend, LIVE)
    assert (vm.node, vm.nodes, vm.state, vm.constraints) == (
        target, (target,), VMState.RUNNING, (),
    )  # fmt: skip
    assert backend.world.guest(LIVE).boots == boots
    assert await configured(backend) == before
    assert [str(command) for command in plan.work.commands] == written_as_planned(backend), (
        "as confirmed"
    )
    assert unfinished(journal) == []
    copied = [r.migration.percent for r in reports if r.migration and r.migration.percent]
    assert copied and copied[-1] > copied[0]
    assert {r.migration.source for r in reports if r.migration} == {source}


async def test_constraint_stays_until_the_stop_on_the_source(
    backend: SimulatedBackend, journal: Journal
) -> None:
    target = elsewhere(backend, LIVE)
    plan = await planned_move(backend, LIVE, target, journal)
    phases: set[Phase] = set()

    def check(progress: Progress) -> None:
        migration = backend.cluster.migration(LIVE)
        if migration is not None:
            phases.add(migration.phase)
            if migration.phase is not Phase.WAITING:
                assert found(backend, LIVE).constraints, migration.phase
        if progress.stage is Stage.CLEARING:
            assert migration is None

    await confirm(plan, check)
    assert Phase.COPYING in phases


async def test_each_command_is_in_the_journal_before_it_is_sent(
    backend: SimulatedBackend, journal: Journal, tmp_path: Path
) -> None:
    plan = await planned_move(backend, LIVE, elsewhere(backend, LIVE), journal)
    seen = []

    async def look_it_up(command: Command) -> None:
        seen.append(str(command) in [note.command for note in journal.commands_since(0)])

    backend.writer = HookedWriter(backend.writer, look_it_up)
    await confirm_and_run(plan)
    assert seen and all(seen)


async def test_a_confirmed_reboot_is_carried_out(
    backend: SimulatedBackend, journal: Journal
) -> None:
    target = elsewhere(backend, COLD)
    plan = await planned_move(backend, COLD, target, journal)
    assert (plan.migrations.verdicts[0].kind, plan.stakes.stopped) == (VerdictKind.REBOOT, (COLD,))
    reports = await confirm_and_run(plan)
    assert reports[-1].text == f"{COLD} is now running on {target} (restarted, as confirmed)"
    assert found(backend, COLD).node == target
    assert found(backend, COLD).constraints == ()
    assert unfinished(journal) == []


async def test_a_reboot_that_came_back_elsewhere_is_no_success(
    backend: SimulatedBackend, journal: Journal
) -> None:
    target = elsewhere(backend, COLD)
    plan = await planned_move(backend, COLD, target, journal)

    def break_target(progress: Progress) -> None:
        if progress.stage is Stage.FOLLOWING:
            backend.world.stop_libvirt(target)

    error = await failure_of(confirm(plan, break_target))
    assert isinstance(error, WorkflowFailed)
    place = found(backend, COLD).node
    assert place != target
    assert f"{COLD} is running on {place}" in str(error)
    assert unfinished(journal) == []


async def test_restart_after_a_failed_migration_is_reported(
    backend: SimulatedBackend, journal: Journal
) -> None:
    backend.world.guest(LIVE).on_fail = None
    backend.world.fail_next_migration(LIVE)
    plan = await planned_move(backend, LIVE, elsewhere(backend, LIVE), journal, UNPROTECTED)
    error = await failure_of(confirm_and_run(plan))
    assert isinstance(error, WorkflowFailed)
    vm = found(backend, LIVE)
    assert "the guest was restarted" in str(error)
    assert f"{LIVE} is running on {vm.node}" in str(error)
    assert vm.constraints == (), "nothing is left behind"
    assert unfinished(journal) == []


async def test_a_failed_migration_that_blocks_leaves_all_as_it_is_and_says_so(
    backend: SimulatedBackend, journal: Journal
) -> None:
    source = found(backend, LIVE).node
    backend.world.guest(LIVE).on_fail = "block"
    backend.world.fail_next_migration(LIVE)
    boots = backend.world.guest(LIVE).boots
    target = elsewhere(backend, LIVE)
    plan = await planned_move(backend, LIVE, target, journal, UNPROTECTED)
    error = await failure_of(confirm_and_run(plan))
    assert isinstance(error, WorkflowFailed)
    assert "failed" in str(error)
    assert f"on {source}" in str(error), "where the guest still runs"
    assert found(backend, LIVE).state is VMState.BLOCKED
    assert backend.world.guest(LIVE).boots == boots
    assert found(backend, LIVE).constraints


async def test_a_cluster_that_has_changed_since_the_plan_is_not_touched(
    backend: SimulatedBackend, journal: Journal
) -> None:
    target = elsewhere(backend, LIVE)
    plan = await planned_move(backend, LIVE, target, journal)
    meta = ("--meta", "--set-parameter", "allow-migrate", "--parameter-value", "false")
    backend.world.execute(("crm_resource", "--resource", LIVE, *meta))
    await backend.refresh()
    before = await configured(backend)
    error = await failure_of(confirm_and_run(plan))
    assert isinstance(error, Refused)
    assert "is now REBOOT" in str(error)
    assert (await configured(backend), unfinished(journal)) == (before, [])


async def test_a_change_that_changes_nothing_for_the_vm_is_no_obstacle(
    backend: SimulatedBackend, journal: Journal
) -> None:
    target = elsewhere(backend, LIVE)
    plan = await planned_move(backend, LIVE, target, journal)
    homes = (target, found(backend, LIVE).node)
    other = next(node.name for node in backend.cluster.nodes if node.name not in homes)
    backend.world.execute(("crm_attribute", "-N", other, "-n", "rack", "-v", "7"))
    await backend.refresh()
    reports = await confirm_and_run(plan)
    assert reports[-1].stage is Stage.DONE


async def test_a_refused_plan_sends_nothing(backend: SimulatedBackend, journal: Journal) -> None:
    plan = await planned_move(backend, LIVE, found(backend, LIVE).node or "", journal)
    assert plan.migrations.verdicts[0].kind is VerdictKind.REFUSED
    error = await failure_of(confirm_and_run(plan))
    assert isinstance(error, Refused) and "already" in str(error)
    assert (written(backend), unfinished(journal)) == ([], [])


async def test_read_only_changes_nothing(journal: Journal) -> None:
    async with calm(read_only=True) as backend:
        plan = await planned_move(backend, LIVE, elsewhere(backend, LIVE), journal)
        for run in (
            confirm_and_run(plan),
            carry_out(clear, backend, LIVE, journal),
        ):
            error = await failure_of(run)
            assert isinstance(error, Refused) and "read-only" in str(error)
        assert (written(backend), unfinished(journal)) == ([], [])


async def test_without_a_journal_nothing_is_sent(backend: SimulatedBackend, tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    journal = Journal(tmp_path / "file" / "acts")
    error = await failure_of(carry_out(move, backend, LIVE, elsewhere(backend, LIVE), journal))
    assert "journal" in str(error)
    assert written(backend) == []


async def test_failed_command_is_reported(backend: SimulatedBackend, journal: Journal) -> None:
    plan = await planned_move(backend, LIVE, elsewhere(backend, LIVE), journal, UNPROTECTED)
    backend.writer = Refusing(backend.writer, lambda: True)
    error = await failure_of(confirm_and_run(plan))
    assert isinstance(error, CommandFailed) and "ended with 1: no" in str(error)
    assert found(backend, LIVE).constraints == ()


async def test_failed_clear_leaves_the_journal_entry_open(
    backend: SimulatedBackend, journal: Journal
) -> None:
    target, before, writer = elsewhere(backend, LIVE), await configured(backend), backend.writer
    backend.writer = Refusing(writer, lambda: backend.world.guest(LIVE).host == target)
    error = await failure_of(carry_out(move, backend, LIVE, target, journal))
    assert "ended with 1: no" in str(error)
    assert found(backend, LIVE).node == target and unfinished(journal)
    backend.writer = writer
    await next_start(backend, journal)
    assert (await configured(backend), unfinished(journal)) == (before, [])


async def test_cancelled_move_leaves_migration_running_and_entry_open(
    backend: SimulatedBackend, journal: Journal
) -> None:
    target, before = elsewhere(backend, LIVE), await configured(backend)
    plan = await planned_move(backend, LIVE, target, journal)
    moving = asyncio.create_task(confirm_and_run(plan))
    await until(lambda: backend.cluster.migration(LIVE), "it to be migrated")
    moving.cancel()
    with pytest.raises(asyncio.CancelledError):
        await moving
    assert backend.cluster.migration(LIVE) is not None
    assert found(backend, LIVE).constraints
    said = await next_start(backend, journal)
    assert any(text.startswith(f"{LIVE} is now running on {target}: ") for text in said)
    assert await configured(backend) == before
    assert unfinished(journal) == []


async def test_a_later_run_begins_no_restart_that_was_confirmed(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """Without the constraint the VM would go home, and be restarted once more."""
    home, target = found(backend, COLD).node or "", elsewhere(backend, COLD)
    backend.world.guest(COLD).preferences[home] = 500
    backend.world.state.configured()
    await backend.refresh()
    plan = await planned_move(backend, COLD, target, journal, may_return=True)
    assert plan.migrations.verdicts[0].returns_to == home
    await cut_short(at(Stage.FOLLOWING), confirm, plan)
    said = "; ".join(await next_start(backend, journal))
    assert "its constraint remains" in said and f"vmferry clear {COLD}" in said
    assert (found(backend, COLD).node, unfinished(journal)) == (target, [])


async def test_a_backend_that_closes_meanwhile_says_that_pacemaker_goes_on(
    journal: Journal,
) -> None:
    async with calm() as backend:
        plan = await planned_move(backend, LIVE, elsewhere(backend, LIVE), journal)
        moving = asyncio.create_task(confirm_and_run(plan))
        await until(lambda: backend.cluster.migration(LIVE), "it to be migrated")
        await backend.close()
        error = await failure_of(moving)
    assert isinstance(error, WorkflowFailed) and "connection" in str(error)
    assert "Pacemaker continues" in (error.fix or "")
    assert "move" in unfinished(journal)


async def test_nothing_is_settled_while_no_node_answers(
    backend: SimulatedBackend, journal: Journal
) -> None:
    target = elsewhere(backend, LIVE)
    plan = await planned_move(backend, LIVE, target, journal)
    silent: list[str] = []

    def fall_silent(progress: Progress) -> None:
        if progress.migration is not None and not silent:
            backend.world.stop_pacemaker_answers("no route to host")
        if "no node is responding" in progress.text:
            silent.append(progress.text)
            assert backend.world.state.constraints
            asyncio.get_running_loop().call_later(0.5, backend.world.resume_pacemaker_answers)

    await confirm(plan, fall_silent)
    assert silent == ["no node is responding: no route to host"]
    assert found(backend, LIVE).node == target
