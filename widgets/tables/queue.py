"""The queue of moves: what runs, what waits, in which order, and how long it takes."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

from textual.binding import Binding, BindingType
from textual.content import Content
from textual.message import Message

from backends.analysis.moves.queue import ItemState, QueueItem, QueueState
from backends.model.text import bytes_text, duration_text, percent_text
from widgets.base.content import styled
from widgets.base.marks import Mark, Tone
from widgets.base.table import Cell, KeyedTable, Row
from widgets.base.text import gauge_parts

MARKS = {
    ItemState.QUEUED: Mark("·", "waiting", Tone.MUTED),
    ItemState.RUNNING: Mark("➜", "running", Tone.BUSY),
    ItemState.DONE: Mark("✔", "done", Tone.OK),
    ItemState.FAILED: Mark("✖", "failed", Tone.BAD),
    ItemState.SKIPPED: Mark("⊘", "left out", Tone.WARN),
}
NOTHING = "No queue: mark VMs with x and drop them together, or press e on a node."


class QueueView(KeyedTable):
    """Shows a `QueueState`; its keys concern the VM of the row under the cursor."""

    DEFAULT_CSS = """
    QueueView {
        border-top: solid $foreground 15%;
        border-title-color: $foreground;
        border-title-style: bold;
    }
    """

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("u", "move_up", "Up", show=False, id="queue.up",
                tooltip="Move the VM up in the queue"),
        Binding("x,delete", "take_out", "Take out", show=False, id="queue.remove",
                tooltip="Remove the VM from the queue; it stays where it is"),
        Binding("space", "toggle_pause", "Pause", key_display="␣", id="queue.pause",
                tooltip="Pause or resume the queue; running moves continue"),
        Binding("plus", "at_once(1)", "More in parallel", key_display="+", show=False,
                id="queue.more",
                tooltip="Let one more VM leave or enter a node at the same time"),
        Binding("minus", "at_once(-1)", "Fewer in parallel", key_display="-", show=False,
                id="queue.fewer",
                tooltip="Let one fewer VM leave or enter a node at the same time"),
        Binding("z", "stop", "Stop", id="queue.stop",
                tooltip="Cancel the rest of the queue; running moves finish"),
    ]  # fmt: skip

    @dataclass
    class MoveUp(Message):
        vm: str

    @dataclass
    class Removed(Message):
        vm: str

    @dataclass
    class PauseToggled(Message):
        """Pause the queue, or resume it."""

    @dataclass
    class LimitWanted(Message):
        """Run so many moves in parallel from now on."""

        limit: int

    @dataclass
    class Stopped(Message):
        """Start no more moves."""

    @dataclass
    class Useless(Message):
        """Why a key does nothing now."""

        reason: str

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002
        super().__init__(" ", "VM", "from", "to", "memory", "copied", "what", lines=4, id=id)
        self._state: QueueState | None = None
        self.border_title = summary(None)

    def show_queue(self, state: QueueState | None) -> None:
        """Draw this queue; `None`: there is none."""
        self._state = state
        self.border_title = summary(state)
        self.show({item.vm: _row(item) for item in state.items} if state is not None else {})

    def _selected(self) -> QueueItem | None:
        """The VM under the cursor if it waits; otherwise say why nothing is done."""
        items = self._state.items if self._state is not None else ()
        item = next((item for item in items if item.vm == self.selected_key), None)
        if item is None:
            self.post_message(self.Useless("there is no queue"))
        elif item.state is not ItemState.QUEUED:
            mark = MARKS[item.state]
            self.post_message(self.Useless(f"{item.vm} is no longer waiting: {mark.word}"))
            item = None
        return item

    def action_move_up(self) -> None:
        if (item := self._selected()) is not None:
            self.post_message(self.MoveUp(item.vm))

    def action_take_out(self) -> None:
        if (item := self._selected()) is not None:
            self.post_message(self.Removed(item.vm))

    def _goes_on(self) -> bool:
        state = self._state
        if state is None or state.finished:
            self.post_message(self.Useless("there is no queue to change"))
        return state is not None and not state.finished

    def action_toggle_pause(self) -> None:
        if self._goes_on():
            self.post_message(self.PauseToggled())

    def action_at_once(self, more: int) -> None:
        if self._state is not None and self._goes_on():
            self.post_message(self.LimitWanted(max(1, self._state.limit + more)))

    def action_stop(self) -> None:
        if self._goes_on():
            self.post_message(self.Stopped())


def summary(state: QueueState | None) -> Content:
    """The state of the queue in a line."""
    if state is None:
        return styled(NOTHING, Tone.MUTED)
    done, running = len(state.having(ItemState.DONE)), len(state.having(ItemState.RUNNING))
    waiting = len(state.having(ItemState.QUEUED))
    counts = f"{done} of {len(state.items)} done, {running} running, {waiting} waiting"
    if waiting:
        counts += f", up to {state.limit} at once"
    if state.stopped is not None:
        why = state.stopped.removeprefix("stopped ")
        how = styled(f"■ stopped {why}" if why != state.stopped else f"■ stopped: {why}", Tone.BAD)
    elif state.finished:
        how = styled("✔ finished", Tone.OK)
    elif state.paused:
        how = styled("‖ paused", Tone.WARN)
    elif state.eta_s:
        how = styled(f"about {duration_text(state.eta_s)} to go", Tone.BUSY)
    else:
        how = styled("➜ running", Tone.BUSY)
    keys = styled("" if state.finished else "u move up, x remove, +/- parallel moves", Tone.MUTED)
    return Content("  ").join([styled("Queue"), how, styled(counts), keys])


def _row(item: QueueItem) -> Row:
    mark = MARKS[item.state]
    percent = item.migration.percent if item.migration is not None else None
    filled, empty = gauge_parts(percent, 10)
    copied = f"{filled}{empty}{percent_text(percent)}" if item.migration is not None else ""
    return (
        Cell(f"{mark.glyph} {mark.word}", mark.tone),
        Cell(item.vm, Tone.STRONG),
        Cell(item.source or "?"),
        Cell(item.move.node),
        Cell(bytes_text(item.memory_bytes), Tone.MUTED),
        Cell(copied, Tone.BUSY),
        Cell(item.text, mark.tone),
    )
