"""All resources as a tree, with fencing and the cluster options that were changed."""

from __future__ import annotations

from backends.model.cluster import Cluster
from tui.views.base import Tab, View
from widgets.base.selection import Selection
from widgets.tables.resources import ResourceTable


class ResourcesView(View[ResourceTable]):
    NAME, TAB, TITLE = "resources", Tab.LIST, "Resources"
    ABOUT = "All resources and what they depend on, fencing, and changed cluster options"

    def make_widget(self) -> ResourceTable:
        return ResourceTable()

    def draw(self, cluster: Cluster) -> None:
        self.services.resource_settings.follow(cluster)
        self.widget.show_resources(cluster, self.services.resource_settings.settings)

    def highlighted(self) -> Selection:
        return self.widget.selected

    def open_row(self) -> None:
        """Go to a VM or a node; of anything else, show everything known."""
        self.show_text(*self.widget.whole, self.widget.selected)
