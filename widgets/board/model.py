"""Keeps the scene and its layout up to date with the cluster."""

from __future__ import annotations

from collections import Counter

from textual.geometry import Size

from backends.analysis.health.problems import Assessment
from backends.model.cluster import Cluster
from widgets.board.layout import NO_LAYOUT, Layout, arrange_in, cover, is_partial
from widgets.board.scene import BoardCards, Scene, build_cards, make_scene, put_matches_first
from widgets.board.shape import Shape, Wishes, choose_shape
from widgets.board.trends import Trends

_TRAY = Size(0, 1)


class BoardModel:
    """Cards that did not change stay the same objects."""

    def __init__(self) -> None:
        self.cluster = Cluster()
        self.scene = Scene()
        self.layout = NO_LAYOUT
        self.view = Size(0, 0)
        """The size of the widget without scrollbars."""
        self.pitch: int | None = None
        """Lines from card to card; `None`: the roomiest that fits."""
        self._board_cards = BoardCards()
        self._size = Size(0, 0)
        self._covered = 0
        self._held: Layout | None = None
        self._placed: tuple[Size, tuple[int, ...], Shape, int] | None = None
        self._expanded: str | None = None
        self._judged = Assessment()
        self._trends = Trends()
        self._filter = ""
        self._last_nodes: dict[str, str | None] = {}
        """The node on which each VM runs, or was last seen to run."""
        self._has_hidden_nodes = False
        """Whether some nodes were out of sight when the filter was begun."""

    def show(self, cluster: Cluster, assessment: Assessment) -> None:
        self.cluster, self._judged = cluster, assessment
        self._trends = self._trends.after(cluster)
        self._last_nodes = {vm.id: vm.node or self._last_nodes.get(vm.id) for vm in cluster.vms}
        self._compose()

    def filter(self, text: str) -> None:
        """Hide cards that the filter does not match."""
        self._filter = text
        self._compose()

    @property
    def text(self) -> str:
        """The filter."""
        return self._filter.strip()

    def _compose(self) -> None:
        self._board_cards = build_cards(self.cluster, self._filter, self._board_cards, self._judged)
        self.scene = make_scene(self.cluster, self._board_cards, self._trends.of, self.text)
        if self.text and self._has_hidden_nodes:
            self.scene = put_matches_first(self.scene)

    def hold(self, held: bool) -> None:
        """Keep pitch and columns a band as long as possible."""
        self._held = self.layout if held and self.layout.columns else None

    @property
    def extent(self) -> Size:
        """The size of everything, with the lines below the nodes."""
        below = self._size.height - self.view.height
        return Size(self.layout.width, self.layout.height + below)

    @property
    def cards_in_view(self) -> int:
        """Cards of one column that fit on a screen."""
        return max(1, (self.view.height - self.layout.head_height) // self.layout.pitch)

    def fits(self, size: Size) -> bool:
        """Whether the layout was made for a widget of that size, or the widget is hidden."""
        return size == self._size or not size.area

    def expand(self, node: str | None) -> bool:
        """Where nodes are rows, let this one show its cards. Returns whether the layout changes."""
        before, self._expanded = self._expanded, node or self._expanded
        return self.layout.has_rows and before != self._expanded

    def place(
        self, size: Size, head_lines: int = 3, covered: int = 0, *, steady: bool = False
    ) -> None:
        """Lay the scene out for a widget of that size; `steady`: in the same way as now.
        `covered`: the lines that the widget has lost for a while, which must not move any card."""
        if size.area:  # out of sight it has none, and comes back as it was
            self._size, self._covered = size, covered
        scene = self.scene
        counts = tuple(
            len(column.cards) + len(column.unmanaged)
            for column in scene.columns
            if column.node is not None
        )
        kept = self._held or (self.layout if steady and self.layout.columns else None)
        wishes = Wishes(
            self.pitch or (kept.pitch if kept else None),
            head_lines,
            None if scene.filtered else scene.index(self._expanded) or 0,
            None if kept is None else 0 if kept.has_rows else kept.bands[0].last,
        )
        whole = self._size + Size(0, self._covered)
        # The tray's line is set aside, or the first VM that stops could change the shape.
        shape = choose_shape(whole - _TRAY, self._count_places(), wishes)
        if scene.tray is not None:
            whole -= _TRAY
        wanted = (whole, counts, shape, self._covered)
        if wanted != self._placed:
            self._placed = wanted
            layout, view = arrange_in(whole, counts, shape)
            if not scene.filtered:
                self._has_hidden_nodes = is_partial(layout, view)
            self.layout, self.view = cover(layout, view, self._covered)

    def _count_places(self) -> tuple[int, ...]:
        """Count each node's cards as if no VM were hidden by the filter, and none had stopped."""
        cards = Counter(self._last_nodes.values())
        for migration in self.cluster.migrations:
            vm = self.cluster.vm(migration.vm)
            if vm is not None and vm.node != migration.target:
                cards[migration.target] += 1
        nodes = (column.node for column in self.scene.columns if column.node is not None)
        return tuple(cards[node.name] + len(node.unmanaged_domains) for node in nodes)
