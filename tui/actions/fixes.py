"""Applies the doctor's fixes, at once or when the VM stops the next time.

The dialog shows what is set, what the scheduler would do because of it, and when.
"""

from __future__ import annotations

from functools import partial

from backends.journal.store import JournalEntry
from backends.model.findings import Report as DoctorsReport
from backends.model.replace import replace
from backends.operations.planning.proposal import Proposal
from backends.operations.resume import describe, resume
from backends.operations.workflows.fixes.catalog import When, in_short, vm_fixes
from backends.operations.workflows.fixes.deferred import cancel, due_fixes, waiting
from backends.operations.workflows.fixes.proposal import Fixes, propose_fixes
from tui.dialogs.content import (
    Confirmation,
)
from tui.dialogs.proposal import proposal_dialog
from tui.session.doctor import DoctorService
from tui.session.queue import QueueService
from tui.session.runner import ActionRunner, RunningAction, names, running_action
from widgets.doctor.rows import PendingFix


class FixAction:
    """Applies the doctor's fixes, also those that wait until their VM stops."""

    def __init__(self, runner: ActionRunner, *, doctor: DoctorService, queue: QueueService) -> None:
        self._runner = runner
        self._doctor = doctor
        self._queue = queue

    def propose(self, report: DoctorsReport) -> None:
        """Offer all fixes for the findings in `report`."""
        chosen = vm_fixes(report)
        vms = names(tuple(dict.fromkeys(fix.vm for fix in chosen)))
        checks = ", ".join(dict.fromkeys(check for each in chosen for check in each.checks))

        async def make(_variant: int) -> Confirmation:
            self._queue.require_free(alone=True)
            return proposal_dialog(await propose_fixes(self._runner.context, chosen), self._fix)

        self._runner.propose(f"Fix {vms}: {checks}", make)

    def _fix(self, proposal: Proposal[Fixes]) -> None:
        vms = tuple(dict.fromkeys(fix.vm for fix in proposal.plan.fixes))
        is_deferred = proposal.plan.when is not When.NOW
        action = replace(running_action(proposal), vms=vms, is_deferred=is_deferred)
        self._runner.start(proposal, self._doctor.examine, action)

    # Fixes that wait for a stop

    def watch_stops(self) -> None:
        """From now on, apply each waiting fix when its VM stops."""
        self.update_waiting()
        if self._runner.backend.writer is not None:
            self._runner.ui.run_in_background("next stops", self._watch_stops, exclusive=True)

    async def _watch_stops(self) -> None:
        async for entry in due_fixes(self._runner.backend, self._runner.journal):
            self._finish_waiting(entry)

    def _finish_waiting(self, entry: JournalEntry) -> None:
        """Apply a waiting fix, because its VM has stopped."""
        intent = entry.intent
        vm = intent.resource
        action = RunningAction((vm,), describe(intent), f"{vm} was not completely fixed")
        workflow = partial(resume, self._runner.backend, entry)
        self._runner.carry_out(action, workflow, self._doctor.examine)

    def update_waiting(self) -> None:
        """Read the waiting fixes from the journal, and show them in the doctor's view."""
        cluster = self._runner.backend.cluster
        waits = tuple(
            PendingFix(
                str(each.path),
                each.vm,
                in_short(each.commands),
                tuple(map(str, each.commands)),
                each.at,
            )
            for each in waiting(self._runner.journal, cluster)
        )
        if waits != self._doctor.examination.waiting:
            self._doctor.set_examination(replace(self._doctor.examination, waiting=waits))

    def cancel_waiting(self, wanted: PendingFix) -> None:
        known = waiting(self._runner.journal, self._runner.backend.cluster)
        found = next((each for each in known if str(each.path) == wanted.key), None)
        if found is not None and cancel(self._runner.journal, found):
            self._runner.ui.notify(wanted.what, "Cancelled")
        else:
            self._runner.warn(f"{wanted.what}: this fix is already being applied, or has ended")
        self.update_waiting()
