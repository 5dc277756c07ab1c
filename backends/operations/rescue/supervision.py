"""See to it that each migration of an operation finishes, or that its guest stays where it is.

The supervision surrounds the operation, and has a journal entry of its own. It sets the planned
safeguards, raises the pause of each copy, aborts one that cannot finish, recovers the VMs that are
blocked, and takes the safeguards back. A move recovers its own VM and reports its own result, with
the same functions.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import aclosing, asynccontextmanager
from functools import partial

from backends.aio.limits import stretch
from backends.aio.race import cancel
from backends.aio.threads import run_in_thread
from backends.analysis.moves.convergence import (
    allowed_pause_ms,
    explain_abort,
    first_pause_ms,
    must_abort,
)
from backends.analysis.moves.outcome import MoveOutcome, outcome_so_far
from backends.analysis.op_history import calls, failed_migration
from backends.backend import Backend, ticking
from backends.journal.store import Evacuee, Intent, Journal, JournalEntry, Note
from backends.model import commands
from backends.model.cluster import VM, Migration, NodeState, Phase
from backends.model.errors import CommandFailed, NotPermitted, VmferryError, WorkflowFailed
from backends.model.plan import ActionKind
from backends.model.text import all_of
from backends.operations.core.measurements import read_pause_ms, record_result
from backends.operations.core.protection import NOTICED_WITHIN_S, set_on_fail_block
from backends.operations.core.safeguards import Safeguard, Safeguards, override_command
from backends.operations.core.spec import OperationSpec, Order
from backends.operations.core.steps import (
    Progress,
    ProgressCallback,
    Stage,
    has_no_migration,
    is_busy,
    report_until_no_migration,
    require_vm,
    require_writer,
    send,
    sending,
    wait_for,
    wait_until_no_migration,
)
from backends.operations.rescue.jobs import end_copy
from backends.operations.rescue.recovery import SUPERVISION, blocking_migration, has_died, recover
from backends.operations.rescue.run import rescue
from backends.operations.rescue.steps import RescueMode
from backends.pacemaker.cib.overrides import overridden_by, restoring

BEGINS_WITHIN_S = 30.0
"""A migration that the scheduler wants, but an idle cluster has not begun by then, will not."""
_RECOVERIES = 2
"""A recovery may send VMs back, and these migrations can fail too."""


@asynccontextmanager
async def supervise(
    backend: Backend, journal: Journal, safeguards: Safeguards, report: ProgressCallback
) -> AsyncIterator[None]:
    """Run an operation within this context. Raises `WorkflowFailed` if a migration has failed.

    If it is cancelled, the safeguards stay until the next start finishes the entry.
    """
    if not safeguards.vms:
        yield
        return
    require_writer(backend)
    await _wait_for_turn(backend, journal, [each.vm for each in safeguards.vms], report)
    entry = journal.create_entry(_make_intent(backend, safeguards), backend.cluster)
    pilots = [_Pilot(backend, journal, entry, each, report) for each in safeguards.vms]
    tasks: list[asyncio.Task[None]] = []
    errors: list[VmferryError] = []
    try:
        try:
            await _set_safeguards(backend, entry, safeguards, report)
            tasks += (asyncio.create_task(pilot.follow()) for pilot in pilots)
            yield
        except VmferryError as error:
            errors.append(error)
        try:
            errors += await _wind_up(backend, entry, pilots, report)
        except VmferryError as error:
            errors.append(error)
        for task in tasks:
            if task.done() and not isinstance(task.exception(), VmferryError):
                task.result()
    finally:
        await cancel(*tasks)
        entry.release()
    if errors := [*(error for pilot in pilots for error in pilot.list_errors()), *errors]:
        raise _join(errors)


async def finish_supervision(
    backend: Backend, entry: JournalEntry, report: ProgressCallback
) -> None:
    """Finish what a lost vmferry has left. Raises `WorkflowFailed`."""
    if errors := await _wind_up(backend, entry, (), report):
        raise _join(errors)
    report(Progress("", Stage.DONE, "the settings for the migrations have been taken back"))


async def _wait_for_turn(
    backend: Backend, journal: Journal, vms: Sequence[str], report: ProgressCallback
) -> None:
    """An earlier operation on the same VMs would take its protection back during this one."""

    def is_taken() -> bool:
        others = (each for each in journal.running(backend.cluster) if each.kind == SUPERVISION)
        return any(each.vm in vms for intent in others for each in intent.evacuees)

    if is_taken():
        report(Progress(vms[0], Stage.PREPARING, "waiting until an earlier move has ended"))
    async with aclosing(ticking(backend)) as states:
        async for _ in states:
            await report_until_no_migration(backend, vms[0], report)
            if not is_taken():
                return


def _make_intent(backend: Backend, safeguards: Safeguards) -> Intent:
    cluster = backend.cluster
    protected = tuple(
        Evacuee(each.vm, each.target, False, calls(require_vm(cluster, each.vm)))
        for each in safeguards.vms
        if each.protect
    )
    return Intent(SUPERVISION, cluster.name, "", None, None, False, time.time(), evacuees=protected)


def _join(errors: Sequence[VmferryError]) -> VmferryError:
    if len({error.text for error in errors}) == 1:
        return errors[0]
    fixes = dict.fromkeys(error.fix for error in errors if error.fix)
    return WorkflowFailed("; ".join(error.text for error in errors), fix="; ".join(fixes) or None)


async def _set_safeguards(
    backend: Backend, entry: JournalEntry, safeguards: Safeguards, report: ProgressCallback
) -> None:
    """The commands are made anew, since the `on-fail=block` that a VM had when the plan was made
    may have been another operation's."""
    await set_on_fail_block(backend, safeguards.permanent, report)
    overrides = {
        each.vm: command
        for each in safeguards.vms
        if (command := override_command(require_vm(backend.cluster, each.vm), each))
    }
    if not overrides:
        return
    cib = await backend.configuration()
    operations = await run_in_thread(overridden_by, cib, overrides.values())
    entry.write(Note(time.time(), Stage.PREPARING, "the operations before", blocked=operations))
    protected = [vm for vm in safeguards.protected if vm in overrides]
    for vm, command in overrides.items():
        await wait_until_no_migration(backend)
        report(sending(vm, Stage.PREPARING, command))
        try:
            await send(backend, entry, Stage.PREPARING, command)
        except NotPermitted as error:
            if not safeguards.may_be_denied:
                raise
            protected = [each for each in protected if each != vm]
            report(Progress(vm, Stage.PREPARING, f"{vm} is not protected: {error.what}"))
    await backend.refresh()
    for vm in protected:
        what = "on-fail=block (--no-protect does without it)"
        await wait_for(
            backend, vm, lambda each: each.blocks_on_failure, what, within_s=NOTICED_WITHIN_S
        )


