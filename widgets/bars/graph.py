"""Draws recent values as an area of Braille dots, two by four in each cell. Pure."""

from __future__ import annotations

from collections.abc import Sequence

_BLANK = 0x2800
_LEFT_DOTS = (0x00, 0x40, 0x44, 0x46, 0x47)
_RIGHT_DOTS = (0x00, 0x80, 0xA0, 0xB0, 0xB8)
"""The bits for none to four dots of a column, from the bottom."""
_SHORTEST_AXIS = 12
"""The seconds that a graph has room for at first. That doubles whenever it is full."""


def draw_graph(values: Sequence[int | None], top: float, width: int, lines: int) -> list[str]:
    """Return the lines of a graph that fills from the left, the top line first. The lines end with
    the newest value, so they may be shorter than `width`."""
    heights = [
        0 if value is None else max(1, round(4 * lines * value / (top or 1)))
        for value in _stretch(values, 2 * width)
    ]
    pairs = list(zip(heights[::2], heights[1::2], strict=False))
    return [
        "".join(_draw_cell(left - 4 * below, right - 4 * below) for left, right in pairs)
        for below in reversed(range(lines))
    ]


def _stretch(values: Sequence[int | None], columns: int) -> list[float | None]:
    """Return a value for each column up to the newest one, with straight lines in between."""
    axis = _SHORTEST_AXIS
    while axis < len(values) - 1:
        axis *= 2
    stretched: list[float | None] = []
    for column in range((len(values) - 1) * columns // axis):
        place, part = divmod(column * axis, columns)
        earlier, later = values[place], values[place + 1]
        if earlier is None or later is None:
            stretched.append(None)
        else:
            stretched.append(earlier + (later - earlier) * part / columns)
    return stretched


def _draw_cell(left: int, right: int) -> str:
    dots = _LEFT_DOTS[max(0, min(4, left))] | _RIGHT_DOTS[max(0, min(4, right))]
    return chr(_BLANK + dots) if dots else " "
