"""Takes back what vmferry has done last, or says what takes it back."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial

from backends.model.cluster import Cluster
from backends.model.replace import replace
from backends.model.text import moment_text
from backends.operations.change.run import predict_change
from backends.operations.undo import MovesBack, PastAction, past_actions, plan_moves_back
from tui.action import ActionSpec, Scope
from tui.actions.change import carry_out_change, change_dialog
from tui.actions.move import WORD
from tui.dialogs.content import (
    MEANINGS,
    READ_ONLY,
    Answer,
    Confirmation,
    Line,
    commands_lines,
    heading,
    plain,
    point,
    warning,
)
from tui.session.doctor import DoctorService
from tui.session.queue import QueueService
from tui.session.runner import ActionRunner
from widgets.base.marks import Tone
from widgets.base.selection import Selection

UNDO = ActionSpec(
    "undo",
    "Undo",
    "Undo the last thing that vmferry did (revert, roll back)",
    Scope.CLUSTER,
    key="u",
    listed="Undo",
    help="Shows the last actions, and how to undo each of them",
)
_NOTHING = "vmferry has done nothing on this cluster that can be undone."


class UndoAction:
    """`o` in its dialog goes back further."""

    def __init__(self, runner: ActionRunner, queue: QueueService, doctor: DoctorService) -> None:
        self._runner = runner
        self._queue = queue
        self._doctor = doctor

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return not self._runner.read_only

    def objection(self, chosen: Selection) -> str | None:
        return READ_ONLY if self._runner.read_only else self._queue.objection()

    def begin(self, chosen: Selection) -> None:
        if reason := self.objection(chosen):
            self._runner.warn(reason)
        else:
            self._runner.propose("Undo", self._make)

    async def _make(self, variant: int) -> Confirmation:
        cluster = self._runner.backend.cluster
        past = past_actions(self._runner.journal, cluster)
        if not past:
            return Confirmation((plain(_NOTHING),))
        number = variant % len(past)
        lines = tuple(_listed(cluster, past, number))
        further = "an earlier one" if len(past) > 1 else None
        dialog = await self._dialog(past[number])
        return replace(
            dialog,
            lines=(*lines, plain(""), *dialog.lines),
            option=further,
            variants=len(past),
            lists_variants=True,
        )

    async def _dialog(self, past: PastAction) -> Confirmation:
        backend = self._runner.backend
        if past.moves:
            back = await plan_moves_back(backend, past, self._doctor.report)
            return _moves_dialog(
                back, Answer("Move back", partial(self._queue.enqueue, back.moves))
            )
        if past.change is None:
            return Confirmation((plain(past.why_not or f"To undo this, run: {past.command}"),))
        predicted = await predict_change(backend, past.change)
        then = partial(carry_out_change, self._runner, past.change, predicted.stopped)
        return change_dialog(backend.cluster, past.change, predicted, then)


def _moves_dialog(back: MovesBack, answer: Answer) -> Confirmation:
    lines = [heading("What the scheduler predicts")]
    for plan in back.plans:
        glyph, tone, _ = MEANINGS[plan.verdict.kind]
        lines.append(
            point(f"{', '.join(plan.vms)} → {plan.node}  {plan.verdict.title}", tone, glyph)
        )
        lines += [point(reason, tone) for reason in plan.verdict.reasons]
    if risks := dict.fromkeys(text for plan in back.plans for text in plan.warnings):
        lines += [heading("Risks"), *map(warning, risks)]
    return Confirmation(
        (*lines, *commands_lines(back.commands)),
        enter=answer if back.moves and not back.reboots else None,
        typed=answer if back.reboots else None,
        words=(WORD,),
        bad=bool(back.reboots) or not back.moves,
        version=back.plans[0].verdict.version,
    )


def _listed(cluster: Cluster, past: Sequence[PastAction], chosen: int) -> Iterator[Line]:
    for number, each in enumerate(past):
        tone, mark = (Tone.STRONG, "▸") if number == chosen else (Tone.MUTED, " ")
        yield point(f"{moment_text(each.at, cluster.taken_at)}  {each.what}", tone, mark)
