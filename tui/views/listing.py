"""The list: all VMs, or all nodes, one a line, the most serious problems first."""

from __future__ import annotations

from textual.geometry import Offset

from backends.analysis.health.problems import Grade
from backends.model.cluster import Cluster
from backends.model.replace import replace
from tui.session.health import HealthMonitor
from tui.views.base import Count, Tab, text_filter
from widgets.base.marks import GRADE_MARKS
from widgets.base.selection import Selection
from widgets.board import Board
from widgets.listing.rows import QuickFilter
from widgets.listing.view import Listing

LIST = Tab("2", "list", "List", "List", "All VMs, or nodes, one per line, problems first")


class ListView:
    """Shares its marks with the board."""

    def __init__(self, board: Board, health_monitor: HealthMonitor) -> None:
        self.widget = Listing()
        self.widget.id = LIST.name
        self._board = board
        self._health_monitor = health_monitor

    def draw(self, cluster: Cluster) -> None:
        self.widget.show(cluster, self._health_monitor.assessment, self._board.marked)

    def enter(self) -> None:
        self.widget.focus()

    def highlighted(self) -> Selection:
        entry = self.widget.entry
        if entry is None:
            return Selection(marked=self._board.marked)
        node = entry.vm.node if entry.vm else entry.key
        return Selection(node, entry.vm.id if entry.vm else None, self._board.marked)

    @property
    def filter_text(self) -> str:
        return self.widget.order.text

    @property
    def filters(self) -> tuple[str, ...]:
        only = self.widget.order.only
        quick = (f"{only.key} {only.value} only",) if only is not QuickFilter.ALL else ()
        return (*text_filter(self.filter_text), *quick)

    @property
    def found(self) -> int:
        return len(self.widget.shown)

    def filter(self, text: str) -> None:
        self.widget.change(replace(self.widget.order, text=text))

    def show_all(self) -> None:
        self.widget.change(replace(self.widget.order, text="", only=QuickFilter.ALL))

    def cursor_at(self) -> Offset | None:
        return self.widget.cursor_at

    def counts(self) -> tuple[Count, ...]:
        health = self._health_monitor.assessment.health
        by_grade = {grade: sum(health.of_vm(vm) is grade for vm in health.vms) for grade in Grade}
        shown = ((GRADE_MARKS[g], by_grade[g]) for g in (Grade.ERROR, Grade.WARNING) if by_grade[g])
        return tuple((f"{mark.glyph}{count}", mark.tone) for mark, count in shown)
