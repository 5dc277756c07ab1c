"""Applies the doctor's fixes, at once or when the VM stops the next time.

The dialog shows what is set, what the scheduler would do because of it, and when.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from backends.analysis.stops import limits_of, stopped_guests
from backends.journal.store import JournalEntry
from backends.model.cluster import Cluster
from backends.model.findings import Report as DoctorsReport
from backends.model.plan import Action
from backends.model.replace import replace
from backends.operations.core.preflight import predict_side_effects
from backends.operations.core.steps import Progress, ProgressCallback, Stage
from backends.operations.fixes.deferred import cancel, due_fixes, waiting
from backends.operations.fixes.rules import VmFix, When, guests_stopped, in_short, vm_fixes
from backends.operations.fixes.run import apply_fix
from backends.operations.resume import describe, resume
from tui.actions.clear import WORD, predicted_lines
from tui.dialogs.content import (
    Answer,
    Confirmation,
    Line,
    commands_lines,
    heading,
    plain,
    point,
    refused,
    warning,
)
from tui.session.doctor import DoctorService
from tui.session.queue import QueueService
from tui.session.runner import ActionRunner, RunningAction, names
from widgets.base.marks import Tone
from widgets.doctor.rows import PendingFix

_LATER = (
    "Enter: apply the fix the next time the VM is stopped. vmferry must be running then. Pending "
    "fixes are listed, and can be cancelled, in the doctor view."
)
_NOW = "If you type the VM's name: apply the fix now. Pacemaker restarts the guest."
_MOST = 3
_ONE_BY_ONE = "To apply a fix now, with a restart, select only its VM."


def fix_dialog(
    cluster: Cluster,
    fixes: Sequence[VmFix],
    predicted: Sequence[Action],
    then: Callable[[When, bool], None],
) -> Confirmation:
    """The dialog for fixes. `predicted`: what the scheduler would do if all of them were applied.

    Guests are restarted one VM at a time: fixes for several VMs that stop guests can only wait for
    the next stops.
    """
    if not fixes:
        return refused(
            "vmferry cannot fix any of this itself. Run the commands that the doctor shows."
        )
    if migrating := ", ".join(migration.vm for migration in cluster.migrations):
        return refused(f"a migration is running ({migrating}): a change now could reboot its guest")
    stopped = tuple(
        dict.fromkeys(vm for each in fixes for vm in guests_stopped(cluster, each, predicted))
    )
    one = len(fixes) == 1
    label = "Now, with a reboot" if stopped else "Apply"
    now = Answer(label, lambda: then(When.NOW, bool(stopped)))
    later = Answer(
        "At its next stop" if one else "At their next stops", lambda: then(When.AT_NEXT_STOP, False)
    )
    return Confirmation(
        lines=(
            *_what(fixes),
            *predicted_lines(cluster, predicted, "What the scheduler would do then"),
            *_when(cluster, stopped, predicted, one=one),
            *commands_lines([command for each in fixes for command in each.commands]),
        ),
        enter=later if stopped else now,
        typed=now if stopped and one else None,
        words=(fixes[0].vm, WORD),
        bad=bool(stopped),
        version=cluster.version,
    )


def _what(fixes: Sequence[VmFix]) -> Iterator[Line]:
    """A long list names only the VMs, so that the scheduler's prediction stays visible. The
    commands are listed in full below it."""
    if len(fixes) <= _MOST:
        yield from (point(in_short(fix.commands), glyph="✎") for fix in fixes)
    else:
        yield point(", ".join(fix.vm for fix in fixes), glyph="✎")


def _when(
    cluster: Cluster, stopped: Sequence[str], predicted: Sequence[Action], *, one: bool
) -> Iterator[Line]:
    if stopped:
        yield heading("When")
        yield plain(f"✖ If applied now, it stops the guest of {', '.join(stopped)}.", Tone.BAD)
        told = stopped_guests(cluster, predicted)
        yield from map(warning, limits_of(cluster, [vm for vm in stopped if vm not in told]))
        yield point(_LATER)
        yield point(_NOW if one else _ONE_BY_ONE)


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
            if reason := self._queue.objection(alone=True):
                return refused(reason)
            predicted = await self._predict(chosen)
            shown = predicted if len(chosen) == 1 else None
            return fix_dialog(
                self._runner.backend.cluster,
                chosen,
                predicted,
                lambda when, reboot: self._fix(chosen, when, shown, reboot),
            )

        self._runner.propose(f"Fix {vms}: {checks}", make)

    async def _predict(self, chosen: Sequence[VmFix]) -> tuple[Action, ...]:
        """Simulate all fixes together: a simulation for each would keep the scheduler busy for
        long."""
        if not chosen or self._runner.backend.cluster.migrations:
            return ()
        commands = tuple(command for fix in chosen for command in fix.commands)
        return await predict_side_effects(self._runner.backend, commands)

    def _fix(
        self,
        chosen: Sequence[VmFix],
        when: When,
        shown: Sequence[Action] | None,
        allow_reboot: bool,
    ) -> None:
        vms = tuple(dict.fromkeys(fix.vm for fix in chosen))
        ended = "Done" if when is When.NOW else "Waiting"
        failed = f"{names(vms)}: not fixed completely"
        action = RunningAction(vms, f"fixing {names(vms)}", failed, ended=ended)
        self._runner.carry_out(
            action,
            partial(self._apply_in_turn, chosen, when, shown, allow_reboot),
            self._doctor.examine,
        )

    async def _apply_in_turn(
        self,
        chosen: Sequence[VmFix],
        when: When,
        shown: Sequence[Action] | None,
        allow_reboot: bool,
        report: ProgressCallback,
    ) -> None:
        """Apply the fixes one after the other. The first failure ends it."""
        for fix in chosen:
            await apply_fix(
                self._runner.backend,
                fix,
                self._runner.journal,
                report,
                when,
                allow_reboot=allow_reboot,
                shown=shown,
            )
        if len(chosen) > 1:
            done = "fixed" if when is When.NOW else "will be fixed at their next stop"
            report(Progress("", Stage.DONE, f"{len(chosen)} VMs {done}"))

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
        action = RunningAction((intent.vm,), describe(intent), f"{intent.vm}: not fixed completely")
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
            self._runner.warn(f"{wanted.what}: it is already being applied, or has ended")
        self.update_waiting()
