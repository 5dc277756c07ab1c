"""Aborts or guards a running migration, and recovers a VM after a failed one."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import aclosing, suppress

from backends.analysis.moves.queue import ItemState
from backends.backend import ticking
from backends.model.cluster import VM, Cluster, Migration, Phase, VMState
from backends.model.errors import VmferryError
from backends.model.keys import own_key
from backends.model.replace import replace
from backends.operations.execution import run_proposal
from backends.operations.planning.proposal import Proposal
from backends.operations.progress import ProgressCallback
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.rescue import (
    RESCUE_TEXTS,
    Rescue,
    abort_or_recover,
    propose_rescue,
    why_no_rescue,
)
from tui.action import ActionSpec, Scope
from tui.actions.live_dialog import following_migration
from tui.dialogs.content import (
    Answer,
    Confirmation,
    Line,
    plain,
    point,
    refused,
)
from tui.dialogs.proposal import proposal_dialog
from tui.session.queue import QueueService
from tui.session.runner import NO_VM, ActionRunner, running_action
from widgets.base.marks import Tone
from widgets.base.selection import Selection

_BEGINS_S = 30.0
"""How long the dialog waits for the copy of a move that has just been confirmed."""


def _other_ways(migration: Migration | None) -> tuple[Line, ...]:
    if migration is not None and migration.phase is Phase.COPYING:
        text = "allow more downtime, so that the migration can finish in time"
        return (plain(""), point(text, Tone.MUTED, own_key("D")))
    return ()


def _recover_label(cluster: Cluster, chosen: Selection) -> str | None:
    vm = cluster.vm(chosen.vm) if chosen.vm is not None else None
    return "Recover" if vm is not None and abort_or_recover(vm) is RescueMode.RECOVER else None


ABORT = ActionSpec(
    "abort",
    "Abort",
    "Safely abort the selected VM's migration, or recover the VM after a failed migration",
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
    "Put the migrating VM into maintenance mode, so that a timeout cannot restart the guest",
    Scope.VM,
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
        return NO_VM if vm is None else why_no_rescue(self._runner.context, vm, self._way(vm))

    def begin(self, chosen: Selection) -> None:
        vm = self._runner.vm_or_warn(chosen)
        if vm is not None:
            title = RESCUE_TEXTS[self._way(vm)].title.format(vm=vm.id)
            self._runner.propose(title, lambda _: self.make_dialog(vm))

    async def make_dialog(self, vm: VM) -> Confirmation:
        way = self._way(vm)
        if self._can_be_removed(vm):
            return Confirmation(
                lines=(plain(f"The move of {vm.id} is queued and has not started."),),
                enter=Answer("Remove from the queue", lambda: self._remove(vm)),
            )
        await self._until_it_copies(vm.id)
        if self._is_about_to_copy(vm.id):
            return refused(f"the memory copy of {vm.id} has not started yet; try again in a moment")
        context, cluster = self._runner.context, self._runner.backend.cluster
        if reason := why_no_rescue(context, cluster.vm(vm.id) or vm, way):
            dialog = refused(reason, *_other_ways(cluster.migration(vm.id)))
        else:
            dialog = proposal_dialog(await propose_rescue(context, vm.id, way), self._rescue)
        return following_migration(dialog, self._runner, vm.id)

    def _can_be_removed(self, vm: VM) -> bool:
        moves = self._runner.backend.cluster.migration(vm.id) is not None
        aborts = self._way(vm) is RescueMode.ABORT
        return aborts and not moves and self._queue.has(vm.id, ItemState.QUEUED)

    def _remove(self, vm: VM) -> None:
        if self._can_be_removed(vm):
            self._queue.remove(vm.id)
        else:
            self._runner.warn(
                f"The move of {vm.id} has already started. Press {own_key('a')} to abort it."
            )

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

    def _rescue(self, proposal: Proposal[Rescue]) -> None:
        vm, aborts = proposal.name, proposal.plan.mode in (RescueMode.ABORT, RescueMode.CUT)
        action = replace(running_action(proposal), vms=(vm,), is_rescue=True)
        self._runner.supersede(vm)
        others_wait = aborts and self._queue.expect_abort(vm)

        async def workflow(report: ProgressCallback) -> None:
            try:
                await run_proposal(proposal, proposal.stakes.full_consent, report)
            except VmferryError:
                self._queue.abort_failed(vm)
                self._runner.not_superseded(vm)
                raise

        self._runner.carry_out(action, workflow, self._queue.resume if others_wait else None)
