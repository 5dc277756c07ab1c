"""The list: all VMs, or all nodes, one a line, the most serious problems first."""

from __future__ import annotations

from textual.geometry import Offset

from backends.model.cluster import VM, Cluster
from backends.model.replace import replace
from tui.dialogs.screen import is_in_sight
from tui.views.base import Tab, View
from widgets.base.selection import Selection
from widgets.listing.rows import QuickFilter
from widgets.listing.view import Listing


class VMsView(View[Listing]):
    NAME, TAB, TITLE = "list", Tab.LIST, "VMs"
    ABOUT = "All VMs, one per line, problems first"

    def make_widget(self) -> Listing:
        return Listing()

    def draw(self, cluster: Cluster) -> None:
        assessment = self.services.health_monitor.assessment
        is_visible = self.widget.shows_rates and is_in_sight(self.screen)
        traffic = self.services.guests.traffic(cluster.vms) if is_visible else {}
        self.widget.show(cluster, assessment, self.services.board.marked, traffic)

    def highlighted(self) -> Selection:
        """The marks are those of the board."""
        entry, marked = self.widget.entry, self.services.board.marked
        if entry is None:
            return Selection(marked=marked)
        node = entry.vm.node if entry.vm else entry.key
        return Selection(node, entry.vm.id if entry.vm else None, marked)

    @property
    def filter_text(self) -> str:
        return self.widget.order.text

    @property
    def filters(self) -> tuple[str, ...]:
        only = self.widget.order.only
        quick = (f"{only.key} {only.value} only",) if only is not QuickFilter.ALL else ()
        return (*super().filters, *quick)

    @property
    def row_count(self) -> int:
        return len(self.widget.shown)

    def filter(self, text: str) -> None:
        self.widget.change(replace(self.widget.order, text=text))

    def show_all(self) -> None:
        self.widget.change(replace(self.widget.order, text="", only=QuickFilter.ALL))

    def find_addressed_vms(self) -> list[VM]:
        return self.widget.find_addressed_vms()

    def cursor_at(self) -> Offset | None:
        return self.widget.cursor_at

    def on_listing_highlighted(self) -> None:
        self.selection_changed()

    async def on_listing_details_wanted(self) -> None:
        await self.run_action("screen.details")

    def on_listing_mark_wanted(self, event: Listing.MarkWanted) -> None:
        self.services.board.toggle(*event.vms)
        self.services.runner.ui.redraw()

    async def on_listing_pick_up_wanted(self) -> None:
        await self.run_action("screen.start('pick_up')")


class NodesView(VMsView):
    NAME, TITLE = "nodes", "Nodes"
    ABOUT = "All nodes, one per line, problems first"

    def make_widget(self) -> Listing:
        return Listing(nodes=True)
