"""Proposes moves: of VMs to one node, or to several."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial

from msgspec import Struct

from backends.analysis.constraints import describe
from backends.analysis.moves.batches import move_commands
from backends.analysis.moves.queue import ItemState, Move, confirmed
from backends.analysis.moves.verdict import how_to_keep, make_plan
from backends.analysis.states import standing_text
from backends.journal.intents import MoveIntent
from backends.model.audit import PlannedMoves
from backends.model.cluster import Cluster
from backends.model.errors import Refused, WorkflowFailed
from backends.model.plan import Plan, Verdict, VerdictKind
from backends.model.replace import replace
from backends.model.text import all_of, some_of
from backends.operations.core.completion import advise, complete, expect_protection
from backends.operations.core.proposal import Context, Proposal, Remark
from backends.operations.core.protection import protections
from backends.operations.core.run import Run
from backends.operations.core.simulation import add_later_stops
from backends.operations.core.spec import OperationSpec, Order
from backends.operations.core.steps import require_vm
from backends.operations.core.turns import find_tied
from backends.operations.move.queue import MoveQueue, within
from backends.operations.move.run import complete_migration


class MoveOptions(Struct, frozen=True):
    protect: bool = False
    """Set `on-fail=block` first, for good."""
    keep: bool = False
    """Keep the constraint of the move."""
    undoes: float | None = None
    """When the action began that these moves take back."""


MoveProposal = Proposal[MoveOptions]
_PLAIN = MoveOptions()
_QUEUED = (
    "The moves are queued. Only VMs that would survive a failed migration move in parallel. The "
    "queue stops at the first failure."
)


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
) -> MoveProposal:
    """`verdicts`: the scheduler's. If one of them is refused, all are."""
    verdicts = [await add_later_stops(context.backend, verdict) for verdict in verdicts]
    tied = await find_tied(context.backend, [vm for each in verdicts for vm in each.vms])
    proposal = await complete(_draft(context, title, verdicts, options, effects, tied))
    cluster = context.backend.cluster
    plans = [make_plan(cluster, verdict, keep=options.keep) for verdict in proposal.verdicts]
    steps = (*proposal.steps, *(step for plan in plans for step in plan.steps))
    if any(verdict.expected_failures for verdict in proposal.verdicts):
        proposal = replace(proposal, label="Try anyway")
    label = "Move with reboot" if proposal.stopped else proposal.label
    return replace(proposal, steps=() if proposal.refusal else steps, label=label)


def _draft(
    context: Context,
    title: str,
    verdicts: Sequence[Verdict],
    options: MoveOptions,
    effects: Iterable[Remark],
    tied: Iterable[str],
) -> MoveProposal:
    cluster = context.backend.cluster
    targets = {vm: verdict.node for verdict in verdicts for vm in verdict.vms}
    vms = [require_vm(cluster, name) for name in targets]
    draft = Proposal(
        context=context,
        plan=options,
        run=_run,
        goal=partial(_list_misplaced, verdicts),
        name=vms[0].id if len(vms) == 1 else "",
        title=title,
        label="Move",
        doing=f"moving {some_of([*targets])} to {all_of(dict.fromkeys(targets.values()))}",
        actions=tuple(action for verdict in verdicts for action in verdict.actions),
        verdicts=tuple(verdicts),
        version=verdicts[0].version,
        effects=(*effects, *([Remark(_QUEUED)] if len(vms) > 1 else ())),
    )
    if refused := [verdict for verdict in verdicts if verdict.kind is VerdictKind.REFUSED]:
        return replace(draft, refusal="; ".join(refused[0].reasons))
    protected = tuple(targets) if options.protect else ()
    first = protections(vms) if options.protect else ()
    rebooted = [vm for verdict in verdicts for vm in verdict.reboots]
    sent = move_commands(
        expect_protection(context, targets, for_good=options.protect),
        targets,
        alone={*rebooted, *tied},
        keep=options.keep,
    )
    return replace(
        draft,
        commands=(*first, *sent),
        protected=protected,
        audited=PlannedMoves(targets, sent),
        warnings=(
            *(text for verdict in verdicts for text in how_to_keep(verdict)),
            *(text for vm in vms for text in describe(vm, targets[vm.id], keep=options.keep)),
        ),
        steps=tuple(command.purpose for command in first),
    )


def plan_of(proposal: MoveProposal) -> Plan:
    """Of a move to one node."""
    [verdict] = proposal.verdicts
    plan = make_plan(proposal.context.backend.cluster, verdict, keep=proposal.plan.keep)
    timeouts = (each.timeout_s for each in proposal.safeguards.vms if each.vm in plan.vms)
    return replace(
        plan,
        steps=proposal.steps,
        warnings=(*proposal.warnings, *proposal.risks),
        commands=proposal.commands,
        improvements=proposal.improvements,
        deadline_s=next(timeouts, None) or plan.deadline_s,
    )


def moves_of(proposal: MoveProposal) -> tuple[Move, ...]:
    """What a queue needs of a confirmed proposal."""
    options = proposal.plan
    return tuple(
        replace(move, keep=options.keep, for_good=options.keep, undoes=options.undoes)
        for verdict in proposal.verdicts
        for move in confirmed(verdict)
    )


def _list_misplaced(verdicts: Iterable[Verdict], cluster: Cluster) -> Iterator[str]:
    """Describe each VM that is not on its target, unless its plan has said that it will return."""
    for verdict in verdicts:
        for vm in filter(None, map(cluster.vm, verdict.vms)):
            if vm.node != verdict.node and verdict.returns_to is None:
                yield f"{standing_text(vm)}, not on {verdict.node}"


async def _run(proposal: MoveProposal, run: Run) -> None:
    context, moves = proposal.context, moves_of(proposal)
    queue = MoveQueue(run.backend, moves, within(run), advised=partial(advise, context))
    await queue.run(run.report)
    for item in queue.state.having(ItemState.SKIPPED):
        if require_vm(context.backend.cluster, item.vm).node != item.move.node:
            error = WorkflowFailed if queue.state.having(ItemState.DONE) else Refused
            raise error(f"{item.vm} was not moved: {item.text}")


MOVE = OperationSpec(
    MoveIntent,
    lambda intent: f"moving {intent.vm} from {intent.source} to {intent.target}",
    complete_migration,
    Order.MOVES,
    resumes_unsent=False,
)
