"""The plan of a move, made while its card still rests on the target."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from backends.analysis.moves.verdict import deciding_for_losses
from backends.model.errors import VmferryError
from backends.operations.planning.proposal import Context
from backends.operations.workflows.move.proposal import MoveProposal, propose_move
from tui.ui import UserInterface

HOLDS_S = 10.0
"""After this time, the nodes are asked again."""
_GROUP = "early plan"


@dataclass(slots=True)
class _Attempt:
    basis: object
    began_at: float
    ended: asyncio.Event = field(default_factory=asyncio.Event)
    proposal: MoveProposal | None = None


class EarlyPlan:
    """Keeps one plan with the default options, and gives it to the drop that it was made for."""

    def __init__(self, ui: UserInterface) -> None:
        self._ui = ui
        self._attempt: _Attempt | None = None

    def begin(self, context: Context, vms: Sequence[str], node: str) -> None:
        """Start planning this move, in place of any other."""
        if self._find_valid(context, vms, node) is not None:
            return
        attempt = _Attempt(_describe_basis(context, vms, node), time.monotonic())
        self._attempt = attempt
        work = partial(_plan, attempt, context, vms, node)
        self._ui.run_in_background(_GROUP, work, exclusive=True)

    async def take(self, context: Context, vms: Sequence[str], node: str) -> MoveProposal | None:
        """Return the plan of this move, once. `None` if there is none, or if it is outdated."""
        attempt = self._find_valid(context, vms, node)
        if attempt is None:
            self.discard()
            return None
        self._attempt = None
        await attempt.ended.wait()
        return attempt.proposal

    def discard(self) -> None:
        """Forget the plan, and stop making it."""
        self._attempt = None
        self._ui.cancel_background(_GROUP)

    def _find_valid(self, context: Context, vms: Sequence[str], node: str) -> _Attempt | None:
        attempt = self._attempt
        if attempt is None or time.monotonic() - attempt.began_at > HOLDS_S:
            return None
        return attempt if attempt.basis == _describe_basis(context, vms, node) else None


async def _plan(attempt: _Attempt, context: Context, vms: Sequence[str], node: str) -> None:
    try:
        with suppress(VmferryError):  # The drop plans again, and shows the error.
            attempt.proposal = await propose_move(context, vms, node)
    finally:
        attempt.ended.set()


def _describe_basis(context: Context, vms: Sequence[str], node: str) -> object:
    """Return a value that is equal as long as a plan of this move still holds."""
    cluster = context.backend.cluster
    state = cluster.version, deciding_for_losses(cluster)
    return tuple(vms), node, state, context.report, context.policy, context.edits, context.pending
