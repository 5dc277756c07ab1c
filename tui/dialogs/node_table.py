"""A plan of turns in a dialog: a row for each node, with its checkbox. It unfolds to its VMs."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from textual.content import Content
from textual.events import Click

from backends.analysis.node_table import NodeLine, tabulate_nodes
from backends.model.overview import Overview
from tui.dialogs.content import Switch
from tui.dialogs.plan_table import TONES, Heading, Place, PlanTable, TableState
from widgets.base.content import styled
from widgets.base.marks import Tone

_BOX_CELLS = len("[x] 1 ")
_ARROW_CELLS = len("▸ ")


class NodeTable(PlanTable):
    def __init__(
        self,
        overview: Overview,
        state: TableState,
        switches: Sequence[Switch],
        turn: Callable[[Switch], None],
    ) -> None:
        self._switches = {each.node: each for each in switches if each.node}
        self._turn = turn
        self._box_cells = _BOX_CELLS if self._switches else 0
        self._header, self._node_lines = tabulate_nodes(overview, list(self._switches))
        super().__init__({Heading(each.node): each.rows for each in self._node_lines}, state)

    def tick(self) -> None:
        """Turn the checkbox of the node under the cursor."""
        cursor = self._state.cursor
        if isinstance(cursor, Heading) and cursor.name in self._switches:
            self._turn(self._switches[cursor.name])

    def _click_heading(self, heading: Heading, event: Click) -> None:
        if event.x < self._box_cells and heading.name in self._switches:
            self._turn(self._switches[heading.name])
        else:
            super()._click_heading(heading, event)

    def _choose_open(self, width: int) -> set[Heading]:
        return {each for each in self._sections if self._is_open(each, by_default=False)}

    def _lay_out(self, width: int) -> list[tuple[Place | None, Content]]:
        margin = " " * (self._box_cells + _ARROW_CELLS)
        lines: list[tuple[Place | None, Content]] = []
        lines.append((None, styled(margin + self._header, Tone.MUTED)))
        unfolded = self._choose_open(width)
        for line in self._node_lines:
            heading = Heading(line.node)
            is_open = heading in unfolded
            lines += ((heading, each) for each in self._paint(line, width, is_open=is_open))
            for row in line.rows if is_open else ():
                lines += ((row.vm, styled(each)) for each in self._wrap(row, width, f"{margin}  "))
        return lines

    def _paint(self, line: NodeLine, width: int, *, is_open: bool) -> Iterator[Content]:
        box = ""
        if switch := self._switches.get(line.node):
            box = f"[{'x' if switch.on else ' '}] {switch.key}"
        arrow = "▾" if is_open else "▸"
        margin = f"{box:<{self._box_cells}}{arrow if line.rows else ' '} "
        for cells, note in line.wrap(width - len(margin)):
            text = note.text or (switch.text if switch else "")
            tone = TONES.get(note.glyph, Tone.MUTED)
            yield styled(margin, Tone.STRONG) + styled(cells) + styled(text, tone)
            margin = " " * len(margin)
