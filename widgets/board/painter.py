"""Paints the board line by line, and finds what has changed since the last time. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct, field
from rich.segment import Segment
from textual.geometry import Region
from textual.strip import Strip

from backends.model.replace import replace
from widgets.base.lines import Background, Line, StyleLookup, changed_spans
from widgets.base.marks import Tone
from widgets.base.selection import Selection
from widgets.base.text import widest
from widgets.board import carried
from widgets.board.cards import paint_card, paint_unmanaged
from widgets.board.headers import Frame, Header, frame_of, paint_header, paint_row
from widgets.board.navigation import Position
from widgets.board.node_strip import paint_overview
from widgets.board.overlays import paint_foot
from widgets.board.scene import Card, CardKey, Column, Scene
from widgets.board.target_list import TargetList
from widgets.board.targets import DragSession, DropVerdict
from widgets.board.tray import paint_tray
from widgets.board.viewport import Viewport

MANY_REGIONS = 100
"""From this number on, Textual draws the whole board faster than its parts."""


class PaintedBoard(Struct, frozen=True):
    """The segments of everything that is visible."""

    spots: Mapping[Position, tuple[Line, ...]] = field(default_factory=dict)
    """Cards and headers."""
    frames: Mapping[int, Frame] = field(default_factory=dict)
    """What is around each column."""
    overlays: Sequence[tuple[Region, Line]] = ()
    """What lies above the columns."""


def dirty_regions(
    before: PaintedBoard, now: PaintedBoard, viewport: Viewport
) -> list[Region] | None:
    """The regions that differ between two paintings of the same viewport.

    `None` if there are so many that drawing everything is faster.
    """
    spots = {} if now.spots is before.spots else now.spots
    pairs = ((spot, before.spots.get(spot), painted) for spot, painted in spots.items())
    others = [each for each in pairs if each[1] is not each[2]]
    if len(others) > MANY_REGIONS:
        return None
    regions = [
        part
        for spot, known, painted in others
        for part in _lines(viewport.place(*spot), known, painted)
    ]
    for column, frame in now.frames.items():
        if before.frames.get(column) != frame:
            regions += viewport.frame(column)
    for one, other in ((before.overlays, now.overlays), (now.overlays, before.overlays)):
        regions += (overlay[0] for overlay in one if overlay not in other)
    seen = [region for each in regions if (region := viewport.clipped(each))]
    return seen if len(seen) <= MANY_REGIONS else None


def _lines(place: Region, before: Sequence[Line] | None, now: Sequence[Line]) -> Iterator[Region]:
    if before is None or len(before) != len(now):
        yield place
        return
    for number, line in enumerate(now):
        for start, end in changed_spans(before[number], line):
            yield Region(place.x + start, place.y + number, end - start, 1)


class ViewState(Struct, frozen=True):
    """Everything that decides what is on screen."""

    viewport: Viewport = field(default_factory=Viewport)
    selection: Selection = field(default_factory=Selection)
    session: DragSession = field(default_factory=DragSession)
    hand: carried.Hand | None = None
    ranking: TargetList | None = None
    """The list of targets, if it is shown."""


class Painter:
    """Remembers the painted lines of cards, headers and the strip of nodes."""

    def __init__(self, look: StyleLookup) -> None:
        self._look = look
        self._cards: dict[CardKey, tuple[Card, tuple[object, ...], tuple[Line, ...]]] = {}
        self._heads: dict[int, tuple[tuple[object, ...], tuple[Line, ...]]] = {}
        self._frames: dict[int, Frame] = {}
        self._overview: tuple[tuple[object, ...], Line] | None = None
        self._shown = ViewState()
        self._name_cells = 0
        self._held: frozenset[str] = frozenset()
        self._overlays: list[tuple[Region, Line]] = []
        self._columns: PaintedBoard | None = None
        self._pushed: tuple[carried.Slot, list[tuple[Region, Line]]] | None = None

    def forget(self) -> None:
        """Forget everything: the styles have changed."""
        self._shown = ViewState()
        self._cards.clear()
        self._heads.clear()
        self._overview = self._columns = self._pushed = None

    def keep(self, scene: Scene) -> None:
        """Forget cards that are gone, once there are more than the scene has."""
        if len(self._cards) > sum(len(column.cards) for column in scene.columns):
            there = {card.key for card in scene.cards}
            self._cards = {key: painted for key, painted in self._cards.items() if key in there}

    def paint_board(self, shown: ViewState) -> PaintedBoard:
        """Paint everything that is visible."""
        self._begin(shown)
        self._columns = self._columns or self._paint_columns(shown.viewport)
        return replace(self._columns, overlays=self._overlays)

    def _paint_columns(self, viewport: Viewport) -> PaintedBoard:
        spots: dict[Position, tuple[Line, ...]] = {}
        columns = viewport.columns()
        for column in columns:
            content, widths = (
                viewport.scene.columns[column],
                viewport.layout.lane_widths(column),
            )
            for index in viewport.cards(column):
                spots[column, index] = self._card_lines(content, index, widths[index % len(widths)])
        spots.update({(column, None): self._head_lines(column) for column in columns})
        frames = {column: self._frame(column) for column in columns}
        return PaintedBoard(spots, frames)

    def strip(self, shown: ViewState, y: int, width: int) -> Strip:
        """Line `y` of the view, `width` cells of it."""
        self._begin(shown)
        strip = self._line(y + shown.viewport.scroll.y, width).crop(0, width)
        for region, over in self._overlays:
            if y == region.y:
                before, after = strip.crop(0, region.x), strip.crop(region.right, width)
                strip = Strip([*before, *over, *after]).crop(0, width)
        return strip

    def _begin(self, shown: ViewState) -> None:
        """If only the mouse has moved, the columns stay as they were painted."""
        if shown is self._shown:
            return
        before, self._shown = self._shown, shown
        if before.hand is None or replace(before, hand=shown.hand) != shown:
            self._columns = self._pushed = None
            self._frames.clear()
            self._name_cells = widest(shown.viewport.scene.nodes)
            self._held = frozenset(shown.session.vms)
        self._overlays = self._above(shown)

    def _line(self, y: int, width: int) -> Strip:
        """A line of the whole board, at least up to the right edge of the view."""
        layout = self._shown.viewport.layout
        band = layout.band_at(y)
        if band is None:
            return Strip([self._blank(width)], width)
        head_line = y - layout.head_top(band, self._shown.viewport.scroll.y)
        line: Line = []
        x = 0
        for column in range(band.first, band.last):
            region = layout.columns[column]
            if region.x > x:
                line.append(self._blank(region.x - x))
            if 0 <= head_line < layout.head_height:
                line += self._head_lines(column)[head_line]
            else:
                line += self._body_line(column, y - region.y)
            x = region.right
        if x < width:
            line.append(self._blank(width - x))
        return Strip(line, max(x, width))

    def _blank(self, width: int) -> Segment:
        return Segment(" " * width, self._look(Tone.TEXT, Background.PLAIN))

    def _body_line(self, column: int, line: int) -> Line:
        layout = self._shown.viewport.layout
        region, content = layout.columns[column], self._shown.viewport.scene.columns[column]
        frame = self._frame(column)
        if line == region.height - 1:
            return frame.bottom(region.width, self._look)
        body_top = layout.body_top(column, self._shown.viewport.scroll.y)
        row_number, part = divmod(region.y + line - body_top, layout.pitch)
        lanes = layout.lanes
        edge = frame.edge(self._look)
        body: Line = [edge]
        for lane in range(lanes):
            index = row_number * lanes + lane
            width = layout.lane(column, lane)[1]
            if part < layout.card_lines and index < layout.counts[column]:
                body += self._card_lines(content, index, width)[part]
            else:
                body.append(self._blank(width))
        body.append(edge)
        return body

    def _card_lines(self, column: Column, index: int, width: int) -> tuple[Line, ...]:
        layout = self._shown.viewport.layout
        lines, divided = layout.card_lines, bool((index + 1) % layout.lanes)
        if index >= len(column.cards):
            domain = column.unmanaged[index - len(column.cards)]
            chosen = self._shown.selection
            has_cursor = (chosen.node, chosen.domain) == (column.name, domain.name)
            return paint_unmanaged(domain, width, lines, self._look, has_cursor=has_cursor)
        card = column.cards[index]
        if card.is_gap:
            return carried.paint_outline("", width, lines, self._look)
        ground, names = self._ground(card), self._shown.viewport.scene.all_names
        marked = card.vm.id in self._shown.selection.marked and not card.arriving
        is_held = card.vm.id in self._held and not card.arriving
        spare = width - layout.lane(layout.bands[0].last - 1, layout.lanes - 1)[1]
        drawn = (width, lines, ground, marked, is_held, divided, spare, names)
        known = self._cards.get(card.key)
        if known is not None and known[0] is card and known[1] == drawn:
            return known[2]
        if is_held:
            name = names.shorten(card.vm.id, width - len("╭╌  ╮"))
            painted = carried.paint_outline(name, width, lines, self._look)
        else:
            painted = paint_card(
                card,
                width,
                lines,
                self._look,
                ground,
                marked,
                divided=divided,
                spare=spare,
                names=names,
            )
        self._cards[card.key] = card, drawn, painted
        return painted

    def _ground(self, card: Card) -> Background:
        if card.arriving:
            return Background.PLAIN
        if card.vm.id == self._shown.selection.vm:
            return Background.CURSOR
        return Background.MARKED if card.vm.id in self._shown.selection.marked else Background.PLAIN

    def _head_lines(self, column: int) -> tuple[Line, ...]:
        viewport, offer = self._shown.viewport, self._offer(column)
        content, frame = viewport.scene.columns[column], self._frame(column)
        width, lines = viewport.layout.columns[column].width, viewport.layout.head_lines
        chosen = self._shown.selection
        on_head = self._is_selected(column) and chosen.vm is None and chosen.domain is None
        expanded, filtered = viewport.layout.columns[column].height > 1, viewport.scene.filtered
        header = Header(
            content,
            frame,
            on_head,
            offer,
            filtered,
            is_dense=viewport.layout.pitch == 1,
            names=viewport.scene.all_names,
            hidden=viewport.count_hidden(column),
        )
        token = (header, width, lines, expanded, self._name_cells)
        known = self._heads.get(column)
        if known is not None and known[0] == token:
            return known[1]
        painted = (
            (paint_row(header, width, self._name_cells, self._look, expanded=expanded),)
            if viewport.layout.has_rows
            else paint_header(header, width, lines, self._look)
        )
        self._heads[column] = token, painted
        return painted

    def _is_selected(self, column: int) -> bool:
        return self._shown.viewport.scene.columns[column].name == self._shown.selection.node

    def _offer(self, column: int) -> DropVerdict | None:
        return self._shown.session.offer(self._shown.viewport.scene.columns[column].node)

    def _frame(self, column: int) -> Frame:
        frame = self._frames.get(column)
        if frame is None:
            content = self._shown.viewport.scene.columns[column]
            frame = frame_of(content, self._is_selected(column), self._offer(column))
            self._frames[column] = frame
        return frame

    def _overview_line(self, shown: ViewState) -> Line:
        inputs = (shown.viewport, shown.selection.node, shown.session)
        if self._overview is None or self._overview[0] != inputs:
            self._overview = inputs, paint_overview(*inputs, self._look)
        return self._overview[1]

    def _above(self, shown: ViewState) -> list[tuple[Region, Line]]:
        """What lies above the columns, and the line below them."""
        session, view, above = shown.session, shown.viewport.view, list[tuple[Region, Line]]()
        if shown.viewport.partial:
            above.append((Region(0, view.height, view.width, 1), self._overview_line(shown)))
        if (tray := shown.viewport.scene.tray) is not None:
            line = paint_tray(
                tray, view.width, shown.selection, shown.viewport.scene.all_names, self._look
            )
            above.append((Region(0, shown.viewport.tray_y, view.width, 1), line))
        if session.dragging is None:
            return above
        verdict = session.verdicts.get(session.target or "")
        names = shown.viewport.scene.all_names
        foot = paint_foot(session.dragging, verdict, view.width, names, self._look)
        above += self._slot_and_card(shown)
        above += shown.ranking.painted(self._look) if shown.ranking is not None else ()
        above.append((Region(0, view.height - 1, view.width, 1), foot))
        return above

    def _slot_and_card(self, shown: ViewState) -> Iterator[tuple[Region, Line]]:
        viewport, session, hand = shown.viewport, shown.session, shown.hand
        covered = shown.ranking.region if shown.ranking is not None else None
        slot = carried.find_slot(viewport, session, hand, covered)
        card, offer = carried.find_card(viewport, session, hand), None
        if slot is not None and (node := viewport.scene.columns[slot.column].node) is not None:
            if self._pushed is None or self._pushed[0] != slot:
                self._pushed = slot, list(self._push_down(slot))
            yield from self._pushed[1]
            filled = carried.is_in_slot(slot, card, viewport, hand)
            lines = carried.paint_slot(
                session,
                node,
                slot.region.width,
                viewport.scene.all_names,
                self._look,
                filled=filled,
            )
            yield from _placed(slot.region, lines)
            card, offer = None if filled else card, session.offer(node)
        if card is not None:
            lines = carried.paint_carried(session, viewport.scene, card, offer, self._look)
            yield from _placed(card, lines)

    def _push_down(self, slot: carried.Slot) -> Iterator[tuple[Region, Line]]:
        """The lines of a column below its slot."""
        viewport = self._shown.viewport
        column = viewport.layout.columns[slot.column].translate(-viewport.scroll)
        last = viewport.place(slot.column, max(0, viewport.layout.counts[slot.column] - 1))
        end = min(column.bottom - 1, viewport.view.height, last.bottom + slot.pushes)
        for y in range(slot.region.bottom, end if slot.pushes else 0):
            line = [self._blank(slot.region.width)]
            if y - slot.pushes >= slot.region.y:
                line = self._body_line(slot.column, y - slot.pushes - column.y)[1:-1]
            yield Region(slot.region.x, y, slot.region.width, 1), line


def _placed(region: Region, lines: Sequence[Line]) -> Iterator[tuple[Region, Line]]:
    for y, line in enumerate(lines, region.y):
        yield Region(region.x, y, region.width, 1), line
