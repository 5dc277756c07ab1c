"""Removes the bans and the preference of a VM, or only what an abandoned operation has left."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial

from msgspec import Struct

from backends.analysis.constraints import (
    clearing_all,
    clearing_only,
    clearing_recorded,
    describe_custom,
    find_owner,
    find_preference,
    lifting_move_bans,
    why_on_purpose,
)
from backends.analysis.health.assessment import confined_by_bans
from backends.analysis.health.leftovers import describe_record, require_readable
from backends.analysis.moves.batches import with_history_cleared
from backends.analysis.moves.outcome import is_preferred_on
from backends.analysis.op_history import calls
from backends.backend import Backend
from backends.doctor.advice import why_bans_protect
from backends.journal.intents import ClearIntent, MoveIntent
from backends.journal.store import constraint_times
from backends.model.audit import PlannedMoves
from backends.model.change import Statement
from backends.model.cluster import VM, Cluster, Constraint, ConstraintKind
from backends.model.commands import edit_marks, resource_commands
from backends.model.errors import Refused, WorkflowFailed
from backends.model.plan import Action, Command
from backends.model.record import ABANDONED_AFTER_S, Life, Record
from backends.model.replace import replace
from backends.model.text import all_of, moment_text, span_text
from backends.operations.checks.removals import list_harmless_removals
from backends.operations.checks.restarts import drop_unfinished
from backends.operations.checks.safeguards import list_releases
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.planning.completion import complete, with_report
from backends.operations.planning.proposal import (
    AnyProposal,
    Briefing,
    Context,
    Level,
    Proposal,
    Remark,
    Work,
    describe_actions,
)
from backends.operations.planning.series import Series, draft_series
from backends.operations.planning.spec import OperationSpec
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.sending.waiter import why_unpredictable
from backends.operations.states import list_stuck_migrations, require_vm
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.supervising.rescue.objections import is_left_in_maintenance
from backends.operations.supervising.rescue.recovery import blocking_migration
from backends.operations.workflows.rescue import propose_rescue


class Leftovers(Struct, frozen=True):
    """The constraints of a VM that a plan has shown, and the edits that remove its leftovers."""

    constraints: tuple[Constraint, ...]
    edits: tuple[Command, ...]
    others: tuple[Constraint, ...]
    """Those that it keeps, and all of the other VMs that the abandoned operations were moving."""
    also_removed: tuple[Constraint, ...] = ()
    """Those that the edits remove from its group and from these other VMs."""

    @property
    def removed(self) -> tuple[Constraint, ...]:
        return (*self.constraints, *self.also_removed)


def find_abandoned(cluster: Cluster, name: str) -> tuple[Record, ...]:
    """Return all CIB records of temporary settings of those abandoned operations that involve this
    resource."""
    runs = {r.run for r in cluster.records if r.is_abandoned and name in (r.resource, r.cause)}
    return tuple(record for record in cluster.records if record.run in runs and record.is_abandoned)


def require_no_record(cluster: Cluster, name: str) -> None:
    """Raise `Refused` if the CIB lists an operation's temporary settings on or for this
    resource."""
    require_readable(cluster, name)
    if record := next((r for r in cluster.records if name in (r.resource, r.cause)), None):
        silence = span_text(ABANDONED_AFTER_S)
        raise Refused(
            describe_record(record),
            fix=f"if that vmferry was killed, try again in {silence}; nothing was changed",
        )


async def propose_clear(context: Context, name: str) -> AnyProposal:
    """Propose to remove a VM's leftover location constraints and temporary settings, or to recover
    the VM if an abandoned operation left it blocked or in maintenance mode. Raises `Unknown`, and
    `Refused` during a move or if vmferry's record in the CIB is unreadable."""
    cluster = context.backend.cluster
    require_readable(cluster, name)
    abandoned = find_abandoned(cluster, name)
    vm = find_owner(cluster, name) if abandoned else require_vm(cluster, name)
    _require_at_rest(context, name)
    await _require_restarted(context.backend, abandoned)
    causes = (cluster.vm(each.cause) for each in abandoned if name in (each.resource, each.cause))
    for cause in filter(None, causes):
        if blocking_migration(cause) or (_is_left_guarded(cluster, cause)):
            return await propose_rescue(context, cause.id, RescueMode.RECOVER)
    return await complete(await _draft_clear(context, name, vm, abandoned))


