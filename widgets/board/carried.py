"""What a drag looks like: the outline that a card leaves, the card in the hand, and the slot that
a node opens for it. Pure.

All of it is drawn above the columns. The layout stays as it is, so no target moves under the mouse.
"""

from __future__ import annotations

import math
from collections.abc import Sequence

from msgspec import Struct
from rich.cells import cell_len
from rich.segment import Segment
from textual.geometry import Offset, Region

from backends.analysis.moves.estimate import about
from backends.model.cluster import Node
from backends.model.migration import Estimate
from backends.model.plan import VerdictKind
from backends.model.text import bytes_text, change_text, percent_of
from widgets.base.lines import Background, Line, Span, StyleLookup, row
from widgets.base.marks import Tone, load_tone
from widgets.base.names import Names
from widgets.board.cards import paint_card
from widgets.board.headers import ground_of, name_verdict, tone_of
from widgets.board.overlays import drag_text
from widgets.board.scene import Card, Scene
from widgets.board.targets import DragSession, DropVerdict
from widgets.board.viewport import Viewport

SLOT_LINES = 4
_WIDEST = 34
_STACKED = 3
"""Of several cards in the hand, so many are seen."""
_CORNERS = len("╭  ╮")
_SOLID, _DASHED = "─│", "╌╎"


class Hand(Struct, frozen=True):
    """The mouse during a drag."""

    pointer: Offset
    grip: int = 0
    """Cells from the left edge of the card to where it was pressed."""


class Slot(Struct, frozen=True):
    """Where the dragged VMs would land."""

    column: int
    region: Region
    pushes: int = 0
    """By how many lines the cards below make way; 0 if it lies over whatever is there."""


