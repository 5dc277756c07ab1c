"""The VMs of a plan in a dialog: groups that fold, and a cursor for editing the plan."""

from __future__ import annotations

import textwrap
from collections import ChainMap
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from textual.containers import VerticalScroll
from textual.content import Content
from textual.events import Click
from textual.geometry import Region, Size
from textual.message import Message
from textual.widget import Widget

from backends.analysis.overview import Group, align_rows, group_rows
from backends.model.overview import Row
from widgets.base.content import styled
from widgets.base.marks import Tone

TONES = {"✖": Tone.BAD, "⚠": Tone.WARN, "✔": Tone.OK}
_OTHER_LINES = 15
"""How much of the screen is kept for the rest of the dialog."""
_ESSENTIAL_LINES = 10
_MOST_ROUTINE_ROWS = 8
_LINES_OF_STOPS = 3
_INDENT = " " * 7


@dataclass(frozen=True)
class Heading:
    """The first line of a group of VMs: those of one fate, or of one node."""

    name: str


Place = Heading | str
"""The heading of a group, or the row of a VM."""


@dataclass
class TableState:
    """What the operator has selected and folded. It outlasts a new plan."""

    cursor: Place | None = None
    is_open: dict[Heading, bool] = field(default_factory=dict)
    checkboxes: int = 0
    """How many the dialog shows. They take lines from the table."""


class PlanTable(Widget):
    """Has the cursor and the folding. A subclass groups the VMs, and lays out the lines."""

    DEFAULT_CSS = "PlanTable { height: auto; text-wrap: nowrap; text-overflow: ellipsis; }"
    ALLOW_SELECT = False

    class Moved(Message):
        """The selection has changed."""

    def __init__(self, sections: Mapping[Heading, tuple[Row, ...]], state: TableState) -> None:
        super().__init__()
        self._sections = sections
        self._columns = dict(ChainMap(*map(align_rows, sections.values())))
        self._state = state
        if state.cursor is not None and state.cursor not in (*sections, *self._columns):
            state.cursor = self._heading

    def _choose_open(self, width: int) -> set[Heading]:
        raise NotImplementedError

    def _lay_out(self, width: int) -> list[tuple[Place | None, Content]]:
        raise NotImplementedError

    @property
    def _heading(self) -> Heading:
        """Return the heading of the group that has the cursor, or else the first."""
        for heading in self._sections:
            if self._state.cursor in (heading, *self._list_vms(heading)):
                return heading
        return next(iter(self._sections))

    def _list_vms(self, heading: Heading) -> tuple[str, ...]:
        return tuple(row.vm for row in self._sections.get(heading, ()))

    def _is_open(self, heading: Heading, *, by_default: bool) -> bool:
        has_cursor = self._state.cursor in self._list_vms(heading)
        return has_cursor or self._state.is_open.get(heading, by_default)

    @property
    def selected(self) -> tuple[str, ...]:
        """Return the VM under the cursor, or all VMs of the heading under it."""
        cursor = self._state.cursor
        if cursor is None:
            return ()
        return self._list_vms(cursor) if isinstance(cursor, Heading) else (cursor,)

    def step(self, by: int) -> bool:
        """Move the cursor up or down. Return `False` if the dialog should scroll instead."""
        lines = self._lay_out(self.size.width)
        own = [y for y, (place, _) in enumerate(lines) if self._has_cursor(place)]
        y = next(y for y, (place, _) in enumerate(lines) if place is not None)
        if own:
            y = own[-1] + 1 if by > 0 else own[0] - 1
        top = self.query_ancestor(VerticalScroll).region.y - self.region.y
        if not 0 <= y < len(lines) or top >= len(lines):
            return False
        place = lines[y if y >= top - 1 else top][0]
        if place is None:
            return False
        self._select(place)
        return True

    def fold(self, *, is_open: bool) -> None:
        self._state.is_open[self._heading] = is_open
        self._select(self._heading)

    def toggle(self, heading: Heading) -> None:
        self._state.is_open[heading] = heading not in self._choose_open(self.size.width)
        self._select(heading)

    def enter_group(self) -> None:
        """Move the cursor to the first VM of its group."""
        vms = self._list_vms(self._heading)
        self._select(vms[0] if vms else self._heading)

    def on_click(self, event: Click) -> None:
        for place, _ in self._lay_out(self.size.width)[event.y : event.y + 1]:
            if isinstance(place, Heading):
                self._click_heading(place, event)
            elif place is not None:
                self._select(place)

    def _click_heading(self, heading: Heading, event: Click) -> None:
        self.toggle(heading)

    def _select(self, place: Place) -> None:
        if isinstance(self._state.cursor, str):
            self._state.is_open.setdefault(self._heading, True)
        self._state.cursor = place
        self.screen.set_focus(None)  # Enter now belongs to the row, not to a button.
        self.refresh(layout=True)
        self.post_message(self.Moved())
        lines = self._lay_out(self.size.width)
        own = [y for y, (each, _) in enumerate(lines) if self._has_cursor(each)]
        body = self.query_ancestor(VerticalScroll)
        top = self.region.y - body.region.y + body.scroll_offset.y
        body.scroll_to_region(Region(0, top + own[0], 1, len(own)), animate=False, immediate=True)

    def _has_cursor(self, place: Place | None) -> bool:
        return place is not None and place == self._state.cursor

    def get_content_height(self, container: Size, viewport: Size, width: int) -> int:
        return len(self._lay_out(width))

    def render(self) -> Content:
        return Content("\n").join(
            text.extend_right(self.size.width - text.cell_length).stylize("reverse")
            if self._has_cursor(place)
            else text
            for place, text in self._lay_out(self.size.width)
        )

    def _wrap(self, row: Row, width: int, indent: str = _INDENT) -> list[str]:
        return _wrap(f"{indent}{self._columns[row.vm]}  {row.why}", width, f"{indent}  ")


