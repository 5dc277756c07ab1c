"""The board: nodes as columns, VMs as cards."""

from __future__ import annotations

from textual.geometry import Offset

from backends.model.cluster import Cluster
from tui.session.health import HealthMonitor
from tui.views.base import Count, Tab, text_filter
from widgets.base.selection import Selection
from widgets.board import Board

BOARD = Tab("1", "board", "Board", "Board", "The board: nodes as columns, VMs as cards")


class BoardView:
    def __init__(self, board: Board, health_monitor: HealthMonitor) -> None:
        self.widget = board
        self._health_monitor = health_monitor

    def draw(self, cluster: Cluster) -> None:
        self.widget.show(cluster, self._health_monitor.assessment)

    def enter(self) -> None:
        self.widget.focus()

    def highlighted(self) -> Selection:
        return self.widget.selection

    @property
    def filter_text(self) -> str:
        return self.widget.filter_text

    @property
    def filters(self) -> tuple[str, ...]:
        return text_filter(self.filter_text)

    @property
    def found(self) -> int:
        return sum(not card.arriving for card in self.widget.viewport.scene.cards)

    def filter(self, text: str) -> None:
        self.widget.filter_text = text

    def show_all(self) -> None:
        self.filter("")

    def cursor_at(self) -> Offset | None:
        return self.widget.cursor_at

    def counts(self) -> tuple[Count, ...]:
        return ()
