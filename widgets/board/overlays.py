"""The line at the bottom of the board during a drag. Pure."""

from __future__ import annotations

from rich.cells import cell_len

from backends.model.plan import Verdict
from widgets.base.lines import Background, Line, Span, StyleLookup, row
from widgets.base.marks import Tone, verdict_mark
from widgets.base.names import Names
from widgets.base.text import escape_control
from widgets.board.drag import Dragging


def drag_text(drag: Dragging) -> str:
    """The dragged VMs in a word or two."""
    return escape_control(drag.vms[0]) if len(drag.vms) == 1 else f"{len(drag.vms)} VMs"


def paint_foot(
    drag: Dragging, verdict: Verdict | None, width: int, names: Names, look: StyleLookup
) -> Line:
    """What would go where and at what price, what was typed, and the keys."""
    vms = names.shorten(drag_text(drag), width // 5)
    target = names.shorten(drag.target or "…", width // 6)
    left: list[Span] = [(f" {vms} → {target}", Tone.STRONG)]
    if drag.typed:
        missing = "" if drag.target is not None else "  no such node"
        left.append((f"   {drag.typed}▏{missing}", Tone.STRONG))
    ground = Background.LABEL
    if verdict is not None and drag.sources != {drag.target}:
        ground = Background.ALARM if verdict.reboots else ground
        mark = verdict_mark(verdict)
        left.append((f"   {mark.glyph} {mark.word}", Tone.STRONG))
        left.append(("".join(f": {reason}" for reason in verdict.reasons[:1]), Tone.TEXT))
    taken = sum(cell_len(text) for text, _ in left)
    hint = next((each for each in _hints(drag) if taken + cell_len(each) + 2 <= width), "")
    hint = hint or _hints(drag)[-1]
    return row(width, left, [(f"  {hint}", Tone.TEXT)], look=look, ground=ground)


def _hints(drag: Dragging) -> tuple[str, ...]:
    """The keys that work now, the longest wording first: the reason comes before them."""
    if drag.by_mouse:
        return "Release to drop  Esc: cancel ", "Esc: cancel "
    if drag.target is not None:
        how = "Enter: move here  Esc: cancel "
        return f"Tab: list  {how}", how, "Enter: move here "
    how = "Tab: list  Esc: cancel "
    return f"Choose a node with ← → or type its name  {how}", f"← →: choose  {how}", how
