"""Begin and end the supervision of an operation. Its first migration gives it a journal entry.

In between, the `Supervisor` steers each copy. At the end, the VMs that are blocked are recovered,
and the records that are left are reverted.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager

from backends.aio.limits import stretch
from backends.analysis.health.leftovers import advise_on_unreadable, find_block_ends
from backends.backend import Backend
from backends.journal.intents import SupervisionIntent
from backends.model.cluster import Cluster
from backends.model.consent import DEFAULT_TERMS, MigrationTerms
from backends.model.errors import NotPermitted, VmferryError, WorkflowFailed
from backends.model.migration import DEFAULT_MAX_PAUSE_MS, MigrationPolicy
from backends.model.plan import ActionKind
from backends.model.record import Record, describe_settings
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.checks.bystanders import find_dependents
from backends.operations.checks.companions import find_companions
from backends.operations.checks.on_fail_block import needs_block, protections
from backends.operations.checks.safeguards import Safeguard, Safeguards, choose_serialized
from backends.operations.outcome import Setback, conclude, note_setbacks
from backends.operations.planning.spec import OperationSpec, Order
from backends.operations.progress import Stage
from backends.operations.sending.renewal import keep_holds
from backends.operations.sending.run import Run, Supervision
from backends.operations.states import (
    STUCK_AFTER_S,
    TimeLimit,
    has_no_migration,
    is_busy,
    is_calm,
    list_stuck_migrations,
    require_vm,
    wait_for_pacemaker,
    wait_until_settled,
)
from backends.operations.supervising.rescue.location import FENCED_WITHIN_S
from backends.operations.supervising.rescue.recovery import blocking_migration
from backends.pacemaker.cib.overrides import as_records

BEGINS_WITHIN_S = 30.0
"""A migration that the scheduler wants, but an idle cluster has not begun by then, will not."""
_ROUNDS = 4
"""A recovery, or the end of a hold, may cause further migrations."""
_NO_SAFEGUARDS = Safeguards()


async def protect_permanently(run: Run) -> None:
    """Set `on-fail=block` where the operator has asked to keep it. This restarts nothing."""
    if vms := run.terms.permanent:
        await run.require_permission(protections([require_vm(run.cluster, vm) for vm in vms]))
        await run.change(
            lambda cluster: protections([require_vm(cluster, vm) for vm in vms]), Stage.PREPARING
        )


@asynccontextmanager
async def supervise_again(run: Run) -> AsyncIterator[Run]:
    """Resume supervising an interrupted operation's migrations, with the journaled settings."""
    own = run.entry.intent
    if isinstance(own, SupervisionIntent):
        yield replace(run, terms=own.terms or _infer_terms(own))
        return
    found = (each for _, each in run.journal.unfinished(run.cluster) if each.run == own.run)
    intent = next((each for each in found if isinstance(each, SupervisionIntent)), None)
    run = replace(run, terms=own.terms or _infer_terms(intent))
    recalled = _NO_SAFEGUARDS if intent is None else await _recall_safeguards(run, intent)
    async with supervise(run, recalled, winds_up=intent is None or own.run is None):
        yield run


def _infer_terms(intent: SupervisionIntent | None) -> MigrationTerms:
    """Infer the migration policy from a journal entry of an older vmferry, which did not store
    it."""
    if intent is None:
        return DEFAULT_TERMS
    max_pause_ms = min(intent.pauses_ms.values(), default=None)
    return MigrationTerms(MigrationPolicy(bool(intent.protected), max_pause_ms, tune=False))


async def _recall_safeguards(run: Run, intent: SupervisionIntent) -> Safeguards:
    """Rebuild from an interrupted operation's journal entry which VMs have `on-fail=block`, and
    their downtime limits. Read their dependencies from the CIB."""
    protected = [each.vm for each in intent.protected]
    pauses_ms = dict.fromkeys(protected, DEFAULT_MAX_PAUSE_MS) | dict(intent.pauses_ms)
    vms = [name for name in pauses_ms if run.cluster.vm(name) is not None]
    dependents = await find_dependents(run.backend, vms)
    companions = await find_companions(run.backend, vms)
    return Safeguards(
        tuple(
            Safeguard(vm, pauses_ms[vm], vm in protected, dependents=dependents[vm]) for vm in vms
        ),
        companions=await choose_serialized(run.backend, companions, {*vms} - {*protected}),
    )


