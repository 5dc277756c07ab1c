"""Starts a confirmed action for the marked VMs."""

from __future__ import annotations

from backends.model.replace import replace
from backends.operations.core.proposal import AnyProposal
from tui.actions.services import Services
from tui.dialogs.content import Then
from tui.session.runner import running_action


def start_and_unmark(
    services: Services, names: tuple[str, ...], proposal: AnyProposal, then: Then | None = None
) -> None:
    """Start the proposal, and remove the marks, so that the next key does not hit the same VMs."""
    action = running_action(proposal)
    if names[1:]:
        action = replace(action, vms=tuple(dict.fromkeys((*names, *action.vms))))
    services.board.unmark(names)
    services.runner.start(proposal, then, action)
