"""The last lines of a terminal, which are redrawn in place."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress

import click

from tui.cli.output import STDERR, Cell, colours, discard_output, literal, paint, width


class Region:
    """Writes to stderr. A pipe gets only the lines that stay."""

    def __init__(self, *, may_redraw: bool) -> None:
        self.redraws = may_redraw and sys.stderr.isatty() and os.environ.get("TERM") != "dumb"
        self._drawn: list[Cell] = []

    @property
    def size(self) -> os.terminal_size:
        """Return the size of stderr's terminal, since stdout may be redirected."""
        with suppress(OSError, ValueError):
            if all(size := os.get_terminal_size(sys.stderr.fileno())):
                return size
        return shutil.get_terminal_size()

    def draw(self, rows: Sequence[Cell], above: Sequence[Cell] = ()) -> None:
        """Replace the rows. `above`: lines that stay."""
        if not self.redraws:
            _write(_join(above))
            return
        # A row that wraps, or scrolls out of sight, could not be erased.
        columns, lines = self.size
        fitted = [Cell(_cut(row.text, columns - 1), row.tone) for row in rows[1 - lines :]]
        if fitted == self._drawn and not above:
            return
        up = f"\x1b[{len(self._drawn)}A" if self._drawn else ""
        self._drawn = fitted
        # The first row is erased by itself: tmux keeps a copy of a screen that is erased at once.
        erase = "\x1b[K\x1b[B\x1b[J\x1b[A" if up else "\x1b[J"
        _write(f"\r{up}{erase}{_join([*above, *fitted])}")

    def release(self) -> None:
        """Leave the rows as they are, and go on below them."""
        self._drawn = []


def write_or_discard(write: Callable[[], None], descriptor: int) -> None:
    """Let the operation go on even if its output can no longer be written."""
    try:
        write()
    except OSError:
        discard_output(descriptor)


def _join(lines: Sequence[Cell]) -> str:
    has_colour = colours() is not False
    return "".join(f"{paint(line.text, line.tone if has_colour else None)}\n" for line in lines)


def _write(text: str) -> None:
    if text:
        write_or_discard(lambda: click.echo(text, nl=False, err=True), STDERR)


def _cut(text: str, cells: int) -> str:
    text = literal(text)
    if width(text) <= cells:
        return text
    text = text[:cells]
    while text and width(text) >= cells:
        text = text[:-1]
    return f"{text}…"
