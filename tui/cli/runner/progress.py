"""Prints the progress of a workflow: as one line that is rewritten, as plain lines, or as JSON."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

import click

from backends.analysis.moves.progress import progress_text
from backends.model.cluster import Migration
from backends.model.text import rate_text, span_text
from tui.cli.formats.cluster import SCHEMA, migration_document, result_document
from tui.cli.output import STDERR, STDOUT, discard_output, emit, literal, say

if TYPE_CHECKING:
    from backends.operations.core.steps import Progress, RunWorkflow


def progress_words(migration: Migration) -> str:
    """Such as `copying pass 1, 41 % of 8 GiB, 118 MiB/s, …`, without unknown values."""
    text = progress_text(migration)
    if text == migration.phase:
        return text
    words = [f"{migration.phase} {text}"]
    if migration.rate_bytes_per_s is not None:
        words.append(rate_text(migration.rate_bytes_per_s))
    if migration.deadline_s is not None:
        words.append(f"timeout in {span_text(migration.deadline_s)}")
    return ", ".join(words)


_STEP_PERCENT = 10


class ProgressPrinter:
    """Prints text to stderr and JSON to stdout.

    The workflow goes on even if its output can no longer be written.
    """

    def __init__(self, *, as_json: bool) -> None:
        self.last: Progress | None = None
        self._as_json = as_json
        self._rewrites = sys.stderr.isatty() and os.environ.get("TERM") != "dumb" and not as_json
        self._written: object = None
        self._marks: dict[str, object] = {}

    async def follow(self, workflow: RunWorkflow) -> None:
        """Run a workflow to its end, and print its progress."""
        await workflow(self._report)
        self.end_line()

    def _report(self, progress: Progress) -> None:
        self.last = progress
        self._write(progress)

    def print_json(self, event: str, fields: Mapping[str, object]) -> None:
        """Print one JSON line, if `--json` was given."""
        if self._as_json:
            document = {"schema": SCHEMA, "event": event, **fields}
            _try(lambda: emit(document), STDOUT)

    def print_text(self, text: str) -> None:
        """Print a line of text."""
        self.end_line()
        _try(lambda: say(text, err=True), STDERR)

    def end_line(self) -> None:
        """End the line that is being rewritten, so that its text stays."""
        if self._rewrites and self._written is not None:
            self._written = None
            _try(lambda: click.echo(err=True), STDERR)

    def _write(self, report: Progress) -> None:
        migration = report.migration
        self.print_json(
            "progress",
            {
                "vm": report.vm or None,
                "stage": report.stage.value,
                "text": report.text,
                "migration": migration_document(migration) if migration else None,
                "result": result_document(report.result) if report.result else None,
            },
        )
        line = f"{report.vm}: {progress_words(migration)}" if migration else report.text
        if self._rewrites:
            columns = shutil.get_terminal_size().columns - 1
            cut = literal(line)[:columns]
            self._written = cut
            _try(lambda: click.echo(f"\r{cut}\x1b[K", nl=False, err=True), STDERR)
        elif not self._as_json:
            percent = migration.percent if migration else None
            step = None if percent is None else int(percent // _STEP_PERCENT)
            mark = (
                report.stage,
                migration.phase if migration else report.text,
                step,
                migration and migration.iteration,
            )
            if mark != self._marks.get(report.vm):
                self._marks[report.vm] = mark
                _try(lambda: say(line, err=True), STDERR)


def _try(write: Callable[[], None], descriptor: int) -> None:
    try:
        write()
    except OSError:
        discard_output(descriptor)
