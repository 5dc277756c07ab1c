"""What is drawn above the columns during a drag: a label, and a line at the bottom. Pure."""

from __future__ import annotations

from rich.cells import cell_len
from textual.geometry import Offset, Region, Size

from backends.model.plan import Verdict
from widgets.base.lines import Background, Line, Span, StyleLookup, row
from widgets.base.marks import Tone, verdict_mark
from widgets.base.text import escape_control
from widgets.board.drag import Dragging

_LABEL_WIDTH = 24


def drag_text(drag: Dragging) -> str:
    """The dragged VMs in a word or two."""
    return escape_control(drag.vms[0]) if len(drag.vms) == 1 else f"{len(drag.vms)} VMs"


def label_region(drag: Dragging, pointer: Offset, view: Size) -> Region:
    """The label's place: below and to the right of the pointer, always inside the view."""
    width = min(_LABEL_WIDTH, cell_len(drag_text(drag)) + 4)
    x = max(0, min(pointer.x + 1, view.width - width))
    return Region(x, max(0, min(pointer.y + 1, view.height - 2)), width, 1)


def paint_label(drag: Dragging, width: int, look: StyleLookup) -> Line:
    text: Span = (f" ⇅ {drag_text(drag)} ", Tone.STRONG)
    return row(width, [text], look=look, ground=Background.LABEL)


def paint_foot(drag: Dragging, verdict: Verdict | None, width: int, look: StyleLookup) -> Line:
    """What would go where and at what price, what was typed, and the keys."""
    target = drag.target if drag.target is not None else "…"
    left: list[Span] = [(f" {drag_text(drag)} → {target}", Tone.STRONG)]
    if drag.typed:
        missing = "" if drag.target is not None else "  no such node"
        left.append((f"   {drag.typed}▏{missing}", Tone.STRONG))
    if verdict is not None and drag.sources != {drag.target}:
        mark = verdict_mark(verdict)
        left.append((f"   {mark.glyph} {mark.word}", Tone.STRONG))
        left.append(("".join(f": {reason}" for reason in verdict.reasons[:1]), Tone.TEXT))
    taken = sum(cell_len(text) for text, _ in left)
    hint = next((each for each in _hints(drag) if taken + cell_len(each) + 2 <= width), "")
    hint = hint or _hints(drag)[-1]
    return row(width, left, [(f"  {hint}", Tone.TEXT)], look=look, ground=Background.LABEL)


def _hints(drag: Dragging) -> tuple[str, ...]:
    """The keys that work now, the longest wording first: the reason comes before them."""
    if drag.by_mouse:
        return ("Release to drop  Esc back ",)
    how = "Enter drops  Esc back "
    if drag.target is not None:
        return f"Tab list  {how}", how
    return f"← → or type a node's name  Tab list  {how}", f"Tab list  {how}", how
