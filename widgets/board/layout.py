"""Where everything on the board is. Pure geometry, in cells of the whole board.

Nodes are columns, side by side or in a few bands, as long as all of them are in sight. Otherwise
each node is a row: one line, with its cards below it if it is expanded. Cards stand in several
lanes where one is too long. A header stays visible while its band is scrolled.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from enum import Enum
from itertools import accumulate, pairwise

from msgspec import Struct
from textual.geometry import Region, Size

from backends.model.replace import replace

MIN_COLUMN = 25
NARROWEST = 15
"""Width down to which columns stay in their band when something else takes room."""
MIN_LANE = 25
WIDE_LANE = 36
GAP = 1


class Part(Enum):
    HEAD = "head"
    CARD = "card"
    BODY = "body"


class Hit(Struct, frozen=True):
    """What is at a place: a column, and the index of a card in it, or none."""

    column: int
    part: Part
    card: int | None = None


class Band(Struct, frozen=True):
    """Columns `first` to `last` (exclusive) side by side, from line `top` on."""

    top: int
    height: int
    first: int
    last: int


class Layout(Struct, frozen=True):
    """The places of all columns and cards."""

    columns: tuple[Region, ...]
    counts: tuple[int, ...]
    """The number of cards that each shows."""
    bands: tuple[Band, ...]
    pitch: int
    """Lines from one card to the next: two and a gap, two, or one."""
    head_lines: int
    """Lines between the title and the cards; 0 for rows."""
    width: int
    height: int
    lanes: int = 1

    @property
    def has_rows(self) -> bool:
        return not self.head_lines

    @property
    def head_height(self) -> int:
        """Title, header lines and rule."""
        return 1 if self.has_rows else self.head_lines + 2

    @property
    def card_lines(self) -> int:
        return min(2, self.pitch)

    def band_of(self, column: int) -> Band:
        return next(band for band in self.bands if band.first <= column < band.last)

    def band_at(self, y: int) -> Band | None:
        """The band at line `y`."""
        index = bisect_right(self.bands, y, key=lambda band: band.top) - 1
        if index < 0 or y >= self.bands[index].top + self.bands[index].height:
            return None
        return self.bands[index]

    def head_top(self, band: Band, scroll_y: int) -> int:
        """The line of the band's headers when the board is scrolled to `scroll_y`."""
        lowest = band.top + max(0, band.height - self.head_height - 1)
        return max(band.top, min(scroll_y, lowest))

    def lane(self, column: int, lane: int) -> tuple[int, int]:
        """The left edge and the width of a lane."""
        region, lanes = self.columns[column], self.lanes
        width, spare = divmod(region.width - 2, lanes)
        return region.x + 1 + lane * width + min(lane, spare), width + (lane < spare)

    def lane_widths(self, column: int) -> tuple[int, ...]:
        return tuple(self.lane(column, lane)[1] for lane in range(self.lanes))

    def card(self, column: int, index: int) -> Region:
        """The region of the `index`-th card of a column."""
        row, lane = divmod(index, self.lanes)
        x, width = self.lane(column, lane)
        y = self.columns[column].y + self.head_height + row * self.pitch
        return Region(x, y, width, self.card_lines)

    def at(self, x: int, y: int, scroll_y: int = 0) -> Hit | None:
        """What is at a place; `None` between and beyond the columns."""
        band = self.band_at(y)
        if band is None:
            return None
        column = next(
            (i for i in range(band.first, band.last) if self.columns[i].contains(x, y)), None
        )
        if column is None:
            return None
        if y < self.head_top(band, scroll_y) + self.head_height:
            return Hit(column, Part.HEAD)
        row, line = divmod(y - band.top - self.head_height, self.pitch)
        for lane in range(self.lanes if line < self.card_lines else 0):
            left, width = self.lane(column, lane)
            index = row * self.lanes + lane
            if left <= x < left + width and index < self.counts[column]:
                return Hit(column, Part.CARD, index)
        return Hit(column, Part.BODY)


NO_LAYOUT = Layout((), (), (), 1, 3, 0, 0)


class Wishes(Struct, frozen=True):
    """What besides the room decides a layout."""

    pitch: int | None = None
    """`None`: the roomiest that fits."""
    head_lines: int = 3
    expanded: int | None = None
    """The row that shows its cards, if not all can; `None`: all do."""
    side_by_side: int | None = None
    """Keep so many columns in a band, if they do not get too narrow; 0: keep rows."""


def arrange_in(size: Size, counts: Sequence[int], wishes: Wishes) -> tuple[Layout, Size]:
    """Place the nodes in a view of that size, and return the size that is left of it.

    A scrollbar takes a column at the right, and the overview a line below where not all nodes are
    visible.
    """
    bars = Size(0, 0)
    while True:
        view = size - bars
        layout = arrange(view.width, view.height, counts, wishes)
        needed = Size(
            int(bool(bars.width or layout.height > view.height)),
            int(bool(bars.height or is_partial(layout, view))),
        )
        if needed == bars:
            return layout, view
        bars = needed


