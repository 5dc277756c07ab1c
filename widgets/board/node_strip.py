"""All nodes in one line below the columns, a cell each, where not all of them fit. Pure.

It shows the state, load and trouble of every node, which of
them are visible, and the names of those beyond its ends. A click goes there.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from msgspec import Struct
from rich.cells import cell_len
from rich.segment import Segment
from rich.style import Style

from backends.analysis.health.problems import Grade
from backends.model.cluster import Node, NodeState
from widgets.base.lines import Background, Line, Span, StyleLookup
from widgets.base.marks import GRADE_MARKS, NODE_MARKS, Tone, load_tone, resting_mark, verdict_mark
from widgets.base.names import Names
from widgets.base.text import gauge
from widgets.board.scene import Column
from widgets.board.targets import DragSession
from widgets.board.viewport import Viewport

_TITLE = "nodes "
_MOST_NAMES = 3
_LONGEST_NAME = 20


class _Piece(Struct, frozen=True):
    """Some cells of the line from `x` on, and the node that a click on them goes to."""

    x: int
    span: Span
    node: str | None = None
    is_cell: bool = False


def node_at(viewport: Viewport, x: int) -> str | None:
    """The node that a click goes to."""
    for piece in _pieces(viewport, DragSession()):
        if piece.x <= x < piece.x + cell_len(piece.span[0]):
            return piece.node
    return None


def paint_overview(
    viewport: Viewport, selected: str | None, session: DragSession, look: StyleLookup
) -> Line:
    """The line, as wide as the view. Visible nodes have a background of their own, and so has
    the `selected` one."""
    seen = frozenset(viewport.heads())
    line: Line = []
    x = 0
    for piece in _pieces(viewport, session):
        _write(line, " " * (piece.x - x), look(Tone.TEXT, Background.PLAIN))
        text, tone = piece.span
        _write(line, text, look(tone, _ground(piece, seen, selected, session)))
        x = piece.x + cell_len(text)
    _write(line, " " * (viewport.view.width - x), look(Tone.TEXT, Background.PLAIN))
    return line


def _write(line: Line, text: str, style: Style) -> None:
    """Neighbours with the same style become one segment: fewer segments are drawn faster."""
    if line and line[-1].style is style:
        text = line.pop().text + text
    if text:
        line.append(Segment(text, style))


def _ground(
    piece: _Piece, seen: Collection[str], selected: str | None, session: DragSession
) -> Background:
    if not piece.is_cell or piece.node is None:
        return Background.PLAIN
    if piece.node == session.target:
        return Background.LABEL
    if piece.node == selected:
        return Background.CURSOR
    return Background.REFUSED if piece.node in seen else Background.PLAIN


def _pieces(viewport: Viewport, session: DragSession) -> Iterator[_Piece]:
    """Hidden nodes to the left, all cells, hidden nodes to the right."""
    nodes = [column for column in viewport.scene.columns if column.node is not None]
    width = viewport.view.width
    each = min(3, max(1, width // (2 * len(nodes)))) if nodes else 1
    cells = min(len(nodes), width) * each
    room = (width - cells) // 2 - 2
    before, after = viewport.beyond()
    yield from _beyond(before, "↑", 1, room - len(_TITLE), viewport.scene.all_names)
    start = (width - cells) // 2
    if room >= len(_TITLE):
        yield _Piece(start - len(_TITLE), (_TITLE, Tone.MUTED))
    for number, column in enumerate(nodes[: cells // each]):
        span = _cell(column, session)
        yield _Piece(start + number * each, (span[0].center(each), span[1]), column.name, True)
    ends = list(_beyond(after, "↓", 0, room, viewport.scene.all_names))
    taken = sum(cell_len(piece.span[0]) for piece in ends)
    for piece in ends:
        yield _Piece(width - 1 - taken + piece.x, piece.span, piece.node)


def _beyond(
    columns: Sequence[Column], arrow: str, x: int, room: int, names: Names
) -> Iterator[_Piece]:
    """Names of hidden nodes: those in trouble first, then the nearest."""
    ranked = sorted(columns, key=lambda column: column.worst is not Grade.ERROR)
    chosen: list[Column] = []
    used = 6
    for column in ranked[:_MOST_NAMES]:
        used += cell_len(_name(column, names)) + 1
        if used <= room:
            chosen.append(column)
    if not columns or room < 1:
        return
    spans: list[tuple[Span, str | None]] = [
        ((f"{_name(column, names)} ", Tone.BAD if column.worst is Grade.ERROR else Tone.STRONG),
         column.name)
        for column in chosen
    ]  # fmt: skip
    nearest = columns[0].name
    if len(columns) > len(chosen):
        spans.append(((f"+{len(columns) - len(chosen)} ", Tone.MUTED), nearest))
    sign: tuple[Span, str | None] = (f"{arrow} ", Tone.ACCENT), nearest
    for span, node in [sign, *spans] if x else [*spans, sign]:
        yield _Piece(x, span, node)
        x += cell_len(span[0])


def _name(column: Column, names: Names) -> str:
    return names.shorten(column.name or "", _LONGEST_NAME)


def _cell(column: Column, session: DragSession) -> Span:
    """During a drag the verdict; else the node's state, its worst problem, or its load."""
    node = column.node
    if node is None:
        return " ", Tone.TEXT
    offer = session.offer(node)
    if offer is not None and offer.home:
        return NODE_MARKS[NodeState.ONLINE].glyph, Tone.MUTED
    if offer is not None:
        mark = verdict_mark(offer.verdict) if offer.verdict is not None else None
        return (mark.glyph, mark.tone) if mark is not None else ("…", Tone.MUTED)
    if column.resting:
        return resting_mark(column.resting).glyph, Tone.MUTED
    if node.state is not NodeState.ONLINE:
        return NODE_MARKS[node.state].glyph, NODE_MARKS[node.state].tone
    if column.worst.rank < Grade.NOTE.rank:
        return GRADE_MARKS[column.worst].glyph, GRADE_MARKS[column.worst].tone
    load = _load(node)
    return (gauge(load), load_tone(load)) if load is not None else ("?", Tone.MUTED)


def _load(node: Node) -> float | None:
    """Memory or CPU, whichever is scarcer."""
    used, total = node.memory_used_bytes, node.memory_bytes
    known = [node.cpu_percent, 100 * used / total if used is not None and total else None]
    return max((percent for percent in known if percent is not None), default=None)
