"""Writes styled text at places of the screen with few escape sequences. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from typing import NamedTuple

from rich.cells import cell_len
from rich.console import Console
from rich.segment import Segment
from rich.style import Style
from textual.strip import Strip


class Piece(NamedTuple):
    """Text of one style that begins in column `x` of line `y`."""

    x: int
    y: int
    text: str
    style: Style | None


def encode(pieces: Iterable[Piece], console: Console) -> str:
    """The output for a terminal. It leaves no style set."""
    written: list[str] = []
    cursor, current = (-1, -1), None
    for x, y, text, style in pieces:
        if not text:
            continue
        if (x, y) != cursor:
            written.append(f"\x1b[{y + 1};{x + 1}H")
        if style is not current and (text.strip(" ") or not _same_for_blanks(current, style)):
            written.append(_switch(current, style, console))
            current = style
        written.append(text)
        cursor = (x + cell_len(text), y)
    return "".join((*written, _switch(current, None, console)))


@lru_cache(maxsize=4096)
def _same_for_blanks(old: Style | None, new: Style | None) -> bool:
    """Whether a blank looks the same in both styles: it then shows nothing but its background."""
    if old is None or new is None or old.bgcolor != new.bgcolor:
        return False
    return (
        not any(
            each.reverse or each.underline or each.underline2 or each.strike or each.overline
            for each in (old, new)
        )
        and old.link == new.link
    )


@lru_cache(maxsize=4096)
def _switch(old: Style | None, new: Style | None, console: Console) -> str:
    """From one style to the next. If the text only changes its colour or becomes bold, only that
    is set."""
    (old_begins, old_ends), (new_begins, _) = _codes(old, console), _codes(new, console)
    if old_begins == new_begins:
        return ""
    if old and new and new.color:
        for added in (Style(color=new.color), Style(color=new.color, bold=True)):
            if _codes(old + added, console)[0] == new_begins:
                return _codes(added, console)[0]
    return old_ends + new_begins


def _codes(style: Style | None, console: Console) -> tuple[str, str]:
    """The escape sequences before and after text of a style."""
    before, _, after = Strip([Segment("\0", style)], 1).render(console).partition("\0")
    return before, after
