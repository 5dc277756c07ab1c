"""The list as a widget: paints the visible lines, and only those that differ."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import ClassVar

from textual.binding import Binding, BindingType
from textual.events import Click
from textual.geometry import Offset, Region, Size
from textual.message import Message
from textual.strip import Strip

from backends.analysis.health.problems import Assessment
from backends.model.cluster import VM, Cluster
from backends.model.guest import Traffic
from backends.model.replace import replace
from widgets.base.lines import Background, Line, Span
from widgets.base.marks import Tone
from widgets.base.messages import MENU_BUTTON, ContextMenuRequested
from widgets.base.names import NO_NAMES, collect_names
from widgets.base.painted_list import PaintedList
from widgets.base.text import cut, escape_control
from widgets.listing.columns import ADDRESS, ARROW, RATES, Column, Entry, aligned
from widgets.listing.rows import Order, QuickFilter, entries, ordered
from widgets.listing.widths import fit_columns, is_empty

_Content = tuple[tuple[Span, ...], bool, bool]
"""What a line says, and whether the cursor is on it and it is marked."""


class Listing(PaintedList):
    """All VMs or all nodes, one a line, the most serious problems first. The header stays
    visible."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("up,k", "step(-1)", "Up", show=False, id="list.up", tooltip="The line above"),
        Binding("down,j", "step(1)", "Down", show=False, id="list.down", tooltip="The line below"),
        Binding("pageup", "page(-1)", "Page up", show=False, id="list.page_up",
                tooltip="One page up"),
        Binding("pagedown", "page(1)", "Page down", show=False, id="list.page_down",
                tooltip="One page down"),
        Binding("home", "end(0)", "First", show=False, id="list.first", tooltip="The first line"),
        Binding("end", "end(-1)", "Last", show=False, id="list.last", tooltip="The last line"),
        Binding("R", "reverse", "Reverse", show=False, id="list.reverse",
                tooltip="Reverse the order"),
        Binding("y", "copy", "Copy", show=False, id="list.copy",
                tooltip="Copy the row, through the terminal (OSC 52)"),
        Binding("exclamation_mark", "only('UNHEALTHY')", "Unhealthy", key_display="!",
                id="list.sick", tooltip="Show only problems"),
        Binding("tilde", "only('MIGRATING')", "Migrating", key_display="~", show=False,
                id="list.migrating", tooltip="Show only migrations"),
        Binding("asterisk", "only('MARKED')", "Marked", key_display="*", show=False,
                id="list.marked", tooltip="Show only marked VMs"),
        Binding("x,shift+space", "mark", "Mark", id="list.mark",
                tooltip="Mark the VM; marked VMs move, stop or start together"),
        Binding("ctrl+a", "mark_all", "Mark all", show=False, id="list.mark_all",
                tooltip="Mark all VMs that the filter shows, or unmark them"),
        Binding("m,space", "pick_up", "Move", id="list.pick_up",
                tooltip="Move the VM to another node"),
        Binding("enter", "open", "Details", id="list.details",
                tooltip="Open or close the details"),
        Binding("s", "sort", "Sort", id="list.sort", tooltip="Sort by the next column"),
    ]  # fmt: skip

    @dataclass
    class Highlighted(Message):
        """The cursor is on another VM or node."""

        vm: str | None
        node: str | None

    @dataclass
    class MarkWanted(Message):
        vms: tuple[str, ...]

    @dataclass
    class PickUpWanted(Message):
        vm: str

    class DetailsWanted(Message):
        """Show details of the line under the cursor."""

    def __init__(self, *, nodes: bool = False) -> None:
        super().__init__()
        self.order = Order(nodes)
        self._cluster = Cluster()
        self._names = NO_NAMES
        self._judged = Assessment()
        self._marked: frozenset[str] = frozenset()
        self._traffic: Mapping[str, Traffic] = {}
        self._entries: tuple[Entry, ...] = ()
        self._lines: tuple[Entry, ...] = ()
        self._widths: dict[Column, int] = {}
        self._places: dict[str, int] = {}
        self._painted: dict[int, _Content] = {}
        self._cursor: str | None = None

    # What is shown

    def show(
        self,
        cluster: Cluster,
        assessment: Assessment,
        marked: frozenset[str],
        traffic: Mapping[str, Traffic],
    ) -> None:
        """Draw this; lines with the same content are not painted again."""
        self._cluster, self._judged, self._marked = cluster, assessment, marked
        self._traffic, self._names = traffic, collect_names(cluster)
        self._arrange()

    @property
    def entry(self) -> Entry | None:
        """The line under the cursor."""
        at = self._at
        return self._lines[at] if at is not None else None

    @property
    def cursor_at(self) -> Offset | None:
        """Where the name under the cursor is on the screen; `None` if it is out of sight."""
        y = (self._at or 0) + 1 - self.scroll_offset.y
        seen = self._at is not None and 0 < y < self.size.height
        return self.region.offset + Offset(2, y) if seen else None

    @property
    def shown(self) -> tuple[str, ...]:
        """The names of all lines, in their order."""
        return tuple(entry.key for entry in self._lines)

    @property
    def shows_rates(self) -> bool:
        return any(column in self._widths for column in RATES)

    def find_addressed_vms(self) -> list[VM]:
        """Return the VMs whose addresses are in sight, or decide the order."""
        if ADDRESS not in self._widths:
            return []
        lines = self._lines
        if self.order.column != ADDRESS.title:
            top = self.scroll_offset.y
            lines = lines[top : top + self.size.height - 1]
        return [entry.vm for entry in lines if entry.vm is not None]

    def highlight(self, name: str | None) -> None:
        """Put the cursor on this VM or node; a filter may hide it."""
        self._cursor = name
        self._repaint()
        self._follow()

    def change(self, order: Order) -> None:
        """Show other lines, or another order."""
        typed, self.order = order.text != self.order.text, order
        self._arrange()
        if typed and order.text.strip() in self._places:  # web1, and not web10
            self.highlight(order.text.strip())
        self._post_highlighted()
        self._follow()

    @property
    def _columns(self) -> tuple[Column, ...]:
        is_live = not self._cluster.report
        return tuple(each for each in self.order.columns if is_live or not each.needs_node)

    def _arrange(self) -> None:
        order = self.order
        found = tuple(entries(self._cluster, self._judged, self._traffic, nodes=order.nodes))
        self._entries = found
        widths = fit_columns(self._columns, found, self._room, order.column)
        if widths != self._widths:
            self._widths = widths
            self._painted.clear()
        self._lines = ordered(found, order, self._marked)
        self._places = {entry.key: at for at, entry in enumerate(self._lines)}
        if self._at is None and self._lines:
            self._cursor = self._lines[0].key
            self._post_highlighted()
        size = Size(self.size.width, len(self._lines) + 1)
        if size != self.virtual_size:
            self.virtual_size = size
        self._repaint()

    def _repaint(self) -> None:
        """Repaint the lines that differ from what is on the screen."""
        for y in range(self.size.height):
            heading = y == 0 or (y == 1 and not self._lines)
            if heading or self._painted.get(y) != self._content(y):
                self.refresh(Region(0, y, self.size.width, 1))

    # Painting

    def render_line(self, y: int) -> Strip:
        content = self._content(y)
        self._painted[y] = content
        if y == 1 and not self._lines:
            line = self._row((f"  {self._why_empty}", Tone.TEXT))
        else:
            line = self._head() if y == 0 else self._entry_line(content)
        return Strip(line, self.size.width)

    @property
    def _why_empty(self) -> str:
        """What to read where no line is left."""
        only, text = self.order.only, self.order.text
        if text.strip():
            return f"Nothing matches “{escape_control(text)}”. Press Esc to show all."
        if only is QuickFilter.ALL:
            return "There are no nodes." if self.order.nodes else "There are no VMs."
        if only is QuickFilter.UNHEALTHY and (worst := self._judged.health.worst) is not None:
            return f"None in this list, but {escape_control(worst.text)}"
        return f"Nothing is {only.value}. Press {only.key} or Esc to show all."

    def _content(self, y: int) -> _Content:
        """Everything that decides the text of a line."""
        at = y - 1 + self.scroll_offset.y
        if y == 0 or at >= len(self._lines):
            return (), False, False
        entry = self._lines[at]
        spans = tuple(self._cell(entry, column, width) for column, width in self._widths.items())
        return spans, at == self._at, entry.key in self._marked

    def _cell(self, entry: Entry, column: Column, width: int) -> Span:
        text, tone = aligned(column.span(entry), width, right=column.right)
        names = column.names(entry) if column.names else ()
        return self._names.join(names, ARROW, width) if names else text, tone

    @property
    def _room(self) -> int:
        """The width for the columns; the edge shows cursor and marks."""
        return self.size.width - 2

    def _head(self) -> Line:
        line: Line = []
        for column, width in self._widths.items():
            sign = "" if column.title != self.order.column else "▴" if self.order.reverse else "▾"
            title: Span = (
                f"{column.heading or column.title}{sign}",
                Tone.STRONG if sign else Tone.MUTED,
            )
            span = aligned(title, width, right=column.right)
            line += self._row(span, ground=Background.LABEL, width=width + 1)
        return [*self._row(ground=Background.LABEL, width=2), *line]

    def _entry_line(self, content: _Content) -> Line:
        spans, on_cursor, marked = content
        ground = (
            Background.CURSOR if on_cursor else Background.MARKED if marked else Background.PLAIN
        )
        edge = "◉ " if marked else "▌ " if on_cursor else "  "
        line = self._row((edge, Tone.ACCENT), ground=ground, width=2)
        widths = self._widths.values()
        for span, width in zip(spans, widths, strict=False):
            text = cut(escape_control(span[0]), width)
            line += self._row((text, span[1]), ground=ground, width=width + 1)
        return line if spans else self._row()

    def on_resize(self) -> None:
        self._arrange()

    # The cursor

    @property
    def _at(self) -> int | None:
        name = self._cursor
        return self._places.get(name) if name is not None else None

    def _go(self, at: int) -> None:
        if self._lines:
            name = self._lines[max(0, min(at, len(self._lines) - 1))].key
            if name != self._cursor:
                self.highlight(name)
                self._post_highlighted()

    def _post_highlighted(self) -> None:
        entry = self.entry
        vm = entry.vm if entry else None
        node = vm.node if vm else entry.node.name if entry and entry.node else None
        self.post_message(self.Highlighted(vm.id if vm else None, node))

    def _follow(self) -> None:
        """Scroll so that the cursor is visible."""
        if (at := self._at) is not None:
            self._scroll_to_line(at, below=1)

    def action_step(self, by: int) -> None:
        self._go((self._at or 0) + by)

    def action_page(self, by: int) -> None:
        self._go((self._at or 0) + by * max(1, self.size.height - 2))

    def action_end(self, which: int) -> None:
        self._go(0 if which == 0 else len(self._lines) - 1)

    def action_sort(self) -> None:
        """Sort by the next column that has something to show, even if it does not fit now."""
        columns = self._columns
        at = [column.title for column in columns].index(self.order.column) + 1
        later = (column for column in (*columns[at:], *columns) if column.title)
        following = next(each.title for each in later if not is_empty(each, self._entries))
        self.change(replace(self.order, column=following, reverse=False))

    def action_reverse(self) -> None:
        self.change(replace(self.order, reverse=not self.order.reverse))

    def action_copy(self) -> None:
        if (entry := self.entry) is not None:
            cells = (column.span(entry)[0] for column in self._columns)
            text = escape_control("  ".join(filter(None, cells)))
            self.app.copy_to_clipboard(text)
            self.notify(text, title="Copied", markup=False)

    def action_only(self, name: str) -> None:
        only = QuickFilter[name]
        self.change(replace(self.order, only=QuickFilter.ALL if self.order.only is only else only))

    def action_mark(self) -> None:
        if self.entry is not None and self.entry.vm is not None:
            self.post_message(self.MarkWanted((self.entry.vm.id,)))

    def action_mark_all(self) -> None:
        self.post_message(self.MarkWanted(tuple(each.key for each in self._lines if each.vm)))

    def action_pick_up(self) -> None:
        if self.entry is not None and self.entry.vm is not None:
            self.post_message(self.PickUpWanted(self.entry.vm.id))

    def action_open(self) -> None:
        self.post_message(self.DetailsWanted())

    def on_click(self, event: Click) -> None:
        """A click on a column's header sorts by it, a second one the other way; on a line it
        selects."""
        if event.y > 0:
            at = event.y - 1 + self.scroll_offset.y
            if at < len(self._lines):
                self._go(at)
                if event.button == MENU_BUTTON:
                    self.post_message(ContextMenuRequested(event.screen_offset))
            return
        left = 2
        for column, width in self._widths.items():
            if left <= event.x <= left + width and column.title:
                reverse = column.title == self.order.column and not self.order.reverse
                self.change(replace(self.order, column=column.title, reverse=reverse))
                return
            left += width + 1
