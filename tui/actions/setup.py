"""Puts a domain under Pacemaker, makes a VM fit to migrate, or releases it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial

from msgspec import Struct

from backends.model.cluster import Cluster
from backends.model.replace import replace
from backends.operations.planning.proposal import AnyProposal, Context
from backends.operations.planning.series import name_or_count
from backends.operations.workflows.adoption.release import propose_release
from backends.operations.workflows.fixes.live_migration import propose_fit, propose_fits
from tui.action import ActionSpec, Scope
from tui.actions.marked import start_and_unmark
from tui.actions.plan_editor import PlanEditor
from tui.actions.services import Services
from tui.dialogs.content import Confirmation
from tui.dialogs.proposal import proposal_dialog
from tui.session.runner import running_action
from widgets.base.selection import Selection


class Setup(Struct, frozen=True):
    spec: ActionSpec
    propose: Callable[[Context, str], Awaitable[AnyProposal]]


async def _propose_adoption(context: Context, domain: str) -> AnyProposal:
    # Imported here, so that the board appears before the doctor is loaded.
    from backends.operations.workflows.adoption.proposal import propose_adoption
    from backends.operations.workflows.adoption.resource import Wishes

    return await propose_adoption(context, domain, Wishes())


_FIX = ActionSpec(
    "fix", "Fix", "Configure the VM for live migration", Scope.VM, "f", takes_marks=True
)
_ADOPT = ActionSpec("adopt", "Adopt", "Let Pacemaker manage the domain (import)", Scope.DOMAIN, "I")
_RELEASE = ActionSpec(
    "release", "Release", "Remove the VM from Pacemaker; the guest keeps running", Scope.VM
)
SETUPS = (
    Setup(_FIX, propose_fit),
    Setup(_ADOPT, _propose_adoption),
    Setup(_RELEASE, propose_release),
)


class SetupAction:
    def __init__(self, setup: Setup, services: Services) -> None:
        self._board = services.board
        self._spec, self._propose = setup.spec, setup.propose
        self._runner, self._queue, self._doctor = services.runner, services.queue, services.doctor

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return self.objection(chosen) is None

    def objection(self, chosen: Selection) -> str | None:
        return None if self._spec.subject(chosen) else f"Select a {self._spec.about.value} first."

    def begin(self, chosen: Selection) -> None:
        if names := self._spec.names(chosen):
            self._runner.propose(
                f"{self._spec.label} {name_or_count(names)}",
                partial(self._make, names, PlanEditor(self._runner)),
            )

    async def _make(
        self, names: tuple[str, ...], editor: PlanEditor, _variant: int
    ) -> Confirmation:
        self._queue.require_free(alone=True)
        if names[1:]:  # only a fix takes marks
            start = partial(
                start_and_unmark, self._runner, self._board, names, then=self._doctor.examine
            )
            return editor.dialog(await propose_fits(editor.context, names), start)
        return proposal_dialog(await self._propose(self._runner.context, names[0]), self._start)

    def _start(self, proposal: AnyProposal) -> None:
        self._board.unmark([proposal.name])
        action = replace(running_action(proposal), vms=(proposal.name,))
        self._runner.start(proposal, self._doctor.examine, action)