async def propose_clears(context: Context, vms: Sequence[str]) -> Series:
    """Propose to remove the leftover location constraints and temporary settings of several VMs."""
    texts = "Remove the constraints of {0}", "removing the constraints of {0}"
    return await complete(await draft_series(context, vms, _draft_without_recovery, *texts))


async def _draft_without_recovery(context: Context, name: str) -> Proposal[Leftovers]:
    """Draft the removal of leftover location constraints and settings for one VM among several.
    Raises `Refused` if the VM has none, or has to be recovered first."""
    cluster = context.backend.cluster
    require_readable(cluster, name)
    _require_at_rest(context, name)
    vm, abandoned = require_vm(cluster, name), find_abandoned(cluster, name)
    own = (each for each in abandoned if name in (each.resource, each.cause))
    if any(needs_recovery(cluster, each) for each in own):
        why = "has to be recovered first, or it could be stopped. Clear it separately"
        raise Refused(Statement.about(name, why))
    if not (vm.constraints or abandoned):
        raise Refused(Statement.about(name, "has no ban or preference"))
    return await _draft_clear(context, name, vm, abandoned)


async def _draft_clear(
    context: Context, name: str, vm: VM | None, abandoned: tuple[Record, ...]
) -> Proposal[Leftovers]:
    """Draft the removal of what `abandoned` operations have left, or else of a resource's
    `cli-prefer` and `cli-ban` constraints."""
    backend, cluster = context.backend, context.backend.cluster
    constraints = _list_removed(vm, abandoned) if vm else ()
    kept = tuple(each for each in vm.constraints if each not in constraints) if vm else ()
    restored = find_preference(cluster, vm) if vm and abandoned else None
    if any(constraint.kind is ConstraintKind.BAN for constraint in constraints):
        context = await with_report(context)
    abandoned = tuple(each for each in abandoned if not needs_recovery(cluster, each))
    edits, actions = await _choose_edits(backend, vm, constraints, abandoned)
    effects = list(describe_actions(cluster, actions))
    protective: tuple[str, ...] = ()
    deliberate: tuple[str, ...] = ()
    confined: list[Remark] = []
    if vm is not None:
        vm = replace(vm, constraints=constraints)
        findings = context.report.findings if context.report else ()
        protective = tuple(why_bans_protect(vm, findings))
        deliberate = tuple(_warn_of_deliberate(vm))
        confined = [Remark(each.text, Level.CAUTION) for each in confined_by_bans(cluster, [vm])]
    removed = _list_removed_by(edits, cluster, abandoned)
    removed += _list_lifted_bans(cluster, vm if edits else None, abandoned)
    also_removed = tuple(each for each in dict.fromkeys(removed) if each not in constraints)
    effects += (*_describe_constraints(context, (*constraints, *also_removed)), *confined)
    what = "leftover settings" if abandoned else "constraints"
    of_others = tuple(_list_constraints_of_others(cluster, name, abandoned))
    return Proposal(
        context=context,
        plan=Leftovers(constraints, edits, (*kept, *of_others), also_removed),
        run=_run_clear,
        goal=partial(_list_remaining, name, (*kept, *filter(None, [restored]))),
        name=name,
        title=f"Remove the {what} of {name}",
        label="Remove anyway" if protective else "Remove",
        doing=f"removing the constraints of {name}",
        work=Work(
            commands=with_history_cleared(edits, cluster, actions),
            actions=actions,
            adopted=abandoned,
            audited=PlannedMoves({}, edits),
            version=cluster.version,
        ),
        briefing=Briefing(effects=tuple(effects), warnings=(*protective, *deliberate)),
        refusal=why_unpredictable(cluster, actions),
    )


