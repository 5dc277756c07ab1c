"""Prints the progress of a workflow: with bars that are redrawn, as plain lines, or as JSON."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

import click

from backends.analysis.moves.progress import progress_text
from backends.model.cluster import Migration, Phase
from backends.model.text import rate_text, span_text
from tui.cli.formats.cluster import SCHEMA, migration_document, result_document
from tui.cli.output import STDERR, STDOUT, discard_output, emit, literal, say

if TYPE_CHECKING:
    from backends.operations.core.steps import Progress, RunWorkflow


def progress_words(migration: Migration) -> str:
    """Such as `copying pass 1, 41 % of 8 GiB, 118 MiB/s, …`, without unknown values."""
    text = progress_text(migration)
    if migration.phase is not Phase.COPYING or migration.percent is None:
        return text
    words = [f"{migration.phase} {text}"]
    if migration.rate_bytes_per_s is not None:
        words.append(rate_text(migration.rate_bytes_per_s))
    eta_s, deadline_s = migration.eta_s, migration.deadline_s
    may_be_late = (migration.iteration or 0) > 2 if eta_s is None else eta_s >= (deadline_s or 0)
    if deadline_s is not None and may_be_late:
        words.append(f"timeout in {span_text(deadline_s)}")
    return ", ".join(words)


_LINE_EVERY_S = 5.0
"""Of a copy, in a pipe."""
_BAR_WIDTH = 16
_LASTING = ("guarding", "done")
"""The stages whose lines stay on a terminal."""


def _draw_bar(vm: str, migration: Migration) -> str:
    done = round(_BAR_WIDTH * (migration.percent or 0) / 100)
    return f"{vm} {'━' * done}{'─' * (_BAR_WIDTH - done)} {progress_words(migration)}"


class ProgressPrinter:
    """Prints text to stderr and JSON to stdout.

    The workflow goes on even if its output can no longer be written.
    """

    def __init__(self, *, as_json: bool) -> None:
        self.last: Progress | None = None
        self._as_json = as_json
        self._rewrites = sys.stderr.isatty() and os.environ.get("TERM") != "dumb" and not as_json
        self._rows: dict[str, str] = {}
        """What is redrawn: for each VM, its bar or what it waits for."""
        self._drawn = 0
        self._marks: dict[str, object] = {}

    async def follow(self, workflow: RunWorkflow) -> None:
        """Run a workflow to its end, and print its progress."""
        await workflow(self._report)
        self.end_line()

    def _report(self, progress: Progress) -> None:
        if not progress.is_note:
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
        """Leave what is drawn as it is, and go on below it."""
        if self._drawn:
            self._rows, self._drawn = {}, 0
            _try(lambda: click.echo(err=True), STDERR)

    def _redraw(self, lasting: str | None) -> None:
        """`lasting`: a line that stays, above the rows."""
        size = shutil.get_terminal_size()
        rows = [literal(row)[: size.columns - 1] for row in self._rows.values()][1 - size.lines :]
        up = f"\x1b[{self._drawn - 1}A" if self._drawn > 1 else ""
        above = "" if lasting is None else f"{literal(lasting)}\n"
        text, self._drawn = f"\r{up}\x1b[J{above}" + "\n".join(rows), len(rows)
        _try(lambda: click.echo(text, nl=False, err=True), STDERR)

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
        if self._rewrites:
            lasts = report.is_command or report.is_note or report.stage.value in _LASTING
            for name in ("", report.vm) if lasts else ():
                self._rows.pop(name, None)
            if not lasts:
                row = _draw_bar(report.vm, migration) if migration else report.text
                self._rows[report.vm] = row
            self._redraw(report.text if lasts else None)
        elif not self._as_json:
            line, mark = report.text, (report.text, 0.0)
            if migration is not None:
                line = f"{report.vm}: {progress_words(migration)}"
                copying_s = (migration.phase is Phase.COPYING and migration.elapsed_s) or 0
                mark = (migration.phase.value, copying_s // _LINE_EVERY_S)
            if mark != self._marks.get(report.vm):
                self._marks[report.vm] = mark
                _try(lambda: say(line, err=True), STDERR)


def _try(write: Callable[[], None], descriptor: int) -> None:
    try:
        write()
    except OSError:
        discard_output(descriptor)
