"""Draws recent values as an area of blocks, which more fonts have than Braille dots. Pure."""

from __future__ import annotations

from collections.abc import Sequence

_EIGHTHS = " ▁▂▃▄▅▆▇█"
_SHORTEST_AXIS = 12
"""The seconds that a graph has room for at first. That doubles whenever it is full."""
KEPT_VALUES = 8 * _SHORTEST_AXIS + 1
"""So many values fill a graph exactly, so that it scrolls from then on."""


def draw_graph(values: Sequence[int | None], top: float, width: int, lines: int) -> list[str]:
    """Return the lines of a graph that fills from the left, the top line first. The lines end with
    the newest value, so they may be shorter than `width`."""
    heights = [
        0 if value is None else max(1, round(8 * lines * value / (top or 1)))
        for value in _stretch(values, width)
    ]
    return [
        "".join(_EIGHTHS[max(0, min(8, height - 8 * below))] for height in heights)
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
