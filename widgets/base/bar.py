"""The solid bar of a migration, and its shades. Pure."""

from __future__ import annotations

from itertools import pairwise

from textual.content import Content

from widgets.base.content import STYLES, styled
from widgets.base.marks import Tone
from widgets.base.text import bar_parts

_SHADES = 12


def draw_bar(percent: float | None, width: int, tone: Tone) -> Content:
    """Draw the solid bar that only migrations have. It gets brighter toward its tip."""
    filled, empty = bar_parts(percent, width)
    edges = [len(filled) * step // _SHADES for step in range(_SHADES + 1)]
    parts = [
        (filled[start:end], shade(tone, 50 + 50 * step // _SHADES))
        for step, (start, end) in enumerate(pairwise(edges), 1)
    ]
    return Content.assemble(*parts, styled(empty, Tone.FAINT))


def shade(tone: Tone, percent: int) -> str:
    """Return the style of a tone at this brightness."""
    return f"{STYLES[tone]} {percent}%"