def _list_constraints_of_others(
    cluster: Cluster, name: str, abandoned: Sequence[Record]
) -> Iterator[Constraint]:
    """Yield the bans and preferences of the other VMs that these abandoned operations were
    moving."""
    for record in abandoned:
        other = cluster.vm(record.resource)
        if record.prefers and record.resource != name and other is not None:
            yield from other.constraints


def _list_removed(vm: VM, abandoned: Sequence[Record]) -> tuple[Constraint, ...]:
    """Return the constraints that are cleared. After an abandoned operation that is only the one of
    its move: whoever cleans up does not mean to remove the site's own."""
    if not abandoned:
        return vm.constraints
    targets = [each.prefers for each in abandoned if each.resource == vm.id and each.prefers]
    return tuple(each for each in vm.constraints if any(map(each.is_move_to, targets)))


def _list_removed_by(
    edits: Sequence[Command], cluster: Cluster, abandoned: Sequence[Record]
) -> list[Constraint]:
    """Return the constraints of the abandoned moves that these edits remove."""
    removed: list[Constraint] = []
    for record in abandoned:
        owner = find_owner(cluster, record.resource)
        clearing = clearing_recorded(cluster, [record])
        if owner and clearing and all(each in edits for each in clearing):
            removed += _list_removed(owner, [record])
    return [*dict.fromkeys(removed)]


def _list_lifted_bans(
    cluster: Cluster, cleared: VM | None, abandoned: Sequence[Record]
) -> list[Constraint]:
    """Return the bans of moves that go with these records, or with all constraints of the VM."""
    if not abandoned:
        return list(cleared.move_bans) if cleared else []
    names = {name for record in abandoned for name in record.bans}
    return [ban for vm in cluster.vms for ban in vm.move_bans if ban.id in names]


def _list_remaining(name: str, kept: Sequence[Constraint], cluster: Cluster) -> Iterator[str]:
    """Yield a complaint if the VM has a ban or preference again after it was cleared."""
    vm = cluster.vm(name)
    if vm is not None and (new := [each.id for each in vm.constraints if each not in kept]):
        yield f"{name} now has a new constraint ({all_of(new)})"


def _is_left_guarded(cluster: Cluster, vm: VM) -> bool:
    """Return whether the VM was left in a temporary maintenance mode that was set for its own sake,
    and not for another resource's."""
    own = (each for each in cluster.records if each.resource == each.cause == vm.id)
    return is_left_in_maintenance(cluster, vm) and any(each.maintenance for each in own)


def needs_recovery(cluster: Cluster, record: Record) -> bool:
    """Return whether the VM for which these temporary settings were made is still blocked by a
    failed migration, or left in maintenance mode."""
    vm = cluster.vm(record.cause)
    return vm is not None and (blocking_migration(vm) is not None or _is_left_guarded(cluster, vm))


async def _choose_edits(
    backend: Backend, vm: VM | None, removed: Sequence[Constraint], abandoned: Sequence[Record]
) -> tuple[tuple[Command, ...], tuple[Action, ...]]:
    """Return the edits that clear the VM's location constraints and abandoned settings, and
    Pacemaker's predicted actions. The edits include constraints that the same operations left on
    other VMs, if removing those causes no further action."""
    edits: list[Command] = []
    if vm is not None and abandoned:
        edits += clearing_recorded(backend.cluster, (r for r in abandoned if r.resource == vm.id))
        if not removed and any(each.resource == vm.id and each.bans for each in abandoned):
            edits += lifting_move_bans(vm)  # They end with the record, which no prediction sees.
    elif vm is not None and removed:
        edits += clearing_all(vm)
    edits += _list_restores(abandoned)
    write = (*list_releases(abandoned), *edits)
    actions = await predict_side_effects(backend, write, at_once=True)
    return (*edits, *await list_harmless_removals(backend, abandoned, write)), actions


