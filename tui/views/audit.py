"""What the failure of each node would do to the VMs."""

from __future__ import annotations

from typing import ClassVar

from textual.binding import Binding, BindingType

from backends.model.cluster import Cluster
from backends.model.replace import replace
from backends.model.report import NOT_IN_A_REPORT
from tui.views.base import Tab, View
from widgets.bars.tabs import Count
from widgets.base.marks import Tone
from widgets.base.selection import Selection
from widgets.tables.audit import LossTable


class FailoverView(View[LossTable]):
    NAME, TAB, TITLE = "audit", Tab.HEALTH, "Failover"
    ABOUT = "What would happen to the VMs if a node failed (the audit)"

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("d", "detail", "Density", id="audit.detail",
                tooltip="Show or hide the VMs that would fail over"),
    ]  # fmt: skip

    _shows_all = False

    def make_widget(self) -> LossTable:
        return LossTable()

    def draw(self, cluster: Cluster) -> None:
        audits = self.services.audits
        why = (
            "the audit is not available for the past"
            if cluster.history_position
            else audits.failure
        )
        unfolded = self._shows_all or bool(self.filters)
        audit = audits.choose_shown()
        if audit is not None and audit.reports and cluster.report:
            audit = replace(audit, doubts=(NOT_IN_A_REPORT,))
        self.widget.show_audit(audit, cluster.taken_at, why, passing=unfolded)

    def action_detail(self) -> None:
        self._shows_all = not self._shows_all
        self.services.runner.ui.redraw()

    def highlighted(self) -> Selection:
        vm, node = self.widget.selected
        return Selection(vm=vm, node=node)

    def count(self) -> Count | None:
        """The nodes whose failure would not be survived."""
        if self.services.health_monitor.assessment.health.is_at_rest:
            return None  # There is nothing to fail over.
        audit = self.services.audits.choose_shown()
        fatal = sum(not report.is_survived for report in audit.reports) if audit else 0
        return Count(fatal, Tone.WARN) if fatal else None
