"""The cluster as tables: nodes, VMs, failures, fencing, constraints."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import ClassVar

from msgspec import Struct
from textual import on
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.content import Content
from textual.widget import Widget
from textual.widgets import TabbedContent, TabPane

from backends.analysis.health.problems import Assessment
from backends.analysis.states import is_stale, silent_nodes
from backends.model.cluster import VM, Cluster, HypervisorState, LibvirtStatus, Node
from backends.model.text import UNKNOWN, bytes_text, moment_text, percent_of, percent_text
from widgets.base.content import heading, styled
from widgets.base.facts import completed_text, constraint_text, field
from widgets.base.marks import (
    CONSTRAINT_LEFT,
    HAS_FAILED,
    MOBILITY_MARKS,
    NODE_MARKS,
    UNMANAGED,
    VM_MARKS,
    Mark,
    Tone,
    badges,
    last_known,
    load_tone,
)
from widgets.base.table import Cell, KeyedTable, Row
from widgets.base.text import cut, escape_control

_UNKNOWN = Cell(UNKNOWN, Tone.MUTED)
NAME = 40

_NOTED = (CONSTRAINT_LEFT, HAS_FAILED, UNMANAGED)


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


def _name(text: str | None) -> Cell:
    """Cut long names: one must not push the other columns off the screen."""
    return _UNKNOWN if text is None else Cell(cut(escape_control(text), NAME))


def _value(value: int | str | None) -> Cell:
    return _UNKNOWN if value is None else Cell(str(value))


def _mark(mark: Mark, stale: bool = False) -> Cell:
    mark = last_known(mark) if stale else mark
    return Cell(f"{mark.glyph} {mark.word}", mark.tone)


def _node_rows(cluster: Cluster, assessment: Assessment) -> Mapping[str, Row]:
    counts: dict[str | None, int] = {}
    for vm in cluster.vms:
        counts[vm.node] = counts.get(vm.node, 0) + 1
    stale = cluster.stale_pacemaker() is not None
    return {node.name: _node_row(node, counts.get(node.name, 0), stale) for node in cluster.nodes}


def _node_row(node: Node, vms: int, stale: bool) -> Row:
    used = percent_of(node.memory_used_bytes, node.memory_bytes)
    return (
        _name(node.name),
        _mark(NODE_MARKS[node.state], stale),
        Cell("DC" if node.is_dc else "", Tone.ACCENT),
        Cell(str(vms)),
        Cell(percent_text(node.cpu_percent)),
        _value(node.cpus),
        Cell(percent_text(used), load_tone(used)),
        Cell(bytes_text(node.memory_used_bytes)),
        Cell(bytes_text(node.memory_bytes)),
        _libvirt(node.hypervisor),
    )


def _libvirt(hypervisor: LibvirtStatus) -> Cell:
    if hypervisor.state is HypervisorState.UP:
        return Cell("✔ up", Tone.OK)
    if hypervisor.is_silent:
        return Cell(f"⚠ {hypervisor.reason or 'down'}", Tone.WARN)
    return _UNKNOWN


def _vm_rows(cluster: Cluster, assessment: Assessment) -> Mapping[str, Row]:
    nodes, silent = silent_nodes(cluster), cluster.stale_pacemaker() is not None
    return {
        vm.id: _vm_row(
            vm, assessment, is_stale(vm, node_silent=vm.node in nodes, pacemaker_silent=silent)
        )
        for vm in cluster.vms
    }


def _vm_row(vm: VM, assessment: Assessment, stale: bool) -> Row:
    noted = (badge for badge in badges(vm, assessment.mobility_of(vm)) if badge in _NOTED)
    notes = [f"{badge.glyph} {badge.meaning}" for badge in noted]
    return (
        _name(vm.id),
        _mark(VM_MARKS[vm.state], stale),
        _name(vm.node),
        _mark(MOBILITY_MARKS[assessment.mobility_of(vm).kind]),
        _value(vm.vcpus),
        Cell(bytes_text(vm.memory_bytes)),
        Cell(percent_text(vm.cpu_percent)),
        Cell("  ".join(notes), Tone.WARN),
    )


def _failure_rows(cluster: Cluster, assessment: Assessment) -> Mapping[str, Row]:
    return {
        f"{index}": (
            Cell(moment_text(failure.at, cluster.taken_at), Tone.MUTED),
            _name(failure.resource),
            _name(failure.node),
            Cell(f"✖ {failure.task}", Tone.BAD),
            Cell(str(failure.rc)),
            Cell(failure.reason),
        )
        for index, failure in enumerate(cluster.failures)
    }


def _fencing_rows(cluster: Cluster, assessment: Assessment) -> Mapping[str, Row]:
    tones = {"success": Tone.OK, "failed": Tone.BAD}
    return {
        f"{index}": (
            Cell(completed_text(fencing, cluster.taken_at), Tone.MUTED),
            _name(fencing.node),
            Cell(fencing.action),
            Cell(fencing.status, tones.get(fencing.status, Tone.WARN)),
        )
        for index, fencing in enumerate(cluster.fencing)
    }


def _constraint_rows(cluster: Cluster, assessment: Assessment) -> Mapping[str, Row]:
    return {
        constraint.id: (
            _name(constraint.vm),
            Cell(f"⚑ {constraint.kind.value}", Tone.WARN),
            _name(constraint.node),
            Cell(constraint_text(constraint)),
            Cell(constraint.id, Tone.MUTED),
        )
        for vm in cluster.vms
        for constraint in vm.constraints
    }


def _of_node(_cluster: Cluster, key: str) -> tuple[str | None, str | None]:
    return None, key


def _of_vm(cluster: Cluster, key: str) -> tuple[str | None, str | None]:
    vm = cluster.vm(key)
    return key, vm.node if vm is not None else None


def _of_failure(cluster: Cluster, key: str) -> tuple[str | None, str | None]:
    failure = cluster.failures[int(key)]
    vm = cluster.vm(failure.resource)
    return (vm.id if vm is not None else None), failure.node


def _whole_failure(cluster: Cluster, key: str) -> Content:
    failure = cluster.failures[int(key)]
    lines = (
        field("Action", failure.task),
        field("Of", failure.resource),
        field("On", failure.node),
        field("At", moment_text(failure.at, cluster.taken_at)),
        field("Exit code", failure.rc),
        *heading("Why"),
        styled(failure.reason or "Pacemaker recorded no reason", Tone.BAD),
    )
    return Content("\n").join(lines)


def _of_fencing(cluster: Cluster, key: str) -> tuple[str | None, str | None]:
    return None, cluster.fencing[int(key)].node


def _of_constraint(cluster: Cluster, key: str) -> tuple[str | None, str | None]:
    found = (c for vm in cluster.vms for c in vm.constraints if c.id == key)
    constraint = next(found, None)
    return (constraint.vm, constraint.node) if constraint is not None else (None, None)


class TableSpec(Struct, frozen=True):
    title: str
    columns: tuple[str, ...]
    subject: Callable[[Cluster, str], tuple[str | None, str | None]]
    """The VM and the node that a row is about, by its key."""
    rows: Callable[[Cluster, Assessment], Mapping[str, Row]]
    whole: Callable[[Cluster, str], Content] | None = None
    """Everything known of a row, for which a line has no room."""


TABLE_SPECS = {
    "nodes": TableSpec(
        "Nodes",
        ("node", "state", " ", "VMs", "CPU", "cores", "mem %", "used", "memory", "libvirt"),
        _of_node,
        _node_rows,
    ),
    "vms": TableSpec(
        "VMs",
        ("VM", "state", "node", "if moved", "vCPUs", "memory", "CPU", "notes"),
        _of_vm,
        _vm_rows,
    ),
    "failures": TableSpec(
        "Failures",
        ("when", "resource", "node", "action", "rc", "reason"),
        _of_failure,
        _failure_rows,
        _whole_failure,
    ),
    "fencing": TableSpec(
        "Fencing", ("completed", "node", "action", "result"), _of_fencing, _fencing_rows
    ),
    "constraints": TableSpec(
        "Constraints",
        ("VM", "kind", "node", "what it does", "id"),
        _of_constraint,
        _constraint_rows,
    ),
}
