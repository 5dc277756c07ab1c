"""Starts a confirmed action for the marked VMs."""

from __future__ import annotations

from backends.model.replace import replace
from backends.operations.planning.proposal import AnyProposal
from tui.actions.move import DragBoard
from tui.dialogs.content import Then
from tui.session.runner import ActionRunner, running_action


def start_and_unmark(
    runner: ActionRunner,
    board: DragBoard,
    names: tuple[str, ...],
    proposal: AnyProposal,
    then: Then | None = None,
) -> None:
    """Start the proposal, and remove the marks, so that the next key does not hit the same VMs."""
    action = running_action(proposal)
    if names[1:]:
        action = replace(action, vms=tuple(dict.fromkeys((*names, *action.vms))))
    board.unmark(names)
    runner.start(proposal, then, action)
