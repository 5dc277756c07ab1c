"""Carry out a queue of moves: a few run at once, and a failure stops it."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from contextlib import AsyncExitStack, ExitStack, suppress
from functools import partial
from itertools import takewhile

from backends.aio.race import cancel
from backends.analysis.moves.compression import (
    estimate_saving_s,
    revise_compression,
    without_compression,
)
from backends.analysis.moves.link import LinkMeter, has_starved_copy
from backends.analysis.moves.memory import MEASURED_WITHIN_S
from backends.analysis.moves.pace import Pace, choose_pace, find_limit
from backends.analysis.moves.queue import ItemState, Move, QueueItem
from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.errors import (
    GuestBusy,
    MigrationAborted,
    MoveRefused,
    Refused,
    Unknown,
    VmferryError,
    WorkflowFailed,
    join_errors,
)
from backends.model.migration import THROTTLE_TEXT, Estimate
from backends.model.record import Record
from backends.model.replace import replace
from backends.model.text import all_of, rate_text, some_of
from backends.operations.outcome import AbortCause
from backends.operations.progress import Progress, ProgressCallback, Stage, note
from backends.operations.sending.run import Run
from backends.operations.states import has_no_migration
from backends.operations.supervising.closing import ClosingCheck
from backends.operations.supervising.rescue.recovery import blocking_migration
from backends.operations.workflows.move.control import ABORTED, QueueControl
from backends.operations.workflows.move.delays import (
    ASK_EVERY_S,
    Patience,
    find_job,
    is_still_busy,
    why_obsolete,
)
from backends.operations.workflows.move.following import SentMoves
from backends.operations.workflows.move.start import (
    Entangled,
    make_intent,
    send_moves,
)
from backends.operations.workflows.move.waves import Advice, Wave, has_room, plan_wave
from backends.operations.workflows.move.withdrawal import estimate_withdrawal_s

QUIET = "waiting for other migrations to finish"
_REPEATS = {
    AbortCause.SHARED_LINK: "",  # The supervisor has announced that.
    AbortCause.COMPRESSED: "does not finish with compression, and will migrate again without it",
    AbortCause.UNTHROTTLED: f"is too busy, and will migrate again with {THROTTLE_TEXT}",
}
"""The causes of an abort after which a move is repeated, with what is said of the VM."""


class PartlyRefused(WorkflowFailed):
    """Some VMs have arrived, and the move of another was refused. No migration has failed."""


class MoveQueue(QueueControl):
    """Carries out moves, and plans each again right before it is sent.

    Independent VMs are sent in one write, and Pacemaker begins the next whenever a slot is free.
    So are VMs that must run on one node. Others share a write only if they can all begin at once,
    and no failure would restart them. The next write follows when all its moves have ended, because
    Pacemaker begins nothing new before. It is planned while their guests are being checked, and
    sent only if those are well.

    The pace is chosen for each write, from what the copies so far have shown of the link.

    A failed move stops the queue, unless its guest was only too large or too busy for the link. One
    that is refused does not: a guest with a backup is tried again after the others, and any other
    VM stays where it is. That is an error, unless `may_skip` is set.
    """

    def __init__(
        self,
        backend: Backend,
        moves: Sequence[Move],
        *,
        limit: int | None = None,
        advised: Advice | None = None,
        may_skip: bool = False,
    ) -> None:
        super().__init__(backend, moves, limit)
        self._advised = advised
        self._may_skip = may_skip
        self._report: ProgressCallback = lambda _: None
        self._error: VmferryError | None = None
        self._guest_check: asyncio.Task[None] | None = None
        """The closing check of the last wave."""
        self._busy: dict[str, GuestBusy] = {}
        """Why each postponed move waits."""
        self._patience = Patience()
        self._refusals: list[Refused] = []
        self._consented: Collection[Move] = ()
        """The moves that the present run may carry out."""
        self._as_sent = self._state
        """The queue at the time of the last write."""
        self._meter = LinkMeter()
        self._starved: set[str] = set()
        """The VMs whose copies were aborted, and are repeated with the link to themselves."""
        self._throttled: set[str] = set()
        """Those of them that are repeated with auto-converge."""
        self._uncompressed: set[str] = set()
        """The VMs whose moves are repeated without compression."""
        self._forecasts: dict[str, Estimate] = {}

    def add(self, moves: Sequence[Move]) -> None:
        """Append moves. Raises `Refused` if the queue already has one of the VMs."""
        self._append(moves)
        self._throttled -= {move.vm for move in moves}
        self._uncompressed -= {move.vm for move in moves}
        self._patience = Patience()

    async def run(self, run: Run, moves: Collection[Move] | None = None) -> None:
        """Carry out the moves. If this is cancelled, running migrations continue in the cluster.

        `moves`: those that `run` has the consent for, if not all. It ends when another is next.
        Raises `Refused` before anything was sent, and the errors of the moves that failed.
        """
        if moves is None:
            moves = {item.move for item in self._state.items}
        self._report, self._refusals, self._consented = run.report, [], moves
        self._forecasts |= {each.vm: each for each in run.forecasts}
        try:
            with run.supervisor.observing(self._measure_link):
                await self._run_waves(replace(run, report=self._on_progress), moves)
        except VmferryError as error:
            self.halt(error.what)
            raise
        if self._refusals:
            raise self._after_arrivals(moves, self._refusals[0])

    def report_skipped(self, moves: Collection[Move], report: ProgressCallback) -> None:
        """Report a partial result if some of these moves were skipped. Raises an error instead if
        the operator still wanted one of those."""
        places = {vm.id: vm.node for vm in self._backend.cluster.vms}
        items = [item for item in self._state.items if item.move in moves]
        away = [item for item in items if places.get(item.vm) != item.move.node]
        skipped = [item for item in away if item.state is ItemState.SKIPPED]
        if not skipped:
            return
        for item in skipped:
            text = f"{item.vm} was not moved: {item.text}"
            if not (item.move.is_optional or item.vm in self.withdrawn):
                raise self._after_arrivals(moves, Refused(text))
        if len(items) > 1:
            names = all_of(item.vm for item in skipped)
            text = f"{len(items) - len(away)} of {len(items)} moved; skipped {names}"
        report(Progress("", Stage.DONE, text, partial=True))

    def _after_arrivals(self, moves: Collection[Move], refusal: Refused) -> VmferryError:
        """Return the refusal as a failure if one of these moves is done or was being repeated,
        because `Refused` says that nothing has changed."""
        if any(move.vm in self._starved | self._uncompressed for move in moves):
            return WorkflowFailed(refusal.what, fix=refusal.fix)
        if any(item.move in moves for item in self._state.having(ItemState.DONE)):
            return PartlyRefused(refusal.what, fix=refusal.fix)
        return refusal

    async def _run_waves(self, run: Run, moves: Collection[Move]) -> None:
        """Carry out these moves, one CIB write after the other. Raises the error that has stopped
        the queue."""
        try:
            while not self._has_nothing_to_begin:
                self.changed.clear()
                if not self._state.ready and not self._state.paused:
                    await self._wait_for_postponed(run)
                elif not self._state.wave():
                    await self.changed.wait()
                elif wave := self._list_ready(moves):
                    self._update_item(replace(wave[0], state=ItemState.RUNNING, text=QUIET))
                    await self._run_wave(run, wave)
                else:
                    break
            await self._wait_for_guest_check()
        finally:
            await cancel(*filter(None, [self._guest_check]))
        if self._error is not None:
            raise self._error

    def _list_ready(self, moves: Collection[Move]) -> list[QueueItem]:
        """Return those of these moves that are ready, and at the front of the queue."""
        return [*takewhile(lambda item: item.move in moves, self._state.ready)]

    async def _wait_for_postponed(self, run: Run) -> None:
        """Check whether the guests of the postponed moves are still busy. Make each move ready if
        not, or skip it after the time limit. Sleep a while if no move can begin."""
        for item in self._state.having(ItemState.QUEUED):
            if not item.is_postponed or not self._is_due(item):
                continue
            busy = self._busy[item.vm]
            is_busy = await is_still_busy(self._backend, item, busy)
            if not self._is_pending(item.vm):
                continue  # The operator has removed it, or stopped the queue.
            text = self._patience.announce(busy)
            if not is_busy:
                self._update_item(replace(item, is_postponed=False, text=""))
            elif self._patience.has_run_out:
                self._refuse(item.vm, busy)
            elif text != item.text:
                self._update_item(replace(item, text=text))
                run.about(item.vm).say(Stage.PREPARING, text)
        if not self._has_nothing_to_begin and not self._state.ready:
            with suppress(TimeoutError):
                await asyncio.wait_for(self.changed.wait(), ASK_EVERY_S)

    def _requeue_unsent(self) -> None:
        """Mark the moves that are shown as running as queued again, because they were not written
        to the CIB."""
        for item in self._state.having(ItemState.RUNNING):
            self._update_item(replace(item, state=ItemState.QUEUED, text=""))
        self._unmark_sent()
        if self._state.stopped is not None:
            self.halt(self._state.stopped)

    def _unmark_sent(self) -> None:
        """Mark the waiting moves as no longer being in the CIB."""
        for item in self._state.having(ItemState.QUEUED):
            if item.is_sent:
                self.on_withdrawal(item.vm)

    def _set_aside(self, wave: Sequence[QueueItem], refusal: Refused) -> None:
        """Put the moves of a refused CIB write back into the queue. Postpone or skip the move that
        caused the refusal, or all that were confirmed with it if no single move did."""
        self._requeue_unsent()
        waiting = [item.vm for item in wave if self._is_pending(item.vm)]
        if not waiting:
            return
        if not isinstance(refusal, MoveRefused):  # The next move would fare no better.
            self._refuse(waiting[0], refusal)
            self._skip_consented(f"the move of {waiting[0]} was refused")
            return
        # A move that takes other VMs along is sent alone.
        vm = refusal.vm if refusal.vm in waiting else waiting[0]
        tied = [each for each in waiting if each in self._backend.cluster.tied_to(vm)]
        if isinstance(refusal, GuestBusy) and not self._patience.has_run_out:
            for each in (vm, *tied):
                self._postpone(self._state.item(each), refusal)
            if self._state.ready:
                self._report(note(vm, f"{refusal.what}; moving the other VMs first"))
        else:
            for each in (vm, *tied):
                self._refuse(each, refusal)
        if self._state.stopped is not None:
            self.halt(self._state.stopped)

    def _skip_consented(self, why: str) -> None:
        """Skip the waiting moves of the present run, and stop the queue unless it has others. Those
        get their own checks in their turn."""
        waiting = self._state.having(ItemState.QUEUED)
        if all(item.move in self._consented for item in waiting):
            self.halt(why)
        else:
            self.skip_waiting(self._consented, why)

    def _postpone(self, item: QueueItem, busy: GuestBusy) -> None:
        """Queue this move again, behind the others."""
        self._busy[item.vm] = busy
        self._update_item(replace(item, state=ItemState.QUEUED, is_postponed=True, text=busy.what))

    def _refuse(self, vm: str, refusal: Refused) -> None:
        """Skip the move of this VM, and keep the refusal for the last line."""
        if not (self._may_skip and isinstance(refusal, MoveRefused)):
            self._refusals.append(refusal)
        self._skip(vm, refusal.what)

    def _skip(self, vm: str, why: str) -> None:
        """Leave this VM where it is, and tell the operator why."""
        self._end_item(vm, ItemState.SKIPPED, why)
        if len(self._state.items) > 1:  # Otherwise the last line says it.
            self._report(note(vm, f"{vm} was skipped because {why}"))

    async def _run_wave(self, run: Run, wave: Sequence[QueueItem]) -> None:
        """Move the first of these VMs, and those of the others that can move at the same time."""
        try:
            await self._revert_tuning(run, wave)
            planned = await self._prepare_wave(run, wave)
            if planned is not None:
                await self._move(run, planned)
        except Refused as error:
            self._set_aside(wave, error)
        except VmferryError as error:
            running = self._state.having(ItemState.RUNNING)
            if not running:
                self._fail_check(error)
            for item in running:
                self._fail_move(item.vm, error)
            self._unmark_sent()

    async def _revert_tuning(self, run: Run, wave: Sequence[QueueItem]) -> None:
        """Revert what is left of the first attempt of a move that is repeated with other options. A
        VM that is still tuned gets no further ones."""
        repeated = self._throttled | self._uncompressed
        vms = filter(None, (run.cluster.vm(item.vm) for item in wave if item.vm in repeated))
        tuned = {vm.id for vm in vms if vm.settings.migrate_options is None}

        def list_records(_: Cluster) -> list[Record]:
            return [each for each in run.records if each.resource in tuned]

        if tuned:
            await run.revert(list_records)

    async def _prepare_wave(self, run: Run, items: Sequence[QueueItem]) -> Wave | None:
        """Wait until no migration runs, and plan the moves of the next CIB write. Return `None` if
        the queue no longer wants these moves by then."""
        first = items[0]
        wave = await self._plan_during_guest_check(run, items)
        if wave is None and not self._is_held_up:
            await run.about(first.vm).wait_for_migrations()
        if await self._wait_for_companions(run):
            wave = None  # A rescue has changed the cluster since these plans were made.
        if self._is_held_up:
            if self._is_pending(first.vm):
                self._update_item(first)  # It was shown as running, and is queued again.
            if self._state.stopped is not None:
                self._set_state(self._state.with_none_waiting(self._state.stopped))
            return None
        if wave is None:
            if first.move.waits_for_room:
                await run.until(partial(has_room, first), within_s=MEASURED_WITHIN_S)
            wave = await self._plan_wave(run, items)
        if wave.predecessors and not self._may_begin_next(wave.vms):
            self._requeue_unsent()  # The operator has changed the queue meanwhile.
            return None
        wanted = [plan for plan in wave.plans if all(map(self._is_pending, plan.vms))]
        if not wanted:
            self._requeue_unsent()
            return None
        return replace(wave, plans=wanted)

    def _may_begin_next(self, vms: Sequence[str]) -> bool:
        """Return whether these VMs are still at the front of the queue, and it is neither paused
        nor stopped."""
        ahead = self._state.having(ItemState.RUNNING) + self._state.ready
        return {item.vm for item in ahead[: len(vms)]} == {*vms} and not self._is_held_up

    async def _plan_during_guest_check(self, run: Run, items: Sequence[QueueItem]) -> Wave | None:
        """Plan the next moves while the guests that have just moved are checked, and wait for that
        check. Return `None` if no plan was made, or the CIB has changed since."""
        wave = None
        is_checking = self._guest_check is not None and not self._guest_check.done()
        if is_checking and has_no_migration(run.cluster):
            with suppress(VmferryError):  # The cluster may not have settled yet.
                wave = await self._plan_wave(run, items)
        await self._wait_for_guest_check()
        if wave is None or not wave.plans:
            return None
        if any(plan.verdict.version != run.cluster.version for plan in wave.plans):
            return None
        return wave

    async def _finish_guest_check(self, check: AsyncExitStack) -> None:
        """Complete the check that the last moves have harmed no guest, and stop the queue if it
        fails."""
        try:
            await check.aclose()
        except VmferryError as error:
            self._fail_check(error)

    async def _wait_for_guest_check(self) -> None:
        """Wait for the background check that the previous moves have harmed no guest."""
        if self._guest_check is not None:
            await self._guest_check

    def _fail_check(self, error: VmferryError) -> None:
        """Stop the queue for an error that belongs to no single move."""
        self._error = self._error or error
        self.halt("the check of the guests failed")

    async def _move(self, run: Run, wave: Wave) -> None:
        """Carry out the moves of one CIB write, and start a background check that no guest was
        harmed. The last moves are left to the operation's closing check."""
        ahead = self._state.having(ItemState.RUNNING, ItemState.QUEUED)
        is_last_write = len(wave.vms) == len(ahead) and not wave.predecessors
        if is_last_write:
            await self._send_and_follow(run, wave)
            return
        consented = [vm for item in self._state.items for vm in item.move.reboots]
        actions = [action for plan in wave.plans for action in plan.verdict.actions]
        moved = [item.vm for item in self._state.having(ItemState.DONE)]
        check = ClosingCheck(run, consented, actions, is_interim=True, moved=moved)
        async with AsyncExitStack() as stack:
            await stack.enter_async_context(check.watching())
            await self._send_and_follow(run, wave)
            if wave.predecessors and self._has_nothing_to_begin:
                check.waive()  # Nothing follows after all, so the closing check covers these.
            self._guest_check = asyncio.create_task(self._finish_guest_check(stack.pop_all()))

    async def _send_and_follow(self, run: Run, wave: Wave) -> None:
        """Journal these moves, send them in one CIB write, and wait until they have ended."""
        if not all(map(self._is_pending, wave.vms)):
            self._requeue_unsent()
            return
        items = [self._state.item(vm) for vm in wave.vms]
        plans = {vm: plan for plan in wave.plans for vm in plan.vms}
        intents = [make_intent(run, plans[item.vm], item) for item in items]
        with ExitStack() as entries:
            parts = [entries.enter_context(run.begin(intent)) for intent in intents]
            self._as_sent = self._state
            for item in items:
                if item.vm in wave.predecessors:
                    self._update_item(replace(item, state=ItemState.QUEUED, is_sent=True))
                else:
                    self.on_begin(item.vm)
            sent = SentMoves(self, [*zip(parts, intents, strict=True)], wave.predecessors)
            all_of_them = replace(run, entries=tuple(part.entry for part in parts))
            async with sent.withdrawing_if_cancelled():
                if await self._try_to_send(all_of_them, wave, items):
                    await sent.follow()

    async def _try_to_send(self, run: Run, wave: Wave, items: Sequence[QueueItem]) -> bool:
        """Send these moves in one CIB write. Return `False` and queue them again if the cluster has
        changed so that they need a new plan."""
        try:
            await send_moves(run, wave.plans, wave.predecessors, permanent=items[0].move.permanent)
        except (Refused, Unknown) as error:
            due = [item for item in items if self._is_due(item)]
            needs_new_plan = len(due) < len(items) or isinstance(error, Entangled)
            if not needs_new_plan:
                raise
            self._requeue_unsent()
            return False
        return True

    async def _wait_for_companions(self, run: Run) -> bool:
        """Recover the VMs that had to move along, as by a colocation, and whose migrations have
        failed. Return whether any needed that. Stop the queue if one had a setback."""
        is_due = run.safeguards.tied and self._state.having(ItemState.DONE)
        if self._state.stopped is not None or not is_due:
            return False
        had_rescue = await run.supervisor.recover_blocked()
        tied = filter(None, map(run.cluster.vm, run.safeguards.tied))
        given_up = [item.vm for item in self._state.having(ItemState.FAILED)]
        if run.supervisor.list_setbacks(given_up) or any(map(blocking_migration, tied)):
            self._error = WorkflowFailed(
                "the migration of a VM that had to move with the others failed"
            )
            self.halt("a migration failed")
        return had_rescue

    # For `SentMoves`

    def still_wants(self, waiting: Sequence[str]) -> bool:
        """Return whether these moves, which wait in the CIB, are still next in the queue, and the
        queue is not paused, stopped or given another limit."""
        if self._is_held_up or self._state.limit != self._as_sent.limit:
            return False
        if self._has_better_pace(waiting):
            return False
        return [item.vm for item in self._state.ready[: len(waiting)]] == [*waiting]

    def _has_better_pace(self, waiting: Sequence[str]) -> bool:
        """Return whether the running copies show that the waiting moves should be sent anew."""
        cluster, present = self._backend.cluster, self._as_sent.pace
        change_s = estimate_withdrawal_s(cluster)
        if change_s is None:
            return False
        if estimate_saving_s(self._list_forecasts(waiting), self._meter.link) > change_s:
            return True
        return has_starved_copy(cluster) or self._choose_pace(waiting, present, change_s) != present

    def may_retry(self, vm: str) -> bool:
        """Return whether this VM would be moved again, alone, if it had to give up the link."""
        return vm not in self._starved and self._state.stopped is None

    def on_begin(self, vm: str) -> None:
        """Show the move of this VM as running."""
        if all(item.vm != vm for item in self._state.items):  # It was removed too late.
            self._set_state(
                replace(self._state, items=(*self._state.items, self._as_sent.item(vm)))
            )
        now = self._backend.cluster.taken_at
        self._update_item(replace(self._state.item(vm), state=ItemState.RUNNING, began_at=now))

    def on_arrival(self, vm: str) -> None:
        """Show the move of this VM as done."""
        self._end_item(vm, ItemState.DONE, "")

    def on_withdrawal(self, vm: str) -> None:
        """Note that this VM's move was withdrawn from the CIB before its migration began."""
        if self._is_pending(vm):
            self._update_item(replace(self._state.item(vm), is_sent=False))
        if self._state.stopped is not None:
            self.halt(self._state.stopped)

    def on_abort(self, vm: str, error: MigrationAborted, cause: AbortCause) -> bool:
        """Queue a move again that may finish alone, uncompressed or throttled. Go on without one
        that cannot finish even then. Return whether it is to be repeated."""
        if self._repeat(vm, cause):
            self._starved.add(vm)
            self._set_pace([each.vm for each in self._state.ready])
            return True
        self._fail_move(vm, error, may_go_on=cause in (*_REPEATS, AbortCause.HOPELESS))
        if self._state.ready and self._state.stopped is None:
            self._report(note(vm, f"{error.what}; moving the other VMs"))
        return False

    def on_refused_compression(self, vm: str) -> bool:
        """Compress no further migration, and queue this move again. Return whether it is."""
        self._meter.link = replace(self._meter.link, has_refused_compression=True)
        why = "could not start its migration; trying without compression"
        return self._repeat(vm, AbortCause.COMPRESSED, why)

    def _repeat(self, vm: str, cause: AbortCause, why: str | None = None) -> bool:
        """Queue a move again, once for each cause that has a remedy. Return whether it is."""
        if cause not in _REPEATS or self._state.stopped is not None or vm in self._aborting:
            return False
        tried = {
            AbortCause.SHARED_LINK: self._starved,
            AbortCause.COMPRESSED: self._uncompressed,
            AbortCause.UNTHROTTLED: self._throttled,
        }[cause]
        if vm in tried:
            return False
        tried.add(vm)
        if why := why or _REPEATS[cause]:
            self._report(note(vm, f"{vm} {why}"))
        self._update_item(replace(self._as_sent.item(vm), state=ItemState.QUEUED, text=""))
        return True

    async def on_failure(self, vm: str, error: VmferryError) -> None:
        """Postpone a move that has failed only because its guest was busy. Otherwise stop the
        queue."""
        if all(item.vm != vm for item in self._state.items):
            self.on_begin(vm)
        item = self._state.item(vm)
        # A backup may have begun since the write. Before that, it would only have delayed this VM.
        is_one_of_several = item.is_sent or len(self._state.items) > 1
        may_retry = is_one_of_several and vm not in self._aborting
        busy = await find_job(self._backend, item) if may_retry else None
        if busy is None or self._state.stopped is not None:
            self._fail_move(vm, error)
            return
        self._postpone(self._as_sent.item(vm), busy)
        self._report(note(vm, f"{busy.what}; moving the other VMs first"))

    def on_call_off(self, vm: str, failed: str) -> None:
        """Skip the move of a VM that must stay with one whose move has failed, or postpone it with
        that."""
        if self._is_pending(failed):
            self._postpone(self._as_sent.item(vm), self._busy[failed])
            return
        if failed in self.withdrawn:
            self.withdrawn.add(vm)
        self._skip(vm, f"it must run on the same node as {failed}")

    async def _plan_wave(self, run: Run, wave: Sequence[QueueItem]) -> Wave:
        """Plan as many of these moves as can share the next write."""
        self._revise_compression(run, [item.vm for item in wave])
        self._set_pace([item.vm for item in wave])
        return await plan_wave(run, wave, self._state, self._is_due, self._advised)

    def _revise_compression(self, run: Run, vms: Sequence[str]) -> None:
        """Turn compression on or off for the next moves, by what the earlier ones have shown."""
        link, before = self._meter.link, self._list_forecasts(vms)

        def revise(forecast: Estimate) -> Estimate:
            if forecast.vm in self._uncompressed:
                return without_compression(forecast)
            return revise_compression(forecast, link)

        run.supervisor.revise_forecasts(revise, run.forecasts)
        self._forecasts |= {each.vm: revise(each) for each in before}
        if new := [each.vm for each in before if self._forecasts[each.vm].streams > each.streams]:
            slow = f"the link carries only {rate_text(link.plain_bytes_per_s)}"
            self._report(note("", f"{slow}, so vmferry turns on compression for {some_of(new)}"))

    def _list_forecasts(self, vms: Sequence[str]) -> list[Estimate]:
        return [self._forecasts[vm] for vm in vms if vm in self._forecasts]

    def _measure_link(self, cluster: Cluster) -> None:
        """Learn from the running copies, and show the pace that the unsent moves will have."""
        before, ready = self._meter.link, self._state.ready
        self._meter.take(cluster)
        if self._meter.link != before and ready and not any(item.is_sent for item in ready):
            self._set_pace([item.vm for item in ready])

    def _choose_pace(
        self, vms: Sequence[str], present: Pace | None = None, change_s: float = 0.0
    ) -> Pace:
        """Return the best pace for these moves, by what is known of the link now."""
        forecasts = self._list_forecasts(vms)
        limit = find_limit(self._backend.cluster, self._state.limit)
        starved = self._starved & {*vms}
        return choose_pace(forecasts, limit, self._meter.link, starved, present, change_s)

    def _set_pace(self, vms: Sequence[str]) -> None:
        """Choose the pace of these moves, and report why each has to wait where that is news."""
        before, pace = self._state.pace, self._choose_pace(vms)
        self._state = replace(self._state, pace=pace)
        self._publish()
        for vm in vms if len(self._state.items) > 1 else ():
            if (why := pace.explain_wait(vm)) != before.explain_wait(vm):
                text = f"{vm} is {why or 'waiting'}"
                self._report(Progress(vm, Stage.PREPARING, text, is_detail=True, wait=why))

    def _is_due(self, item: QueueItem) -> bool:
        """Return whether a queued move still applies. Skip it if its VM was deleted, stopped or
        moved meanwhile."""
        if not self._is_pending(item.vm):
            return False
        why, vm = why_obsolete(self._backend.cluster, item), self._backend.cluster.vm(item.vm)
        if why is None:
            return True
        has_come_along = vm is not None and vm.node != item.source and vm.node == item.move.node
        if has_come_along:
            self._end_item(item.vm, ItemState.SKIPPED, why)
        else:
            self._skip(item.vm, why)
        return False

    def _on_progress(self, progress: Progress) -> None:
        """Show a report in the row of its move, and pass it on."""
        self._show_progress(progress)
        if progress.result is not None:
            self._meter.take_result(progress.result)
        self._report(progress)

    def _fail_move(self, vm: str, error: VmferryError, *, may_go_on: bool = False) -> None:
        """End a move with this error. Stop the queue unless it `may_go_on`, or the operator has
        aborted just one of several."""
        if vm in self._aborting:
            self._end_item(vm, ItemState.SKIPPED, ABORTED)
            if len(self._state.items) > 1:
                return  # The operator has aborted only this one.
        else:
            self._end_item(vm, ItemState.FAILED, str(error))
        self._error = join_errors([self._error, error]) if self._error else error
        if may_go_on:
            return
        was_aborted = vm in self._aborting or isinstance(error, MigrationAborted)
        self.halt(f"the move of {vm} {'was aborted' if was_aborted else 'failed'}")