def find_slot(
    viewport: Viewport, session: DragSession, hand: Hand | None, covered: Region | None
) -> Slot | None:
    """In the target's column, where the card will stand. A node that is one line, or has no room,
    has its slot below the pointer or the header. `covered`: where the list of targets is."""
    drag, layout = session.dragging, viewport.layout
    if drag is None or drag.target is None or drag.sources == {drag.target}:
        return None
    if (column := viewport.scene.index(drag.target)) is None:
        return None
    head, free = viewport.place(column, None), _free_region(viewport)
    bottom = min(layout.columns[column].bottom - 1 - viewport.scroll.y, free.bottom)
    if not layout.has_rows and head.y >= 0 and bottom - head.bottom >= SLOT_LINES:
        y = viewport.place(column, len(viewport.scene.columns[column].cards)).y
        y -= layout.pitch * max(0, math.ceil((y + SLOT_LINES - bottom) / layout.pitch))
        region = Region(head.x + 1, max(y, head.bottom), head.width - 2, SLOT_LINES)
        return Slot(column, region, SLOT_LINES + layout.pitch - layout.card_lines)
    width = min(_WIDEST, head.width)
    x, y = head.right - width - 1, head.bottom
    if hand is not None:
        x, y = hand.pointer.x - min(hand.grip, width - 2), max(hand.pointer.y - 1, head.bottom)
    elif covered is not None and covered.right > x:
        x = covered.x - width - 1
    if layout.has_rows and bottom + 1 - head.y >= SLOT_LINES:  # it stays within an open row
        y = min(y, bottom + 1 - SLOT_LINES)
        x = max(x, _WIDEST // 2) if y == head.y else x  # beside the node's name
    if y + SLOT_LINES > free.bottom:
        y = min(head.y, free.bottom) - SLOT_LINES
    return Slot(column, Region(x, y, width, SLOT_LINES).translate_inside(free))


def find_card(viewport: Viewport, session: DragSession, hand: Hand | None) -> Region | None:
    """Where the cards in the hand are: at the pointer, or lifted from their place."""
    spot = viewport.scene.find(session.vms[0])
    home = viewport.place(*spot) if spot is not None else None
    width = min(_WIDEST, home.width + 2 if home is not None else _WIDEST, viewport.view.width)
    count = len(session.dragged)
    height = 2 + (min(_STACKED, count) if count > 1 else viewport.layout.card_lines)
    if hand is not None:
        at = hand.pointer - Offset(min(hand.grip + 1, width - 2), 1)
    elif spot is not None and home is not None and home.overlaps(_free_region(viewport)):
        bottom = viewport.layout.columns[spot[0]].bottom - viewport.scroll.y
        at = Offset(home.x + 1, min(home.y + 1, bottom - height))  # above the next node's verdict
    else:
        return None
    return Region(*at, width, height).translate_inside(_free_region(viewport))


def is_in_slot(slot: Slot, card: Region | None, viewport: Viewport, hand: Hand | None) -> bool:
    """A card snaps in where it would hide the slot or the verdict, and when a key has aimed."""
    if hand is None or card is None or not slot.pushes:
        return True
    return card.overlaps(slot.region) or card.overlaps(viewport.place(slot.column, None))


def _free_region(viewport: Viewport) -> Region:
    """The view without the last line, which has the keys."""
    return Region(0, 0, viewport.view.width, max(0, viewport.view.height - 1))


def paint_outline(name: str, width: int, lines: int, look: StyleLookup) -> tuple[Line, ...]:
    """What stays where a card was."""
    title: list[Span] = [(name, Tone.MUTED)] if name else []
    if lines == 1:
        return (_border(" ╌ ", title, width, Tone.MUTED, look, _DASHED),)
    return (
        _border("╭╌╮", title, width, Tone.MUTED, look, _DASHED),
        _border("╰╌╯", [], width, Tone.MUTED, look, _DASHED),
    )


def paint_carried(
    session: DragSession, scene: Scene, region: Region, offer: DropVerdict | None, look: StyleLookup
) -> list[Line]:
    """The card as it was on the board, or the first of several, framed in the verdict's colour."""
    room, vms = region.height - 2, session.dragged
    lines = room if len(vms) == 1 else 1
    body: list[Line] = []
    for vm in vms[:room]:
        spot = scene.find(vm.id)  # a filter may hide a marked one
        card = Card(vm) if spot is None else scene.columns[spot[0]].cards[spot[1]]
        body += paint_card(
            card, region.width - 2, lines, look, Background.DRAGGED, False, names=scene.all_names
        )
    tone = Tone.ACCENT if offer is None or tone_of(offer) is Tone.MUTED else tone_of(offer)
    title = _title(session, Tone.STRONG, region.width, scene.all_names) if vms[1:] else []
    return _box(title, body, [], region.width, tone, look, _SOLID)


def paint_slot(
    session: DragSession, node: Node, width: int, names: Names, look: StyleLookup, *, filled: bool
) -> list[Line]:
    """The verdict, the node's memory before and after, and how long the copy would take."""
    offer = session.offer(node) or DropVerdict()
    ground = ground_of(offer) if filled else Background.PLAIN
    tone, verdict = tone_of(offer), offer.verdict
    said: Span = (" … checking", Tone.MUTED)
    if verdict is not None:
        said = (f" {name_verdict(verdict, width - 3)}", Tone.STRONG if filled else tone)
    if verdict is not None and verdict.kind is VerdictKind.REFUSED:
        second: tuple[list[Span], list[Span]] = ([(f" {offer.why}", Tone.TEXT)], [])
    else:
        second = _memory(node, offer.used_after_bytes, width - 2)
    body = [row(width - 2, *text, look=look, ground=ground) for text in (([said], []), second)]
    title = _title(session, Tone.STRONG if filled else Tone.MUTED, width, names)
    outlook = _outlook(offer, session.estimates.get(node.name, ()), width - _CORNERS)
    return _box(title, body, outlook, width, tone, look, _SOLID if filled else _DASHED)


def _title(session: DragSession, tone: Tone, width: int, names: Names) -> list[Span]:
    assert session.dragging is not None
    sizes = [vm.memory_bytes for vm in session.dragged if vm.memory_bytes is not None]
    is_known = bool(sizes) and len(sizes) == len(session.dragged)
    size = f" · {bytes_text(sum(sizes))}" if is_known else ""
    room = width - _CORNERS
    name = names.shorten(drag_text(session.dragging), room)
    return [(name, tone), (size if cell_len(name + size) <= room else "", Tone.MUTED)]


def _memory(node: Node, after_bytes: int | None, width: int) -> tuple[list[Span], list[Span]]:
    """A bar of what is used now, and of what the move adds."""
    if node.memory_bytes is None:
        return [], []
    number = f" {change_text(node.memory_used_bytes, after_bytes, node.memory_bytes)} "
    now, after = (
        percent_of(used, node.memory_bytes) for used in (node.memory_used_bytes, after_bytes)
    )
    cells = width - 1 - cell_len(number)
    if now is None or after is None or cells < 3:
        return [(number if cell_len(number) <= width else number.strip(), Tone.TEXT)], []
    used = min(cells - 1, round(cells * now / 100))
    added = max(1, min(cells, round(cells * after / 100)) - used)
    bar: list[Span] = [
        (" " + "━" * used, load_tone(after)),
        ("■" * added, Tone.ACCENT),
        ("─" * (cells - used - added), Tone.FAINT),
    ]
    return bar, [(number, Tone.TEXT)]


def _outlook(offer: DropVerdict, estimates: Sequence[Estimate], room: int) -> list[Span]:
    if offer.verdict is not None and offer.verdict.reboots:
        count = len(offer.verdict.reboots)
        return [("a guest stops" if count == 1 else f"{count} guests stop", Tone.BAD)]
    if any(each.is_busy for each in estimates):
        return [("may not finish", Tone.WARN)]
    if not estimates or any(each.copied_bytes is None or each.option for each in estimates):
        return []
    if len(estimates) > 1 or estimates[0].expected_s is None:  # Only the plan knows their order.
        text = bytes_text(sum(each.copied_bytes or 0 for each in estimates))
        whole = f"{text} to copy"
    else:
        text = about(estimates[0].expected_s)
        whole = f"takes {text}"
    return [(whole if cell_len(whole) <= room else text, Tone.TEXT)]


def _box(
    title: Sequence[Span],
    body: Sequence[Line],
    foot: Sequence[Span],
    width: int,
    tone: Tone,
    look: StyleLookup,
    strokes: str,
) -> list[Line]:
    side = Segment(strokes[1], look(tone, Background.PLAIN))
    return [
        _border("╭╮", title, width, tone, look, strokes),
        *([side, *line, side] for line in body),
        _border("╰╯", foot, width, tone, look, strokes),
    ]


def _border(
    ends: str, text: Sequence[Span], width: int, tone: Tone, look: StyleLookup, strokes: str
) -> Line:
    words = [(" ", tone), *text, (" ", tone)] if text else []
    left = [(ends[:-1], tone), *words]
    return row(width, left, [(ends[-1], tone)], look=look, fill=(strokes[0], tone))
