"""The doctor's view: is the cluster fit for live migration, and what to change if not."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import ClassVar, Self

from textual import on
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical, VerticalScroll
from textual.content import Content
from textual.message import Message
from textual.reactive import reactive
from textual.widgets import Static

from backends.analysis.moves.mobility import UNKNOWN, Mobility
from backends.doctor.text import fix_lines
from backends.model.findings import TROUBLE, Report
from backends.model.keys import own_key
from backends.model.replace import replace
from widgets.base.table import KeyedTable
from widgets.doctor.details import details
from widgets.doctor.header import DoctorHead
from widgets.doctor.rows import Entry, Examination, PendingFix, entries, is_about, row

_WIDE = 100


class _Findings(KeyedTable):
    """Copies what fixes a finding. Without a fix, it copies the row."""

    def __init__(self, fixes_of: Callable[[str], str]) -> None:
        super().__init__("state", "fix", "what", "where", "finding", lines=1)
        self._fixes_of = fixes_of

    def text_for(self, key: str) -> str:
        return self._fixes_of(key) or super().text_for(key)


class DoctorView(Vertical):
    """Shows an `Examination`: all findings, or the checklist of one VM."""

    DEFAULT_CSS = """
    DoctorView {
        KeyedTable { height: auto; max-height: 50%; overflow-x: hidden; }
        VerticalScroll {
            height: 1fr;
            padding: 0 1;
            border-top: solid $foreground 15%;
            scrollbar-size-vertical: 1;
        }
    }
    """

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("f", "fix", "Fix", id="doctor.fix",
                tooltip="Apply the fix (shows a preview first)"),
        Binding("v", "checklist", "Checklist", id="doctor.checklist",
                tooltip="Switch between one VM's checklist and all findings"),
        Binding("enter", "open", "Open", show=False, id="doctor.open",
                tooltip="Open or close a group; for a VM's finding, open its checklist"),
        Binding("r", "examine", "Refresh", show=False, id="doctor.examine",
                tooltip="Examine the cluster again; this changes nothing"),
        Binding("delete", "call_off", "Cancel", show=False, id="doctor.call_off",
                tooltip="Cancel the fix that is waiting for its VM to stop"),
    ]  # fmt: skip

    vm: reactive[str | None] = reactive(None, init=False)
    """The VM whose checklist is shown; `None`: all findings."""

    @dataclass
    class Wanted(Message):
        """The operator asks for a new examination."""

    @dataclass
    class ChecklistWanted(Message):
        """Open the checklist of this VM; `None`: of the selected one."""

        vm: str | None

    @dataclass
    class FixWanted(Message):
        """Fix all findings in `report`."""

        report: Report

    @dataclass
    class CallOffWanted(Message):
        waiting: PendingFix

    @dataclass
    class Useless(Message):
        """A key has no effect now, and why."""

        reason: str

    def __init__(self, clock: Callable[[], float] = time.time) -> None:
        super().__init__()
        self._clock = clock
        self._found = Examination()
        self._mobilities: Mapping[str, Mobility] = {}
        self._entries: dict[str, Entry] = {}
        self._unfolded: frozenset[str] = frozenset()

    def compose(self) -> ComposeResult:
        yield DoctorHead(self._clock)
        yield _Findings(self._fixes_of)
        with VerticalScroll(can_focus=False):
            yield Static()

    def _fixes_of(self, key: str) -> str:
        """What to type to fix this finding, a line each; empty if there is nothing."""
        entry, report = self._entries.get(key), self._found.report
        if entry is None or report is None or entry.waiting is not None:
            return ""
        fixes = (fix for finding in entry.findings for fix in report.fixes(finding))
        return "\n".join(dict.fromkeys(line for fix in fixes for line in fix.lines))

    def focus(self, scroll_visible: bool = True) -> Self:
        self._table.focus(scroll_visible)
        return self

    def show(self, found: Examination, mobilities: Mapping[str, Mobility] | None = None) -> None:
        """Show an examination, and how each VM can leave its node. The same objects are not drawn
        again."""
        mobilities = mobilities or {}
        if found is not self._found or mobilities is not self._mobilities:
            self._found, self._mobilities = found, mobilities
            self._draw()

    @property
    def _table(self) -> KeyedTable:
        return self.query_one(KeyedTable)

    @property
    def _selected(self) -> Entry | None:
        return self._entries.get(self._table.selected_key or "")

    @property
    def selected_vm(self) -> str | None:
        """The VM of the checklist, or else of the finding under the cursor, if it is about a single
        VM."""
        return self.vm or (self._selected.vm if self._selected is not None else None)

    @property
    def selected_node(self) -> str | None:
        """The node of the finding under the cursor, if it is about a single node."""
        return self._selected.node if self._selected is not None else None

    @property
    def filter_text(self) -> str:
        return self._table.filter_text

    @property
    def found(self) -> int:
        return self._table.found

    def filter(self, text: str) -> None:
        """Show only the findings whose text contains all words of `text`."""
        self._table.filter(text)
        self._draw_details()

    def watch_vm(self) -> None:
        self._draw()
        first = _choose_first(list(self._entries.values()), self.vm)
        if first is not None:
            self._table.select(first.key)

    def _draw(self) -> None:
        mobility = self._mobilities.get(self.vm or "", UNKNOWN)
        self.query_one(DoctorHead).show(self._found, self.vm, mobility)
        shown = entries(self._found, self.vm, self._unfolded)
        self._entries = {entry.key: entry for entry in shown}
        checklist = self.vm is not None
        self._table.show(
            {
                key: row(
                    entry, self._found, checklist=checklist, narrow=self.app.size.width < _WIDE
                )
                for key, entry in self._entries.items()
            }
        )
        self._draw_details()

    @on(KeyedTable.RowHighlighted)
    def _draw_details(self) -> None:
        self.query_one(Static).update(self.whole or "")
        self.query_one(VerticalScroll).scroll_home(animate=False)

    @on(DoctorHead.Clicked)
    def action_examine(self) -> None:
        self.post_message(self.Wanted())

    @property
    def whole(self) -> Content | None:
        """The details of the row under the cursor."""
        entry = self._selected
        return Content("\n").join(details(entry, self._found)) if entry is not None else None

    @on(KeyedTable.RowSelected)
    def _row_selected(self, event: KeyedTable.RowSelected) -> None:
        """Open the row. If there is nothing to open, the event goes on to the screen, which shows
        the details in full."""
        entry = self._selected
        if entry is not None and (entry.folded is not None or (entry.vm and self.vm is None)):
            event.stop()
            self.action_open()

    def action_open(self) -> None:
        """Fold or unfold a group; for a finding about one VM, open its checklist."""
        entry = self._selected
        if entry is not None and entry.folded is not None:
            self._unfolded ^= {entry.key}
            self._draw()
        elif entry is not None and entry.vm is not None and self.vm is None:
            self.post_message(self.ChecklistWanted(entry.vm))

    def action_fix(self) -> None:
        entry, report = self._selected, self._found.report
        if entry is None or report is None or entry.waiting is not None:
            self.post_message(self.Useless("select a finding first"))
        elif entry.state not in TROUBLE:
            self.post_message(
                self.Useless(f"there is nothing to fix, because the result is {entry.state.value}")
            )
        elif not entry.fixable(report):
            lines = [str(line) for line in fix_lines(report, entry.findings)]
            said = (
                [_NOT_OURS.format(own_key("y")), *lines]
                if lines
                else [_NO_FIX, entry.findings[0].why]
            )
            self.post_message(self.Useless("\n".join(said)))
        else:
            self.post_message(self.FixWanted(replace(report, findings=entry.findings)))

    def action_checklist(self) -> None:
        if self.vm is not None:
            self.vm = None
        else:
            entry = self._selected
            self.post_message(self.ChecklistWanted(entry.vm if entry is not None else None))

    def action_call_off(self) -> None:
        entry = self._selected
        if entry is None or entry.waiting is None:
            self.post_message(self.Useless("no fix is waiting here"))
        else:
            self.post_message(self.CallOffWanted(entry.waiting))


_NOT_OURS = "vmferry does not apply this fix. Apply it yourself (press {} to copy it):"
"""The commands follow: the notice covers them."""
_NO_FIX = "there is no command that fixes this"


def _choose_first(shown: Sequence[Entry], vm: str | None) -> Entry | None:
    """Choose the row for the cursor. In a checklist, it is the first one that is about the VM."""
    for entry in shown:
        if vm is None or entry.waiting is not None or is_about(vm, entry.findings[0]):
            return entry
    return next(iter(shown), None)
