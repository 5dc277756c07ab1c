"""Proposes the same kind of `Change` for several VMs: one plan, one consent."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial

from backends.analysis.moves.batches import with_history_cleared
from backends.analysis.stops import stopped_guests, why_fenced
from backends.journal.intents import BatchIntent
from backends.model.audit import PlannedMoves
from backends.model.change import Change, ChangeKind
from backends.model.cluster import Cluster
from backends.model.errors import Refused
from backends.model.meaning import Verb
from backends.model.overview import Editable
from backends.model.plan import Action, Command
from backends.model.replace import replace
from backends.model.text import some_of
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.planning.completion import complete
from backends.operations.planning.proposal import (
    AnyProposal,
    Context,
    Level,
    Proposal,
    Remark,
    Stakes,
    Traits,
    VmTable,
    Work,
    describe_actions,
)
from backends.operations.planning.series import (
    draft_series,
    list_skipped,
    name_or_count,
    why_nothing_is_left,
)
from backends.operations.planning.sizes import read_sizes
from backends.operations.planning.spec import OperationSpec, PastAction
from backends.operations.sending.run import Run
from backends.operations.workflows.change.interrupted import finish_batch
from backends.operations.workflows.change.kinds import SPECS, warning_of
from backends.operations.workflows.change.messages import describe_batch
from backends.operations.workflows.change.pins import pin_restart, plan_pins
from backends.operations.workflows.change.prediction import revives_guest, why_no_effect
from backends.operations.workflows.change.proofs import list_unmet
from backends.operations.workflows.change.proposal import draft_change, drop_reasons, plan_undo
from backends.operations.workflows.change.run import join_steps, make_changes

Planned = Mapping[str, Change | str]
"""For each VM its change, or why it has none."""


async def propose_changes(context: Context, planned: Planned) -> AnyProposal:
    """Propose changes of one kind, and skip the VMs for which they are not possible. Raises
    `Refused` if that leaves none."""
    cluster = context.backend.cluster
    changes = [each for each in planned.values() if isinstance(each, Change)]
    skipped = {vm: why for vm, why in planned.items() if isinstance(why, str)}
    if not changes:
        raise Refused(why_nothing_is_left(skipped), fix="nothing was changed")
    if not all(each.vm for each in changes):
        raise Refused("only VMs and other resources can be changed together")
    spec = SPECS[changes[0].kind]
    draft: AnyProposal
    if all(_can_share_writes(cluster, each) for each in changes):
        draft = await _draft_batch(context, changes, skipped)
        changes = [*draft.plan]
    else:
        draft = await draft_series(
            context, [*planned], lambda c, vm: draft_change(c, planned[vm]), spec.title, spec.doing
        )
        changes = [part.plan for part in draft.plan]
    if draft.refusal is not None:
        return draft
    draft = _word_for_several(draft, cluster, changes)
    if changes[0].kind is ChangeKind.START:
        draft = await _add_sizes(draft)
    return await complete(draft)


def _word_for_several(
    draft: AnyProposal, cluster: Cluster, changes: Sequence[Change]
) -> AnyProposal:
    """Return the draft with one warning and one confirmation for all its changes."""
    spec = SPECS[changes[0].kind]
    names = [each.vm for each in changes]
    actions = drop_reasons(draft.work.actions, names)
    effects = (*_list_warnings(cluster, changes), *describe_actions(cluster, actions))
    if spec.stops_guest:
        draft = replace(draft, work=replace(draft.work, actions=actions))
    hazard = spec.hazard.format(name_or_count(names))
    return replace(
        draft,
        label=spec.label,
        briefing=replace(draft.briefing, effects=effects),
        stakes=replace(draft.stakes, hazard=hazard, words=(spec.word,) if spec.word else ()),
    )


async def _add_sizes(draft: AnyProposal) -> AnyProposal:
    """Return the draft with the sizes of the VMs that it starts, to check the nodes' memory."""
    starts = {each.resource: each.target for each in draft.work.actions if each.revives}
    sized = await read_sizes(draft.context.backend, starts)
    return replace(draft, table=replace(draft.table, sized=sized, newcomers=tuple(starts)))


def _can_share_writes(cluster: Cluster, change: Change) -> bool:
    """Return whether the change can share a CIB write with others: it only sets meta attributes of
    a VM on which no operation has temporary settings."""
    return (
        cluster.vm(change.vm) is not None
        and not revives_guest(cluster, change)
        and all(each.meaning.verb is Verb.SET_META for each in change.commands)
        and not any(record.resource == change.vm for record in cluster.records)
    )


