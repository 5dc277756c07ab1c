"""Chooses the form of the board: columns or rows, and how dense the cards are. Pure.

Nodes are columns, side by side or in a few bands, as long as all of them are in sight. Otherwise
each node is a row: one line, with its cards below it if there is room. Cards stand in several
lanes where one is too long.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct
from textual.geometry import Size

from backends.model.replace import replace

MIN_COLUMN = 25
NARROW_COLUMN = 19
"""Width down to which all nodes stand side by side if several bands are too tall."""
NARROWEST = 15
"""Width down to which columns stay in their band when something else takes room."""
MIN_LANE = 25
WIDE_LANE = 36
GAP = 1
_LOW = 24
"""Height below which tasks would cover a second band, or half of the cards."""
_TASK_LINES = 6
_FRAME_LINES = 3
"""The title, the rule and the bottom of a column."""


class Wishes(Struct, frozen=True):
    """What besides the room decides a shape."""

    pitch: int | None = None
    """`None`: the roomiest that fits."""
    head_lines: int = 3
    expanded: int | None = None
    """A row that has to show its cards, if not all can; `None`: all do."""
    side_by_side: int | None = None
    """Keep so many columns in a band, if they do not get too narrow; 0: keep rows."""


class Shape(Struct, frozen=True):
    """The part of a layout that stays when cards are hidden."""

    places: tuple[int, ...]
    """The number of cards that each node has room for; 0 for a folded row."""
    per_band: int
    head_lines: int
    """0 for rows."""
    pitch: int
    lanes: int
    padding: int = 0
    """Empty lines below the cards of each column."""

    @property
    def height(self) -> int:
        return sum(self.measure_bands(self.places))

    def measure_bands(self, counts: Sequence[int]) -> list[int]:
        """Return the lines that each band needs if the nodes show so many cards."""
        firsts = range(0, len(counts), self.per_band)
        return [self._measure_band(max(counts[at : at + self.per_band])) for at in firsts]

    def _measure_band(self, cards: int) -> int:
        body = measure_body(cards, self.pitch, self.lanes)
        if self.head_lines:
            return self.head_lines + _FRAME_LINES + body + self.padding
        return body + 2 if cards else 1


def measure_body(count: int, pitch: int, lanes: int) -> int:
    """Return the lines that so many cards need, without the gap below the last one."""
    return max(1, -(-count // lanes) * pitch - (pitch - min(2, pitch)))


def choose_shape(room: Size, places: tuple[int, ...], wishes: Wishes) -> Shape:
    """Return the roomiest shape in which nodes with these numbers of cards fit."""
    nodes, kept = len(places), wishes.side_by_side
    if kept == 0 or not nodes:
        return _choose_rows(room, places, wishes)
    if kept and kept <= _count_columns(room, NARROWEST):
        return _choose_columns(room, places, wishes, kept)
    bands = -(-nodes // _count_columns(room, MIN_COLUMN))
    fits_one_band = nodes <= _count_columns(room, NARROW_COLUMN)
    if bands > 1 and fits_one_band and room.height < _LOW:
        return _choose_columns(room - Size(0, _TASK_LINES), places, wishes, nodes)
    grid = _choose_columns(room, places, wishes, -(-nodes // bands))
    if grid.height <= room.height:
        return grid
    if fits_one_band:
        # A single band may scroll, because its headers stay in sight.
        return _choose_columns(room, places, wishes, nodes)
    return _choose_rows(room, places, wishes)


def _count_columns(room: Size, width: int) -> int:
    return max(1, (room.width + GAP) // (width + GAP))


def _list_densities(width: int, pitch: int | None, *, stacked: bool) -> list[tuple[int, int]]:
    """Return pitches and numbers of lanes for a node of this width, the roomiest first."""
    few, many = (max(1, (width - 2) // lane) for lane in (WIDE_LANE, MIN_LANE))
    ways = [*([(3, 1), (2, 1)] if stacked else []), (3, few), (2, few), (1, few), (1, many)]
    return [way for way in ways if pitch in (None, way[0])]


def _choose_columns(room: Size, places: tuple[int, ...], wishes: Wishes, per_band: int) -> Shape:
    width = (room.width + GAP) // per_band - GAP
    for pitch, lanes in _list_densities(width, wishes.pitch, stacked=True):
        shape = Shape(places, per_band, wishes.head_lines, pitch, lanes)
        if shape.height <= room.height:
            bands = len(shape.measure_bands(places))
            return replace(shape, padding=(room.height - shape.height) // bands)
    return shape


def _choose_rows(room: Size, places: tuple[int, ...], wishes: Wishes) -> Shape:
    for pitch, lanes in _list_densities(room.width, wishes.pitch, stacked=False):
        shape = Shape(places, per_band=1, head_lines=0, pitch=pitch, lanes=lanes)
        if shape.height <= room.height:
            return shape
    if wishes.expanded is None:
        return shape
    page = _find_page(shape.measure_bands(places), room.height, wishes.expanded)
    shown = tuple(count if row in page else 0 for row, count in enumerate(places))
    return replace(shape, places=shown)


def _find_page(heights: Sequence[int], room_lines: int, wanted: int) -> range:
    """Return the rows that are open together with the wanted one.

    Pages are counted from the top, so that selecting a visible card never moves it.
    """
    spare_lines = room_lines - len(heights)
    first = used = 0
    for row, height in enumerate(heights):
        added = height - 1
        if used + added > spare_lines:
            if row > wanted:
                return range(first, row)
            first, used = row, 0
        used += added
    return range(first, len(heights))
