"""Finishes what earlier runs left unfinished, and what an interrupted command has under way."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from backends.backend import Backend
from backends.journal.intents import MoveIntent, RescueIntent, SupervisionIntent
from backends.journal.store import Journal, JournalEntry
from backends.model.cluster import Cluster
from backends.model.errors import VmferryError
from backends.operations.progress import ProgressCallback, RunWorkflow
from backends.operations.resume import describe, find_interrupted, resume
from backends.operations.workflows.fixes.deferred import waiting
from tui.cli.runner.consent import ask, can_ask
from tui.cli.runner.progress import ProgressPrinter
from tui.cli.unattended import WindDown


class Interrupted(asyncio.CancelledError):
    """A workflow was cancelled. `remains`: the lines that say what it leaves behind."""

    def __init__(self, remains: Sequence[str]) -> None:
        super().__init__()
        self.remains = remains


async def finish_interrupted(
    backend: Backend,
    journal: Journal,
    printer: ProgressPrinter,
    *,
    yes: bool,
    dry_run: bool = False,
    except_moves_of: str | None = None,
) -> tuple[JournalEntry, ...]:
    """Report the unfinished workflows of earlier runs, and finish them if the operator agrees.

    Moves of the VM `except_moves_of` are not finished, because it is about to be aborted. Their
    journal entries are returned, still locked. A workflow that cannot be finished is reported, and
    stays in the journal for the next start. A fix that waits until its VM stops is only reported,
    and so is everything with `dry_run`.
    """
    if backend.writer is None:
        return ()
    if problem := journal.results.describe_problem():
        printer.print_text(problem)
    spared: list[JournalEntry] = []
    found = find_interrupted(backend, journal, can_ask=can_ask() and not dry_run)
    for each in found.left_alone:
        printer.print_text(str(each))
    for entry in found.entries:
        what = describe(entry.intent)
        if dry_run:
            entry.release()
            printer.print_text(
                f"an earlier run was interrupted while {what}; without --dry-run, vmferry would "
                "finish that first"
            )
        elif entry in found.unproven and not await _is_of_this_cluster(what):
            entry.release()
        elif except_moves_of and _is_aborted(entry, except_moves_of):
            printer.print_text(f"an earlier run was {what}")
            spared.append(entry)
        elif except_moves_of and _would_delay_abort(backend.cluster, entry, except_moves_of):
            entry.release()
            printer.print_text(f"an earlier run was {what}; the next command will finish that")
        elif await _granted(what, printer, yes=yes):
            await finish_entry(backend, entry, printer)
        else:
            entry.release()
            printer.print_text("that operation stays unfinished until you next run vmferry")
    for fix in waiting(journal, backend.cluster):
        printer.print_text(str(fix))
    return tuple(spared)


def _is_aborted(entry: JournalEntry, vm: str) -> bool:
    intent = entry.intent
    return isinstance(intent, SupervisionIntent) or (
        isinstance(intent, MoveIntent) and intent.vm == vm
    )


def _would_delay_abort(cluster: Cluster, entry: JournalEntry, vm: str) -> bool:
    """Return whether finishing this would wait for the very migration that is to be aborted."""
    if isinstance(entry.intent, RescueIntent) and entry.intent.vm == vm:
        return False  # An earlier abort has the same goal.
    return cluster.migration(vm) is not None


async def _is_of_this_cluster(what: str) -> bool:
    """--yes does not answer this: a wrong guess would leave the other cluster's work undone."""
    question = f"An earlier run was {what} on a cluster with these names. Was it this one? [y/N] "
    return (await ask(question)).lower() in ("y", "yes")


async def _granted(what: str, printer: ProgressPrinter, *, yes: bool) -> bool:
    if yes:
        printer.print_text(f"an earlier run was {what}: finishing that first")
        return True
    if not can_ask():
        printer.print_text(
            f"an earlier run was interrupted while {what}; add --yes to finish that first"
        )
        return False
    answer = await ask(f"An earlier run was interrupted while {what}. Finish that first? [Y/n] ")
    return answer.lower() in ("", "y", "yes")


async def finish_entry(backend: Backend, entry: JournalEntry, printer: ProgressPrinter) -> None:
    journal = Journal(entry.path.parent)
    unfinished = journal.unfinished(backend.cluster)
    of_other_runs = {path for path, intent in unfinished if intent.run != entry.intent.run}
    workflow = partial(resume, backend, entry)
    try:
        await printer.follow(
            partial(see_through, workflow, backend, journal, printer, of_other_runs)
        )
    except VmferryError as error:
        printer.print_text(f"that failed; {error}")
        if error.ending:
            printer.print_text(error.ending)
    except Interrupted as interrupted:
        for line in interrupted.remains or ["interrupted: that operation has ended"]:
            printer.print_notice(line)
        raise


async def see_through(
    workflow: RunWorkflow,
    backend: Backend,
    journal: Journal,
    printer: ProgressPrinter,
    spared: Collection[Path],
    report: ProgressCallback,
) -> None:
    """Run a workflow. If this is cancelled, see its migrations to their end, and then raise
    `Interrupted`. A second cancellation ends that wait.

    `spared`: the journal entries of other runs, which the operator has not agreed to finish.
    """
    command = asyncio.current_task()
    assert command is not None
    operation = asyncio.ensure_future(workflow(report))
    try:
        await asyncio.wait([operation])
    except asyncio.CancelledError:
        operation.cancel()
    else:
        if not operation.cancelled():
            return operation.result()

    wind_down = WindDown(backend, journal, asyncio.Event(), printer.print_notice, report, spared)
    ending = asyncio.create_task(wind_down.run([operation]))
    while not ending.done():
        if command.cancelling() != 1:  # With none, the workflow has cancelled itself.
            wind_down.must_leave.set()
        with suppress(asyncio.CancelledError):
            await asyncio.wait([ending])
    if operation.done() and not operation.cancelled() and (error := operation.exception()):
        raise error  # It has failed just before it was cancelled.
    raise Interrupted(ending.result())
