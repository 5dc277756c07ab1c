"""Joins the drafts for several VMs into one proposal, which handles them one after the other."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence

from backends.model.audit import PlannedMoves
from backends.model.cluster import Cluster
from backends.model.commands.edit_marks import together
from backends.model.errors import Refused, Unknown, VmferryError, WorkflowFailed
from backends.model.meaning import Verb
from backends.model.overview import Editable, Fate, Row
from backends.model.plan import Command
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
from backends.operations.states import settled

Series = Proposal[tuple[AnyProposal, ...]]
_MOST_NAMES = 3


def name_or_count(vms: Sequence[str]) -> str:
    return some_of(vms) if 0 < len(vms) <= _MOST_NAMES else f"{len(vms)} VMs"


def list_skipped(cluster: Cluster, reasons: Mapping[str, str]) -> tuple[Row, ...]:
    """Return the rows of the VMs that an action does not apply to."""
    nodes = {vm.id: vm.node for vm in cluster.vms}
    return tuple(
        Row(vm, Fate.STAYS, nodes.get(vm), why=why.removeprefix(f"{vm} "))
        for vm, why in reasons.items()
    )


def why_nothing_is_left(reasons: Mapping[str, str]) -> str:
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
    parts, skipped, version = list[AnyProposal](), dict[str, str](), context.backend.cluster.version
    for vm in (each for each in vms if each not in context.edits.left_out):
        try:
            part = await draft_one(context, vm)
        except (Refused, Unknown) as error:
            skipped[vm] = error.what
            continue
        if part.refusal is None:
            parts.append(part)
        else:
            skipped[vm] = part.refusal
    commands = tuple(command for part in parts for command in _separate_writes(part))
    actions = await predict_side_effects(context.backend, commands) if parts else ()
    cluster, names = context.backend.cluster, name_or_count([part.name for part in parts] or vms)
    told = {remark for part in parts for remark in describe_actions(cluster, part.work.actions)}
    effects = (remark for part in parts for remark in part.briefing.effects if remark not in told)
    return Proposal(
        context=context,
        plan=tuple(parts),
        run=_run,
        goal=lambda now: (text for part in parts if part.goal for text in part.goal(now)),
        name="",
        title=title.format(names),
        label="Apply",
        doing=doing.format(names),
        work=Work(
            commands=commands,
            actions=actions,
            audited=PlannedMoves({}, commands)
            if any(part.work.audited for part in parts)
            else None,
            adopted=tuple(dict.fromkeys(record for part in parts for record in part.work.adopted)),
            version=version,
        ),
        traits=Traits(is_batch=True),
        table=VmTable(rows=list_skipped(cluster, skipped), editable=Editable.LEAVE_OUT),
        briefing=Briefing(
            effects=(*describe_actions(cluster, actions), *effects),
            warnings=tuple(text for part in parts for text in part.briefing.warnings),
            not_checked=tuple(text for part in parts for text in part.briefing.not_checked),
        ),
        stakes=Stakes(
            stopped=tuple(dict.fromkeys(vm for part in parts for vm in part.stakes.stopped)),
            requested=tuple(vm for part in parts for vm in part.stakes.requested),
            powered_off=tuple(vm for part in parts for vm in part.stakes.powered_off),
        ),
        refusal=None if parts else why_nothing_is_left(skipped),
    )


def _separate_writes(part: AnyProposal) -> Iterator[Command]:
    """Keep the plan from showing the edits of neighbouring parts as one write."""
    for command in part.work.commands:
        if command.edit and (command.edit.write or command.meaning.verb is Verb.CLEAR):
            yield from together(part.name, [command])
        else:
            yield command


async def _run(series: Series, run: Run) -> None:
    """Run each part with a journal entry of its own, and stop at the first failure."""
    names, shortfalls = [part.name for part in series.plan], list[str]()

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
            await settled(run.backend, {action.resource for action in series.work.actions})
        except VmferryError as error:
            if not number and not isinstance(error, WorkflowFailed):
                raise
            rest = {"done for": names[:number], "not begun for": names[number + 1 :]}
            states = (f"{state} {some_of(vms)}" for state, vms in rest.items() if vms)
            what = "; ".join((error.text, f"stopped at {part.name}", *states))
            fix = error.fix if isinstance(error, WorkflowFailed) else None
            raise WorkflowFailed(what, fix=fix) from error
    text = "; ".join((f"finished {series.doing}", *shortfalls))
    run.say(Stage.DONE, text, partial=bool(shortfalls))
