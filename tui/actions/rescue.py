"""Aborts or guards a running migration, and recovers a VM after a failed one."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import aclosing, suppress

from backends.analysis.moves.outcome import endangered
from backends.analysis.moves.queue import ItemState
from backends.analysis.op_history import runs_on_after_failure
from backends.analysis.stops import limits_of
from backends.backend import Backend, ticking
from backends.model.cluster import VM, Cluster, Migration, Phase, VMState
from backends.model.errors import VmferryError
from backends.operations.core.steps import ProgressCallback
from backends.operations.rescue.run import also_stopped, effective_mode, objection, rescue, steps
from backends.operations.rescue.steps import RescueMode
from tui.action import ActionSpec, Scope
from tui.actions.live_dialog import following_migration
from tui.dialogs.content import (
    Answer,
    Confirmation,
    Line,
    commands_lines,
    heading,
    numbered,
    plain,
    point,
    refused,
    warning,
)
from tui.session.queue import QueueService
from tui.session.runner import NO_VM, ActionRunner, RunningAction
from widgets.base.marks import Tone
from widgets.base.selection import Selection

TITLES = {
    RescueMode.ABORT: "Abort the migration of {0}",
    RescueMode.GUARD: "Guard the migration of {0}",
    RescueMode.RECOVER: "Recover {0}",
    RescueMode.CUT: "Abort the migration of {0}",
}
_DOING = {
    RescueMode.ABORT: "aborting the migration of {0}",
    RescueMode.GUARD: "guarding the migration of {0}",
    RescueMode.RECOVER: "recovering {0}",
    RescueMode.CUT: "aborting the migration of {0}",
}
_MEANINGS = {
    RescueMode.ABORT: (
        "This aborts the migration. The guest keeps running on {source}, and is not restarted."
    ),
    RescueMode.GUARD: (
        "{vm} stays in maintenance mode until the migration has ended. After the timeout the "
        "migration may still finish or stop; the guest is not restarted in either case."
    ),
    RescueMode.RECOVER: (
        "The migration of {vm} failed, but its guest still runs on {source}. This clears the "
        "failure without restarting the guest."
    ),
    RescueMode.CUT: "This aborts the migration. {vm} is guarded, and keeps running on {source}.",
}
_ORDER = {
    RescueMode.ABORT: (
        "put {vm} into maintenance mode",
        (
            "libvirt cancels the migration; if the guest has already switched over, the move is "
            "completed"
        ),
        "remove the constraint of the move",
        "clear the operation history of {vm}, and probe where it runs",
        "once the scheduler plans no action for {vm}, end its maintenance mode",
    ),
    RescueMode.GUARD: (
        "put {vm} into maintenance mode",
        "the migration finishes or stops; its timeout does not restart the guest",
        "once it has ended, remove the constraint",
        "clear the operation history of {vm}, and probe where it runs",
        "once the scheduler plans no action for {vm}, end its maintenance mode",
    ),
    RescueMode.RECOVER: (
        "put {vm} into maintenance mode",
        "remove the constraint of the move",
        "clear the operation history of {vm}, and probe where it runs",
        "once the scheduler plans no action for {vm}, end its maintenance mode",
    ),
    RescueMode.CUT: (
        "libvirt cancels the migration",
        (
            "the running guard finds {vm} on {source}, removes the constraint, and ends "
            "maintenance mode"
        ),
    ),
}
WORD = "REBOOT"
_BEGINS_S = 30.0
"""How long the dialog waits for the copy of a move that has just been confirmed."""
_ENDANGERED = (
    "{0} is migrating to a node where it ran before: Pacemaker may restart its guest if the "
    "configuration changes before it has arrived. If you can, wait until then."
)
_STOPPED = "{0} is stopped as well: its placement depends on {1}"
_LABELS = {
    RescueMode.ABORT: "Abort migration",
    RescueMode.GUARD: "Guard",
    RescueMode.RECOVER: "Recover",
    RescueMode.CUT: "Abort migration",
}


def abort_or_recover(vm: VM) -> RescueMode:
    """What the key for "abort" does to this VM: after a failed migration it can only be
    recovered."""
    return RescueMode.RECOVER if vm.state in (VMState.BLOCKED, VMState.FAILED) else RescueMode.ABORT


def rescue_dialog(
    backend: Backend,
    vm: VM,
    way: RescueMode,
    then: Callable[[], None],
    stopped: Sequence[str] = (),
) -> Confirmation:
    """The dialog with the steps and their commands. Their order comes from field experience.

    `stopped`: the other VMs whose guests Pacemaker stops because of it.
    """
    if reason := why_not(backend, vm, way):
        return refused(reason, *_other_ways(vm, backend.cluster.migration(vm.id), reason))
    migration = backend.cluster.migration(vm.id)
    source = migration.source if migration is not None else runs_on_after_failure(vm) or "its node"
    words = {"vm": vm.id, "source": source}
    others = endangered(backend.cluster, vm.id)
    answer = Answer(_LABELS[way], then)
    bad = bool(others or stopped)
    return Confirmation(
        lines=(
            plain(_MEANINGS[way].format(**words)),
            *((plain(""), warning(_ENDANGERED.format(", ".join(others)))) if others else ()),
            *(point(_STOPPED.format(other, vm.id), Tone.BAD, "✖") for other in stopped),
            *map(warning, limits_of(backend.cluster, stopped)),
            heading("What will happen"),
            *numbered(step.format(**words) for step in _ORDER[way]),
            *commands_lines(steps(backend.cluster, vm, way)),
        ),
        enter=None if bad else answer,
        typed=answer if bad else None,
        words=(vm.id, WORD),
        bad=bad,
    )


def why_not(backend: Backend, vm: VM, way: RescueMode) -> str | None:
    """Why it is not possible or not needed now; `None` if it is."""
    return objection(backend, vm, way) or _needless(vm, way)


def _needless(vm: VM, way: RescueMode) -> str | None:
    """A second guard would save the maintenance mode of the first one as the state to restore."""
    if way is RescueMode.GUARD and vm.maintenance:
        return f"{vm.id} is already guarded: it is in maintenance mode"
    return None


def _other_ways(vm: VM, migration: Migration | None, reason: str) -> tuple[Line, ...]:
    if migration is not None and migration.phase is Phase.COPYING:
        text = "allow more downtime: then the copy may still end in time"
        return (plain(""), point(text, Tone.MUTED, "D"))
    if vm.constraints and "remove its constraint" in reason:
        return (plain(""), point("press c to remove the constraint", Tone.MUTED, "c"))
    return ()


def _recover_label(cluster: Cluster, chosen: Selection) -> str | None:
    vm = cluster.vm(chosen.vm) if chosen.vm is not None else None
    return "Recover" if vm is not None and abort_or_recover(vm) is RescueMode.RECOVER else None


ABORT = ActionSpec(
    "abort",
    "Abort",
    "Abort the migration of the selected VM safely; recover it after a failed one",
    Scope.VM,
    key="a",
    show=True,
    urgent=True,
    command="abort",
    by_state=_recover_label,
)
GUARD = ActionSpec(
    "guard",
    "Guard",
    "Guard the migration: then its timeout does not restart the guest",
    Scope.VM,
    key="g",
    show=True,
    urgent=True,
)


class RescueAction:
    """`way` returns what to do about a VM."""

    def __init__(
        self, runner: ActionRunner, queue: QueueService, way: Callable[[VM], RescueMode]
    ) -> None:
        self._runner = runner
        self._queue = queue
        self._way = way

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        vm = cluster.vm(chosen.vm) if chosen.vm is not None else None
        if vm is None:
            return False
        if self._queue.has(vm.id, ItemState.RUNNING) or self._can_be_removed(vm):
            return True
        failed = vm.state in (VMState.BLOCKED, VMState.FAILED)
        return cluster.migration(vm.id) is not None or (
            failed and self._way(vm) is RescueMode.RECOVER
        )

    def objection(self, chosen: Selection) -> str | None:
        vm = self._runner.selected_vm(chosen)
        if vm is not None and (self._can_be_removed(vm) or self._is_about_to_copy(vm.id)):
            return None
        return (
            NO_VM if vm is None else why_not(self._runner.backend, vm, self._now(vm, self._way(vm)))
        )

    def begin(self, chosen: Selection) -> None:
        selected = self._runner.vm_or_warn(chosen)
        if selected is None:
            return
        vm, way = selected, self._way(selected)

        async def make(_variant: int) -> Confirmation:
            if self._can_be_removed(vm):
                return Confirmation(
                    lines=(plain(f"The move of {vm.id} is queued, and has not started."),),
                    enter=Answer("Remove from the queue", lambda: self._remove(vm)),
                )
            await self._until_it_copies(vm.id)
            if self._is_about_to_copy(vm.id):
                return refused(f"the copy of {vm.id} has not started yet: try again once it has")
            backend = self._runner.backend
            now = backend.cluster.vm(vm.id) or vm
            mode = self._now(now, way)
            stopped = () if why_not(backend, now, mode) else await also_stopped(backend, now, mode)
            dialog = rescue_dialog(
                backend, now, mode, lambda: self._rescue(vm.id, way, stopped), stopped
            )
            return following_migration(dialog, self._runner, vm.id)

        self._runner.propose(TITLES[way].format(vm.id), make)

    def _can_be_removed(self, vm: VM) -> bool:
        moves = self._runner.backend.cluster.migration(vm.id) is not None
        aborts = self._way(vm) is RescueMode.ABORT
        return aborts and not moves and self._queue.has(vm.id, ItemState.QUEUED)

    def _remove(self, vm: VM) -> None:
        if self._can_be_removed(vm):
            self._queue.remove(vm.id)
        else:
            self._runner.warn(f"The move of {vm.id} has started meanwhile. Press a to abort it.")

    def _is_about_to_copy(self, vm: str) -> bool:
        migration = self._runner.backend.cluster.migration(vm)
        if migration is None:
            return self._queue.has(vm, ItemState.RUNNING)
        return migration.phase in (Phase.REQUESTED, Phase.WAITING)

    async def _until_it_copies(self, vm: str) -> None:
        """Only a running copy can be aborted or guarded."""
        if not self._is_about_to_copy(vm):
            return
        with suppress(TimeoutError):
            async with (
                asyncio.timeout(_BEGINS_S),
                aclosing(ticking(self._runner.backend)) as states,
            ):
                async for _ in states:
                    if not self._is_about_to_copy(vm):
                        return

    def _now(self, vm: VM, way: RescueMode) -> RescueMode:
        return effective_mode(self._runner.journal, self._runner.backend.cluster, vm, way)

    def _rescue(self, vm: str, way: RescueMode, confirmed: Sequence[str]) -> None:
        what = TITLES[way].format(vm)
        action = RunningAction((vm,), _DOING[way].format(vm), f"{what}: not done", is_rescue=True)
        self._runner.supersede(vm)
        backend, journal = self._runner.backend, self._runner.journal
        others_wait = way is RescueMode.ABORT and self._queue.expect_abort(vm)

        async def workflow(report: ProgressCallback) -> None:
            try:
                await rescue(backend, vm, way, journal, report, confirmed)
            except VmferryError:
                self._queue.abort_failed(vm)
                self._runner.not_superseded(vm)
                raise

        self._runner.carry_out(action, workflow, self._queue.resume if others_wait else None)
