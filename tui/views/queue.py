"""The queue of moves."""

from __future__ import annotations

from backends.analysis.moves.queue import ItemState
from backends.model.cluster import Cluster
from backends.operations.move.queue import STOPPED
from tui.session.queue import QueueService
from tui.views.base import Count, Opened, Tab, TableView
from widgets.base.content import styled
from widgets.base.marks import Tone
from widgets.base.selection import Selection
from widgets.tables.queue import QueueView

QUEUE = Tab("7", "queue", "Queue", "Que", "The queue of moves: its order, and how long it takes")


class MoveQueueView(TableView[QueueView]):
    def __init__(self, queue: QueueService) -> None:
        super().__init__(QueueView(id=QUEUE.name))
        self._queue = queue

    def draw(self, cluster: Cluster) -> None:
        self.widget.show_queue(self._queue.state)

    def highlighted(self) -> Selection:
        return Selection(vm=self.widget.selected_key)

    def opened(self) -> Opened:
        """The VM; of a failed move, the whole reason."""
        state, vm = self._queue.state, self.widget.selected_key
        failed = state.having(ItemState.FAILED) if state is not None else ()
        said = next((item.text for item in failed if item.vm == vm), None)
        text = styled(said, Tone.BAD) if said else None
        return Opened(self.highlighted(), title=f"The move of {vm}", text=text)

    def counts(self) -> tuple[Count, ...]:
        state = self._queue.state
        if state is None or (state.finished and state.stopped in (None, STOPPED)):
            return ()
        done = len(state.having(ItemState.DONE))
        tone = Tone.BAD if state.stopped is not None else Tone.BUSY
        return ((f"{done}/{len(state.items)}", tone),)
