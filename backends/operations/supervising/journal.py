"""Begin and end the supervision of an operation. Its first migration gives it a journal entry.

In between, the `Supervisor` steers each copy. At the end, the VMs that are blocked are recovered,
and the records that are left are reverted.
"""

from __future__ import annotations

import time
from collections.abc import AsyncIterator, Collection
from contextlib import aclosing, asynccontextmanager

from backends.aio.limits import stretch
from backends.analysis.health.leftovers import advise_on_unreadable
from backends.backend import Backend, ticking
from backends.journal.intents import SupervisionIntent
from backends.model.cluster import Cluster
from backends.model.consent import DEFAULT_TERMS, MigrationTerms
from backends.model.errors import VmferryError, WorkflowFailed
from backends.model.migration import DEFAULT_MAX_PAUSE_MS, MigrationPolicy
from backends.model.plan import ActionKind
from backends.model.record import Record, describe_settings
from backends.model.replace import replace
from backends.operations.checks.bystanders import find_dependents
from backends.operations.checks.protection import needs_block, protections
from backends.operations.checks.safeguards import Safeguard, Safeguards, choose_turns
from backends.operations.checks.turns import find_companions
from backends.operations.outcome import Setback, conclude, note_setbacks
from backends.operations.planning.spec import OperationSpec, Order
from backends.operations.progress import Stage
from backends.operations.sending.run import Run, Supervision
from backends.operations.states import (
    STUCK_AFTER_S,
    has_no_migration,
    is_busy,
    is_calm,
    list_stuck_migrations,
    require_vm,
    settled,
)
from backends.operations.supervising.rescue.location import FENCED_WITHIN_S
from backends.pacemaker.cib.overrides import as_records

BEGINS_WITHIN_S = 30.0
"""A migration that the scheduler wants, but an idle cluster has not begun by then, will not."""
_ROUNDS = 4
"""A recovery, or the end of a hold, may cause further migrations."""
_NONE = Safeguards()


async def protect_permanently(run: Run) -> None:
    """Set `on-fail=block` where the operator has asked to keep it. This restarts nothing."""
    if vms := run.terms.permanent:
        await run.require_permission(protections([require_vm(run.cluster, vm) for vm in vms]))
        await run.change(
            lambda cluster: protections([require_vm(cluster, vm) for vm in vms]), Stage.PREPARING
        )


@asynccontextmanager
async def supervise_again(run: Run) -> AsyncIterator[Run]:
    """Supervise an interrupted operation with the safeguards that its journal has recorded."""
    own = run.entry.intent
    if isinstance(own, SupervisionIntent):
        yield replace(run, terms=own.terms or _infer_terms(own))
        return
    found = (each for _, each in run.journal.unfinished(run.cluster) if each.run == own.run)
    intent = next((each for each in found if isinstance(each, SupervisionIntent)), None)
    run = replace(run, terms=own.terms or _infer_terms(intent))
    recalled = _NONE if intent is None else await _recall(run, intent)
    async with supervise(run, recalled, winds_up=intent is None or own.run is None):
        yield run


def _infer_terms(intent: SupervisionIntent | None) -> MigrationTerms:
    """Return the terms of an earlier release's operation, which has recorded only their effect."""
    if intent is None:
        return DEFAULT_TERMS
    max_pause_ms = min(intent.pauses_ms.values(), default=None)
    return MigrationTerms(MigrationPolicy(bool(intent.protected), max_pause_ms, tune=False))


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
async def supervise(
    run: Run, recalled: Safeguards = _NONE, *, winds_up: bool = True
) -> AsyncIterator[None]:
    """Run an operation within this context. Raises `WorkflowFailed` if a migration has failed.

    If it is cancelled, its records stay until any vmferry takes them back. `recalled`: the
    safeguards that an interrupted run has set.
    """
    setbacks: list[Setback] = []
    with run.supervisor.steering(run, recalled):
        try:
            yield
        except VmferryError as error:
            setbacks += note_setbacks(error, run.cluster)
        left: list[Setback] = []
        known = run.supervisor.list_setbacks()
        try:
            await run.supervisor.wait_for_rescues()
            if winds_up and (run.safeguards.vms or run.records or has_supervision_entry(run)):
                await _wind_up(run.supervisor)
        except VmferryError as error:
            left += note_setbacks(error, run.cluster)
        vms = [each.vm for each in run.safeguards.vms]
        if (steered := run.supervisor.list_setbacks()) and steered != known:
            setbacks = [replace(each, is_past=True) for each in setbacks]
    if setbacks := [*steered, *setbacks, *left]:
        raise conclude(setbacks, run.cluster, vms).error


