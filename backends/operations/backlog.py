"""Carries out moves that were confirmed one after the other, as by several drops, in one queue."""

from __future__ import annotations

from backends.analysis.moves.queue import ItemState
from backends.backend import Backend
from backends.model.errors import Refused, VmferryError, join_errors
from backends.model.replace import replace
from backends.operations.execution import run_proposal
from backends.operations.progress import Progress, ProgressCallback, Stage
from backends.operations.sending.run import Run
from backends.operations.workflows.move.proposal import MoveProposal, in_queue, moves_of
from backends.operations.workflows.move.queue import MoveQueue, PartlyRefused
from backends.operations.workflows.move.waves import Advice


class Backlog:
    """Hands each proposal to `run_proposal` when its moves are at the front of `queue`."""

    def __init__(self, backend: Backend, advised: Advice) -> None:
        self.queue = MoveQueue(backend, (), advised=advised)
        self._proposals: dict[str, MoveProposal] = {}
        """By the VMs that they move."""
        self._has_ended = False
        self._errors: list[VmferryError] = []

    @property
    def takes_more(self) -> bool:
        """Whether moves may still be added."""
        return not self._has_ended and self.queue.state.stopped is None

    def add(self, proposal: MoveProposal) -> None:
        """Append confirmed moves. Raises `Refused` if the queue has ended or already has a VM."""
        if not self.takes_more:
            raise Refused("the queue has ended")
        moves = moves_of(proposal)
        self.queue.add(moves)
        self._proposals |= {move.vm: proposal for move in moves}

    async def run(self, report: ProgressCallback) -> None:
        """Carry out all proposals, then raise their errors. One that fails stops the later ones.
        One that is refused, as a whole or in part, does not."""

        def report_step(progress: Progress) -> None:
            if not progress.partial:  # What was skipped is summed up in the end.
                report(progress)

        try:
            while proposal := self._find_next():
                consent = proposal.stakes.full_consent
                try:
                    await run_proposal(self._make_turn(proposal), consent, report_step)
                except Refused as refusal:
                    self._errors.append(refusal)
                    self.queue.skip_waiting(moves_of(proposal), refusal.what)
                except VmferryError as failure:
                    self._errors.append(failure)
                    self.queue.halt(failure.what)
        finally:
            self._has_ended = True
            self.queue.states.close()
        if self._errors:
            raise join_errors(self._errors)
        moves = [item.move for item in self.queue.state.items]
        if not moves:
            report(Progress("", Stage.DONE, "every move was cancelled", partial=True))
        self.queue.report_skipped(moves, report)

    def _make_turn(self, proposal: MoveProposal) -> MoveProposal:
        """Return the proposal for its turn in the queue. If only some of its moves are refused, the
        turn ends as usual, with the check of the guests, and the error is kept for the end."""
        turn = in_queue(proposal, self.queue)

        async def take_turn(confirmed: MoveProposal, run: Run) -> None:
            try:
                await turn.run(confirmed, run)
            except PartlyRefused as refusal:
                self._errors.append(refusal)
                run.report(Progress("", Stage.DONE, refusal.what, partial=True))

        return replace(turn, run=take_turn)

    def _find_next(self) -> MoveProposal | None:
        """Return the proposal of the first move that waits, unless the queue has stopped."""
        state = self.queue.state
        waiting = state.ready or state.having(ItemState.QUEUED)
        if not waiting or state.stopped is not None:
            return None
        return self._proposals[waiting[0].vm]
