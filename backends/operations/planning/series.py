"""Joins the drafts for several VMs into one proposal, which handles them one after the other."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from functools import partial

from backends.analysis.stops import drop_stops
from backends.model.audit import PlannedMoves
from backends.model.change import AlreadySo, Statement
from backends.model.cluster import Cluster
from backends.model.commands.edit_marks import together
from backends.model.errors import Refused, Unknown, VmferryError, WorkflowFailed
from backends.model.meaning import Verb
from backends.model.overview import Editable, Fate, Row
from backends.model.plan import Action, Command
from backends.model.replace import replace
from backends.model.text import some_of
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.planning.proposal import (
    AnyProposal,
    Briefing,
    Context,
    Proposal,
    Stakes,
    Traits,
    VmTable,
    Work,
    describe_actions,
)
from backends.operations.progress import Progress, Stage
from backends.operations.sending.run import Run
from backends.operations.states import wait_until_settled

Series = Proposal[tuple[AnyProposal, ...]]
_MOST_NAMES = 3


def name_or_count(vms: Sequence[str]) -> str:
    """Return the names of a few VMs, or the number of many, for a title."""
    return some_of(vms) if 0 < len(vms) <= _MOST_NAMES else f"{len(vms)} VMs"


def list_skipped(cluster: Cluster, reasons: Mapping[str, str]) -> tuple[Row, ...]:
    """Return the rows of the VMs that an action does not apply to."""
    nodes = {vm.id: vm.node for vm in cluster.vms}
    rows = []
    for vm, why in reasons.items():
        brief = (why.predicate if isinstance(why, Statement) else "") or str(why)
        is_needless = isinstance(why, AlreadySo)
        rows.append(Row(vm, Fate.STAYS, nodes.get(vm), why=brief, is_needless=is_needless))
    return tuple(rows)


def why_nothing_is_left(reasons: Mapping[str, str]) -> str:
    """Return the refusal of a batch without VMs, from the reasons why each was skipped."""
    return "; ".join([*dict.fromkeys(reasons.values())][:_MOST_NAMES]) or "every VM is left out"


async def draft_series(
    context: Context,
    vms: Sequence[str],
    draft_one: Callable[[Context, str], Awaitable[AnyProposal]],
    title: str,
    doing: str,
) -> Series:
    """Draft an action for each VM, and skip those for which it is refused. In `title` and `doing`,
    `{0}` stands for the VMs."""
    version = context.backend.cluster.version
    parts, skipped = await _draft_parts(context, vms, draft_one)
    commands = tuple(command for part in parts for command in _separate_writes(part))
    actions = await predict_side_effects(context.backend, commands) if parts else ()
    stakes = _merge_stakes(parts)
    actions = drop_stops(actions, stakes.dead)
    cluster = context.backend.cluster
    names = name_or_count([part.name for part in parts] or vms)
    is_audited = any(part.work.audited for part in parts)
    adopted = [record for part in parts for record in part.work.adopted]
    return Proposal(
        context=context,
        plan=tuple(parts),
        run=_run_series,
        goal=partial(_list_unmet_goals, parts),
        name="",
        title=title.format(names),
        label="Apply",
        doing=doing.format(names),
        work=Work(
            commands=commands,
            actions=actions,
            audited=PlannedMoves({}, commands) if is_audited else None,
            adopted=tuple(dict.fromkeys(adopted)),
            version=version,
        ),
        traits=Traits(is_batch=True),
        table=VmTable(rows=list_skipped(cluster, skipped), editable=Editable.LEAVE_OUT),
        briefing=_merge_briefings(cluster, parts, actions),
        stakes=stakes,
        refusal=None if parts else why_nothing_is_left(skipped),
    )


async def _draft_parts(
    context: Context,
    vms: Sequence[str],
    draft_one: Callable[[Context, str], Awaitable[AnyProposal]],
) -> tuple[list[AnyProposal], dict[str, str]]:
    """Draft the action for each VM that is not left out. Return the drafts, and the reason for each
    VM that is refused."""
    parts: list[AnyProposal] = []
    skipped: dict[str, str] = {}
    for vm in vms:
        if vm in context.edits.left_out:
            continue
        try:
            part = await draft_one(context, vm)
        except (Refused, Unknown) as error:
            skipped[vm] = error.reason if isinstance(error, Refused) else error.what
            continue
        if part.refusal is None:
            parts.append(part)
        else:
            skipped[vm] = part.refusal
    return parts, skipped


def _merge_briefings(
    cluster: Cluster, parts: Sequence[AnyProposal], actions: Sequence[Action]
) -> Briefing:
    """Combine the parts' texts. The `actions` of the whole series replace those of each part."""
    replaced = {remark for part in parts for remark in describe_actions(cluster, part.work.actions)}
    briefing = Briefing(effects=describe_actions(cluster, actions))
    for part in parts:
        told = {*replaced, *briefing.effects}
        briefing = briefing.plus(
            effects=[remark for remark in part.briefing.effects if remark not in told],
            warnings=part.briefing.warnings,
            not_checked=part.briefing.not_checked,
        )
    return briefing