class FateTable(PlanTable):
    """Groups the VMs by what happens to them, the worst first."""

    def __init__(self, rows: tuple[Row, ...], state: TableState) -> None:
        self._groups = {Heading(each.fate): each for each in group_rows(rows)}
        super().__init__({heading: each.rows for heading, each in self._groups.items()}, state)

    def _choose_open(self, width: int) -> set[Heading]:
        """Unfold groups, the worst first, as long as every heading stays on the first screen."""
        groups = self._groups
        folded = [len([*_paint_heading(each, width, is_open=False)]) for each in groups.values()]
        taken = max(_OTHER_LINES, _ESSENTIAL_LINES + self._state.checkboxes)
        spare, chosen = self.app.size.height - taken - sum(folded), set()
        for (heading, group), height in zip(groups.items(), folded, strict=True):
            needed = 1 - height + sum(len(self._wrap(row, width)) for row in group.rows)
            is_dull = group.fate.is_routine and len(group.rows) > _MOST_ROUTINE_ROWS
            fits = needed <= spare and not is_dull
            spare -= needed if fits else 0
            if self._is_open(heading, by_default=fits):
                chosen.add(heading)
        return chosen

    def _lay_out(self, width: int) -> list[tuple[Place | None, Content]]:
        lines: list[tuple[Place | None, Content]] = []
        unfolded = self._choose_open(width)
        for heading, group in self._groups.items():
            is_open = heading in unfolded
            lines += ((heading, each) for each in _paint_heading(group, width, is_open=is_open))
            for row in group.rows if is_open else ():
                lines += ((row.vm, styled(each)) for each in self._wrap(row, width))
        return lines


def _paint_heading(group: Group, width: int, *, is_open: bool) -> Iterator[Content]:
    """Yield the heading. A folded one names its VMs, on several lines if their guests stop."""
    tone, head = TONES[group.glyph], f" {group.glyph} {'▾' if is_open else '▸'} {group.heading}"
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