def cover(layout: Layout, view: Size, lines: int) -> tuple[Layout, Size]:
    """Take lines off the bottom of the view, and leave every card in its place. The last band gives
    up its empty lines; if that is not enough, the board scrolls."""
    was_partial, view = is_partial(layout, view), view - Size(0, lines)
    if lines and layout.bands and not layout.has_rows:
        *upper, last = layout.bands
        body = _body(max(layout.counts[last.first :]), layout.pitch, layout.lanes)
        height = max(layout.head_height + body + 1, last.height - lines)
        lower = (each._replace(height=height) for each in layout.columns[last.first :])
        layout = replace(
            layout,
            columns=(*layout.columns[: last.first], *lower),
            bands=(*upper, replace(last, height=height)),
            height=last.top + height,
        )
    return layout, view - Size(0, is_partial(layout, view) and not was_partial)


def is_partial(layout: Layout, view: Size) -> bool:
    """Whether a view of that size never shows all nodes at once."""
    return len(layout.bands) > 1 and layout.height > view.height


def arrange(width: int, height: int, counts: Sequence[int], wishes: Wishes) -> Layout:
    """Place nodes with these numbers of cards, in the roomiest way that fits."""
    if not counts:
        return NO_LAYOUT
    kept = wishes.side_by_side
    if kept and (width + GAP) // (NARROWEST + GAP) >= kept:
        return _columns(width, height, counts, wishes, kept)
    bands = -(-len(counts) // max(1, (width + GAP) // (MIN_COLUMN + GAP)))
    layout = _columns(width, height, counts, wishes, -(-len(counts) // bands))
    if kept != 0 and (bands == 1 or layout.height <= height):
        return layout
    return _rows(width, height, counts, wishes)


def _densities(width: int, pitch: int | None, *, stacked: bool) -> list[tuple[int, int]]:
    """Pitches and numbers of lanes for a node of this width, the roomiest first."""
    few, many = (max(1, (width - 2) // lane) for lane in (WIDE_LANE, MIN_LANE))
    ways = [*([(3, 1), (2, 1)] if stacked else []), (3, few), (2, few), (1, few), (1, many)]
    return [way for way in ways if pitch in (None, way[0])]


def _columns(
    width: int, height: int, counts: Sequence[int], wishes: Wishes, per_band: int
) -> Layout:
    each, wider = divmod(width - GAP * (per_band - 1), per_band)
    firsts = range(0, len(counts), per_band)
    fullest = [max(counts[first : first + per_band]) for first in firsts]
    for pitch, lanes in _densities(each, wishes.pitch, stacked=True):
        needed = [wishes.head_lines + 3 + _body(count, pitch, lanes) for count in fullest]
        if sum(needed) <= height:
            break
    spare, taller = divmod(max(0, height - sum(needed)), len(firsts))
    columns: list[Region] = []
    bands: list[Band] = []
    top = 0
    for number, first in enumerate(firsts):
        last, tall = min(first + per_band, len(counts)), needed[number] + spare + (number < taller)
        columns += (
            Region(place * (each + GAP) + min(place, wider), top, each + (place < wider), tall)
            for place in range(last - first)
        )
        bands.append(Band(top, tall, first, last))
        top += tall
    return Layout(
        tuple(columns), tuple(counts), tuple(bands), pitch, wishes.head_lines, width, top, lanes
    )


def _rows(width: int, height: int, counts: Sequence[int], wishes: Wishes) -> Layout:
    def heights(shown: Sequence[int], pitch: int, lanes: int) -> list[int]:
        return [2 + _body(count, pitch, lanes) if count else 1 for count in shown]

    ways = _densities(width, wishes.pitch, stacked=False)
    shown = at_most = counts
    if wishes.expanded is not None and sum(heights(counts, *ways[-1])) > height:
        shown = [count * (number == wishes.expanded) for number, count in enumerate(counts)]
        at_most = [max(counts), *[0] * (len(counts) - 1)]  # all nodes have cards of one size
    pitch, lanes = next((way for way in ways if sum(heights(at_most, *way)) <= height), ways[-1])
    tops = list(accumulate(heights(shown, pitch, lanes), initial=0))
    bands = tuple(Band(top, end - top, n, n + 1) for n, (top, end) in enumerate(pairwise(tops)))
    rows = tuple(Region(0, band.top, width, band.height) for band in bands)
    return Layout(rows, tuple(shown), bands, pitch, 0, width, tops[-1], lanes)


def _body(count: int, pitch: int, lanes: int) -> int:
    """The lines that so many cards need, without the gap below the last one."""
    return max(1, -(-count // lanes) * pitch - (pitch - min(2, pitch)))
