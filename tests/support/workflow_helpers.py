"""Runs workflows in tests, and finds what they have sent and left, on any backend."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from backends.backend import Backend
from backends.journal.store import Journal, JournalEntry
from backends.model.cluster import VM, Phase
from backends.model.errors import VmferryError, WorkflowFailed
from backends.model.migration import DEFAULT_POLICY, MigrationPolicy
from backends.model.plan import Plan
from backends.operations.core.proposal import AnyProposal, Context
from backends.operations.core.safeguards import plan_safeguards
from backends.operations.core.steps import Progress, ProgressCallback, Stage
from backends.operations.evacuation.rules import EvacuationPlan, EvacuationWay
from backends.operations.evacuation.run import Evacuation
from backends.operations.move.proposal import plan_of, propose_move
from backends.operations.move.run import complete_migration
from backends.operations.move.start import open_entries, send_moves
from backends.operations.reboot.progress import unfinished_reboot
from backends.operations.reboot.run import continue_rolling_reboot
from backends.operations.rescue.supervision import supervise
from backends.operations.resume import find_interrupted, resume
from backends.operations.runner import run_proposal

Workflow = Callable[..., Awaitable[None]]


async def carry_out(workflow: Workflow, *args: Any, **options: Any) -> list[Progress]:
    """Run a workflow to its end, and return its reports."""
    reports: list[Progress] = []
    await workflow(*args, report=reports.append, **options)
    return reports


async def migrate_supervised(
    backend: Backend,
    plan: Plan,
    journal: Journal,
    report: ProgressCallback,
    policy: MigrationPolicy = DEFAULT_POLICY,
) -> None:
    """A move with the safeguards that every front end gives it."""
    safeguards = await plan_safeguards(backend, journal, plan.verdict.actions, policy)
    async with supervise(backend, journal, safeguards, report):
        await migrate(backend, plan, journal, report)


async def failure_of(run: Awaitable[object]) -> VmferryError:
    """The error in which a workflow ends."""
    try:
        result = await run
    except VmferryError as error:
        return error
    raise AssertionError(f"it did not fail: {result}")


async def cut_short(
    when: Callable[[Progress], bool], workflow: Workflow, *args: Any, **options: Any
) -> None:
    """Run a workflow, and cancel it at the first such report, before anything else happens."""

    def report(progress: Progress) -> None:
        if when(progress):
            if asyncio.current_task() is task:
                raise asyncio.CancelledError
            task.cancel()  # a queue reports from tasks of its own

    task = asyncio.ensure_future(workflow(*args, report=report, **options))
    with suppress(asyncio.CancelledError):
        await task
    assert task.cancelled(), "it came to its end before"


def at(stage: Stage, vm: str | None = None) -> Callable[[Progress], bool]:
    """Whether a report is of this stage, and of this VM."""
    return lambda progress: progress.stage is stage and vm in (None, progress.vm)


def is_copying(progress: Progress) -> bool:
    return progress.migration is not None and progress.migration.phase is Phase.COPYING


def found(backend: Backend, vm: str) -> VM:
    known = backend.cluster.vm(vm)
    assert known is not None
    return known


def written(backend: Backend) -> list[str]:
    """The commands that changed the cluster."""
    return [sent.command for sent in backend.commands.sent if sent.writes]


def written_as_planned(backend: Backend) -> list[str]:
    """Without the steps of the pause, which a plan can only announce."""
    return [command for command in written(backend) if "migrate-setmaxdowntime" not in command]


def unfinished(journal: Journal) -> list[str]:
    """The kinds of the workflows that the next start would find."""
    entries = list(journal.interrupted())
    for entry in entries:
        entry.release()
    return [entry.intent.kind for entry in entries]


def stopped_reboot(backend: Backend, journal: Journal) -> JournalEntry:
    """The rolling reboot that the operator may continue."""
    found = unfinished_reboot(journal, backend.cluster)
    assert found is not None
    entry = journal.lock(found[0])
    assert entry is not None
    return entry


async def go_on(backend: Backend, journal: Journal) -> None:
    """As after a new start: first what the last run has left, then the rolling reboot."""
    for entry in find_interrupted(backend, journal).entries:
        try:
            await carry_out(resume, backend, entry)
        except WorkflowFailed as error:
            assert "ended early" in str(error)
    await carry_out(continue_rolling_reboot, backend, stopped_reboot(backend, journal), journal)


async def confirm_and_run(proposal: AnyProposal) -> list[Progress]:
    return await carry_out(run_proposal, proposal, proposal.full_consent)


def without_safeguards(commands: Iterable[str]) -> list[str]:
    """Leave out what sets the operations of a VM for its migration, and takes that back."""
    return [command for command in commands if "<op " not in command]


async def preview_plan(backend: Backend, vm: str, node: str) -> Plan:
    """What `vmferry preview --no-protect` says."""
    with TemporaryDirectory() as directory:
        context = Context(backend, Journal(Path(directory)), policy=MigrationPolicy(protect=False))
        return plan_of(await propose_move(context, [vm], node))


def interrupted(backend: Backend, journal: Journal) -> tuple[JournalEntry, ...]:
    """The unfinished workflows that can be finished here."""
    return find_interrupted(backend, journal).entries


async def evacuate(
    backend: Backend,
    plan: EvacuationPlan,
    way: EvacuationWay,
    journal: Journal,
    report: ProgressCallback,
    *,
    allow_reboot: bool = False,
) -> None:
    """`Evacuation.run` for callers that need no queue."""
    await Evacuation(backend, plan, way, journal, allow_reboot=allow_reboot).run(report)


async def migrate(
    backend: Backend,
    plan: Plan,
    journal: Journal,
    report: ProgressCallback,
) -> None:
    """Carry out the confirmed plan of one VM and verify the result. For several VMs use
    `MoveQueue`.

    Raises `Refused` before the move was sent; `WorkflowFailed` afterwards.
    """
    if len(plan.vms) != 1:
        raise ValueError(f"{len(plan.vms)} VMs in one move")
    [entry] = open_entries(backend, [plan], journal)
    try:
        await send_moves(backend, [entry], [plan], report)
        await complete_migration(backend, entry, report, entry.intent.confirmed)
    finally:
        entry.release()
