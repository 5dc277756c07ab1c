"""Prints as much of an answer as fits a terminal of 80×24, the most important parts first."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import IntEnum, auto
from typing import NamedTuple

from tui.cli.output import Tone, literal, say, width

COLUMNS = 80
ROWS = 22
"""The hint at `--verbose` and the shell's prompt take the other two."""
_ROWS_OF_LINE = 7

Line = tuple[str, Tone | None]


class Rank(IntEnum):
    """The order in which parts get room."""

    CAUSE = auto()
    STATE = auto()
    ADVICE = auto()
    DOUBT = auto()
    REASON = auto()
    DETAIL = auto()


class Part(NamedTuple):
    """Lines that are printed together or not at all: half of some advice may do harm."""

    rank: Rank
    lines: Sequence[Line]


def line(rank: Rank, text: str, tone: Tone | None = None) -> Part:
    return Part(rank, [(text, tone)])


class Screenful:
    """An answer that is printed in instalments. With `verbose` it has no limit."""

    def __init__(self, *, verbose: bool) -> None:
        self.verbose = verbose
        self.printed = ""
        self.rows_left = ROWS
        self._has_more = False

    def show(self, parts: Iterable[Part], spare_rows: int = 0) -> None:
        """Print the parts that fit, in their order. `spare_rows` are kept for what comes later."""
        for part in parts if self.verbose else self._choose(parts, spare_rows):
            for text, tone in part.lines:
                say(text, tone)
                self.printed += f"{text}\n"

    def finish(self) -> None:
        if self._has_more:
            say("… more with --verbose", Tone.QUIET)

    def _choose(self, parts: Iterable[Part], spare_rows: int) -> list[Part]:
        chosen: dict[int, Part] = {}
        for number, part in sorted(enumerate(parts), key=lambda each: each[1].rank):
            lines = part.lines
            if part.rank is Rank.CAUSE:
                lines = [(self._shorten(text), tone) for text, tone in lines]
            rows = sum(_count_rows(text) for text, _ in lines)
            if rows > self.rows_left - spare_rows:
                self._has_more = True
                continue
            self.rows_left -= rows
            chosen[number] = Part(part.rank, lines)
        return [chosen[number] for number in sorted(chosen)]

    def _shorten(self, text: str) -> str:
        """Cut the middle out of a very long line: errors end with their reason."""
        kept = _ROWS_OF_LINE * COLUMNS // 2
        while _count_rows(text) > _ROWS_OF_LINE:
            self._has_more = True
            kept = min(kept, len(text) // 2) - 2
            text = f"{text[:kept]} … {text[-kept:]}"
        return text


def _count_rows(text: str) -> int:
    rows, column = 1, 0
    for cells in map(width, literal(text)):
        if column + cells > COLUMNS:
            rows, column = rows + 1, 0
        column += cells
    return rows
