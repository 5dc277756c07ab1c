"""What the failure of each node would do to the VMs."""

from __future__ import annotations

from backends.model.cluster import Cluster
from tui.session.audit import AuditService
from tui.views.base import Count, Opened, Tab, TableView
from widgets.base.marks import Tone
from widgets.base.selection import Selection
from widgets.tables.audit import LossTable

AUDIT = Tab("8", "audit", "Audit", "Aud", "What the failure of each node would do to the VMs")


class AuditView(TableView[LossTable]):
    def __init__(self, audits: AuditService) -> None:
        super().__init__(LossTable(id=AUDIT.name))
        self._audits = audits

    def draw(self, cluster: Cluster) -> None:
        why = "only the present is audited" if cluster.history_position else self._audits.failure
        self.widget.show_audit(self._audits.audit, cluster.taken_at, why)

    def highlighted(self) -> Selection:
        vm, node = self.widget.selected
        return Selection(vm=vm, node=node)

    def opened(self) -> Opened:
        """The board, with the VM selected."""
        return Opened(self.highlighted())

    def counts(self) -> tuple[Count, ...]:
        """The nodes whose failure would not be survived."""
        audit = self._audits.audit
        fatal = sum(not report.is_survived for report in audit.reports) if audit else 0
        return ((f"✖{fatal}", Tone.BAD),) if fatal else ()
