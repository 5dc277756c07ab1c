"""Keeps the scene and its layout up to date with the cluster."""

from __future__ import annotations

from bisect import bisect_left

from textual.geometry import Offset, Size

from backends.analysis.health.problems import Assessment
from backends.model.cluster import Cluster
from widgets.board.layout import Layout, arrange, arrange_in, is_partial
from widgets.board.scene import BoardCards, Scene, build_cards, make_scene
from widgets.board.trends import Trends

ORIGIN = Offset(0, 0)


class BoardModel:
    """Cards that did not change stay the same objects."""

    def __init__(self) -> None:
        self.cluster = Cluster()
        self.scene = Scene()
        self.layout = arrange(0, 0, ())
        self.view = Size(0, 0)
        """The size of the widget without scrollbars."""
        self.pitch: int | None = None
        """Lines from card to card; `None`: the roomiest that fits."""
        self._board_cards = BoardCards()
        self._size = Size(0, 0)
        self._held: Layout | None = None
        self._placed: tuple[Size, tuple[int, ...], int | None, Layout | None] | None = None
        self._judged = Assessment()
        self._trends = Trends()
        self._filter = ""

    def show(self, cluster: Cluster, assessment: Assessment) -> None:
        self.cluster, self._judged = cluster, assessment
        self._trends = self._trends.after(cluster)
        self._compose()

    def filter(self, text: str) -> None:
        """Hide cards that lack a part of the text."""
        self._filter = text
        self._compose()

    @property
    def text(self) -> str:
        """The filter."""
        return self._filter.strip()

    def _compose(self) -> None:
        self._board_cards = build_cards(self.cluster, self._filter, self._board_cards, self._judged)
        filtered = bool(self.text)
        self.scene = make_scene(self.cluster, self._board_cards, self._trends.of, filtered=filtered)

    def hold(self, held: bool) -> None:
        """Keep pitch and columns a band as long as possible."""
        self._held = self.layout if held and self.layout.columns else None

    @property
    def extent(self) -> Size:
        """The size of everything, with the overview line."""
        below = is_partial(self.layout, self.view)
        return Size(self.layout.width, self.layout.height + below)

    @property
    def cards_in_view(self) -> int:
        """Cards of one column that fit on a screen."""
        return max(1, (self.view.height - self.layout.head_height) // self.layout.pitch)

    def fits(self, size: Size) -> bool:
        """Whether the layout was made for a widget of that size, or the widget is hidden."""
        return size == self._size or not size.area

    def place(self, size: Size, scroll: Offset = ORIGIN, *, keep_pitch: bool = False) -> Offset:
        """Lay the scene out for a widget of that size; `keep_pitch`: cards come no closer.

        Returns how far to scroll so that the columns visible at `scroll` stay visible, and whole.
        """
        counts = tuple(len(column.cards) for column in self.scene.columns)
        pitch = self.pitch
        if pitch is None and (self._held or (keep_pitch and self.layout.columns)):
            pitch = (self._held or self.layout).pitch
        if size.area:
            self._size = size
        size = self._size  # out of sight it has none, and comes back as it was
        wanted = (size, counts, pitch, self._held)
        if wanted == self._placed:
            return scroll
        before = [column.x for column in self.layout.columns]
        self._placed = wanted
        self.layout, self.view = arrange_in(size, counts, pitch, self._held)
        now = [column.x for column in self.layout.columns]
        first = bisect_left(before, scroll.x)
        if now == before or not scroll.x or first >= len(now):
            return scroll
        return Offset(now[first], scroll.y)
