"""The board: nodes as columns, their VMs as cards that can be dragged to another node."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import ClassVar, TypeAlias

from textual import events
from textual.binding import BindingType
from textual.filter import ANSIToTruecolor, LineFilter
from textual.geometry import Offset, Region
from textual.reactive import reactive
from textual.scroll_view import ScrollView
from textual.strip import Strip

from backends.analysis.health.problems import Assessment
from backends.model.cluster import Cluster
from backends.model.migration import Estimate
from backends.model.plan import Verdict
from backends.model.replace import replace
from widgets.base.selection import Selection
from widgets.base.styles import ComponentStyles, components
from widgets.board import drag, messages
from widgets.board.controller import BoardController
from widgets.board.css import BOARD_CSS
from widgets.board.keys import KEYS, find_action, possible, typed_in
from widgets.board.model import BoardModel
from widgets.board.mouse import Mouse
from widgets.board.navigation import Direction, Position, spot_of
from widgets.board.painter import PaintedBoard, Painter, ViewState, dirty_regions
from widgets.board.pointer import Pointer
from widgets.board.target_list import TargetListController
from widgets.board.viewport import Viewport

_TALL = 36
"""Lines from which a header has room for a trend."""


class Board(ScrollView, can_focus=True):
    """Shows a `Cluster`; mouse and keys feed one drag (`widgets.board.drag`).

    Everything on screen follows from one frozen value, `ViewState`. Each change makes a new one;
    `_renew` paints it and has Textual repaint only the regions that differ.
    """

    ALLOW_SELECT = False
    BINDINGS: ClassVar[list[BindingType]] = KEYS
    COMPONENT_CLASSES: ClassVar[set[str]] = components("board")
    DEFAULT_CSS = BOARD_CSS

    SelectionChanged: TypeAlias = messages.SelectionChanged
    DetailsWanted: TypeAlias = messages.DetailsWanted
    PickedUp: TypeAlias = messages.PickedUp
    TargetChanged: TypeAlias = messages.TargetChanged
    Dropped: TypeAlias = messages.Dropped
    PutBack: TypeAlias = messages.PutBack
    Unmovable: TypeAlias = messages.Unmovable

    filter_text: reactive[str] = reactive("", repaint=False)
    """Cards that do not match it are hidden."""
    dense: reactive[bool | None] = reactive(None, repaint=False)
    """One line a VM; `None`: as many lines as fit."""

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002
        super().__init__(id=id)
        self._model = BoardModel()
        self._controller = BoardController(self._model, self.post_message)
        self._choosing = TargetListController(self._model, self._controller)
        self._mouse = Mouse(
            self, self._controller, self._choosing, lambda: self.viewport, self._look_at
        )
        self._pointer = Pointer()
        self._theme = ComponentStyles(self, "board", own_labels=True)
        self._painter = Painter(self._theme.style)
        self._painted: PaintedBoard | None = None
        self._shown = ViewState()
        self.count_covered_lines: Callable[[], int] = lambda: 0
        """Returns how many of the board's lines are taken by tasks and notices for now."""

    @property
    def free_lines(self) -> int:
        """The lines that tasks can take without hiding a card."""
        return self._model.free_lines

    # Called by the app

    def show(self, cluster: Cluster, assessment: Assessment | None = None) -> None:
        """Draw a new state of the cluster; selection, marks and a drag follow their VMs. A selected
        VM that was in sight stays there, also on another node, unless the mouse is in use."""
        is_pointed_at = self._follow_pointer()
        if not self._model.fits(self.size):
            self.on_resize()
        before, seen = self.selection, self._controller.seen_in(self.viewport) is not None
        self._controller.show(cluster, assessment or Assessment())
        self._place()
        vm, node = self.selection.vm, self.selection.node
        has_moved = vm == before.vm and node != before.node
        is_lost = self._controller.seen_in(self.viewport) is None
        if seen and (has_moved or is_lost) and not (self.dragging or is_pointed_at):
            self.select(vm, node, self.selection.domain)
        else:
            self._renew()

    def _follow_pointer(self) -> bool:
        """Tell the model which node the mouse is on. Returns whether there is one."""
        model, position = self._model, self.app.mouse_position
        now = asyncio.get_running_loop().time()
        model.pointed_at = None
        if self._pointer.is_in_use(position, now, is_waiting=model.has_moves) and self.size.area:
            model.pointed_at = self.viewport.node_at(position - self.content_region.offset)
        return model.pointed_at is not None

    def show_verdicts(self, verdicts: Mapping[str, Verdict], best: str | None = None) -> None:
        """Show what a move of the dragged VMs to each node would be, and the best node."""
        self._controller.set_verdicts(verdicts, best)
        self._renew()

    def show_estimates(self, node: str, estimates: Sequence[Estimate]) -> None:
        """Show how long the dragged VMs would take to get to this node."""
        self._controller.session = self._controller.session.with_estimates(node, estimates)
        self._renew()

    def select(self, vm: str | None, node: str | None = None, domain: str | None = None) -> None:
        """Select a VM, a domain without a resource, or a node's header."""
        self._look_at(self._controller.select(vm, node, domain))

    def toggle(self, *vms: str) -> None:
        """Mark these VMs, or unmark them if all are marked."""
        self._controller.toggle(*vms)
        self._renew()

    def unmark(self, vms: Iterable[str]) -> None:
        """Remove the marks of these VMs."""
        self.toggle(*self.marked.intersection(vms))

    def pick_up(self, vm: str) -> None:
        """Start a drag, as the key does: with all marked VMs, if this is one of them."""
        self._controller.lift(self._controller.sources_with(vm, complain=True))
        self._renew()

    def hold(self, held: bool) -> None:
        """Keep card height and columns while details take room, or stop doing so."""
        self._model.hold(held)

    @property
    def cluster(self) -> Cluster:
        """The state that is on screen."""
        return self._model.cluster

    @property
    def viewport(self) -> Viewport:
        """The visible part."""
        model, in_tray = self._model, self.selection.vm if self.selection.node is None else None
        return Viewport(model.scene, model.layout, model.view, self.scroll_offset, in_tray)

    def visible_nodes(self) -> tuple[str, ...]:
        """The nodes whose columns are visible, that under the pointer first."""
        nodes = self.viewport.nodes()
        return tuple(sorted(nodes, key=lambda node: node != self.target))

    @property
    def cursor_at(self) -> Offset | None:
        """Where the selected card or header is on the screen; `None` if it is out of sight."""
        spot = self._controller.seen_in(self.viewport)
        if spot is None:
            return None
        return self.content_region.offset + self.viewport.place(*spot).offset + Offset(2, 0)

    @property
    def selection(self) -> Selection:
        return self._controller.selection

    @property
    def selected_vm(self) -> str | None:
        return self._controller.selection.vm

    @property
    def marked(self) -> frozenset[str]:
        """The VMs that an action applies to, if it suits several."""
        return self._controller.selection.marked

    @property
    def dragging(self) -> tuple[str, ...]:
        """The VMs that are being dragged."""
        return self._controller.session.vms

    @property
    def target(self) -> str | None:
        """The node that they would be dropped on."""
        return self._controller.session.target

    # Painting

    def render_lines(self, crop: Region) -> list[Strip]:
        if not self._model.fits(self.size):  # Textual paints before it posts `Resize`
            self.on_resize()
        return super().render_lines(crop)

    def render_line(self, y: int) -> Strip:
        return self._painter.strip(self._shown, y, self.size.width)

    def get_line_filters(self) -> Sequence[LineFilter]:
        """The board has ANSI colours only in themes that keep them. Looking for them in each
        segment would take a tenth of the CPU time at rest."""
        return [f for f in super().get_line_filters() if not isinstance(f, ANSIToTruecolor)]

    def _renew(self) -> None:
        """Paint what has changed, and post where the cursor went."""
        before, session, selection = (
            self._shown,
            self._controller.session,
            self._controller.selection,
        )
        if session.state != before.session.state:
            if not session.pressed and not session.by_mouse:
                self._mouse.let_go()
            if before.session.dragging and not session.dragging:
                self._place()
        viewport = self.viewport
        ranking = self._choosing.update(viewport)
        self._shown = ViewState(viewport, selection, session, self._mouse.hand, ranking)
        self._draw(before.viewport)
        if (
            not selection.same_place(before.selection)
            or selection.marked != before.selection.marked
        ):
            self.post_message(self.SelectionChanged(selection.vm, selection.node))

    def _draw(self, before: Viewport) -> None:
        """Have Textual repaint the regions that differ."""
        viewport, painted = self._shown.viewport, self._painted
        self._painted = self._painter.paint_board(self._shown)
        if painted is None or not viewport.same_places(before):
            self.refresh()
            return
        regions = dirty_regions(painted, self._painted, viewport)
        if regions is None:
            self.refresh()
        elif regions:
            self.refresh(*regions)

    def _look_at(self, spot: Position | None) -> None:
        """Scroll a region into view, and paint."""
        is_asked_for = spot is not None or not self.selection.same_place(self._shown.selection)
        if is_asked_for and not self._is_card_placed() and self._model.expand(self.selection.node):
            self._place()
        if spot is not None:
            there = self.viewport.to_see(*spot)
            if there != self.scroll_offset:
                self.scroll_to(*there, animate=False, immediate=True, force=True)
        self._renew()

    def _is_card_placed(self) -> bool:
        """Whether a card is selected that has its place in the layout."""
        spot = spot_of(self._model.scene, self.selection)
        return spot is not None and spot[1] is not None and self.viewport.has_place(*spot)

    def _place(self) -> None:
        """Lay everything out again; during a drag, cards do not move closer together."""
        self._painter.keep(self._model.scene)
        self._model.expanded = self.selection.node or self._model.expanded
        # By the terminal's height, so that no card jumps when a task takes a line.
        head_lines = 4 if self.app.size.height >= _TALL else 3
        self._model.place(
            self.size, head_lines, self.count_covered_lines(), steady=bool(self.dragging)
        )
        extent = self._model.extent
        if kept := self._model.keep_scroll(self.scroll_offset.y):
            extent = extent.with_height(max(extent.height, kept + self.size.height))
        self.virtual_size = extent

    def validate_scroll_y(self, value: float) -> float:
        """Textual would scroll back as soon as the board grows, before `_place` has seen that."""
        kept = self._model.keep_scroll(round(min(value, self.scroll_y))) if value else 0
        return max(super().validate_scroll_y(value), kept)

    def _moved(self) -> None:
        """Everything has a new place: Textual asks for all lines."""
        viewport = self.viewport
        self._shown = replace(
            self._shown, viewport=viewport, ranking=self._choosing.update(viewport)
        )
        self._painted = None
        self.refresh()

    def _looks_anew(self) -> None:
        """Forget painted lines after a change of theme or background."""
        self._theme.forget()
        self._painter.forget()
        self._painted = None
        self.refresh()

    def notify_style_update(self) -> None:
        super().notify_style_update()
        self._looks_anew()

    def watch_has_focus(self, _has_focus: bool) -> None:
        super().watch_has_focus(_has_focus)
        self._looks_anew()

    def on_resize(self) -> None:
        seen, room = self._controller.seen_in(self.viewport), self._model.room
        is_pointed_at = self._follow_pointer()
        self._place()
        self._moved()
        if is_pointed_at and room == self._model.room:
            seen = None  # A task may cover the cursor: scrolling would move the cards.
        self._look_at(seen)

    def watch_scroll_y(self, old_value: float, new_value: float) -> None:
        super().watch_scroll_y(old_value, new_value)
        self._moved()

    def watch_dense(self, dense: bool | None) -> None:
        self._model.pitch = None if dense is None else 1 if dense else 2
        self._place()
        self._renew()

    def watch_filter_text(self, text: str) -> None:
        selected = self._controller.filter(text)
        self._place()
        self._look_at(selected)

    # Keys

    def action_step(self, way: str) -> None:
        """Move the selection, or during a drag the target."""
        self._look_at(
            self._choosing.aim(Direction[way])
            if self.dragging
            else self._controller.step(Direction[way])
        )

    def action_page(self, way: str) -> None:
        self._look_at(self._controller.step(Direction[way], self._model.cards_in_view))

    def action_to_end(self, end: int) -> None:
        self._look_at(self._controller.to_end(end))

    def action_mark(self) -> None:
        """Mark the selected VM, or remove its mark."""
        self._controller.mark()
        self._renew()

    def action_mark_all(self) -> None:
        """Mark all VMs that the filter shows, or unmark them."""
        self.toggle(*(card.vm.id for card in self._model.scene.cards if not card.is_gap))

    def action_dense(self) -> None:
        """Switch between one and two lines a VM."""
        self.dense = self._model.layout.pitch > 1

    def action_targets(self) -> None:
        """Show or hide the list of targets."""
        self._choosing.toggle()
        self._renew()

    def action_pick_up(self) -> None:
        """Start a drag of the marked VMs, or of the selected one."""
        self._controller.lift_selected()
        self._renew()

    def action_confirm(self) -> None:
        """Drop; without a drag, ask for details."""
        if self.dragging:
            self._controller.feed(drag.Confirm())
            self._return_to_selection()
        elif self.selection.anything:
            self.post_message(self.DetailsWanted(self.selected_vm, self.selection.node))

    def action_put_back(self) -> None:
        """Cancel the drag; without one, remove all marks."""
        self._controller.put_back()
        self._return_to_selection()

    def _return_to_selection(self) -> None:
        """After a drag by key, which may have scrolled to a target, show what is selected."""
        self._renew()
        if not self.dragging:
            self.select(self.selection.vm, self.selection.node)

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        if action == "put_back":
            # The first Esc removes the filter, the next one the marks.
            return bool(self._controller.session.touched or (self.marked and not self._model.text))
        return possible(action, dragging=bool(self.dragging))

    async def on_key(self, event: events.Key) -> None:
        """During a drag, letters are part of a node's name.

        The board's own keys are handled here too: on their way up to the app, where Textual looks
        for bindings, later keys would overtake them.
        """
        typed, action = typed_in(event), find_action(event.key)
        if self.dragging and typed is not None:
            self._look_at(self._controller.type(typed))
        elif action is None or not await self.app.run_action(action, self):
            return
        event.stop()
        event.prevent_default()

    # Mouse

    def on_mouse_down(self, event: events.MouseDown) -> None:
        self._mouse.down(event)

    def on_mouse_move(self, event: events.MouseMove) -> None:
        self._mouse.move(event)

    def on_mouse_up(self, event: events.MouseUp) -> None:
        self._mouse.up(event)

    def on_mouse_release(self) -> None:
        self._mouse.lost()

    def on_click(self, event: events.Click) -> None:
        if self._mouse.opens(event):
            event.stop()
            self.post_message(self.DetailsWanted(self.selected_vm, self.selection.node))
