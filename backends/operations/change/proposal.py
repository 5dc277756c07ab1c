"""Proposes a `Change`, such as a restart."""

from __future__ import annotations

from backends.analysis.moves.batches import with_history_cleared
from backends.model.audit import PlannedMoves
from backends.model.change import Change, ChangeKind
from backends.model.errors import Refused
from backends.operations.change.kinds import STOPPING, TEXTS, warning_of
from backends.operations.change.plan import predict_change
from backends.operations.change.run import make_change
from backends.operations.core.completion import complete
from backends.operations.core.proposal import Context, Level, Proposal, Remark, describe_actions
from backends.operations.core.steps import ProgressCallback

_WORDS = {ChangeKind.STOP: "STOP", ChangeKind.POWER_OFF: "POWEROFF", ChangeKind.RESTART: "REBOOT"}


async def propose_change(context: Context, change: Change | str) -> Proposal[Change]:
    """Raises `Refused` if `change` is the reason why there is none."""
    if isinstance(change, str):
        raise Refused(change, fix="nothing was changed")
    predicted = await predict_change(context.backend, change)
    change, cluster, texts = predicted.change, context.backend.cluster, TEXTS[change.kind]
    commands = tuple(step.command for step in change.steps)
    hazard, words = _hazard(change)
    warning = warning_of(cluster, change)
    is_final = texts.no_undo and not change.undo
    draft = Proposal(
        context=context,
        plan=change,
        run=_run,
        name=change.name or "cluster",
        title=texts.title.format(change.name),
        label=texts.title.format(change.name),
        doing=texts.doing.format(change.name),
        commands=with_history_cleared(commands, cluster, predicted.actions),
        actions=predicted.actions,
        audited=PlannedMoves({}, commands) if not hazard else None,
        version=cluster.version,
        effects=(
            *([Remark(warning, Level.HARM if hazard else Level.CAUTION)] if warning else ()),
            *describe_actions(cluster, predicted.actions),
            *([Remark(f"This cannot be undone: {texts.no_undo}.")] if is_final else ()),
        ),
        refusal=predicted.objection,
        stopped=predicted.stopped,
        requested=(change.vm,) if change.kind in STOPPING and change.undoes is None else (),
        powered_off=(change.vm,) if change.kind is ChangeKind.POWER_OFF else (),
        hazard=hazard,
        words=words,
    )
    return await complete(draft)


def _hazard(change: Change) -> tuple[str, tuple[str, ...]]:
    """What has to be confirmed by typing, and the words. A fencing takes only the name, so that
    the right node is meant."""
    if change.kind is ChangeKind.CONFIRM_FENCING:
        return "confirm that it has no power", (change.name,)
    if change.kind in STOPPING:
        return f"{change.kind} {change.name}", (change.name, _WORDS[change.kind])
    return "", ()


async def _run(proposal: Proposal[Change], report: ProgressCallback) -> None:
    backend, journal = proposal.context.backend, proposal.context.journal
    await make_change(backend, proposal.plan, journal, report, confirmed=proposal.stopped)
