"""See to it that each migration of an operation finishes, or that its guest stays where it is.

The supervision surrounds the operation, and has a journal entry of its own. A `Pilot` steers each
copy, and a `MigrationGuard` keeps it from ending in a restart. At the end the supervision recovers
the VMs that are blocked, and takes back the records that are left. A move guards and recovers its
own VM and reports its own result, with the same functions.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import aclosing, asynccontextmanager

from backends.aio.limits import stretch
from backends.aio.race import cancel
from backends.analysis.health.leftovers import advise_on_unreadable
from backends.analysis.op_history import calls
from backends.backend import Backend, ticking
from backends.journal.intents import Evacuee, SupervisionIntent
from backends.model.cluster import LOST, Cluster
from backends.model.errors import VmferryError, WorkflowFailed, join_errors
from backends.model.migration import DEFAULT_MAX_PAUSE_MS
from backends.model.plan import ActionKind
from backends.model.record import Record, describe_settings
from backends.model.replace import replace
from backends.operations.core.bystanders import find_dependents, is_active
from backends.operations.core.hindsight import bring_up_to_date, list_places
from backends.operations.core.protection import needs_block, protections
from backends.operations.core.run import Run
from backends.operations.core.safeguards import Safeguard, Safeguards, choose_turns
from backends.operations.core.spec import OperationSpec, Order
from backends.operations.core.steps import (
    STUCK_AFTER_S,
    Stage,
    has_no_migration,
    is_busy,
    is_calm,
    list_stuck_migrations,
    require_vm,
    settled,
)
from backends.operations.core.turns import find_companions
from backends.operations.rescue.guard import MigrationGuard, list_taken
from backends.operations.rescue.location import FENCED_WITHIN_S
from backends.operations.rescue.pilot import Pilot
from backends.operations.rescue.recovery import blocking_migration, recover
from backends.pacemaker.cib.overrides import as_records

BEGINS_WITHIN_S = 30.0
"""A migration that the scheduler wants, but an idle cluster has not begun by then, will not."""
_RECOVERIES = 2
"""A recovery may send VMs back, and these migrations can fail too."""


@asynccontextmanager
async def supervise(run: Run, safeguards: Safeguards) -> AsyncIterator[Run]:
    """Run an operation within this context. Raises `WorkflowFailed` if a migration has failed.

    If it is cancelled, its records stay until any vmferry takes them back.
    """
    run = replace(run, safeguards=safeguards)
    if not safeguards.vms:
        async with _steer(run):
            yield run
        return
    protected = (require_vm(run.cluster, name) for name in safeguards.protected)
    intent = SupervisionIntent(
        protected=tuple(Evacuee(vm.id, None, False, calls(vm)) for vm in protected),
        pauses_ms={each.vm: each.max_pause_ms for each in safeguards.vms},
    )
    with run.begin(intent) as supervision:
        async with _steer(supervision):
            yield run


async def protect_for_good(run: Run) -> None:
    """Set `on-fail=block` where the operator has asked to keep it. This restarts nothing."""
    if vms := run.safeguards.permanent:
        await run.require_permission(protections([require_vm(run.cluster, vm) for vm in vms]))
        await run.change(
            lambda cluster: protections([require_vm(cluster, vm) for vm in vms]), Stage.PREPARING
        )


@asynccontextmanager
async def supervise_again(run: Run) -> AsyncIterator[Run]:
    """The same for the entry of an operation that was interrupted."""
    own = run.entry.intent
    if isinstance(own, SupervisionIntent):
        yield replace(run, safeguards=await _recall(run, own))
        return
    found = (each for _, each in run.journal.unfinished(run.cluster) if each.run == own.run)
    intent = next((each for each in found if isinstance(each, SupervisionIntent)), None)
    if intent is not None:
        run = replace(run, safeguards=await _recall(run, intent))
    async with _steer(run, winds_up=intent is None or own.run is None):
        yield run


async def _recall(run: Run, intent: SupervisionIntent) -> Safeguards:
    protected = [each.vm for each in intent.protected]
    pauses_ms = dict.fromkeys(protected, DEFAULT_MAX_PAUSE_MS) | dict(intent.pauses_ms)
    vms = [name for name in pauses_ms if run.cluster.vm(name) is not None]
    dependents = await find_dependents(run.backend, vms)
    companions = await find_companions(run.backend, vms)
    return Safeguards(
        tuple(
            Safeguard(vm, pauses_ms[vm], vm in protected, dependents=dependents[vm]) for vm in vms
        ),
        companions=await choose_turns(run.backend, companions, {*vms} - {*protected}),
    )


@asynccontextmanager
async def _steer(run: Run, *, winds_up: bool = True) -> AsyncIterator[None]:
    pilots = [Pilot(run, each) for each in run.safeguards.vms]
    guard = MigrationGuard(run)
    tasks = [asyncio.create_task(pilot.follow()) for pilot in pilots]
    if pilots:
        tasks.append(asyncio.create_task(guard.follow()))
    errors: list[VmferryError] = []
    recovered: dict[str, VmferryError] = {}
    left: list[VmferryError] = []
    try:
        try:
            yield
        except VmferryError as error:
            errors.append(error)
        places = list_places(run.cluster)
        try:
            if winds_up and (pilots or run.records or _is_supervision(run)):
                await _wind_up(run, pilots, guard, recovered)
        except VmferryError as error:
            left.append(error)
        await guard.finish()
        for task in tasks:
            if task.done() and not isinstance(task.exception(), VmferryError):
                task.result()
    finally:
        await cancel(*tasks)
    for each in errors:
        each.what = bring_up_to_date(each.what, places, run.cluster)
    if recovered:  # what the operation has said of the cluster may no longer be true
        earlier = (each for each in errors if all(each.text != e.text for e in recovered.values()))
        errors = [WorkflowFailed(f"before that, {each.text}", fix=each.fix) for each in earlier]
    steered = (error for pilot in pilots for error in pilot.list_errors())
    if errors := [*steered, *recovered.values(), *errors, *guard.errors, *left]:
        raise join_errors(errors)


def _is_supervision(run: Run) -> bool:
    return any(isinstance(entry.intent, SupervisionIntent) for entry in run.entries)


async def _wind_up(
    run: Run, pilots: Sequence[Pilot], guard: MigrationGuard, recovered: dict[str, VmferryError]
) -> None:
    """Wait for the last migration, recover what is blocked, and take the records back. `recovered`
    gets the failures that the operation has not seen. Raises `WorkflowFailed` if any stays."""
    if not _is_supervision(run):
        run = replace(run, entries=())  # its entry has been closed
    for attempt in range(_RECOVERIES + 1):
        vms = {*(pilot.vm for pilot in pilots), *(each.resource for each in run.records)}
        await _wait_for_migrations(run.backend, vms)
        while await guard.finish():
            await _wait_for_migrations(run.backend, vms)
        for pilot in pilots:
            await pilot.steer()
        protected = filter(
            None, map(run.cluster.vm, run.safeguards.protected if run.entries else ())
        )
        blocked = [
            vm.id for vm in protected if blocking_migration(vm) and vm.id not in list_taken(run)
        ]
        if not blocked and attempt < _RECOVERIES and await _take_back(run):
            continue  # the end of a hold has let a VM migrate
        if not blocked or attempt == _RECOVERIES:
            break
        for vm in (require_vm(run.cluster, name) for name in blocked):
            if failed := blocking_migration(vm):
                recovered[vm.id] = await recover(run, vm, failed)
    await _take_back(run)
    if any(each.resource != each.cause for each in run.records):
        # What speaks against the end of a hold may pass, and its node may be about to be fenced.
        await settled(run.backend, [vm.id for vm in run.cluster.vms])
        await run.until(is_calm, within_s=FENCED_WITHIN_S)
        await _take_back(run)
    for record in (each for each in run.records if each.unreadable):
        what = f"{record.resource} keeps {describe_settings(record)}"
        raise WorkflowFailed(what, fix=advise_on_unreadable(record))
    if left := [each for each in run.records if each.settings and _is_safeguard_left(each)]:
        what = "; ".join(f"{each.resource} keeps {describe_settings(each)}" for each in left)
        fix = f"`vmferry clear {left[0].cause}` takes that back once it is safe"
        raise WorkflowFailed(what, fix=fix)
    if run.entries and not any(needs_block(run.cluster, each.cause) for each in _old_records(run)):
        run.entry.close("taken back")


def _is_safeguard_left(record: Record) -> bool:
    """Whoever leaves a VM in maintenance or stopped has said so."""
    return any(each.cause != record.resource for each in record.settings)


async def _wait_for_migrations(backend: Backend, vms: Collection[str]) -> None:
    """Wait until none is running, and none of these VMs is about to migrate, as one does that
    returns after its move. Raises `WorkflowFailed` if Pacemaker does not answer."""
    idle_since = stuck_since = time.monotonic()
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
            if not 0 < len(cluster.migrations) == len(list_stuck_migrations(cluster)):
                stuck_since = time.monotonic()
            elif time.monotonic() > stuck_since + stretch(STUCK_AFTER_S):
                return
            if cluster.migrations:
                continue
            is_due = any(
                each.kind is ActionKind.MIGRATE and each.resource in vms and not each.is_blocked
                for each in (await backend.simulate(()) if vms else ())
            )
            if not is_due or time.monotonic() > idle_since + stretch(BEGINS_WITHIN_S):
                await backend.refresh()
                if has_no_migration(backend.cluster):
                    return


async def _take_back(run: Run) -> bool:
    """Returns whether that makes Pacemaker act."""

    def list_spent(cluster: Cluster) -> list[Record]:
        records = (*run.records, *_old_records(run))
        return [each for each in records if not needs_block(cluster, each.cause)]

    if not list_spent(run.cluster):
        return False
    if any(node.state in LOST for node in run.cluster.nodes):
        # What has gone down with its node starts wherever Pacemaker would have recovered it.
        down = (each.resource for each in run.records if not is_active(run.cluster, each.resource))
        run = replace(run, unchecked=(*run.unchecked, *down))
    actions = await run.change(lambda _: (), Stage.CLEARING, taken_back=list_spent)
    if started := [each.resource for each in actions if each.revives]:
        await settled(run.backend, started)  # then what depends on them can be released too
    return bool(actions)


def _old_records(run: Run) -> list[Record]:
    return as_records(
        each for entry in run.entries for note in entry.notes for each in note.blocked
    )


async def _finish(run: Run, _: SupervisionIntent) -> None:
    async with _steer(run):
        pass
    run.say(Stage.DONE, "the settings for the migrations have been taken back")


def _describe(intent: SupervisionIntent) -> str:
    names = ", ".join(each.vm for each in intent.protected)
    return f"taking back the migration settings{f' of {names}' if names else ''}"


SUPERVISE = OperationSpec(SupervisionIntent, _describe, _finish, Order.LAST)
"""Last, so that what the others still migrate stays protected."""