async def _wind_up(
    backend: Backend, entry: JournalEntry, pilots: Sequence[_Pilot], report: ProgressCallback
) -> list[VmferryError]:
    """Wait for the last migration, recover what is blocked, and take the safeguards back. Returns
    the failures that the operation has not seen."""
    protected = [each.vm for each in entry.intent.evacuees]
    vms = {*protected, *(pilot.vm for pilot in pilots)}
    errors: dict[str, VmferryError] = {}
    for attempt in range(_RECOVERIES + 1):
        await _wait_for_migrations(backend, vms)
        for pilot in pilots:
            await pilot.steer()
        blocked = [vm for vm in map(backend.cluster.vm, protected) if vm and blocking_migration(vm)]
        if not blocked or attempt == _RECOVERIES:
            break
        for vm in (require_vm(backend.cluster, each.id) for each in blocked):
            if failed := blocking_migration(vm):
                errors[vm.id] = await recover(backend, entry, vm, failed, report)
    if remaining := await _take_back(backend, entry):
        text = f"on-fail=block stays on {all_of(remaining)} until vmferry starts after the recovery"
        return [*errors.values(), WorkflowFailed(text)]
    entry.close("taken back")
    return [*errors.values()]


async def _wait_for_migrations(backend: Backend, vms: Collection[str]) -> None:
    """Wait until none is running, and none of these VMs is about to migrate, as one does that
    returns after its move. Raises `WorkflowFailed` if Pacemaker does not answer."""
    idle_since = time.monotonic()
    async with aclosing(ticking(backend)) as states:
        async for _ in states:
            cluster = await backend.wait_for_answer(within_s=BEGINS_WITHIN_S)
            if cluster.stale_pacemaker() is not None:
                raise WorkflowFailed(
                    "the settings for the migrations remain, since Pacemaker does not answer",
                    fix="vmferry takes them back at its next start",
                )
            if is_busy(cluster):
                idle_since = time.monotonic()
            if cluster.migrations:
                continue
            is_due = any(
                each.kind is ActionKind.MIGRATE and each.resource in vms and not each.is_blocked
                for each in await backend.simulate(())
            )
            if not is_due or time.monotonic() > idle_since + stretch(BEGINS_WITHIN_S):
                await backend.refresh()
                if has_no_migration(backend.cluster):
                    return


