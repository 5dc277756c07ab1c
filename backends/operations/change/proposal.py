"""Proposes a `Change`, such as a restart."""

from __future__ import annotations

from backends.analysis.moves.batches import with_history_cleared
from backends.model.audit import PlannedMoves
from backends.model.change import Change, ChangeKind
from backends.model.errors import Refused
from backends.operations.change.kinds import SPECS, warning_of
from backends.operations.change.plan import predict_change
from backends.operations.change.run import make_change
from backends.operations.core.completion import complete
from backends.operations.core.proposal import Context, Level, Proposal, Remark, describe_actions
from backends.operations.core.steps import ProgressCallback


async def propose_change(context: Context, change: Change | str) -> Proposal[Change]:
    """Raises `Refused` if `change` is the reason why there is none."""
    if isinstance(change, str):
        raise Refused(change, fix="nothing was changed")
    predicted = await predict_change(context.backend, change)
    change, cluster, spec = predicted.change, context.backend.cluster, SPECS[change.kind]
    commands = change.commands
    hazard = spec.hazard.format(change.name)
    warning = warning_of(cluster, change)
    is_final = spec.no_undo and not change.undo
    draft = Proposal(
        context=context,
        plan=change,
        run=_run,
        name=change.name or "cluster",
        title=spec.title.format(change.name),
        label=spec.title.format(change.name),
        doing=spec.doing.format(change.name),
        commands=with_history_cleared(commands, cluster, predicted.actions),
        actions=predicted.actions,
        audited=PlannedMoves({}, commands) if not hazard else None,
        version=cluster.version,
        effects=(
            *([Remark(warning, Level.HARM if hazard else Level.CAUTION)] if warning else ()),
            *describe_actions(cluster, predicted.actions),
            *([Remark(f"This cannot be undone: {spec.no_undo}.")] if is_final else ()),
        ),
        refusal=predicted.objection,
        stopped=predicted.stopped,
        requested=(change.vm,) if spec.stops_guest and change.undoes is None else (),
        powered_off=(change.vm,) if change.kind is ChangeKind.POWER_OFF else (),
        hazard=hazard,
        words=tuple(filter(None, (change.name, spec.word))) if hazard else (),
    )
    return await complete(draft)


async def _run(proposal: Proposal[Change], report: ProgressCallback) -> None:
    backend, journal = proposal.context.backend, proposal.context.journal
    await make_change(backend, proposal.plan, journal, report, confirmed=proposal.stopped)
