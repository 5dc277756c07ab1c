"""The cluster as tables."""

from __future__ import annotations

from backends.model.cluster import Cluster
from tui.session.health import HealthMonitor
from tui.views.base import Opened, Tab, TableView
from widgets.base.selection import Selection
from widgets.tables.cluster import ClusterTables

CLUSTER = Tab(
    "3", "cluster", "Cluster", "Clus", "Nodes, VMs, failures, fencing and constraints as tables"
)


class ClusterView(TableView[ClusterTables]):
    def __init__(self, health_monitor: HealthMonitor) -> None:
        super().__init__(ClusterTables(id=CLUSTER.name))
        self._health_monitor = health_monitor

    def draw(self, cluster: Cluster) -> None:
        self.widget.show(cluster, self._health_monitor.assessment)

    def enter(self) -> None:
        self.widget.action_focus_table()

    def highlighted(self) -> Selection:
        vm, node = self.widget.selected
        return Selection(vm=vm, node=node)

    def opened(self) -> Opened:
        """The board; of a failure, everything known of it."""
        title, text = self.widget.whole
        return Opened(self.highlighted(), title=title, text=text)