async def _take_back(backend: Backend, entry: JournalEntry) -> list[str]:
    """Restore the operations. Returns the VMs that have to keep theirs: Pacemaker applies `on-fail`
    to a failure for as long as it is in the history, and would restart their guests."""
    operations = [each for line in entry.lines if isinstance(line, Note) for each in line.blocked]
    vms = filter(None, map(backend.cluster.vm, dict.fromkeys(each.vm for each in operations)))
    remaining = [vm.id for vm in vms if vm.blocks_on_failure and failed_migration(vm)]
    if operations := [each for each in operations if each.vm not in remaining]:
        for command in await run_in_thread(restoring, await backend.configuration(), operations):
            await wait_until_no_migration(backend)
            await send(backend, entry, Stage.CLEARING, command)
        await backend.refresh()
    return remaining


class _Copy:
    """What has been seen of one memory copy, and done about it."""

    def __init__(self, vm: VM, migration: Migration) -> None:
        self.source = migration.source
        self.pause_ms = first_pause_ms(vm)
        self.is_given_up = False
        self._effort: tuple[int, int | None] | None = None
        self._improved_at_s = 0.0

    def measure_stall_s(self, migration: Migration) -> float:
        effort, elapsed_s = (self.pause_ms, migration.throttle_percent), migration.elapsed_s or 0.0
        if not migration.stalled or effort != self._effort:
            self._effort, self._improved_at_s = effort, elapsed_s
        return elapsed_s - self._improved_at_s