def _list_warnings(cluster: Cluster, changes: Sequence[Change]) -> list[Remark]:
    """Return the warnings of a batch: a common one that names its VMs, and one for each change that
    needs its own wording."""
    spec = SPECS[changes[0].kind]
    vms = [each.vm for each in changes if cluster.vm(each.vm)]
    texts = [spec.warning_for_several.format(some_of(vms))] if vms else []
    for change in changes:
        is_covered = spec.warning and change.vm in vms
        if not is_covered:
            texts.append(warning_of(cluster, change, [each.vm for each in changes]))
    level = Level.HARM if spec.hazard else Level.CAUTION
    return [Remark(text, level) for text in dict.fromkeys(texts) if text]


async def _draft_batch(
    context: Context, wanted: Sequence[Change], reasons: Mapping[str, str]
) -> Proposal[tuple[Change, ...]]:
    """Draft the proposal that changes several VMs together, with one CIB write for each step.
    Pacemaker then orders the VMs by their constraints."""
    backend, cluster, spec = context.backend, context.backend.cluster, SPECS[wanted[0].kind]
    changes, actions, skipped = await _choose_effective(context, wanted, reasons)
    commands = _list_writes(changes)
    if wanted[0].kind is ChangeKind.RESTART:
        pinned, actions = await plan_pins(backend, commands, actions)
        changes = [replace(each, pinned=pinned) for each in changes]
        commands = pin_restart(cluster, commands, pinned)
    vms = [each.vm for each in changes]
    stopped = stopped_guests(cluster, actions)
    # A skipped VM may be stopped all the same, if it depends on another.
    untouched = {vm: why for vm, why in skipped.items() if vm not in stopped}
    names = name_or_count(vms or [each.vm for each in wanted])
    return Proposal(
        context=context,
        plan=tuple(changes),
        run=_run_batch,
        goal=lambda now: (text for each in changes for text in list_unmet(each, actions, now)),
        name="",
        title=spec.title.format(names),
        label=spec.label,
        doing=spec.doing.format(names),
        work=Work(
            commands=with_history_cleared(commands, cluster, actions),
            actions=actions,
            audited=None if spec.hazard else PlannedMoves({}, commands),
            version=cluster.version,
        ),
        traits=Traits(is_batch=True),
        table=VmTable(
            rows=list_skipped(cluster, untouched),
            editable=Editable.LEAVE_OUT,
        ),
        stakes=Stakes(
            stopped=stopped,
            requested=tuple(vms) if spec.stops_guest and wanted[0].undoes is None else (),
        ),
        refusal=why_fenced(cluster, stopped) if changes else why_nothing_is_left(skipped),
    )


async def _choose_effective(
    context: Context, wanted: Sequence[Change], reasons: Mapping[str, str]
) -> tuple[list[Change], tuple[Action, ...], dict[str, str]]:
    """Return the changes that Pacemaker would act on, its actions, and why each other VM is
    skipped. `reasons`: why some VMs have no change to begin with."""
    backend, cluster = context.backend, context.backend.cluster
    left_out = context.edits.left_out
    pending = () if SPECS[wanted[0].kind].stops_guest else await backend.simulate(())
    skipped = {vm: why for vm, why in reasons.items() if vm not in left_out}
    while True:  # Without one change, another may lose its effect too.
        changes = [each for each in wanted if each.vm not in skipped and each.vm not in left_out]
        if not changes:
            return [], (), skipped
        actions = await predict_side_effects(backend, _list_writes(changes))
        due = (*actions, *pending)
        futile = {}
        for change in changes:
            if why := why_no_effect(cluster, change, due):
                futile[change.vm] = why
        if not futile:
            return changes, actions, skipped
        skipped |= futile


def _list_writes(changes: Sequence[Change]) -> tuple[Command, ...]:
    """Return the edits of all changes, as one write for each step."""
    if not changes:
        return ()
    edits: list[Command] = []
    for number in range(len(changes[0].steps)):
        edits += join_steps(changes, number)
    return tuple(edits)


async def _run_batch(proposal: Proposal[tuple[Change, ...]], run: Run) -> None:
    """Carry out a confirmed batch."""
    await make_changes(run, proposal.plan, confirmed=proposal.stakes.stopped)


def _plan_batch_undo(cluster: Cluster, intent: BatchIntent, past: PastAction) -> PastAction:
    """Offer to undo a batch for the VMs where that is still possible, or say why it is for none."""
    undos = {c.vm: plan_undo(cluster, replace(c, at=intent.at), past) for c in intent.changes}
    if not any(each.change for each in undos.values()):
        why = why_nothing_is_left({vm: each.why_not for vm, each in undos.items()})
        return replace(past, why_not=why)
    planned = {vm: each.change or each.why_not for vm, each in undos.items()}
    edits = tuple(command for each in undos.values() for command in each.commands)
    return replace(past, propose=partial(propose_changes, planned=planned), edits=edits)


BATCH = OperationSpec(BatchIntent, describe_batch, finish_batch, undo=_plan_batch_undo)