@asynccontextmanager
async def supervise(
    run: Run, recalled: Safeguards = _NO_SAFEGUARDS, *, winds_up: bool = True
) -> AsyncIterator[None]:
    """Supervise the migrations begun in this context, then recover blocked VMs and revert the
    temporary CIB settings. Raises `WorkflowFailed` if a migration has failed.

    After a cancellation the settings stay until their end date, or until any vmferry reverts
    them. `recalled`: the settings
    that an interrupted run has made.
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
        steered = run.supervisor.list_setbacks()
        if steered and steered != known:
            # A rescue has changed the state that the operation's own error describes.
            setbacks = [replace(each, is_past=True) for each in setbacks]
    if setbacks := [*steered, *setbacks, *left]:
        raise conclude(setbacks, run.cluster, vms).error


def has_supervision_entry(run: Run) -> bool:
    """Return whether the run has journaled which migrations it supervises."""
    return any(isinstance(entry.intent, SupervisionIntent) for entry in run.entries)


async def _wind_up(supervisor: Supervision) -> None:
    """Wait for the last migration, recover blocked VMs, and revert the temporary CIB settings.
    Raises `WorkflowFailed` if a setting stays."""
    vms: set[str] = set()
    for _ in range(_ROUNDS):
        run = _find_supervising_run(supervisor)
        vms.update(each.vm for each in supervisor.safeguards.vms)
        vms.update(each.resource for each in run.records)
        await supervisor.expectations.wait(run)
        await _wait_for_migrations(run.backend, vms)
        if _is_rescued_by_colleague(run):  # The protection can only be reverted after that.
            await run.until(
                lambda _: not _is_rescued_by_colleague(supervisor.run), within_s=STUCK_AFTER_S
            )
        if run.entries:
            had_rescue = await supervisor.recover_blocked()
        else:
            had_rescue = await supervisor.wait_for_rescues()
        if had_rescue:
            continue
        has_consequences = await _take_back(run)
        if not has_consequences:
            break
    await _take_back(run)
    has_holds = any(each.resource != each.cause for each in run.records)
    if has_holds:
        # What speaks against the end of a hold may pass, and its node may be about to be fenced.
        await wait_until_settled(run.backend, [vm.id for vm in run.cluster.vms])
        await run.until(is_calm, within_s=FENCED_WITHIN_S)
        await _take_back(run)
    await keep_holds(run)
    _require_all_reverted(run)
    _close_entry(_find_supervising_run(supervisor))


def _require_all_reverted(run: Run) -> None:
    """Raise `WorkflowFailed` if a temporary migration setting of this run is still in the CIB, or
    the record of one is unreadable."""
    for record in run.records:
        if record.unreadable:
            what = f"{record.resource} still has {describe_settings(record)}"
            raise WorkflowFailed(what, fix=advise_on_unreadable(record))
    left = [each for each in run.records if each.settings and _is_safeguard_left(each)]
    if left:
        what = "; ".join(f"{each.resource} still has {describe_settings(each)}" for each in left)
        blocked = {vm.id for vm in run.cluster.vms if blocking_migration(vm)}
        if restarted := sorted(blocked.intersection(find_block_ends(left))):
            what += f"; Pacemaker will then restart {all_of(restarted)}"
        fix = f"`vmferry clear {left[0].cause}` reverts that once it is safe"
        raise WorkflowFailed(what, fix=fix)


def _close_entry(run: Run) -> None:
    """Close the supervision's journal entry, unless it is the only trace of a temporary
    `on-fail=block` that a VM still needs."""
    if run.entries and not any(
        needs_block(run.cluster, each.cause) for each in _list_old_records(run)
    ):
        run.entry.close("taken back")


def _is_rescued_by_colleague(run: Run) -> bool:
    """Return whether another running operation has put a VM into maintenance mode to rescue it,
    while this run has temporary settings on that VM."""
    own = {each.resource for each in run.records}
    guards = (r for r in run.cluster.records if r.maintenance and r.cause == r.resource)
    return any(r.resource in own and r.run != run.life.run and not r.is_abandoned for r in guards)


def _find_supervising_run(supervisor: Supervision) -> Run:
    """Return the supervisor's `Run`, without journal entries unless one is the supervision's
    own."""
    run = supervisor.run
    return run if has_supervision_entry(run) else replace(run, entries=())


def _is_safeguard_left(record: Record) -> bool:
    """Return whether the CIB record lists a temporary setting other than the resource's own stop or
    the maintenance mode of its own rescue, which are reported elsewhere."""
    return any(each.cause != record.resource for each in record.settings)


async def _wait_for_migrations(backend: Backend, vms: Collection[str]) -> None:
    """Wait until no migration is running, and the scheduler plans none for these VMs. Raises
    `WorkflowFailed` if Pacemaker does not answer."""
    idle_limit = TimeLimit(stretch(BEGINS_WITHIN_S))
    stuck_limit = TimeLimit(stretch(STUCK_AFTER_S))

    async def have_ended(_: Cluster) -> bool:
        cluster = await backend.wait_for_answer(within_s=BEGINS_WITHIN_S)
        if cluster.stale_pacemaker() is not None:
            raise WorkflowFailed(
                "the temporary migration settings remain, because Pacemaker is not responding",
                fix="vmferry will revert them the next time it starts",
            )
        if is_busy(cluster):
            idle_limit.restart()
        are_all_stuck = len(list_stuck_migrations(cluster)) == len(cluster.migrations)
        if cluster.migrations and are_all_stuck:
            return stuck_limit.is_over()  # Only a rescue ends these.
        stuck_limit.restart()
        if cluster.migrations:
            return False
        if await _is_migration_due(backend, vms) and not idle_limit.is_over():
            return False
        await backend.catch_up()  # One may have begun while the scheduler was being asked.
        return has_no_migration(backend.cluster)

    await wait_for_pacemaker(backend, have_ended, limits_silence=False)


async def _is_migration_due(backend: Backend, vms: Collection[str]) -> bool:
    """Return whether the scheduler would migrate one of these VMs now, or would but for a temporary
    `allow-migrate=false`."""
    if not vms:
        return False
    forbidden = {each.resource for each in backend.cluster.records if each.forbids_migration}
    for action in await backend.simulate(()):
        kind = ActionKind.MOVE if action.resource in forbidden else ActionKind.MIGRATE
        if action.kind is kind and action.resource in vms and not action.is_blocked:
            return True
    return False


async def _take_back(run: Run) -> bool:
    """Revert the temporary settings and constraints that are no longer needed. Return whether that
    makes Pacemaker act on any resource."""

    def list_spent(cluster: Cluster) -> list[Record]:
        records = (*run.records, *_list_old_records(run))
        return [each for each in records if not needs_block(cluster, each.cause)]

    if not list_spent(run.cluster):
        return False
    try:
        actions = await run.revert(list_spent)
    except NotPermitted:
        if all(each.is_left_constraint for each in list_spent(run.cluster)):
            return False  # A colleague's pin is no reason to fail a login that may write no record.
        raise
    if started := [each.resource for each in actions if each.revives]:
        await wait_until_settled(
            run.backend, started
        )  # then what depends on them can be released too
    return bool(actions)


def _list_old_records(run: Run) -> list[Record]:
    """Return the temporary settings that an older vmferry noted in the journal, not in the CIB."""
    return as_records(
        each for entry in run.entries for note in entry.notes for each in note.blocked
    )


async def _finish_supervision(run: Run, intent: SupervisionIntent) -> None:
    """Go on with an interrupted supervision, until its settings are reverted."""
    async with supervise(run, await _recall_safeguards(run, intent)):
        pass
    run.say(Stage.DONE, "the temporary migration settings have been reverted")


def _describe_supervision(intent: SupervisionIntent) -> str:
    """Say what is left to do for an interrupted supervision."""
    names = ", ".join(each.vm for each in intent.protected)
    return f"reverting the migration settings{f' of {names}' if names else ''}"


SUPERVISE = OperationSpec(SupervisionIntent, _describe_supervision, _finish_supervision, Order.LAST)
"""Last, so that what the others still migrate stays protected."""