def _list_restores(records: Sequence[Record]) -> Iterator[Command]:
    """Yield the edits that restore the meta attributes which an operation has temporarily changed
    on its own resource, such as a restart's `target-role`."""
    for record in records:
        for setting in record.settings:
            if setting.cause == record.resource:
                name, before = setting.name, setting.before
                yield edit_marks.permanent(
                    resource_commands.restore_meta(record.resource, name, before)
                )


def _require_at_rest(context: Context, name: str) -> None:
    """Raise `Refused` while the VM migrates, or a running vmferry works on it."""
    cluster = context.backend.cluster
    running = (r.by for r in cluster.records if r.resource == name and r.life is Life.RUNNING)
    other = context.journal.running_elsewhere(cluster, name)
    whose = other.kind if other else next(running, None)
    if whose is not None:
        raise Refused(
            f"a running vmferry is still working on it ({whose})",
            where=name,
            fix="that vmferry will remove the constraint itself; nothing was changed",
        )
    if cluster.migration(name) is not None and name not in list_stuck_migrations(cluster):
        raise Refused(
            "it is being migrated, and removing the constraint now could restart its guest",
            where=name,
            fix="wait until the migration has finished; nothing was changed",
        )


async def _require_restarted(backend: Backend, abandoned: Sequence[Record]) -> None:
    """Raise `Refused` while one of these records is all that keeps a move from being a harmful live
    migration."""
    finished = await drop_unfinished(backend, abandoned, ())
    if record := next((each for each in abandoned if each not in finished), None):
        raise Refused(
            "Pacemaker is still restarting it on another node",
            where=record.resource,
            fix="wait until it is running there; nothing was changed",
        )


def _describe_constraints(context: Context, constraints: Sequence[Constraint]) -> Iterator[Remark]:
    """Yield a line for each ban or preference, with when it was set and when it expires."""
    cluster = context.backend.cluster
    times = constraint_times(context.journal, cluster)
    for each in constraints:
        where = f" {each.node}" if each.node else ""
        until = f", until {each.expires}" if each.expires else ""
        at = f", set at {moment_text(times[each.id], cluster.taken_at)}" if each.id in times else ""
        what = f"{each.kind.value}{where}"
        if each.kind is ConstraintKind.CUSTOM:
            what = describe_custom(each)
        yield Remark(f"{each.id}: {what}{until}{at}")


def _warn_of_deliberate(vm: VM) -> Iterator[str]:
    """Yield warnings about the VM's bans and preferences that somebody may have set on purpose."""
    by_reason: dict[str, list[str]] = {}
    for constraint in vm.constraints:
        if (why := why_on_purpose(vm, constraint)) is not None:
            by_reason.setdefault(why, []).append(constraint.id)
    for why, ids in by_reason.items():
        yield f"{all_of(ids)} may have been set on purpose: {why}"


async def _run_clear(proposal: Proposal[Leftovers], run: Run) -> None:
    """Remove the VM's leftover location constraints and temporary settings, as confirmed. Raises
    `Refused` if the VM is migrating or about to, or if more would happen than the plan showed."""
    name, plan, vm = proposal.name, proposal.plan, run.cluster.vm(proposal.name)
    if not (run.records or (vm and vm.constraints)):
        if proposal.work.adopted and all(each.resource != name for each in run.cluster.records):
            # They went with those of another VM of the same operation.
            run.say(Stage.DONE, describe_kept(run.cluster, name), holds_anywhere=True)
            return
        raise Refused(f"{name} has no ban or preference")

    async def require_as_shown() -> None:
        """Raise `Refused` if there are constraints or consequences that the plan did not show."""
        now = run.cluster.vm(name)
        if now is not None and (move := await _find_pending_move(run.backend, now)):
            raise Refused(
                f"somebody has just moved {name}: Pacemaker is about to {move}",
                fix="wait until the move has finished; whoever moved it will remove the constraint",
            )
        edits = (*list_releases(run.records), *plan.edits)
        predicted = await predict_side_effects(run.backend, edits, at_once=True)
        known = {action.what for action in proposal.work.actions}
        news = [f"Pacemaker would now {each}" for each in predicted if each.what not in known]
        names = {name, *(each.vm for each in plan.others)}
        shown = (*plan.constraints, *plan.others)
        for concerned in run.cluster.vms:
            if concerned.id in names:
                news += [f"{c.id} is new" for c in concerned.constraints if c not in shown]
        if news:
            what = f"the cluster has changed since the plan was made: {' and '.join(news)}"
            raise Refused(what, fix="review the new plan")

    if run.cluster.migration(name) is not None:
        what = f"{name} is migrating, and removing its constraints could restart its guest"
        raise Refused(what, fix="wait until the migration has finished")
    intent = ClearIntent(vm=name, calls=calls(vm) if vm else (), shown=plan.constraints)
    with run.begin(intent) as part:
        try:
            await part.allowing(proposal.stakes.stopped).revert(
                lambda _: run.records, lambda _: plan.edits, check=require_as_shown
            )
        except Refused:
            part.entry.close("not cleared")
            raise
        _close_as_cleared(part, intent)


