"""Text on a grid of terminal cells: names made safe, cut and wrapped; gauges. Pure."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache

from rich.cells import cell_len, set_cell_size

from backends.model.text import natural

ELLIPSIS = "…"
_REPLACEMENT = "\N{REPLACEMENT CHARACTER}"
_UNSEEN = frozenset(("Cc", "Cf", "Cs", "Co", "Cn", "Zl", "Zp"))
_EIGHTHS = "▁▂▃▄▅▆▇█"
_MARGIN = re.compile(r" *((\d+-[\d-]+ )?\d\d:\d\d:\d\d +)?([✔✖⚠·•└→⚑‖] +)*")


def escape_control(text: str) -> str:
    """`text` with every character that could act on a terminal replaced by a visible one."""
    return text if is_plain(text) else _literal(text)


def is_plain(text: str) -> bool:
    """Whether every character is printable ASCII. Nearly all text is, and this check is as fast as
    a cache."""
    return text.isascii() and text.isprintable()


@lru_cache(maxsize=1024)
def _literal(text: str) -> str:
    return "".join(_visible(unicodedata.normalize("NFC", text)))


def _visible(text: str) -> Iterator[str]:
    after_base = False
    for character in text:
        category = unicodedata.category(character)
        if category == "Cc" and ord(character) < 0x20:
            yield chr(0x2400 + ord(character))
        elif category in _UNSEEN:
            yield _REPLACEMENT
        elif category in ("Mn", "Me"):
            # A combining mark without a base, or one of several, would draw over its neighbours.
            yield character if after_base and cell_len(character) == 0 else _REPLACEMENT
            after_base = False
            continue
        elif category == "Zs":
            yield " "
        else:
            yield character
        after_base = True


def cut(text: str, width: int) -> str:
    """`text` in at most `width` cells; an ellipsis replaces the rest."""
    return text if len(text) <= width and is_plain(text) else _cut(text, width)


@lru_cache(maxsize=1024)
def _cut(text: str, width: int) -> str:
    if cell_len(text) <= width:
        return text
    return set_cell_size(text, width - 1).rstrip() + ELLIPSIS if width > 0 else ""


@lru_cache(maxsize=1024)
def fit(text: str, width: int) -> str:
    """`text` in exactly `width` cells."""
    return set_cell_size(cut(text, width), max(0, width))


def wrap(text: str, width: int, lines: int) -> tuple[str, ...]:
    """`text` in at most `lines` lines of at most `width` cells, broken between words."""
    wrapped: list[str] = []
    words = [piece for word in text.split() for piece in _pieces(word, width)]
    while words and len(wrapped) < lines:
        line = words.pop(0)
        last = len(wrapped) == lines - 1
        while words and (last or cell_len(line) + 1 + cell_len(words[0]) <= width):
            line += " " + words.pop(0)
        wrapped.append(cut(line, width))
    return tuple(wrapped)


def margin_of(text: str, width: int) -> int:
    """How many characters of indentation, time and marks come before the words of a line. None
    count if they would take more than half of `width`."""
    found = _MARGIN.match(text)
    return found.end() if found is not None and found.end() <= width // 2 else 0


def wrap_indented(text: str, width: int, lines: int) -> tuple[str, ...]:
    """Like `wrap`, but further lines begin below the first word."""
    if cell_len(text) <= width or lines == 1:
        return (cut(text, width),)
    margin = margin_of(text, width)
    first, *rest = wrap(text[margin:], width - margin, lines) or ("",)
    return (text[:margin] + first, *(" " * margin + line for line in rest))


def _pieces(word: str, width: int) -> Iterator[str]:
    """`word` in pieces that fit into a line."""
    while cell_len(word) > max(2, width):
        head = set_cell_size(word, max(2, width)).rstrip()
        yield head
        word = word[len(head) :]
    yield word


def gauge_parts(percent: float | None, width: int) -> tuple[str, str]:
    """A gauge of `width` cells as its filled and its empty part, different without colour too."""
    if width <= 0:
        return "", ""
    if percent is None:
        return "", "╌" * width
    halves = round(max(0.0, min(100.0, percent)) / 100 * width * 2)
    full, half = divmod(halves, 2)
    filled = "━" * full + "╸" * half
    return filled, "─" * (width - full - half)


def bar_parts(percent: float | None, width: int) -> tuple[str, str]:
    """A solid bar of `width` cells as its filled and its empty part. Only migrations have one."""
    cells = int(max(0.0, min(100.0, percent or 0.0)) / 100 * width)
    return "▇" * cells, "▁" * (width - cells)


def gauge(percent: float | None) -> str:
    """A gauge in one cell."""
    if percent is None:
        return " "
    return _EIGHTHS[min(7, max(0, int(percent / 12.5)))]


def sparkline(percents: Sequence[float | None], width: int) -> str:
    """The newest `width` values, right-aligned, with gaps for unknown ones."""
    newest = percents[-width:] if width > 0 else ()
    return "".join(map(gauge, newest)).rjust(max(0, width))


def widest(texts: Iterable[str]) -> int:
    """The width of the widest text, in cells."""
    return max(map(cell_len, texts), default=0)


@lru_cache(maxsize=4)
def natural_order(names: tuple[str, ...]) -> tuple[int, ...]:
    """The position of each name; remembered, since names seldom change and comparing them
    is slow."""
    return tuple(sorted(range(len(names)), key=lambda place: natural(names[place])))
