"""Steers the migrations of one VM: raises the pause, and gives up a copy that cannot finish."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Sequence
from contextlib import aclosing

from backends.analysis.hosts import find_slow_nodes, why_no_libvirt
from backends.analysis.moves.convergence import (
    RATE_WINDOW_S,
    allowed_pause_ms,
    cannot_arrive,
    explain_abort,
    first_pause_ms,
    must_abort,
)
from backends.analysis.moves.outcome import MoveOutcome, outcome_so_far
from backends.analysis.op_history import calls
from backends.analysis.stops import why_start_fences
from backends.backend import ticking
from backends.journal.intents import MoveIntent
from backends.model import commands
from backends.model.cluster import LOST, VM, Cluster, Migration, NodeState, Phase
from backends.model.errors import CommandFailed, Refused, VmferryError, WorkflowFailed
from backends.model.plan import Command
from backends.model.replace import replace
from backends.operations.core.bystanders import is_active
from backends.operations.core.measurements import read_pause_ms, record_result
from backends.operations.core.protection import needs_block
from backends.operations.core.run import Run
from backends.operations.core.safeguards import Safeguard, list_holds, list_releases
from backends.operations.core.simulation import predict_side_effects
from backends.operations.core.steps import Stage, require_vm
from backends.operations.rescue.absence import has_died
from backends.operations.rescue.jobs import end_copy
from backends.operations.rescue.location import finish_arrivals
from backends.operations.rescue.recovery import blocking_migration, recover
from backends.operations.rescue.run import rescue
from backends.operations.rescue.steps import RescueMode

_SURELY_IN_USE = 0.5
"""The share of a guest's resident memory that is taken to be neither empty nor QEMU's own."""


class _Copy:
    """What has been seen of one memory copy, and done about it."""

    def __init__(self, vm: VM, migration: Migration, resident_bytes: int | None) -> None:
        self.source = migration.source
        self.pause_ms = first_pause_ms(vm)
        self.is_given_up = False
        self._effort: tuple[int, int | None] | None = None
        self._improved_at_s = 0.0
        self._rates: deque[tuple[float, int]] = deque()
        self._unsent_bytes = _SURELY_IN_USE * min(resident_bytes or 0, vm.memory_bytes or 0)

    def measure_stall_s(self, migration: Migration) -> float:
        effort, elapsed_s = (self.pause_ms, migration.throttle_percent), migration.elapsed_s or 0.0
        if not migration.stalled or effort != self._effort:
            self._effort, self._improved_at_s = effort, elapsed_s
        return elapsed_s - self._improved_at_s

    def is_too_slow(self, migration: Migration) -> bool:
        now_s, rate, rates = migration.elapsed_s, migration.rate_bytes_per_s, self._rates
        if now_s is None or rate is None:
            return False
        then_s, earlier_rate = rates[-1] if rates else (0.0, rate)
        self._unsent_bytes -= max(rate, earlier_rate) * max(0.0, now_s - then_s)
        rates.append((now_s, rate))
        while len(rates) > 1 and rates[1][0] <= now_s - RATE_WINDOW_S:
            rates.popleft()
        is_steady = rates[0][0] <= now_s - RATE_WINDOW_S
        best_rate = max(each for _, each in rates)
        return is_steady and cannot_arrive(migration, best_rate, self._unsent_bytes)


class Pilot:
    def __init__(self, run: Run, safeguard: Safeguard) -> None:
        self.vm = safeguard.vm
        self._run = run.about(self.vm)
        self._safeguard = safeguard
        self._steering = asyncio.Lock()
        self._at_rest = require_vm(run.cluster, self.vm)
        self._copy: _Copy | None = None
        self._aborted: Migration | None = None
        self._has_checked_guest = False
        self._death: VmferryError | None = None

    def list_errors(self) -> list[VmferryError]:
        errors = [self._death] if self._death is not None else []
        vm = self._run.cluster.vm(self.vm)
        if self._aborted is not None and (vm is None or vm.nodes != (self._aborted.target,)):
            what, fix = explain_abort(self._aborted, self._safeguard.max_pause_ms)
            errors.append(WorkflowFailed(what, fix=fix))
        return errors

    async def follow(self) -> None:
        async with aclosing(ticking(self._run.backend)) as states:
            async for _ in states:
                await self.steer()

    async def steer(self) -> None:
        """Do what the newest state calls for. What cannot be done is only reported."""
        async with self._steering:
            cluster = self._run.cluster
            vm, migration = cluster.vm(self.vm), cluster.migration(self.vm)
            if vm is None or cluster.stale_pacemaker() is not None:
                return
            try:
                if (ends := self._list_futile_holds(cluster)) and not await self._would_fence(ends):
                    await self._run.during_copy(self._list_futile_holds, Stage.RELEASING)
                elif migration is None:
                    self._copy = None
                    await self._hand_back_if_dead(vm)
                    await self._report_arrival(vm)
                elif migration.phase is Phase.COPYING:
                    await self._converge(vm, migration)
                elif any(needs_block(cluster, each) for each in self._safeguard.dependents):
                    await finish_arrivals(self._run)
            except VmferryError as error:
                self._run.say(Stage.FOLLOWING, f"{vm.id}: {error.text}")

    def _list_futile_holds(self, cluster: Cluster) -> list[Command]:
        """A hold must not keep Pacemaker from recovering what has gone down with its node. While
        the VM itself is in maintenance, its rescue needs the holds, and ends them."""
        holds = [each for each in self._run.records if each.resource != each.cause == self.vm]
        if not holds or (vm := cluster.vm(self.vm)) is None or vm.maintenance:
            return []
        source = cluster.node(self._at_rest.node or "")
        is_lost = source is not None and source.state in LOST
        return list_releases(r for r in holds if is_lost or not is_active(cluster, r.resource))

    async def _would_fence(self, releases: Sequence[Command]) -> bool:
        """The scheduler is asked only while a libvirt is silent."""
        cluster = self._run.cluster
        slow = find_slow_nodes(cluster)
        if not slow and not any(
            why_no_libvirt(cluster, n.name) for n in cluster.nodes if n.can_host
        ):
            return False
        actions = await predict_side_effects(self._run.backend, releases, at_once=True)
        may_hang = any(each.target in slow for each in actions)
        return may_hang or why_start_fences(cluster, actions) is not None

    async def _converge(self, vm: VM, migration: Migration) -> None:
        budget_ms = self._safeguard.max_pause_ms
        if self._copy is None or self._copy.source != migration.source:
            self._copy = _Copy(vm, migration, self._safeguard.resident_bytes)
            self._has_checked_guest = False
        copy, target = self._copy, self._run.cluster.node(migration.target or "")
        if copy.is_given_up:
            return
        due_ms, is_too_long = allowed_pause_ms(vm, migration, budget_ms), copy.pause_ms > budget_ms
        # Only if it is protected and nothing depends on it is a bare abort enough.
        is_blocked = self._safeguard.protect and vm.blocks_on_failure
        is_alone = is_blocked and not self._safeguard.dependents
        timed = vm if is_alone else replace(vm, migrate_to_on_fail=None)
        is_hopeless = copy.is_too_slow(migration) or must_abort(
            timed, migration, copy.measure_stall_s(migration)
        )
        if target is not None and target.state is NodeState.OFFLINE and vm.blocks_on_failure:
            copy.is_given_up = True  # it would wait for the dead node until its timeout
            await self._abort(vm, migration, guarded=not is_blocked)
        elif is_hopeless and not vm.maintenance:
            copy.is_given_up = True
            await self._abort(vm, migration, guarded=not is_alone)
            self._aborted = migration
        elif migration.iteration and (due_ms > copy.pause_ms or is_too_long):
            copy.pause_ms, backend = due_ms, self._run.backend
            # A longer pause that an operator has allowed meanwhile is not taken back.
            if is_too_long or due_ms > (await read_pause_ms(backend, vm, copy.source) or 0):
                await self._allow_pause(vm, copy.source, due_ms)

    async def _allow_pause(self, vm: VM, source: str, pause_ms: int) -> None:
        """The copy may end at any moment, and take the domain on the source with it."""

        def is_copying() -> bool:
            migration = self._run.cluster.migration(vm.id)
            return migration is not None and migration.phase is Phase.COPYING

        if not is_copying():
            return
        try:
            command = commands.set_downtime(vm.domain or vm.id, source, pause_ms)
            await self._run.on_node(command, Stage.FOLLOWING)
        except CommandFailed:
            if is_copying():
                raise

    async def _abort(self, vm: VM, migration: Migration, *, guarded: bool) -> None:
        if guarded:
            try:
                return await rescue(self._run, vm.id, RescueMode.ABORT, unasked=True)
            except Refused:
                if not (self._safeguard.protect and vm.blocks_on_failure):
                    raise
            await self._hold_companions()
        await end_copy(self._run, vm, migration.source)

    async def _hold_companions(self) -> None:
        """The dependents that were to migrate along. If they would keep the VM from leaving, a
        guard would take the copy over, and then let it begin again."""
        run, cluster = self._run, self._run.cluster
        begun = tuple(each for each in cluster.migrations if each.phase is not Phase.WAITING)
        losses = (pair for each in run.safeguards.companions for pair in each.losses)
        others = {*self._safeguard.dependents} - {vm for one, vm in losses if one == self.vm}
        holds = list_holds(replace(cluster, migrations=begun), run.safeguards, [self.vm], others)
        if holds and any(each.resource == self.vm for each in await run.backend.simulate(holds)):
            await run.during_copy(lambda _: holds, Stage.GUARDING)

    async def _hand_back_if_dead(self, vm: VM) -> None:
        """A guest that runs can wait for the end of the operation. One that has died cannot."""
        failed = blocking_migration(vm) if self._safeguard.protect else None
        if failed is not None and not self._has_checked_guest:
            self._has_checked_guest = True
            if not self._is_moved_to(failed.target) and await has_died(self._run.backend, vm):
                self._death = await recover(self._run, vm, failed)

    async def _report_arrival(self, vm: VM) -> None:
        source, target, run = self._at_rest.node, vm.node, self._run
        if source is None or target is None or source == target:
            return
        outcome = outcome_so_far(calls(self._at_rest), vm, target, in_flight=False)
        if outcome is MoveOutcome.UNDERWAY:
            return
        self._at_rest = vm
        if outcome is MoveOutcome.MOVED and not self._is_moved_to(target):
            result = await record_result(run.backend, run.journal, vm, source, target)
            if result is not None:
                run.say(Stage.DONE, str(result), result=result)

    def _is_moved_to(self, target: str | None) -> bool:
        """Whether a move is taking the VM there, which sees to its end itself."""
        return any(
            isinstance(intent, MoveIntent) and (intent.vm, intent.target) == (self.vm, target)
            for intent in self._run.journal.running(self._run.cluster)
        )
