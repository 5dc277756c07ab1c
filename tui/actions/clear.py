"""Removes leftover constraints of a VM, after showing what would move without them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial

from backends.analysis.constraints import clearing_all, why_on_purpose
from backends.analysis.health.assessment import confined_by_bans
from backends.analysis.moves.batches import with_history_cleared
from backends.analysis.stops import limits_of, stopped_guests
from backends.doctor.advice import why_bans_protect
from backends.model import commands
from backends.model.cluster import VM, Cluster
from backends.model.findings import Report
from backends.model.plan import Action, ActionKind
from backends.model.text import all_of
from backends.operations.core.preflight import predict_side_effects
from backends.operations.move.run import clear
from tui.action import ActionSpec, Scope
from tui.dialogs.content import (
    Answer,
    Confirmation,
    Line,
    Then,
    commands_lines,
    heading,
    plain,
    point,
    refused,
    warning,
)
from tui.session.doctor import DoctorService
from tui.session.runner import NO_VM, ActionRunner, RunningAction
from widgets.base.facts import constraint_text
from widgets.base.marks import Tone
from widgets.base.selection import Selection

WORD = "REBOOT"


def clear_dialog(
    cluster: Cluster, vm: VM, predicted: Sequence[Action], then: Then, report: Report | None = None
) -> Confirmation:
    """`predicted`: what the scheduler would do without the constraints."""
    protects = tuple(why_bans_protect(vm, report.findings if report is not None else ()))
    left = (*(point(why, Tone.BAD, "✖") for why in protects), *_constraint_lines(vm))
    left += tuple(point(each.text, Tone.BAD, "✖") for each in confined_by_bans(cluster, [vm]))
    if migrating := ", ".join(migration.vm for migration in cluster.migrations):
        running = f"a migration is running ({migrating})"
        return refused(f"{running}: removing a constraint now could reboot its guest", *left)
    stopped = stopped_guests(cluster, predicted)
    answer = Answer(
        "Remove, with reboot" if stopped else "Remove anyway" if protects else "Remove", then
    )
    return Confirmation(
        lines=(
            *left,
            *predicted_lines(cluster, predicted, "What the scheduler would do without them"),
            *commands_lines(with_history_cleared(clearing_all(vm), cluster, predicted)),
        ),
        enter=None if stopped else answer,
        typed=answer if stopped else None,
        words=(vm.id, WORD),
        bad=bool(stopped or protects),
        version=cluster.version,
    )


def _constraint_lines(vm: VM) -> Iterator[Line]:
    """Each constraint, then why some seem to be deliberate: each reason once."""
    deliberate: dict[str, list[str]] = {}
    for constraint in vm.constraints:
        yield point(f"{constraint.id}: {constraint_text(constraint)}", Tone.WARN, "⚑")
        if (why := why_on_purpose(vm, constraint)) is not None:
            deliberate.setdefault(why, []).append(constraint.id)
    for why, ids in deliberate.items():
        yield warning(f"{all_of(ids)} may have been set on purpose: {why}")


def predicted_lines(
    cluster: Cluster, predicted: Sequence[Action], title: str, power_off: str | None = None
) -> list[Line]:
    """What the scheduler would do. Actions that stop a guest are marked, with the time
    that it has to shut down. `power_off`: the VM that has no such time."""
    stopped = [vm for vm in stopped_guests(cluster, predicted) if vm != power_off]
    if not predicted:
        return [heading(title), plain("✔ nothing moves, and nothing stops", Tone.OK)]
    return [
        heading(title),
        *(
            point(f"{action}: {_whose(action)} stopped", Tone.BAD, "✖")
            if stopped_guests(cluster, [action])
            else point(str(action), Tone.WARN, "➜")
            for action in predicted
        ),
        *map(warning, limits_of(cluster, stopped)),
    ]


def _whose(action: Action) -> str:
    return "all its guests are" if action.kind is ActionKind.FENCE else "its guest is"


CLEAR = ActionSpec(
    "clear",
    "Clear constraints",
    "Remove the constraints left by moves (shows a preview first)",
    Scope.VM,
    key="c",
)


class ClearAction:
    """Removes the constraints that moves left on a VM, whoever made the moves."""

    def __init__(self, runner: ActionRunner, doctor: DoctorService) -> None:
        self._doctor = doctor
        self._runner = runner

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        vm = cluster.vm(chosen.vm) if chosen.vm is not None else None
        return vm is not None and bool(vm.constraints)

    def objection(self, chosen: Selection) -> str | None:
        vm = self._runner.selected_vm(chosen)
        if vm is None:
            return NO_VM
        return None if vm.constraints else f"no move has left a constraint on {vm.id}"

    def begin(self, chosen: Selection) -> None:
        vm = self._runner.vm_or_warn(chosen)
        if vm is None:
            return
        if reason := self.objection(chosen):
            self._runner.ui.notify(reason)
        else:
            self._propose(vm)

    def _propose(self, selected: VM) -> None:
        backend = self._runner.backend

        async def make(_variant: int) -> Confirmation:
            cluster = backend.cluster
            vm = cluster.vm(selected.id) or selected
            predicted = (
                ()
                if cluster.migration(vm.id)
                else await predict_side_effects(backend, [commands.clear(vm.id)])
            )
            return clear_dialog(
                cluster, vm, predicted, lambda: self._clear(vm.id, predicted), self._doctor.report
            )

        self._runner.propose(f"Remove the leftover constraints of {selected.id}", make)

    def _clear(self, vm: str, shown: Sequence[Action]) -> None:
        what = f"removing the constraints of {vm}"
        action = RunningAction((vm,), what, f"The constraints of {vm} were not removed")
        workflow = partial(clear, self._runner.backend, vm, self._runner.journal, shown=shown)
        self._runner.carry_out(action, workflow)
