"""The solid bar of a migration, and its shades. Pure."""

from __future__ import annotations

from itertools import pairwise

from textual.content import Content

from widgets.base.content import STYLES, styled
from widgets.base.marks import Tone
from widgets.base.text import bar_parts

_DIMMEST = 50
"""How bright the first shade is, in per cent."""
_SHADES = 12


def draw_bar(percent: float | None, width: int, tone: Tone) -> Content:
    """Draw the solid bar that only migrations have. It gets brighter toward its tip."""
    filled, empty = bar_parts(percent, width)
    edges = [len(filled) * step // _SHADES for step in range(_SHADES + 1)]
    parts = [
        (filled[start:end], shade(tone, step, _SHADES))
        for step, (start, end) in enumerate(pairwise(edges), 1)
    ]
    return Content.assemble(*parts, styled(empty, Tone.FAINT))


def shade(tone: Tone, step: int, steps: int) -> str:
    """Return the style for one of so many steps, of which the last is the brightest."""
    return f"{STYLES[tone]} {_DIMMEST + (100 - _DIMMEST) * step // steps}%"
