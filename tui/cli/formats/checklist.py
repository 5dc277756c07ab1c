"""Lays out a checklist as lines of text."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence

from backends.analysis.moves.progress import progress_text
from backends.model.checklist import Item, Status, count_done, fit
from backends.model.cluster import Migration
from backends.model.text import duration_text
from backends.operations.checklist.tracking import Checklist
from tui.cli.formats.migration import draw_bar, progress_words
from tui.cli.output import Cell, Tone, literal, width

_TONES = {
    Status.FAILED: Tone.BAD,
    Status.UNKNOWN: Tone.WARNING,
    Status.UNDONE: Tone.WARNING,
    Status.WAITING: Tone.QUIET,
    Status.DONE: Tone.GOOD,
}
_WIDEST_COLUMN = 28
"""A longer name shifts only its own line."""
_STEP_LINES = 3
_WIDE_FROM = 120


def format_items(
    checklist: Checklist, items: Sequence[Item], columns: int | None = None
) -> list[Cell]:
    """Return a line for each item. `columns`: of a terminal, where migrations get a bar."""
    vms = [item for item in (*checklist.vms, *items) if item.route]
    name_cells = _measure([vm.name for vm in vms])
    route_cells = _measure([vm.route for vm in vms])
    node_cells = _measure([node.name for node in checklist.nodes])
    indent = "    " if checklist.nodes else ""
    lines = []
    for item in items:
        glyph = item.status.glyph
        if item.route:
            head = f"{indent}{glyph} {_pad(item.name, name_cells)}  {_pad(item.route, route_cells)}"
        else:
            head = f"{glyph} {_pad(item.name, node_cells)}"
        text = _describe(item.migration, columns, width(head)) if item.migration else item.text
        lines.append(Cell(f"{head}  {text}", _TONES.get(item.status)))
    return lines


def format_running(checklist: Checklist, now: float, columns: int, lines: int) -> list[Cell]:
    """Return the picture of a running operation, on at most so many lines."""
    count = count_done(checklist.items) if checklist.items else ""
    facts = filter(None, (count, duration_text(now - checklist.began_at), literal(checklist.step)))
    footer = textwrap.wrap(" · ".join(facts), max(10, columns - 1), max_lines=_STEP_LINES)
    room = lines - len(footer)
    nodes, more_nodes = fit(checklist.nodes, max(room // 2, room - len(checklist.vms)))
    vms, more_vms = fit(checklist.vms, room - len(nodes) - bool(more_nodes))
    of_vms = format_items(checklist, vms, columns)
    if more_vms:
        of_vms.append(Cell(f"{'    ' if nodes else ''}  {more_vms}", Tone.QUIET))
    rows = _nest(checklist, nodes, of_vms)
    if more_nodes:
        rows.append(Cell(f"  {more_nodes}", Tone.QUIET))
    return [*rows, *map(Cell, footer)]


def format_closed(checklist: Checklist) -> list[Cell]:
    """Return every line, however long the list is."""
    return _nest(checklist, checklist.nodes, format_items(checklist, checklist.vms))


def _nest(checklist: Checklist, nodes: Sequence[Item], of_vms: list[Cell]) -> list[Cell]:
    """Put the lines of the VMs below the node whose turn it is."""
    rows = format_items(checklist, nodes)
    names = [node.name for node in nodes]
    below = names.index(checklist.turn) + 1 if checklist.turn in names else len(rows)
    return [*rows[:below], *of_vms, *rows[below:]]


def _describe(migration: Migration, columns: int | None, used: int) -> str:
    if columns is None:
        return progress_words(migration)
    if columns >= _WIDE_FROM:
        return f"{draw_bar(migration, 20)} {progress_words(migration)}"
    words = progress_text(migration, is_narrow=True)
    with_bar = f"{draw_bar(migration, 10)} {words}"
    # The words say whether a migration is in trouble, so the bar gives way to them.
    return with_bar if used + len(with_bar) + 2 < columns else words


def _measure(texts: Sequence[str]) -> int:
    return min(_WIDEST_COLUMN, max((width(literal(text)) for text in texts), default=0))


def _pad(text: str, cells: int) -> str:
    return literal(text) + " " * (cells - width(literal(text)))
