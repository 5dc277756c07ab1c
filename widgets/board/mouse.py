"""Turns presses, moves and releases of the mouse into selection and drag."""

from __future__ import annotations

from collections.abc import Callable

from textual import events
from textual.geometry import Offset
from textual.scroll_view import ScrollView

from widgets.base.messages import MENU_BUTTON, ContextMenuRequested
from widgets.board import drag
from widgets.board.autoscroll import AutoScroll
from widgets.board.carried import Hand
from widgets.board.controller import BoardController
from widgets.board.layout import Hit, Part
from widgets.board.navigation import Position
from widgets.board.target_list import TargetListController
from widgets.board.viewport import Viewport

_NOWHERE = "Dragging only moves VMs. It cannot stop them."


class Mouse:
    """Captures the mouse for the board during a drag."""

    def __init__(
        self,
        board: ScrollView,
        controller: BoardController,
        choosing: TargetListController,
        viewport: Callable[[], Viewport],
        look_at: Callable[[Position | None], None],
    ) -> None:
        self._board = board
        self._controller = controller
        self._viewport = viewport
        self._look_at = look_at
        self._choosing = choosing
        self.edge = AutoScroll(board, self._dragged_on)
        self.hand: Hand | None = None
        self._grip = 0

    @property
    def captured(self) -> bool:
        return self._board.app.mouse_captured is self._board

    def _over(self, event: events.MouseEvent) -> tuple[Offset, Hit | None]:
        at = event.screen_offset - self._board.content_region.offset
        return at, self._viewport().hit(at)

    def _node_at(self, at: Offset) -> str | None:
        return self._choosing.node_at(at, self._viewport())

    def down(self, event: events.MouseDown) -> None:
        """Select what is pressed; it may become a drag."""
        if event.button == MENU_BUTTON:
            self._ask(event)
        if event.button != 1:
            return
        at, hit = self._over(event)
        there: Position | None = None
        if self._controller.session.dragging:
            self._controller.feed(drag.Aim(self._node_at(at)))
        elif hit is None:
            node = self._node_at(at)
            there = self._controller.select(None, node) if node is not None else None
        else:
            there = self._take(event, hit, at)
        event.stop()
        self._look_at(there)

    def _ask(self, event: events.MouseDown) -> None:
        """Open the menu of what is pointed at; not during a drag."""
        at, hit = self._over(event)
        if self._controller.session.dragging or hit is None:
            return
        event.stop()
        cards = self._viewport().scene.columns[hit.column].cards
        gaps = [index for index, card in enumerate(cards) if card.is_gap]
        if hit.part is not Part.BODY and hit.card not in gaps:
            self._controller.go((hit.column, hit.card))
        elif (node := self._node_at(at)) is not None:
            self._controller.select(None, node)
        self._look_at(None)
        self._board.post_message(ContextMenuRequested(event.screen_offset))

    def _take(self, event: events.MouseDown, hit: Hit, at: Offset) -> Position | None:
        column = self._viewport().scene.columns[hit.column]
        if hit.card in column.domains:
            self._board.capture_mouse()
            return self._controller.go((hit.column, hit.card))
        card = column.cards[hit.card] if hit.card is not None else None
        if card is not None and card.is_gap:
            return None
        if card is not None and card.arriving:
            return self._controller.select(card.vm.id, None)
        if card is not None:
            self._controller.go((hit.column, hit.card))
            self._grip = at.x - self._viewport().place(hit.column, hit.card).x
            self._press(event, card.vm.id, at)
        elif hit.part is Part.HEAD:
            self._controller.go((hit.column, None))
        return None

    def _press(self, event: events.MouseDown, vm: str, at: Offset) -> None:
        if event.ctrl:
            self._controller.mark()
            return
        sources = self._controller.sources_with(vm)
        self._board.capture_mouse()
        self._controller.feed(drag.Press(tuple(sources), frozenset(sources.values()), *at))

    def move(self, event: events.MouseMove) -> None:
        """Start the drag of what was pressed, and aim."""
        if not self.captured:
            return
        event.stop()
        if self._controller.session.resting:
            self._controller.complain()  # the press was on a card that cannot be moved
            self.let_go()
            return
        at, _ = self._over(event)
        self._controller.feed(drag.Move(*at, self._node_at(at)))
        if self._controller.session.dragging:
            self.hand = Hand(at, self._grip)
            self.edge.point(at)
        self._look_at(None)

    def up(self, event: events.MouseUp) -> None:
        if not self.captured:
            return
        event.stop()
        at, hit = self._over(event)
        node = self._node_at(at)
        if hit is not None and self._viewport().node_at(at) is None:
            self._controller.refuse(_NOWHERE)
        self._controller.feed(drag.Release(*at, node))
        self.let_go()
        self._look_at(None)

    def lost(self) -> None:
        """Cancel: a dialog, for instance, has taken the mouse."""
        if self._controller.session.by_mouse or self._controller.session.pressed:
            self._controller.feed(drag.Escape())
            self._look_at(None)

    def opens(self, event: events.Click) -> bool:
        """Whether the same thing was clicked twice."""
        if event.chain != 2 or not self._controller.session.resting:
            return False
        _, hit = self._over(event)
        return hit is not None and hit.part is not Part.BODY

    def let_go(self) -> None:
        self.edge.leave()
        self.hand = None
        if self.captured:
            self._board.release_mouse()

    def _dragged_on(self) -> None:
        """The board has scrolled under the pointer: aim at what is there now."""
        if self.hand is None or not self._controller.session.by_mouse:
            self.edge.leave()
        else:
            at = self.hand.pointer
            self._controller.feed(drag.Move(*at, self._node_at(at)))
            self._look_at(None)
