"""Proposes moves: of VMs to one node, or to several."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import partial
from itertools import groupby

from msgspec import Struct, field

from backends.analysis.constraints import describe
from backends.analysis.moves.batches import move_commands
from backends.analysis.moves.queue import ItemState, Move, confirmed
from backends.analysis.moves.verdict import how_to_keep, make_plan
from backends.analysis.states import standing_text
from backends.journal.intents import MoveIntent
from backends.model.audit import PlannedMoves
from backends.model.cluster import Cluster
from backends.model.errors import Refused, WorkflowFailed
from backends.model.overview import Editable, Fate, PlanEdits, Row
from backends.model.plan import Plan, Verdict, VerdictKind
from backends.model.replace import replace
from backends.model.text import all_of, some_of
from backends.operations.checks.protection import protections
from backends.operations.checks.side_effects import add_later_stops
from backends.operations.checks.turns import find_tied
from backends.operations.planning.completion import advise, complete, expect_protection
from backends.operations.planning.proposal import (
    Briefing,
    Context,
    Proposal,
    Remark,
    Traits,
    VmTable,
)
from backends.operations.planning.spec import OperationSpec, Order
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import require_vm
from backends.operations.workflows.move.in_place import InPlace, set_in_place
from backends.operations.workflows.move.queue import MoveQueue, within
from backends.operations.workflows.move.run import complete_migration


class MoveOptions(Struct, frozen=True):
    protect: bool = False
    """Set `on-fail=block` first, for good."""
    keep: bool = False
    """Keep the constraint of the move."""
    undoes: float | None = None
    """When the action began that these moves take back."""
    only: frozenset[str] = frozenset()
    """The VMs that `keep` applies to, if not to all."""
    waiting: frozenset[str] = frozenset()
    """The VMs that need memory which earlier moves free."""
    are_optional: bool = False
    """Whether vmferry has chosen the VMs, so that one which a colleague takes away is no loss."""
    in_place: InPlace = field(default_factory=InPlace)

    def keeps(self, vm: str) -> bool:
        return self.keep and (vm in self.only or not self.only)


MoveProposal = Proposal[MoveOptions]
_PLAIN = MoveOptions()
_PARALLEL = "only VMs that would survive a failed migration move in parallel"


async def propose_move(
    context: Context, vms: Sequence[str], node: str, options: MoveOptions = _PLAIN
) -> MoveProposal:
    """Raises what `Backend.plan` raises."""
    plan = await context.backend.plan(vms, node, keep=options.keep)
    return await propose_moves(context, move_title(vms, node), [plan.verdict], options)


def move_title(vms: Sequence[str], node: str) -> str:
    return f"Move {some_of(vms)} to {node}"


async def propose_moves(
    context: Context,
    title: str,
    verdicts: Sequence[Verdict],
    options: MoveOptions = _PLAIN,
    effects: Iterable[Remark] = (),
    rows: Iterable[Row] = (),
) -> MoveProposal:
    """Propose the moves of the scheduler's verdicts, as the operator has edited them. If one is
    refused, all are. If they overfill a node, the fallback moves those that fit."""
    vms = [vm for each in verdicts for vm in each.vms]
    is_single = len(vms) == 1 and (options.undoes or title == move_title(vms, verdicts[0].node))
    blank = Proposal(
        context=context,
        plan=options,
        run=_run,
        name="",
        title=title,
        label="Move",
        doing="",
        traits=Traits(has_checklist=not is_single),
        table=VmTable(
            rows=tuple(rows),
            editable=Editable.NOTHING if is_single else Editable.ALL,
        ),
        briefing=Briefing(effects=tuple(effects)),
    )
    verdicts = await _apply_edits(context, verdicts, context.edits, options)
    whole = await _propose(blank, verdicts)
    if not is_single and any(verdict.busy for verdict in whole.migrations.verdicts):
        report = replace(whole.work.facts.report, awaits_jobs=True)  # The others can go first.
        blank = replace(blank, context=replace(context, report=report, is_fresh=True))
        whole = await _propose(blank, verdicts)
    if not whole.stakes.overfilled or whole.table.overview is None:
        return whole
    staying = [
        replace(row, fate=Fate.STAYS if row.fate.stops_guest else row.fate, target=None)
        for row in whole.table.overview.rows
        if row.fate is Fate.NO_ROOM or row.fate.stops_guest
    ]
    names = frozenset(row.vm for row in staying)
    part = await _propose(
        replace(
            blank,
            context=whole.context,
            label="Move the others",
            table=replace(blank.table, rows=(*blank.table.rows, *staying)),
        ),
        await _apply_edits(context, verdicts, PlanEdits(names), options),
    )
    is_possible = part.refusal is None and names.isdisjoint(a.resource for a in part.work.actions)
    return replace(whole, fallback=part if is_possible else None)


async def _apply_edits(
    context: Context, verdicts: Sequence[Verdict], edits: PlanEdits, options: MoveOptions
) -> list[Verdict]:
    """Ask the scheduler again about each verdict that the edits change. VMs that keep their
    constraints get another verdict than those that do not."""

    async def judge(vms: Sequence[str], node: str) -> Verdict:
        return (await context.backend.plan(vms, node, keep=options.keeps(vms[0]))).verdict

    cluster, edited = context.backend.cluster, []
    for verdict in verdicts:
        alike: dict[tuple[str, bool], list[str]] = {}
        for vm in verdict.vms:
            if vm not in edits.left_out:
                target = edits.targets.get(vm, verdict.node)
                alike.setdefault((target, options.keeps(vm)), []).append(vm)
        for (node, _), vms in alike.items():
            is_same = (tuple(vms), node) == (verdict.vms, verdict.node)
            edited.append(verdict if is_same else await judge(vms, node))
    planned = {vm for each in edited for vm in each.vms}
    for vm, node in edits.targets.items():
        if vm not in planned and require_vm(cluster, vm).node != node:
            edited.append(await judge([vm], node))
    return edited


async def _propose(blank: MoveProposal, verdicts: Sequence[Verdict]) -> MoveProposal:
    context, options = blank.context, blank.plan
    if not verdicts:
        return await complete(replace(blank, refusal="no VM is left to move"))
    verdicts = [await add_later_stops(context.backend, verdict) for verdict in verdicts]
    tied = await find_tied(context.backend, [vm for each in verdicts for vm in each.vms])
    proposal = await complete(_draft(blank, verdicts, tied))
    cluster = context.backend.cluster
    plans = [
        make_plan(cluster, e, keep=options.keeps(e.vms[0])) for e in proposal.migrations.verdicts
    ]
    steps = (*proposal.briefing.steps, *(step for plan in plans for step in plan.steps))
    if any(verdict.expected_failures for verdict in proposal.migrations.verdicts):
        proposal = replace(proposal, label="Try anyway")
    elif proposal.stakes.overfilled:
        proposal = replace(proposal, label="Move and overfill")
    label = "Move with reboot" if proposal.stakes.stopped else proposal.label
    return replace(
        proposal,
        label=label,
        briefing=replace(proposal.briefing, steps=() if proposal.refusal else steps),
    )


def _draft(blank: MoveProposal, verdicts: Sequence[Verdict], tied: Collection[str]) -> MoveProposal:
    context, options, cluster = blank.context, blank.plan, blank.context.backend.cluster
    targets = {vm: verdict.node for verdict in verdicts for vm in verdict.vms}
    vms = [require_vm(cluster, name) for name in targets]
    freed = {node for vm, node in targets.items() if vm in options.waiting}
    draft = replace(
        blank,
        goal=partial(_list_misplaced, verdicts),
        name=vms[0].id if len(vms) == 1 else "",
        doing=f"moving {some_of([*targets])} to {all_of(dict.fromkeys(targets.values()))}",
        work=replace(
            blank.work,
            actions=tuple(action for verdict in verdicts for action in verdict.actions),
            version=verdicts[0].version,
        ),
        migrations=replace(blank.migrations, verdicts=tuple(verdicts)),
        table=replace(
            blank.table,
            rows=tuple(row for row in blank.table.rows if row.target or row.vm not in targets),
            given_room=frozenset(vm for vm, node in targets.items() if node in freed),
        ),
        briefing=replace(blank.briefing, risks=(_PARALLEL,) if len(vms) > 1 else ()),
    )
    if refused := [verdict for verdict in verdicts if verdict.kind is VerdictKind.REFUSED]:
        return replace(draft, refusal="; ".join(refused[0].reasons))
    protected = tuple(targets) if options.protect else ()
    first = protections(vms) if options.protect else ()
    first = (*first, *options.in_place.list_commands(cluster))
    rebooted = [vm for verdict in verdicts for vm in verdict.reboots]
    expected = expect_protection(context, targets, permanent=options.protect)
    alone = {*rebooted, *tied, *options.waiting}
    sent = tuple(
        command
        for keep, names in groupby(targets, options.keeps)
        for command in move_commands(
            expected, {vm: targets[vm] for vm in names}, alone=alone, keep=keep
        )
    )
    return replace(
        draft,
        work=replace(
            draft.work,
            commands=(*first, *sent),
            audited=PlannedMoves(targets, sent),
        ),
        migrations=replace(draft.migrations, protected=protected),
        briefing=replace(
            draft.briefing,
            effects=(*draft.briefing.effects, *options.in_place.describe(cluster)),
            warnings=(
                *(text for verdict in verdicts for text in how_to_keep(verdict)),
                *(
                    text
                    for vm in vms
                    for text in describe(vm, targets[vm.id], keep=options.keeps(vm.id))
                ),
            ),
            steps=tuple(command.purpose for command in first),
        ),
    )


def plan_of(proposal: MoveProposal) -> Plan:
    """Of a move to one node."""
    [verdict] = proposal.migrations.verdicts
    plan = make_plan(proposal.context.backend.cluster, verdict, keep=proposal.plan.keep)
    timeouts = (
        each.timeout_s for each in proposal.migrations.safeguards.vms if each.vm in plan.vms
    )
    return replace(
        plan,
        steps=proposal.briefing.steps,
        warnings=(*proposal.briefing.warnings, *proposal.briefing.risks),
        commands=proposal.work.commands,
        improvements=proposal.briefing.improvements,
        deadline_s=next(timeouts, None) or plan.deadline_s,
    )


def moves_of(proposal: MoveProposal) -> tuple[Move, ...]:
    """What a queue needs of a confirmed proposal."""
    options = proposal.plan
    verdicts = (
        replace(each, kind=VerdictKind.NO_ROOM)
        if each.node in proposal.stakes.overfilled and each.kind.rank < VerdictKind.NO_ROOM.rank
        else each
        for each in proposal.migrations.verdicts
    )
    return tuple(
        replace(
            move,
            keep=options.keeps(move.vm),
            permanent=options.keeps(move.vm),
            undoes=options.undoes,
            waits_for_room=move.vm in options.waiting,
        )
        for verdict in verdicts
        for move in confirmed(verdict)
    )


def _list_misplaced(verdicts: Iterable[Verdict], cluster: Cluster) -> Iterator[str]:
    """Describe each VM that is not on its target, unless its plan has said that it will return."""
    for verdict in verdicts:
        for vm in filter(None, map(cluster.vm, verdict.vms)):
            if vm.node != verdict.node and verdict.returns_to is None:
                yield f"{standing_text(vm)}, not on {verdict.node}"


async def _run(proposal: MoveProposal, run: Run) -> None:
    context = replace(
        proposal.context, report=proposal.context.report or proposal.work.facts.report
    )
    await set_in_place(run, proposal.plan.in_place)
    moves = moves_of(proposal)
    queue = MoveQueue(run.backend, moves, within(run), advised=partial(advise, context))
    await queue.run(run.report)
    places = {vm.id: vm.node for vm in run.cluster.vms}
    skipped = queue.state.having(ItemState.SKIPPED)
    missed = [item for item in skipped if places.get(item.vm) != item.move.node]
    if not missed:
        return
    if not proposal.plan.are_optional:
        error = WorkflowFailed if queue.state.having(ItemState.DONE) else Refused
        raise error(f"{missed[0].vm} was not moved: {missed[0].text}")
    arrived = sum(places.get(move.vm) == move.node for move in moves)
    names = all_of(item.vm for item in missed)
    run.say(Stage.DONE, f"{arrived} of {len(moves)} moved; skipped {names}", partial=True)


MOVE = OperationSpec(
    MoveIntent,
    lambda intent: f"moving {intent.vm} from {intent.source} to {intent.target}",
    complete_migration,
    Order.MOVES,
    resumes_unsent=False,
)
