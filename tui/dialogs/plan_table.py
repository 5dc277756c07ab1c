"""The VMs of a plan in a dialog: groups that fold, and a cursor for editing the plan."""

from __future__ import annotations

import textwrap
from collections import ChainMap
from collections.abc import Iterator
from dataclasses import dataclass, field

from textual.containers import VerticalScroll
from textual.content import Content
from textual.events import Click
from textual.geometry import Region, Size
from textual.message import Message
from textual.widget import Widget

from backends.analysis.overview import Group, align_rows, group_rows
from backends.model.overview import Fate, Row
from widgets.base.content import styled
from widgets.base.marks import Tone

_TONES = {"✖": Tone.BAD, "⚠": Tone.WARN, "✔": Tone.OK}
_OTHER_LINES = 15
"""How much of the screen is kept for the rest of the dialog."""
_ESSENTIAL_LINES = 10
_MOST_ROUTINE_ROWS = 8
_LINES_OF_STOPS = 3
_INDENT = " " * 7

Place = Fate | str
"""The heading of a group, or the row of a VM."""


@dataclass
class TableState:
    """What the operator has selected and folded. It outlasts a new plan."""

    cursor: Place | None = None
    is_open: dict[Fate, bool] = field(default_factory=dict)
    checkboxes: int = 0
    """How many the dialog shows. They take lines from the table."""


class PlanTable(Widget):
    DEFAULT_CSS = "PlanTable { height: auto; text-wrap: nowrap; text-overflow: ellipsis; }"
    ALLOW_SELECT = False

    class Moved(Message):
        """The selection has changed."""

    def __init__(self, rows: tuple[Row, ...], state: TableState, *, is_brief: bool) -> None:
        super().__init__()
        self._most_routine_rows = 0 if is_brief else _MOST_ROUTINE_ROWS
        self._groups = group_rows(rows)
        self._columns = dict(ChainMap(*(align_rows(each.rows) for each in self._groups)))
        self._state = state
        if isinstance(state.cursor, Fate) and self._group is None:
            state.cursor = self._groups[0].fate

    @property
    def _group(self) -> Group | None:
        """Return the group that has the cursor."""
        cursor = self._state.cursor
        if isinstance(cursor, Fate):
            return next((each for each in self._groups if each.fate is cursor), None)
        return next((each for each in self._groups if cursor in each.vms), None)

    @property
    def selected(self) -> tuple[str, ...]:
        """Return the VM under the cursor, or all VMs of the heading under it."""
        group, cursor = self._group, self._state.cursor
        if group is None or cursor is None:
            return ()
        return group.vms if isinstance(cursor, Fate) else (cursor,)

    def step(self, by: int) -> bool:
        """Move the cursor up or down. Return `False` if the dialog should scroll instead."""
        lines = self._lay_out(self.size.width)
        own = [y for y, (place, _) in enumerate(lines) if self._has_cursor(place)]
        y = 0 if not own else own[-1] + 1 if by > 0 else own[0] - 1
        top = self.query_ancestor(VerticalScroll).region.y - self.region.y
        if not 0 <= y < len(lines) or top >= len(lines):
            return False
        self._select(lines[y if y >= top - 1 else top][0])
        return True

    def fold(self, *, is_open: bool) -> None:
        group = self._group or self._groups[0]
        self._state.is_open[group.fate] = is_open
        self._select(group.fate)

    def enter_group(self) -> None:
        """Move the cursor to the first VM of its group."""
        self._select((self._group or self._groups[0]).vms[0])

    def on_click(self, event: Click) -> None:
        for place, _ in self._lay_out(self.size.width)[event.y : event.y + 1]:
            if isinstance(place, Fate):
                self._state.is_open[place] = place not in self._choose_open(self.size.width)
            self._select(place)

    def _select(self, place: Place) -> None:
        if (group := self._group) and not isinstance(self._state.cursor, Fate):
            self._state.is_open.setdefault(group.fate, True)
        self._state.cursor = place
        self.refresh(layout=True)
        self.post_message(self.Moved())
        lines = self._lay_out(self.size.width)
        own = [y for y, (each, _) in enumerate(lines) if self._has_cursor(each)]
        body = self.query_ancestor(VerticalScroll)
        top = self.region.y - body.region.y + body.scroll_offset.y
        body.scroll_to_region(Region(0, top + own[0], 1, len(own)), animate=False, immediate=True)

    def _has_cursor(self, place: Place) -> bool:
        """Compare the types too: a VM may have the name of a fate."""
        return (type(place), place) == (type(self._state.cursor), self._state.cursor)

    def get_content_height(self, container: Size, viewport: Size, width: int) -> int:
        return len(self._lay_out(width))

    def render(self) -> Content:
        return Content("\n").join(
            text.extend_right(self.size.width - text.cell_length).stylize("reverse")
            if self._has_cursor(place)
            else text
            for place, text in self._lay_out(self.size.width)
        )

    def _choose_open(self, width: int) -> set[Fate]:
        """Unfold groups, the worst first, as long as every heading stays on the first screen."""
        folded = [len([*_paint_heading(each, width, is_open=False)]) for each in self._groups]
        taken = max(_OTHER_LINES, _ESSENTIAL_LINES + self._state.checkboxes)
        spare, chosen = self.app.size.height - taken - sum(folded), set()
        for group, height in zip(self._groups, folded, strict=True):
            needed = 1 - height + sum(len(self._wrap(row, width)) for row in group.rows)
            is_dull = group.fate.is_routine and len(group.rows) > self._most_routine_rows
            fits = needed <= spare and not is_dull
            spare -= needed if fits else 0
            has_cursor = group is self._group and not isinstance(self._state.cursor, Fate)
            if has_cursor or self._state.is_open.get(group.fate, fits):
                chosen.add(group.fate)
        return chosen

    def _lay_out(self, width: int) -> list[tuple[Place, Content]]:
        lines: list[tuple[Place, Content]] = []
        unfolded = self._choose_open(width)
        for group in self._groups:
            is_open = group.fate in unfolded
            lines += ((group.fate, each) for each in _paint_heading(group, width, is_open=is_open))
            for row in group.rows if is_open else ():
                lines += ((row.vm, styled(each)) for each in self._wrap(row, width))
        return lines

    def _wrap(self, row: Row, width: int) -> list[str]:
        text = f"{_INDENT}{self._columns[row.vm]}  {row.why}"
        return _wrap(text, width, f"{_INDENT}  ")


def _paint_heading(group: Group, width: int, *, is_open: bool) -> Iterator[Content]:
    """Yield the heading. A folded one names its VMs, on several lines if their guests stop."""
    tone, head = _TONES[group.glyph], f" {group.glyph} {'▾' if is_open else '▸'} {group.heading}"
    height = _LINES_OF_STOPS if group.fate.stops_guest else 1
    lines = [head]
    for room in range(0 if is_open else height * width - len(head), 0, -2):
        lines = _wrap(f"{head}  {group.list_names(room)}", width, _INDENT)
        if len(lines) <= height:
            break
    names = Tone.MUTED if group.fate.is_routine else tone
    yield styled(head, tone).stylize("bold") + styled(lines[0][len(head) :], names)
    yield from (styled(each, names) for each in lines[1:])


def _wrap(text: str, width: int, indent: str) -> list[str]:
    if len(text) <= width or width <= 2 * len(indent):
        return [text]
    return textwrap.wrap(text, width, subsequent_indent=indent, break_on_hyphens=False)
