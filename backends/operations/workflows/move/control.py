"""The list of a queue's moves, as the operator sees and steers it. It sends nothing."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence

from backends.aio.latest import Latest
from backends.analysis.moves.batches import at_once
from backends.analysis.moves.queue import ItemState, Move, QueueItem, QueueState, eta_s
from backends.backend import Backend
from backends.model.cluster import VM
from backends.model.errors import (
    Refused,
)
from backends.model.replace import replace
from backends.operations.progress import Progress

STOPPED = "stopped by the operator"
ABORTED = "aborted by the operator"
ABORTING = "is being aborted"


class QueueControl:
    """Keeps the state of a queue, and publishes each change in `states`.

    Its public methods may be called at any time. Raises `Refused` if a VM is given twice.
    """

    def __init__(self, backend: Backend, moves: Sequence[Move], limit: int | None) -> None:
        self._backend = backend
        self._has_ended = False
        self.changed = asyncio.Event()
        self._aborting: set[str] = set()
        """VMs whose running moves the operator aborts."""
        self._state = QueueState(self._items(moves), limit or at_once(backend.cluster))
        self.states: Latest[QueueState] = Latest()
        self._publish()

    @property
    def state(self) -> QueueState:
        return self._state

    @property
    def takes_more(self) -> bool:
        return not self._has_ended and self._state.stopped is None

    def pause(self) -> None:
        """Begin no more moves for now. Running ones continue."""
        self._change(replace(self._state, paused=True))

    def resume(self) -> None:
        """Continue after a pause."""
        self._change(replace(self._state, paused=False))

    def expect_abort(self, vm: str) -> bool:
        """The operator aborts the running move of this VM: that does not stop the others.

        They are paused, because nothing may begin before the VM is out of maintenance again; call
        `resume` then. Returns whether any others wait.
        """
        running = {item.vm: item for item in self._state.having(ItemState.RUNNING)}
        if vm not in running:
            if any(item.vm == vm and item.is_sent for item in self._state.ready):
                self.remove(vm)
            return False
        self._aborting.add(vm)
        self._put(replace(running[vm], text=ABORTING, migration=None))
        if self._over or self._state.paused:
            return False
        self.pause()
        return True

    def abort_failed(self, vm: str) -> None:
        """The move of this VM goes on, and is reported again. The others stay paused."""
        self._aborting.discard(vm)

    def stop(self) -> None:
        """Begin no more moves at all. Running ones continue to their end."""
        if not self._state.finished:
            self._halt(STOPPED)

    def move_up(self, vm: str) -> None:
        """Let a waiting VM begin before the one that waits above it."""
        self._change(self._state.with_earlier(vm))

    def set_limit(self, limit: int) -> None:
        """Set how many VMs may leave or enter a node at once. Running moves are not affected."""
        self._change(replace(self._state, limit=max(1, limit)))

    def remove(self, vm: str) -> None:
        """Remove a waiting VM from the queue."""
        self._change(self._state.without(vm))

    def _append(self, moves: Sequence[Move]) -> None:
        if not self.takes_more:
            raise Refused("the queue has ended")
        new = self._items(moves)
        names = {item.vm for item in new}
        for item in self._state.having(ItemState.QUEUED, ItemState.RUNNING):
            if item.vm in names:
                raise Refused(f"{item.vm} is already in the queue", fix="remove it first")
        kept = tuple(item for item in self._state.items if item.vm not in names)
        self._change(replace(self._state, items=(*kept, *new)))

    def _items(self, moves: Sequence[Move]) -> tuple[QueueItem, ...]:
        cluster, now = self._backend.cluster, time.time()
        items = tuple(_item(cluster.vm(move.vm), move, now) for move in moves)
        if len({item.vm for item in items}) < len(items):
            raise Refused("a VM cannot be moved to two nodes at once", fix="name it once")
        return items

    @property
    def _over(self) -> bool:
        waits = self._state.having(ItemState.QUEUED)
        return not waits or self._state.stopped is not None

    @property
    def _is_held_up(self) -> bool:
        return self._state.paused or self._state.stopped is not None

    def _waits(self, vm: str) -> bool:
        """Whether the VM has not been removed from the queue meanwhile."""
        ahead = self._state.having(ItemState.RUNNING, ItemState.QUEUED)
        return any(item.vm == vm for item in ahead)

    def _show_progress(self, progress: Progress) -> None:
        """Update the row of a running move. It also reports about VMs that it takes along."""
        running = {item.vm for item in self._state.having(ItemState.RUNNING)}
        if progress.vm not in running - self._aborting:
            return
        now = self._state.item(progress.vm)
        migration = progress.migration or now.migration
        rate = (migration and migration.rate_bytes_per_s) or now.rate_bytes_per_s
        self._put(replace(now, text=progress.text, migration=migration, rate_bytes_per_s=rate))

    def _halt(self, why: str) -> None:
        stopped = replace(self._state, stopped=self._state.stopped or why)
        self._change(stopped.with_none_waiting(why))

    def _end(self, vm: str, state: ItemState, text: str) -> None:
        ended_at = self._backend.cluster.taken_at
        item = replace(
            self._state.item(vm), state=state, text=text, migration=None, ended_at=ended_at
        )
        self._put(item)

    def _put(self, item: QueueItem) -> None:
        self._state = self._state.with_item(item)
        self._publish()

    def _change(self, state: QueueState) -> None:
        self._state = state
        self._publish()
        self.changed.set()

    def _publish(self) -> None:
        going = [item for item in self._state.items if item.vm not in self._aborting]
        self._state = replace(self._state, eta_s=eta_s(going, self._state.limit))
        self.states.publish(self._state)


def _item(vm: VM | None, move: Move, now: float) -> QueueItem:
    if vm is None:  # It was deleted while the plan was open, and is skipped in its turn.
        return QueueItem(move, None, queued_at=now)
    return QueueItem(move, vm.node, memory_bytes=vm.memory_bytes, queued_at=now)
