"""The queue of moves on the screen."""

from __future__ import annotations

from collections.abc import Callable, Collection
from functools import partial

from textual.content import Content

from backends.analysis.moves.pending import describe_wait, list_pending
from backends.analysis.moves.queue import ItemState, QueueState
from backends.model.errors import Refused
from backends.model.keys import own_key
from backends.model.plan import Verdict
from backends.model.replace import replace
from backends.operations.backlog import Backlog
from backends.operations.sending.waiter import Waiter
from backends.operations.states import STUCK_AFTER_S
from backends.operations.workflows.move.proposal import MoveProposal, moves_of
from backends.operations.workflows.move.queue import MoveQueue
from tui.dialogs.content import Confirmation, Line
from tui.session.runner import QUEUE_FAILED, ActionRunner, RunningAction
from widgets.base.content import styled
from widgets.base.marks import Tone


class QueueService:
    """Runs one queue at a time. `advised` applies the doctor's findings to a verdict."""

    def __init__(self, runner: ActionRunner, advised: Callable[[Verdict], Verdict]) -> None:
        self._runner = runner
        self._advised = advised
        self._queue: MoveQueue | None = None
        self._backlog: Backlog | None = None
        self._host: RunningAction | None = None
        """The action that runs the backlog."""

    @property
    def state(self) -> QueueState | None:
        """The queue as it is, or as it ended."""
        return self._queue.state if self._queue is not None else None

    @property
    def pending(self) -> dict[str, str]:
        """The targets of the VMs that will have moved before a new move begins."""
        return list_pending(self._runner.backend.cluster, self.state)

    @property
    def is_busy(self) -> bool:
        """Whether a new move would wait behind others in the running queue."""
        return self._takes_more and self.state is not None and not self.state.finished

    def is_moving(self) -> bool:
        """Whether our own moves are running, from their preparation to their last check."""
        state = self.state
        is_open = state is not None and not state.finished
        if is_open and state is not None and state.paused and not state.having(ItemState.RUNNING):
            return False
        actions = self._runner.under_way
        return any(a.is_move or a.node or (a.reboots_nodes and is_open) for a in actions)

    def with_wait(self, dialog: Confirmation) -> Confirmation:
        """Return the dialog of new moves with a line on what they wait for, if anything."""

        def describe() -> Content:
            return styled(self._describe_wait() or "Starts immediately.", Tone.WARN)

        can_be_confirmed = dialog.enter is not None or dialog.typed is not None
        if not can_be_confirmed or self._describe_wait() is None:
            return dialog
        return replace(dialog, status=Line(describe(), renew=describe))

    def _describe_wait(self) -> str | None:
        """Say what a new move has to wait for; `None` if it would start at once."""
        is_paused = self._takes_more and self.state is not None and self.state.paused
        return describe_wait(self.pending, is_paused=is_paused)

    def has(self, vm: str, *states: ItemState) -> bool:
        """Whether the move of this VM is in one of these states."""
        return self.state is not None and any(each.vm == vm for each in self.state.having(*states))

    def objection(self, *, alone: bool = False) -> str | None:
        """Why moves cannot be added now; `alone`: why nothing else may start."""
        state = self.state
        if alone and state is not None and (not state.finished or self._takes_more):
            return f"the queue is still running; press {own_key('t')} to see or stop it"
        for action in self._runner.under_way:
            if action.whole_node:
                return f"vmferry is {action.what}; try again when that has finished"
        return None

    def objection_to_move(self, vms: Collection[str]) -> str | None:
        """Return why these VMs cannot be moved now, whatever the target."""
        if reason := self.objection():
            return reason
        for vm, node in self.pending.items():
            if vm in vms:
                return f"{vm} is already on its way to {node}"
        return None

    def objection_to_change(self, names: Collection[str]) -> str | None:
        """Return why these cannot be changed now. Emptying a node only reserves its own VMs."""
        cluster = self._runner.backend.cluster
        are_vms = all(cluster.vm(name) for name in names)
        for action in self._runner.under_way:
            empties_nodes = action.node is not None or action.reboots_nodes
            is_unrelated = empties_nodes and are_vms and set(names).isdisjoint(action.vms)
            if action.whole_node and not is_unrelated:
                return self.objection()
        return None

    async def wait_until_free(self) -> None:
        """Wait for the queued moves. Raises `Refused` if they stand still, as in a paused queue."""
        if self.objection(alone=True):
            await Waiter(self._runner.backend).until(
                lambda _: not self.objection(alone=True), within_s=STUCK_AFTER_S, idle=True
            )
        self.require_free(alone=True)

    def require_free(self, *, alone: bool = False) -> None:
        """Raises `Refused` with the `objection`."""
        if reason := self.objection(alone=alone):
            raise Refused(reason)

    @property
    def _takes_more(self) -> bool:
        """Whether moves can be added to the running queue."""
        if self._backlog is None or not self._backlog.takes_more:
            return False
        if self._host not in self._runner.under_way:
            return False
        if len(self._backlog.queue.state.items) > 1:
            return True  # An abort ends only one of them, and `stop` has to reach the others.
        # If its only move is being aborted, that would stop the following ones.
        return not self._runner.is_superseded(self._host)

    def enqueue(self, proposal: MoveProposal) -> None:
        """Add confirmed moves to the running queue, or start a new queue with them."""
        backlog, host = self._backlog, self._host
        if backlog is None or not self._takes_more:
            backlog, host = Backlog(self._runner.backend, self._advised), None
        try:
            self.require_free()
            backlog.add(proposal)
        except Refused as error:
            self._runner.refuse(proposal, error)
            return
        vms = tuple(move.vm for move in moves_of(proposal))
        failed = QUEUE_FAILED if len(vms) > 1 else f"The move of {vms[0]} did not go as planned"
        action = RunningAction(vms, proposal.doing, failed, has_goal=True, is_move=True)
        self._runner.track_moves(host or action, proposal)
        if host is not None:
            self._runner.join(action, host)
            return
        self._backlog, self._host = backlog, action
        self._runner.carry_out(action, backlog.run)
        self.watch(backlog.queue)

    def watch(self, queue: MoveQueue) -> None:
        """Show this queue from now on."""
        self._queue = queue
        self._runner.ui.run_in_background("queue", partial(self._watch, queue), exclusive=True)

    async def _watch(self, queue: MoveQueue) -> None:
        async for _ in queue.states.read():
            self._runner.ui.redraw()

    # Changes by the operator

    def move_up(self, vm: str) -> None:
        if self._queue is not None:
            self._queue.move_up(vm)

    def remove(self, vm: str) -> None:
        if self._host is not None and self.has(vm, ItemState.QUEUED):
            self._runner.forget_move(self._host, vm)
        if self._queue is not None:
            self._queue.remove(vm)

    def set_limit(self, limit: int) -> None:
        if self._queue is not None:
            self._queue.set_limit(limit)

    def toggle_pause(self) -> None:
        if self._queue is not None and self._queue.state.paused:
            self._queue.resume()
        elif self._queue is not None:
            self._queue.pause()

    def expect_abort(self, vm: str) -> bool:
        """The operator aborts this VM's move. The others of the queue are paused; returns whether
        there are any."""
        ours = self._host in self._runner.under_way
        return ours and self._queue is not None and self._queue.expect_abort(vm)

    def abort_failed(self, vm: str) -> None:
        """The move of this VM goes on."""
        if self._queue is not None:
            self._queue.abort_failed(vm)

    def resume(self) -> None:
        """Let the waiting moves go on."""
        if self._queue is not None:
            self._queue.resume()

    def stop(self) -> None:
        if self._queue is not None:
            self._queue.stop()
