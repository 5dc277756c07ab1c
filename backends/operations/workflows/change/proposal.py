"""Proposes a `Change`, such as a restart."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from functools import partial

from backends.analysis.health.causes import is_halted
from backends.analysis.moves.batches import with_history_cleared
from backends.analysis.overview import describe_shortages
from backends.analysis.states import standing_text
from backends.journal.intents import ChangeIntent
from backends.model.audit import PlannedMoves
from backends.model.change import Change, ChangeKind
from backends.model.cluster import Cluster, VMState
from backends.model.errors import Refused, Unknown
from backends.model.overview import Fate, Row
from backends.model.plan import Action
from backends.model.replace import replace
from backends.operations.planning.completion import complete
from backends.operations.planning.overview import fit_rows
from backends.operations.planning.proposal import (
    Briefing,
    Context,
    Level,
    Proposal,
    Remark,
    Stakes,
    Work,
    describe_actions,
)
from backends.operations.planning.sizes import read_sizes
from backends.operations.planning.spec import OperationSpec, PastAction
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.interrupted import finish_change
from backends.operations.workflows.change.kinds import SPECS, warning_of
from backends.operations.workflows.change.pins import pin_restart
from backends.operations.workflows.change.prediction import hold_new_bystanders, predict_change
from backends.operations.workflows.change.proofs import is_reached, list_unmet
from backends.operations.workflows.change.run import make_change
from backends.operations.workflows.change.vms import has_ended_unnoticed


async def propose_change(context: Context, change: Change | str) -> Proposal[Change]:
    """Return the checked proposal for one change. Raises `Refused` if `change` is the reason why
    there is none."""
    draft = await draft_change(context, change)
    if draft.plan.kind is ChangeKind.START and draft.refusal is None:
        draft = draft.with_leading_warnings(*await _warn_of_shortages(draft))
    return await complete(draft)


async def _warn_of_shortages(draft: Proposal[Change]) -> list[str]:
    """Return a warning if the start overfills a node's memory. It is no refusal, because scripts
    rely on the start of one VM needing no further option."""
    backend = draft.context.backend
    starts = {each.resource: each.target for each in draft.work.actions if each.revives}
    rows = [Row(vm, Fate.STARTS, target=node) for vm, node in starts.items()]
    memory, _ = fit_rows(backend.cluster, rows, await read_sizes(backend, starts), ())
    shortage = describe_shortages(memory, "overfills")
    return [f"starting it {shortage}"] if shortage else []


async def draft_change(context: Context, change: Change | str) -> Proposal[Change]:
    """Ask the scheduler about a change, and return its proposal before the common checks. Raises
    `Refused` if `change` is the reason why there is none."""
    if isinstance(change, str):
        raise Refused(change, fix="nothing was changed")
    predicted = await predict_change(context.backend, change)
    change = predicted.change
    cluster, spec = context.backend.cluster, SPECS[change.kind]
    commands = change.commands
    if change.pinned:
        commands = pin_restart(cluster, commands, change.pinned)
    hazard = spec.hazard.format(change.name)
    return Proposal(
        context=context,
        plan=change,
        run=_run_change,
        goal=partial(list_unmet, change, predicted.actions),
        name=change.name or "cluster",
        title=spec.describe_title(change.name, change.steps),
        label=spec.describe_title(change.name, change.steps),
        doing=spec.describe_doing(change.name, change.steps),
        work=Work(
            commands=with_history_cleared(commands, cluster, predicted.actions),
            actions=predicted.actions,
            audited=PlannedMoves({}, commands) if not hazard else None,
            version=cluster.version,
        ),
        briefing=Briefing(
            effects=tuple(_describe_effects(cluster, change, predicted.actions)),
            warnings=tuple(f"this replaces the constraint {each}" for each in change.replaces),
        ),
        stakes=Stakes(
            stopped=predicted.stopped,
            dead=predicted.dead,
            requested=(change.vm,) if spec.stops_guest and change.undoes is None else (),
            powered_off=(change.vm,) if change.kind is ChangeKind.POWER_OFF else (),
            hazard=hazard,
            words=tuple(filter(None, (change.name, spec.word))) if hazard else (),
        ),
        refusal=predicted.objection,
    )


def _describe_effects(
    cluster: Cluster, change: Change, actions: Sequence[Action]
) -> Iterator[Remark]:
    """Yield the lines of a change's plan: its warning, Pacemaker's actions, and a note if it cannot
    be undone."""
    spec = SPECS[change.kind]
    if warning := warning_of(cluster, change):
        yield Remark(warning, Level.HARM if spec.hazard else Level.CAUTION)
    lacks_quorum = change.kind is ChangeKind.CONFIRM_FENCING and is_halted(cluster)
    if lacks_quorum:
        yield Remark("Its VMs will stay down until the cluster has quorum again.", Level.CAUTION)
    if spec.stops_guest:
        actions = drop_reasons(actions, [change.vm])
    if actions or not lacks_quorum:
        yield from describe_actions(cluster, actions)
    is_obvious = change.kind is ChangeKind.RESTART  # Nobody expects to undo a reboot.
    if spec.no_undo and not change.undo and not is_obvious:
        yield Remark(f"This cannot be undone: {spec.no_undo}.")


def drop_reasons(actions: Sequence[Action], requested: Collection[str]) -> tuple[Action, ...]:
    """Return the actions, with the scheduler's reason removed from those on the VMs that the
    operator has named."""
    return tuple(replace(a, reason=None) if a.resource in requested else a for a in actions)


async def _run_change(proposal: Proposal[Change], run: Run) -> None:
    """Carry out a confirmed change, with temporary maintenance mode for any further resource that
    its probes would now disturb."""
    change = await hold_new_bystanders(run.backend, proposal.plan)
    for vm in filter(None, map(run.cluster.vm, proposal.stakes.dead)):
        if vm.state is VMState.RUNNING:
            run.say(Stage.DONE, f"{vm.id} is already running again")
            return
        if not has_ended_unnoticed(vm):
            raise Refused(f"{standing_text(vm)} now", fix="nothing was changed")
    await make_change(run, change, confirmed=(*proposal.stakes.stopped, *proposal.stakes.dead))


def plan_undo(cluster: Cluster, intent: ChangeIntent, past: PastAction) -> PastAction:
    """Return the past action with the change that undoes it, or with why there is none."""
    kind = ChangeKind(intent.kind)
    opposite = SPECS[kind].opposite
    left_s = None if intent.undo_until is None else intent.undo_until - cluster.taken_at
    has_expired = left_s is not None and left_s <= 0
    if not intent.undo or opposite is None or has_expired:
        return replace(past, why_not=SPECS[kind].no_undo or "vmferry cannot undo it")
    last, node = intent.undo[-1], intent.node or ""
    if is_reached(cluster, last.until, intent.vm, last.node or node):
        return replace(past, why_not="it has already been undone")
    # The undo of a preference may end with the earlier one, which names another node.
    place = intent.steps[-1].node if kind is ChangeKind.PREFER else last.node
    try:
        planned = plan_change(cluster, opposite, intent.vm or node, place or None)
    except Unknown as error:
        return replace(past, why_not=error.what)
    if isinstance(planned, str):
        return replace(past, why_not=planned)
    if planned.replaces:
        return replace(past, why_not=f"{planned.replaces[0]} has been set since then")
    undo = replace(planned, steps=intent.undo, undoes=intent.at, lifetime_s=left_s)
    return replace(past, change=undo)


def _describe_change(intent: ChangeIntent) -> str:
    """Say what this journal entry does, as in "banning web1 from bravo"."""
    name = intent.vm or intent.node or ""
    return SPECS[ChangeKind(intent.kind)].describe_doing(name, intent.steps)


CHANGE = OperationSpec(
    ChangeIntent,
    _describe_change,
    finish_change,
    undo=plan_undo,
)
