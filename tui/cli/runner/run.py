"""Runs the workflow of a command, and prints how it ended."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from backends.model.errors import VmferryError, WorkflowFailed
from backends.operations.core.steps import Progress, RunWorkflow
from tui.cli.runner.progress import ProgressPrinter
from tui.cli.runner.subject import Subject


async def run_workflow(
    printer: ProgressPrinter,
    subject: Subject,
    workflow: RunWorkflow,
    interrupted: Callable[[Progress | None], str],
) -> None:
    """Run a workflow, which begins with its question for confirmation, and report how it ended.

    `interrupted` returns the message for an operator who cancels it. Its argument is the last
    report, or `None` if nothing had been sent. Raises what the workflow raises.
    """
    printer.last = None
    try:
        await printer.follow(workflow)
    except VmferryError as error:
        printer.print_json("failed", {**subject.name, "reason": str(error), **subject.state()})
        if printer.last is not None and not isinstance(error, WorkflowFailed):
            printer.print_text(subject.words())
        raise
    except asyncio.CancelledError:
        printer.print_json("interrupted", {**subject.name, **subject.state()})
        printer.print_text(interrupted(printer.last))
        raise
    printer.print_json("done", {**subject.name, **subject.state()})
