"""The cluster as tables: nodes, VMs, failures, fencing, constraints."""

from __future__ import annotations

from typing import ClassVar

from textual import on
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.content import Content
from textual.widget import Widget
from textual.widgets import TabbedContent, TabPane

from backends.analysis.health.problems import Assessment
from backends.model.cluster import Cluster
from widgets.base.table import KeyedTable
from widgets.tables.cluster_table_rows import TABLE_SPECS


class ClusterTables(Widget):
    """Shows one table at a time, and fills only that one."""

    DEFAULT_CSS = """
    ClusterTables {
        TabbedContent { height: 1fr; }
        ContentSwitcher { height: 1fr; }
        TabPane { height: 1fr; padding: 0; }
        Tab { color: $foreground 76%; }
        Tab.-active { color: $foreground; }
    }
    """

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("less_than_sign", "turn(-1)", "Previous", key_display="<", show=False,
                id="tables.back", tooltip="The table before this one"),
        Binding("greater_than_sign", "turn(1)", "Next", key_display=">", show=False,
                id="tables.on", tooltip="The table after this one"),
        Binding("down", "focus_table", "Rows", show=False,
                id="tables.rows", tooltip="From the tabs into the table"),
    ]  # fmt: skip

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002
        super().__init__(id=id)
        self._cluster = Cluster()
        self._judged = Assessment()
        self._filter = ""
        self._counts: dict[str, int] = {}

    def compose(self) -> ComposeResult:
        with TabbedContent():
            for name, spec in TABLE_SPECS.items():
                with TabPane(spec.title, id=name):
                    yield KeyedTable(*spec.columns)

    def show(self, cluster: Cluster, assessment: Assessment | None = None) -> None:
        """Draw the open table, and the number of rows of each."""
        self._cluster, self._judged = cluster, assessment or Assessment()
        constraints = sum(len(vm.constraints) for vm in cluster.vms)
        counts = {
            "nodes": len(cluster.nodes),
            "vms": len(cluster.vms),
            "failures": len(cluster.failures),
            "fencing": len(cluster.fencing),
            "constraints": constraints,
        }
        tabs = self.query_one(TabbedContent)
        for name, spec in TABLE_SPECS.items():
            if counts[name] != self._counts.get(name):  # a label costs a layout, even the same one
                tabs.get_tab(name).label = f"{spec.title} {counts[name]}"
        self._counts = counts
        self._fill()

    def action_turn(self, by: int) -> None:
        names = list(TABLE_SPECS)
        tabs = self.query_one(TabbedContent)
        at = names.index(tabs.active) if tabs.active in names else 0
        tabs.active = names[(at + by) % len(names)]
        self.action_focus_table()

    def action_focus_table(self) -> None:
        """Focus the open table."""
        self._table().focus()

    def _table(self) -> KeyedTable:
        return self.query_one(f"#{self._active} KeyedTable", KeyedTable)

    @on(TabbedContent.TabActivated)
    def _fill(self) -> None:
        self._table().filter_text = self._filter
        self._table().show(TABLE_SPECS[self._active].rows(self._cluster, self._judged))

    @property
    def selected(self) -> tuple[str | None, str | None]:
        """The VM and the node that the row under the cursor is about."""
        key = self._table().selected_key
        return (
            (None, None) if key is None else TABLE_SPECS[self._active].subject(self._cluster, key)
        )

    @property
    def whole(self) -> tuple[str, Content | None]:
        """A title, and everything known of the row under the cursor."""
        key, spec = self._table().selected_key, TABLE_SPECS[self._active]
        if key is None or spec.whole is None:
            return "", None
        return spec.title, spec.whole(self._cluster, key)

    @property
    def filter_text(self) -> str:
        return self._filter

    @property
    def found(self) -> int:
        """The number of rows in the open table."""
        return self._table().found

    def filter(self, text: str) -> None:
        """In every table, show only rows that contain all of these parts."""
        self._filter = text
        self._fill()

    @property
    def _active(self) -> str:
        return self.query_one(TabbedContent).active or "nodes"
