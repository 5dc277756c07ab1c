"""What part of the scene is visible, and where. Pure geometry."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct, field
from textual.geometry import Offset, Region, Size

from widgets.board import tray
from widgets.board.layout import NO_LAYOUT, Hit, Layout, Part, is_partial
from widgets.board.scene import Column, Scene


class Viewport(Struct, frozen=True):
    """A scene with its layout, and the visible part of it. `scroll` is the view's offset."""

    scene: Scene = field(default_factory=Scene)
    layout: Layout = NO_LAYOUT
    view: Size = field(default_factory=Size)
    scroll: Offset = field(default_factory=Offset)
    in_tray: str | None = None
    """The selected VM, if it is in the tray."""

    @property
    def region(self) -> Region:
        """The view, in the layout's coordinates."""
        return Region(*self.scroll, *self.view)

    def columns(self) -> list[int]:
        """The columns that are visible at least in part."""
        region = self.region
        return [i for i, place in enumerate(self.layout.columns) if place.overlaps(region)]

    def nodes(self) -> tuple[str, ...]:
        """The nodes of these columns."""
        names = (self.scene.columns[i].name for i in self.columns())
        return tuple(name for name in names if name is not None)

    def heads(self) -> tuple[str, ...]:
        """The nodes whose headers are visible as a whole."""
        view = Region(0, 0, *self.view)
        seen = (i for i in self.columns() if view.contains_region(self.place(i, None)))
        names = (self.scene.columns[i].name for i in seen)
        return tuple(name for name in names if name is not None)

    def beyond(self) -> tuple[list[Column], list[Column]]:
        """The hidden nodes before and after them, the nearest first."""
        seen = frozenset(self.heads())
        nodes = [column for column in self.scene.columns if column.node is not None]
        at = [i for i, column in enumerate(nodes) if column.name in seen]
        if not at:
            return [], nodes
        return nodes[: at[0]][::-1], nodes[at[-1] + 1 :]

    @property
    def partial(self) -> bool:
        """Whether there are more nodes than fit: then a line below shows all of them."""
        return is_partial(self.layout, self.view)

    def cards(self, column: int) -> range:
        """The indexes of a column's visible cards."""
        top, height = self.scroll.y, self.view.height
        lanes, pitch = self.layout.lanes, self.layout.pitch
        body = self.layout.body_top(column, top)
        below_head = top + self.place(column, None).bottom
        first = max(0, (max(top, below_head) - body - self.layout.card_lines) // pitch + 1)
        last = max(0, -(-(top + height - body) // pitch))
        count = self.layout.counts[column]
        return range(min(count, first * lanes), min(count, last * lanes))

    def count_hidden(self, column: int) -> tuple[int, int]:
        """How many of a node's cards are out of sight, above and below."""
        content, seen = self.scene.columns[column], self.cards(column)
        is_card = [not card.is_gap for card in content.cards] + [True] * len(content.unmanaged)
        return sum(is_card[: seen.start]), sum(is_card[seen.stop :])

    def has_place(self, column: int, card: int | None) -> bool:
        """Whether scrolling can show this card. Its row may be folded, or full."""
        if card is None or column >= len(self.layout.counts):
            return True
        return card < self.layout.counts[column]

    def place(self, column: int, card: int | None) -> Region:
        """The region of a card or header in the view, visible or not."""
        if column >= len(self.layout.columns):
            cells = self._tray_places().get(card or 0, range(0))
            return Region(cells.start, self.tray_y, len(cells), 1)
        if card is not None:
            return self.layout.card(column, card, self.scroll.y).translate(-self.scroll)
        region = self.layout.columns[column]
        top = self.layout.head_top(self.layout.band_of(column), self.scroll.y)
        head = Region(region.x, top, region.width, self.layout.head_height)
        return head.translate(-self.scroll)

    @property
    def tray_y(self) -> int:
        return self.view.height + self.partial

    def _tray_places(self) -> Mapping[int, range]:
        content = self.scene.tray
        return tray.places(content, self.view.width, self.in_tray) if content else {}

    def frame(self, column: int) -> tuple[Region, ...]:
        """The lines at the sides and the bottom of a column, in the view."""
        x, y, width, height = self.layout.columns[column].translate(-self.scroll)
        return (
            Region(x, y, 1, height),
            Region(x + width - 1, y, 1, height),
            Region(x, y + height - 1, width, 1),
        )

    def clipped(self, region: Region) -> Region:
        """The part of a region that is in the view, or in the lines below it."""
        height = self.tray_y + (self.scene.tray is not None)
        return region.intersection(Region(0, 0, self.view.width, height))

    def same_places(self, other: Viewport) -> bool:
        """Whether everything has the same place as before."""
        return (
            self.scroll == other.scroll
            and self.view == other.view
            and self.layout == other.layout
            and self.scene.names == other.scene.names
        )

    def hit(self, at: Offset) -> Hit | None:
        """What is at a place of the view."""
        if at.y == self.tray_y and self.scene.tray is not None:
            card = next((i for i, cells in self._tray_places().items() if at.x in cells), None)
            return Hit(len(self.layout.columns), Part.BODY if card is None else Part.CARD, card)
        if not Region(0, 0, *self.view).contains(*at):
            return None
        left, top = self.scroll
        return self.layout.at(at.x + left, at.y + top, top)

    def node_at(self, at: Offset) -> str | None:
        """The node at a place of the view; the line between two columns belongs to the left one."""
        hit = self.hit(at) or self.hit(at - Offset(1, 0))
        return self.scene.columns[hit.column].name if hit is not None else None

    def to_see(self, column: int, card: int | None) -> Offset:
        """How far to scroll to show a card or header: no further than necessary."""
        if column >= len(self.layout.columns):
            return self.scroll
        layout, region = self.layout, self.layout.columns[column]
        top, height = self.scroll.y, self.view.height
        if card is None and layout.has_rows:  # one more line, which a drag covers
            return Offset(0, min(region.y, max(top, region.bottom + 1 - height)))
        if card is None:
            head_top = layout.head_top(layout.band_of(column), top)
            seen = head_top in range(top, top + height - layout.head_height + 1)
            return Offset(0, top if seen else region.y)
        place = layout.card(column, card)
        foot = 2 if place.bottom >= region.bottom - 1 else 1
        return Offset(0, min(place.y - layout.head_height, max(top, place.bottom + foot - height)))
