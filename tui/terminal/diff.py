"""Writes to the terminal only the cells that differ from what it shows.

Textual knows which part of a line has changed, but writes the line from the widget's left edge on,
and resets the style after each piece. On a board that is about ten times what has changed, and the
connection to the operator may be slow.

Textual has no public way to change this, and nothing private is imported: its updates are
recognised by their attributes. If these are missing or hold something else, Textual writes
everything.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Protocol, runtime_checkable

from rich.cells import get_character_cell_size
from rich.console import Console
from rich.segment import Segment
from textual.geometry import Region
from textual.strip import Strip

from tui.terminal.encode_styled_text import Piece, encode

log = logging.getLogger(__name__)


@runtime_checkable
class PartialUpdate(Protocol):
    """Textual's `ChopsUpdate`: lines, cut into strips at the edges of the widgets."""

    chops: Sequence[Mapping[int, Strip | None]]
    spans: Sequence[tuple[int, int, int]]
    chop_ends: Sequence[Sequence[int]]
    render_segments: Callable[[Console], str]


@runtime_checkable
class FullUpdate(Protocol):
    """Textual's `LayoutUpdate`: the strips of all lines."""

    strips: Sequence[Iterable[Strip]]
    region: Region
    render_segments: Callable[[Console], str]


@dataclass(slots=True)
class _Row:
    """One line of the terminal, cut into strips at the edges of its widgets."""

    ends: tuple[int, ...]
    strips: dict[int, dict[int, Segment]] = field(default_factory=dict)
    """The segments of each strip. Both keys are the column where it begins."""

    def replace(self, x: int, y: int, strip: Strip) -> Iterator[Piece]:
        """What has to be written to show this strip. It is remembered as shown from now on."""
        before = self.strips.get(x, {})
        now = self.strips[x] = {}
        for segment in strip:
            now[x] = segment
            if (shown := before.get(x)) != segment:
                skipped, text = _difference(shown, segment)
                yield Piece(x + skipped, y, text, segment.style)
            x += segment.cell_length


class DiffOutput:
    """Remembers what was written to the terminal."""

    def __init__(self) -> None:
        self._rows: dict[int, _Row] = {}
        self._works = True

    def shorten(self, update: object) -> None:
        """Make a partial update write only the cells that differ. A full update writes all cells,
        with fewer escape sequences."""
        if not self._works:
            return
        if isinstance(update, PartialUpdate):
            pieces = self._changed(update)
        elif isinstance(update, FullUpdate):
            pieces = self._all(update)
        else:
            if hasattr(update, "render_segments"):
                self._rows.clear()
            return
        update.render_segments = partial(self._render, update, update.render_segments, pieces)

    def _render(
        self,
        update: PartialUpdate | FullUpdate,
        in_full: Callable[[Console], str],
        pieces: Iterator[Piece],
        console: Console,
    ) -> str:
        del update.render_segments  # this reference cycle would keep all its lines in memory
        try:
            return encode(pieces, console)
        except (AttributeError, LookupError, TypeError, ValueError):
            log.warning("Textual's updates have changed: they are written in full", exc_info=True)
            self._works = False
            return in_full(console)

    def _changed(self, update: PartialUpdate) -> Iterator[Piece]:
        done: set[tuple[int, int]] = set()
        for y, start, end in update.spans:
            ends = tuple(update.chop_ends[y])
            row = self._rows.get(y)
            if row is None or row.ends != ends:
                row = self._rows[y] = _Row(ends)
            for right, (x, strip) in zip(ends, update.chops[y].items(), strict=True):
                if strip is not None and x < end and right > start and (x, y) not in done:
                    done.add((x, y))
                    yield from row.replace(x, y, strip)

    def _all(self, update: FullUpdate) -> Iterator[Piece]:
        self._rows.clear()
        for y, line in enumerate(update.strips, update.region.y):
            row = self._rows[y] = _Row(())
            x = update.region.x
            for strip in line:
                yield from row.replace(x, y, strip)
                x += strip.cell_length
                row.ends += (x,)


def _difference(shown: Segment | None, new: Segment) -> tuple[int, str]:
    """How many cells at the beginning of a segment are shown already, and the text to write after
    them."""
    if shown is None or shown.style != new.style or not _is_narrow(shown.text + new.text):
        return 0, new.text
    differing = [at for at, letter in enumerate(new.text) if shown.text[at : at + 1] != letter]
    if not differing:
        return 0, ""
    return differing[0], new.text[differing[0] : differing[-1] + 1]


def _is_narrow(text: str) -> bool:
    """Whether each character takes one cell."""
    return text.isascii() or all(get_character_cell_size(letter) == 1 for letter in text)