def _merge_stakes(parts: Sequence[AnyProposal]) -> Stakes:
    """Combine the guests that the parts stop."""
    return Stakes(
        stopped=tuple(dict.fromkeys(vm for part in parts for vm in part.stakes.stopped)),
        requested=tuple(vm for part in parts for vm in part.stakes.requested),
        dead=tuple(vm for part in parts for vm in part.stakes.dead),
        powered_off=tuple(vm for part in parts for vm in part.stakes.powered_off),
    )


def _list_unmet_goals(parts: Sequence[AnyProposal], cluster: Cluster) -> Iterator[str]:
    """Yield what this state of the cluster lacks of each part's goal."""
    for part in parts:
        if part.goal:
            yield from part.goal(cluster)


def _separate_writes(part: AnyProposal) -> Iterator[Command]:
    """Yield a part's commands, marked so that its edits share no write with those of another
    part."""
    for command in part.work.commands:
        if command.edit and (command.edit.write or command.meaning.verb is Verb.CLEAR):
            yield from together(part.name, [command])
        else:
            yield command


async def _run_series(series: Series, run: Run) -> None:
    """Carry out the proposal of each VM in order, and stop at the first failure."""
    names = [part.name for part in series.plan]
    shortfalls: list[str] = []

    def report(progress: Progress) -> None:
        if progress.partial:
            shortfalls.append(progress.text)
        run.report(progress)

    for number, part in enumerate(series.plan):
        confirmed = replace(
            part,
            work=replace(part.work, actions=series.work.actions),
            stakes=replace(part.stakes, stopped=series.stakes.stopped),
        )
        # A record is reverted by the part that has simulated that.
        later = {record.key for each in series.plan[number + 1 :] for record in each.work.adopted}
        adopted = (run.adopted - later) | {record.key for record in part.work.adopted}
        try:
            await part.run(confirmed, replace(run, report=report, adopted=adopted))
            await wait_until_settled(
                run.backend, {action.resource for action in series.work.actions}
            )
        except VmferryError as error:
            if number == 0 and not isinstance(error, WorkflowFailed):
                raise  # No part is done, so the error says it all.
            raise _make_series_error(error, names, number) from error
    text = "; ".join((f"finished {series.doing}", *shortfalls))
    run.say(Stage.DONE, text, partial=bool(shortfalls))


def _make_series_error(error: VmferryError, names: Sequence[str], failed: int) -> WorkflowFailed:
    """Extend a part's error by how far the series has come. `failed`: its index in `names`."""
    texts = [error.text, f"stopped at {names[failed]}"]
    if done := names[:failed]:
        texts.append(f"done for {some_of(done)}")
    if not_begun := names[failed + 1 :]:
        texts.append(f"not started for {some_of(not_begun)}")
    fix = error.fix if isinstance(error, WorkflowFailed) else None
    return WorkflowFailed("; ".join(texts), fix=fix).quoting(error)