class _Pilot:
    """Steers the migrations of one VM."""

    def __init__(
        self,
        backend: Backend,
        journal: Journal,
        entry: JournalEntry,
        safeguard: Safeguard,
        report: ProgressCallback,
    ) -> None:
        self.vm = safeguard.vm
        self._backend = backend
        self._journal = journal
        self._entry = entry
        self._safeguard = safeguard
        self._report = report
        self._steering = asyncio.Lock()
        self._at_rest = require_vm(backend.cluster, self.vm)
        self._copy: _Copy | None = None
        self._aborted: Migration | None = None
        self._has_checked_guest = False
        self._death: VmferryError | None = None

    def list_errors(self) -> list[VmferryError]:
        errors = [self._death] if self._death is not None else []
        vm = self._backend.cluster.vm(self.vm)
        if self._aborted is not None and (vm is None or vm.nodes != (self._aborted.target,)):
            what, fix = explain_abort(self._aborted, self._safeguard.max_pause_ms)
            errors.append(WorkflowFailed(what, fix=fix))
        return errors

    async def follow(self) -> None:
        async with aclosing(ticking(self._backend)) as states:
            async for _ in states:
                await self.steer()

    async def steer(self) -> None:
        """Do what the newest state calls for. What cannot be done is only reported."""
        async with self._steering:
            cluster = self._backend.cluster
            vm, migration = cluster.vm(self.vm), cluster.migration(self.vm)
            if vm is None or cluster.stale_pacemaker() is not None:
                return
            try:
                if migration is None:
                    self._copy = None
                    await self._hand_back_if_dead(vm)
                    await self._report_arrival(vm)
                elif migration.phase is Phase.COPYING:
                    await self._converge(vm, migration)
            except VmferryError as error:
                self._report(Progress(vm.id, Stage.FOLLOWING, f"{vm.id}: {error.text}"))

    async def _converge(self, vm: VM, migration: Migration) -> None:
        if self._copy is None or self._copy.source != migration.source:
            self._copy, self._has_checked_guest = _Copy(vm, migration), False
        copy, target = self._copy, self._backend.cluster.node(migration.target or "")
        if copy.is_given_up:
            return
        due_ms = allowed_pause_ms(vm, migration, self._safeguard.max_pause_ms)
        is_too_long = copy.pause_ms > self._safeguard.max_pause_ms
        if target is not None and target.state is NodeState.OFFLINE and vm.blocks_on_failure:
            copy.is_given_up = True  # it would wait for the dead node until its timeout
            await self._abort(vm, migration)
        elif not vm.maintenance and must_abort(vm, migration, copy.measure_stall_s(migration)):
            copy.is_given_up = True
            await self._abort(vm, migration)
            self._aborted = migration
        elif migration.iteration and (due_ms > copy.pause_ms or is_too_long):
            copy.pause_ms = due_ms
            # A longer pause that an operator has allowed meanwhile is not taken back.
            if is_too_long or due_ms > (await read_pause_ms(self._backend, vm, copy.source) or 0):
                await self._allow_pause(vm, copy.source, due_ms)

    async def _allow_pause(self, vm: VM, source: str, pause_ms: int) -> None:
        """The copy may end at any moment, and take the domain on the source with it."""

        def is_copying() -> bool:
            migration = self._backend.cluster.migration(vm.id)
            return migration is not None and migration.phase is Phase.COPYING

        if not is_copying():
            return
        command = commands.set_downtime(vm.domain or vm.id, source, pause_ms)
        self._report(sending(vm.id, Stage.FOLLOWING, command))
        try:
            await send(self._backend, self._entry, Stage.FOLLOWING, command)
        except CommandFailed:
            if is_copying():
                raise

    async def _abort(self, vm: VM, migration: Migration) -> None:
        if self._safeguard.protect and vm.blocks_on_failure:
            abort = partial(send, self._backend, self._entry, Stage.ABORTING)
            await end_copy(self._backend, vm, migration.source, abort, self._report)
        else:
            await rescue(self._backend, vm.id, RescueMode.ABORT, self._journal, self._report)

    async def _hand_back_if_dead(self, vm: VM) -> None:
        """A guest that runs can wait for the end of the operation. One that has died cannot."""
        failed = blocking_migration(vm) if self._safeguard.protect else None
        if failed is not None and not self._has_checked_guest:
            self._has_checked_guest = True
            if not self._is_moved_to(failed.target) and await has_died(self._backend, vm):
                self._death = await recover(self._backend, self._entry, vm, failed, self._report)

    async def _report_arrival(self, vm: VM) -> None:
        source, target = self._at_rest.node, vm.node
        if source is None or target is None or source == target:
            return
        outcome = outcome_so_far(calls(self._at_rest), vm, target, in_flight=False)
        if outcome is MoveOutcome.UNDERWAY:
            return
        self._at_rest = vm
        if outcome is MoveOutcome.MOVED and not self._is_moved_to(target):
            result = await record_result(self._backend, self._journal, vm, source, target)
            if result is not None:
                self._report(Progress(vm.id, Stage.DONE, str(result), result=result))

    def _is_moved_to(self, target: str | None) -> bool:
        """Whether a move is taking the VM there, which sees to its end itself."""
        intents = self._journal.running(self._backend.cluster)
        return any((i.kind, i.vm, i.target) == ("move", self.vm, target) for i in intents)


def _describe(intent: Intent) -> str:
    names = ", ".join(each.vm for each in intent.evacuees)
    return f"taking back the migration settings{f' of {names}' if names else ''}"


SUPERVISE = OperationSpec((SUPERVISION,), _describe, finish_supervision, Order.LAST)
"""Last, so that what the others still migrate stays protected."""
