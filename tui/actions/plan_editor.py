"""Keeps the operator's edits of a plan for as long as its dialog is open."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from backends.model.overview import NO_EDITS
from backends.model.replace import replace
from backends.operations.core.proposal import Context, P, Proposal
from tui.dialogs.content import Confirmation, Switch
from tui.dialogs.proposal import proposal_dialog
from tui.session.runner import ActionRunner


class PlanEditor:
    def __init__(self, runner: ActionRunner) -> None:
        self._runner = runner
        self._edits = NO_EDITS

    @property
    def context(self) -> Context:
        """Return the context to plan with."""
        return replace(self._runner.context, edits=self._edits)

    def dialog(
        self,
        proposal: Proposal[P],
        start: Callable[[Proposal[P]], object],
        switches: Iterable[Switch] = (),
    ) -> Confirmation:
        """Return the content of a dialog in which the plan can be edited."""
        return proposal_dialog(proposal, start, switches)
