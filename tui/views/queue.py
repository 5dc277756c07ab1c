"""The queue of moves."""

from __future__ import annotations

from collections.abc import Callable
from typing import ClassVar

from textual.binding import Binding, BindingType

from backends.analysis.moves.queue import ItemState, QueueItem
from backends.model.cluster import Cluster
from tui.views.base import Tab, View
from widgets.base.content import styled
from widgets.base.marks import Tone
from widgets.base.selection import Selection
from widgets.tables.queue import MARKS, QueueTable

NO_QUEUE = "there is no queue to change"
NO_LIMIT = "the limit applies only to waiting VMs that were dropped together"


class QueueView(View[QueueTable]):
    NAME, TAB, TITLE = "queue", Tab.LIST, "Queue"
    ABOUT = "The queued moves, their order, and how long they will take"

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("circumflex_accent,shift+up", "sooner", "Sooner", key_display="^",
                id="queue.sooner",
                tooltip="Move the VM up in the queue"),
        Binding("delete", "take_out", "Cancel", id="queue.cancel",
                tooltip="Remove the VM from the queue; it stays where it is"),
        Binding("plus", "at_once(1)", "More at once", key_display="+", id="queue.more",
                tooltip="Let one more VM leave or enter a node at the same time"),
        Binding("minus", "at_once(-1)", "Fewer", key_display="-", id="queue.fewer",
                tooltip="Let one fewer VM leave or enter a node at the same time"),
    ]  # fmt: skip

    _has_limit = False
    """Whether the queue that was drawn last has moves that may run in parallel."""

    def make_widget(self) -> QueueTable:
        return QueueTable()

    def draw(self, cluster: Cluster) -> None:
        state = self.services.queue.state
        self.widget.show_queue(state)
        has_limit = state is not None and state.has_parallel_moves
        if has_limit != self._has_limit:
            self._has_limit = has_limit
            self.refresh_bindings()

    def suggests(self, action: str) -> bool:
        """Show the keys for the limit only while it has an effect."""
        return self._has_limit or not action.startswith("at_once")

    def highlighted(self) -> Selection:
        return Selection(vm=self.widget.selected_key)

    def open_row(self) -> None:
        """Go to the VM; of a failed move, show the whole reason."""
        if (item := self._item) is not None:
            reason = styled(item.text, Tone.BAD) if item.state is ItemState.FAILED else None
            self.show_text(f"The move of {item.vm}", reason, self.highlighted())

    @property
    def _item(self) -> QueueItem | None:
        state = self.services.queue.state
        items = state.items if state is not None else ()
        return next((item for item in items if item.vm == self.widget.selected_key), None)

    def _change_waiting(self, change: Callable[[str], None]) -> None:
        item, warn = self._item, self.services.runner.warn
        if item is None:
            warn(NO_QUEUE)
        elif item.state is not ItemState.QUEUED:
            warn(f"{item.vm} is no longer waiting: {MARKS[item.state].word}")
        else:
            change(item.vm)

    def action_sooner(self) -> None:
        self._change_waiting(self.services.queue.move_up)

    def action_take_out(self) -> None:
        self._change_waiting(self.services.queue.remove)

    def action_at_once(self, more: int) -> None:
        state = self.services.queue.state
        if state is None or state.finished:
            self.services.runner.warn(NO_QUEUE)
        elif not state.has_parallel_moves:
            self.services.runner.warn(NO_LIMIT)
        else:
            self.services.queue.set_limit(max(1, state.limit + more))
