"""A table that is given all its rows each time, and draws only those that differ."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import ClassVar, NamedTuple

from rich.cells import cell_len
from rich.text import Text
from textual.binding import Binding, BindingType
from textual.events import Click
from textual.widgets import DataTable
from textual.widgets.data_table import RowKey

from widgets.base.filter import Term, matches, parse_filter
from widgets.base.marks import Tone
from widgets.base.messages import MENU_BUTTON, ContextMenuRequested
from widgets.base.text import escape_control, wrap_indented


class Cell(NamedTuple):
    text: str
    tone: Tone = Tone.TEXT


Row = tuple[Cell, ...]
_NARROWEST = 16
"""Cells of a column that wraps. With less room, the table scrolls sideways."""


class KeyedTable(DataTable[Text]):
    """Rows by key. `follow` keeps the newest row, at the end, visible.

    With `lines`, the last column takes the room that is left, and wraps into at most so many lines.
    Cells beyond the last column are not shown, but the filter finds them.
    """

    DEFAULT_CSS = """
    KeyedTable {
        height: 1fr;
        background: $background;
        scrollbar-size: 1 1;
        &:focus { background-tint: $foreground 0%; }
        & > .datatable--cursor { background: $foreground 10%; color: $foreground; }
        &:focus > .datatable--cursor { background: $primary 22%; color: $foreground; }
        & > .datatable--hover { background: $foreground 6%; }
        & > .datatable--header { background: $panel; color: $text-muted; text-style: none; }
        & > .keyed-table--text { color: $foreground; }
        & > .keyed-table--strong { text-style: bold; }
        & > .keyed-table--muted, & > .keyed-table--faint { color: $foreground 76%; }
        & > .keyed-table--accent, & > .keyed-table--busy { color: $primary; }
        & > .keyed-table--moving { color: $accent; }
        & > .keyed-table--ok { color: $success; }
        & > .keyed-table--warn { color: $warning; }
        & > .keyed-table--bad { color: $error; }
        &:ansi {
            & > .datatable--header { background: ansi_default; text-style: underline; }
            & > .datatable--cursor { background: ansi_bright_black; color: ansi_black; }
            &:focus > .datatable--cursor { background: ansi_blue; color: ansi_bright_white; }
            & > .keyed-table--muted, & > .keyed-table--faint {
                color: ansi_default;
            }
        }
    }
    """
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("k", "cursor_up", "Up", show=False, id="table.up", tooltip="The line above"),
        Binding("j", "cursor_down", "Down", show=False, id="table.down", tooltip="The line below"),
        Binding("y", "copy", "Copy", show=False, id="table.copy",
                tooltip="Copy the row, through the terminal (OSC 52)"),
    ]  # fmt: skip
    COMPONENT_CLASSES: ClassVar[set[str]] = {f"keyed-table--{tone.value}" for tone in Tone}

    def __init__(self, *columns: str, follow: bool = False, lines: int | None = None) -> None:
        super().__init__(cursor_type="row", zebra_stripes=False)
        self._columns = columns
        self._follow = follow
        self._most_lines = lines
        self._needed = tuple(map(cell_len, columns))
        """The widest text that each column has had."""
        self._widths = self._needed
        self._shown: dict[str, Row] = {}
        self._all: Mapping[str, Row] = {}
        self.filter_text = ""
        """Rows that lack a part of it are hidden."""

    def on_mount(self) -> None:
        self._add_columns()
        self.app.theme_changed_signal.subscribe(self, lambda _theme: self._draw_again())

    def _add_columns(self) -> None:
        """With their widths: Textual would measure them only after it has drawn them once."""
        for column, width in zip(self._columns, self._widths, strict=True):
            self.add_column(column, key=column, width=width)

    def on_resize(self) -> None:
        if self._most_lines is not None:
            self.show(self._all)

    def show(self, rows: Mapping[str, Row]) -> None:
        """Draw these rows, in their order, as far as they match the filter."""
        self._all = rows
        if terms := parse_filter(self.filter_text):
            rows = {key: row for key, row in rows.items() if _matches(row, terms)}
        at_end = self.cursor_row >= self.row_count - 1
        kept = [key for key in self._shown if key in rows]
        changed = {key: row for key, row in rows.items() if row != self._shown.get(key)}
        before, self._widths = self._widths, self._measure(changed.values())
        taller = any(
            self.rows[RowKey(key)].height != len(self._lines(row))
            for key, row in changed.items()
            if key in self._shown
        )
        if taller or before != self._widths or kept != list(islice(rows, len(kept))):
            self._rebuild(rows)
        else:
            self._change(rows)
        if self._follow and at_end and self.row_count:
            self.move_cursor(row=self.row_count - 1, animate=False)

    def _measure(self, rows: Iterable[Row]) -> tuple[int, ...]:
        """The width of each column with these new rows."""
        for row in rows:
            cells = zip(self._needed, row, strict=False)
            self._needed = tuple(max(w, cell_len(escape_control(cell.text))) for w, cell in cells)
        if self._most_lines is None:
            return self._needed
        others = self._needed[:-1]
        taken = sum(others) + 2 * self.cell_padding * len(self._columns) + 1  # the scrollbar
        left = (self.size.width or self.app.size.width) - taken
        return (*others, max(left, 1 if self._most_lines == 1 else _NARROWEST))

    def _change(self, rows: Mapping[str, Row]) -> None:
        for key in [key for key in self._shown if key not in rows]:
            self.remove_row(key)
            del self._shown[key]
        for key, row in rows.items():
            if key not in self._shown:
                self._add(key, row)
            else:
                self._update(key, self._shown[key], row)
            self._shown[key] = row

    @property
    def found(self) -> int:
        """The number of rows that are shown."""
        return len(self._shown)

    def filter(self, text: str) -> None:
        """Show only rows that contain all of these parts."""
        self.filter_text = text
        self.show(self._all)

    def select(self, key: str) -> None:
        """Put the cursor on this row, if it is shown."""
        if key in self._shown:
            self.move_cursor(row=self.get_row_index(key), animate=False)

    @property
    def selected_key(self) -> str | None:
        """The key of the row under the cursor."""
        if not self.row_count:
            return None
        return self.coordinate_to_cell_key(self.cursor_coordinate).row_key.value

    def on_click(self, event: Click) -> None:
        """The right button opens the menu of actions, not the row."""
        row = event.style.meta.get("row", -1)
        if event.button == MENU_BUTTON:
            event.prevent_default()
            event.stop()
            if row >= 0:
                self.move_cursor(row=row, animate=False)
                self.post_message(ContextMenuRequested(event.screen_offset))

    def text_of(self, row: Row) -> str:
        """The text that is copied of a row."""
        shown = row[: len(self._columns)]
        return "  ".join(escape_control(cell.text) for cell in shown if cell.text.strip())

    def text_for(self, key: str) -> str:
        """The text that is copied for the row with this key."""
        return self.text_of(self._shown[key])

    def action_copy(self) -> None:
        """Copy the selected row by OSC 52; a terminal may refuse that silently."""
        if (key := self.selected_key) is not None:
            text = self.text_for(key)
            self.app.copy_to_clipboard(text)
            self.notify(text, title="Copied", markup=False)

    def action_scroll_home(self) -> None:
        """To the first row: Textual would go to the first column."""
        self.action_scroll_top()

    def action_scroll_end(self) -> None:
        """To the last row."""
        self.action_scroll_bottom()

    def _update(self, key: str, before: Row, after: Row) -> None:
        if before == after:
            return
        for column, old, new, text in zip(
            self._columns, before, after, self._texts(after), strict=False
        ):
            if old != new:
                self.update_cell(key, column, text)

    def _rebuild(self, rows: Mapping[str, Row]) -> None:
        selected = self.selected_key
        offset = self.scroll_offset
        self.clear(columns=True)
        self._add_columns()
        self._shown = dict(rows)
        for key, row in rows.items():
            self._add(key, row)
        if selected is not None and selected in rows:
            self.move_cursor(row=self.get_row_index(selected), scroll=False, animate=False)
        self.scroll_to(offset.x, offset.y, animate=False, immediate=True)
        self.move_cursor(animate=False)

    def _draw_again(self) -> None:
        self._rebuild(dict(self._shown))

    def _add(self, key: str, row: Row) -> None:
        self.add_row(*self._texts(row), key=key, height=len(self._lines(row)))

    def _lines(self, row: Row) -> tuple[str, ...]:
        """The lines of the last column."""
        text = escape_control(row[len(self._columns) - 1].text)
        if self._most_lines is None:
            return (text,)
        return wrap_indented(text, self._widths[-1], self._most_lines)

    def _texts(self, row: Row) -> Iterator[Text]:
        *cells, last = row[: len(self._columns)]
        for cell in cells:
            yield self._text(escape_control(cell.text), cell.tone)
        yield self._text("\n".join(self._lines(row)), last.tone)

    def _text(self, text: str, tone: Tone) -> Text:
        style = self.get_component_rich_style(f"keyed-table--{tone.value}", partial=True)
        return Text(text, style=style, no_wrap=True, end="")


def _matches(row: Row, terms: Sequence[Term]) -> bool:
    return matches("\n".join(cell.text for cell in row), terms)