async def _find_pending_move(backend: Backend, vm: VM) -> Action | None:
    """Return the move that Pacemaker is about to make to the node of the VM's `cli-prefer`
    constraint, if any."""
    planned = [a for a in await backend.simulate(()) if a.resource == vm.id and not a.is_blocked]
    elsewhere = (a for a in planned if a.target not in (None, vm.node))
    return next((a for a in elsewhere if is_preferred_on(vm, a.target or "")), None)


async def _finish_clear(run: Run, intent: ClearIntent) -> None:
    """Finish an interrupted removal of a VM's location constraints, unless that would stop a guest:
    the operator who confirmed the stop may be gone."""

    def list_edits(cluster: Cluster) -> Sequence[Command]:
        """Return the edits that remove the confirmed location constraints of the VM."""
        vm = cluster.vm(intent.vm)
        return clearing_only(cluster, vm, _list_confirmed(intent, vm)) if vm else ()

    try:
        await run.change(list_edits, Stage.CLEARING)
    except Refused as error:
        run.entry.close("not cleared")
        raise WorkflowFailed(
            f"the constraints of {intent.vm} remain: {error.what}",
            fix=f"vmferry clear {intent.vm} shows what would happen without them",
        ) from error
    _close_as_cleared(run, intent)


def _list_confirmed(intent: ClearIntent, vm: VM) -> Sequence[Constraint]:
    """Return the VM's bans and preferences whose removal the operator has confirmed.

    An old journal does not list them. If the VM has not moved since, a preference for its own node
    is older than the journal, because `crm_resource --move` refuses that node.
    """
    if intent.shown is not None:
        return intent.shown
    pins = [c for c in vm.constraints if (c.kind, c.node) == (ConstraintKind.PREFER, vm.node)]
    return pins if calls(vm) == intent.calls else ()


def _close_as_cleared(run: Run, intent: ClearIntent) -> None:
    """Close the journal entry, and report which constraints the VM keeps."""
    run.entry.close("cleared")
    run.say(Stage.DONE, describe_kept(run.cluster, intent.vm), holds_anywhere=True)


def describe_kept(cluster: Cluster, name: str) -> str:
    """Name the bans and the preference that a VM has after it was cleared."""
    vm = cluster.vm(name)
    if vm is None or not vm.constraints:
        return f"{name} no longer has a ban or a preference"
    return f"{name} keeps {all_of(each.id for each in vm.constraints)}"


def list_unfinished(context: Context) -> set[str]:
    """Return the resources that an operation has not finished with, according to the records in the
    CIB and the moves in the journal."""
    cluster = context.backend.cluster
    names = {name for record in cluster.records for name in (record.resource, record.cause)}
    for _, intent in context.journal.unfinished(cluster):
        if isinstance(intent, MoveIntent):
            names.add(intent.vm)
    return names


CLEAR = OperationSpec(
    ClearIntent,
    lambda intent: f"removing the constraints of {intent.vm}",
    _finish_clear,
    resumes_unsent=False,
    undo="vmferry does not restore constraints that it has cleared",
)
