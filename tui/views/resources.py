"""All resources as a tree, with fencing and the cluster options that were changed."""

from __future__ import annotations

from backends.model.cluster import Cluster
from tui.session.resources import ResourceSettingsService
from tui.views.base import Opened, Tab, TableView
from widgets.base.selection import Selection
from widgets.tables.resources import ResourceTable

RESOURCES = Tab(
    "0",
    "resources",
    "Resources",
    "Res",
    "All resources and what they depend on, fencing, and changed cluster options",
)


class ResourcesView(TableView[ResourceTable]):
    def __init__(self, settings: ResourceSettingsService) -> None:
        super().__init__(ResourceTable(id=RESOURCES.name))
        self._settings = settings

    def draw(self, cluster: Cluster) -> None:
        self._settings.follow(cluster)
        self.widget.show_resources(cluster, self._settings.settings)

    def highlighted(self) -> Selection:
        return self.widget.selected

    def opened(self) -> Opened:
        """A VM on the board; of anything else, everything known of it."""
        chosen = self.widget.selected
        if chosen.anything:
            return Opened(chosen)
        title, text = self.widget.whole
        return Opened(title=title, text=text)