def has_supervision_entry(run: Run) -> bool:
    return any(isinstance(entry.intent, SupervisionIntent) for entry in run.entries)


async def _wind_up(supervisor: Supervision) -> None:
    """Wait for the last migration, recover what is blocked, and revert the records. Raises
    `WorkflowFailed` if any of them stays."""
    vms: set[str] = set()
    for _ in range(_ROUNDS):
        run = _find_part(supervisor)
        vms.update(each.vm for each in supervisor.safeguards.vms)
        vms.update(each.resource for each in run.records)
        await _wait_for_migrations(run.backend, vms)
        if _is_rescued_by_colleague(run):  # The protection can only be reverted after that.
            await run.until(
                lambda _: not _is_rescued_by_colleague(supervisor.run), within_s=STUCK_AFTER_S
            )
        rescue = supervisor.recover_blocked if run.entries else supervisor.wait_for_rescues
        if not await rescue() and not await _take_back(run):
            break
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
    run = _find_part(supervisor)
    if run.entries and not any(needs_block(run.cluster, each.cause) for each in _old_records(run)):
        run.entry.close("taken back")


def _is_rescued_by_colleague(run: Run) -> bool:
    """Return whether another running operation guards a VM on which this one has a record."""
    own = {each.resource for each in run.records}
    guards = (r for r in run.cluster.records if r.maintenance and r.cause == r.resource)
    return any(r.resource in own and r.run != run.life.run and not r.is_abandoned for r in guards)


def _find_part(supervisor: Supervision) -> Run:
    """Return the run with the entry of the supervision, if any. Other entries have been closed."""
    run = supervisor.run
    return run if has_supervision_entry(run) else replace(run, entries=())


def _is_safeguard_left(record: Record) -> bool:
    """Return whether the record has more than a guard or a stop, which are reported elsewhere."""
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
                await backend.catch_up()
                if has_no_migration(backend.cluster):
                    return


async def _take_back(run: Run) -> bool:
    """Revert the records that are no longer needed, and return whether Pacemaker acts on that."""

    def list_spent(cluster: Cluster) -> list[Record]:
        records = (*run.records, *_old_records(run))
        return [each for each in records if not needs_block(cluster, each.cause)]

    if not list_spent(run.cluster):
        return False
    actions = await run.change(lambda _: (), Stage.CLEARING, taken_back=list_spent)
    if started := [each.resource for each in actions if each.revives]:
        await settled(run.backend, started)  # then what depends on them can be released too
    return bool(actions)


def _old_records(run: Run) -> list[Record]:
    return as_records(
        each for entry in run.entries for note in entry.notes for each in note.blocked
    )


async def _finish(run: Run, intent: SupervisionIntent) -> None:
    async with supervise(run, await _recall(run, intent)):
        pass
    run.say(Stage.DONE, "the settings for the migrations have been reverted")


def _describe(intent: SupervisionIntent) -> str:
    names = ", ".join(each.vm for each in intent.protected)
    return f"taking back the migration settings{f' of {names}' if names else ''}"


SUPERVISE = OperationSpec(SupervisionIntent, _describe, _finish, Order.LAST)
"""Last, so that what the others still migrate stays protected."""
