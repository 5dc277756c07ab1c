"""Takes back what vmferry has done last, or says what takes it back."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial

from backends.model.cluster import Cluster
from backends.model.errors import Refused
from backends.model.replace import replace
from backends.model.text import moment_text
from backends.operations.planning.spec import PastAction
from backends.operations.undo import (
    past_actions,
    propose_undo,
    rest_of_undo,
)
from tui.action import ActionSpec, Scope
from tui.dialogs.content import (
    Confirmation,
    Line,
    plain,
    point,
)
from tui.dialogs.proposal import proposal_dialog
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
)
_NOTHING = "vmferry has done nothing on this cluster that can be undone."


class UndoAction:
    """`o` in its dialog goes back further."""

    def __init__(self, runner: ActionRunner, queue: QueueService) -> None:
        self._runner = runner
        self._queue = queue

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return not self._runner.read_only

    def objection(self, chosen: Selection) -> str | None:
        return self._runner.why_read_only if self._runner.read_only else self._queue.objection()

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
        def tell_the_rest() -> None:
            if rest := rest_of_undo(self._runner.journal, self._runner.backend.cluster, past.at):
                self._runner.ui.show_result(f"Partly undone: {rest}", is_whole=False)

        try:
            proposal = await propose_undo(self._runner.context, past)
        except Refused as error:
            return Confirmation((plain(error.what),))
        if past.moves:
            return self._queue.with_wait(proposal_dialog(proposal, self._queue.enqueue))
        return proposal_dialog(proposal, partial(self._runner.start, then=tell_the_rest))


def _listed(cluster: Cluster, past: Sequence[PastAction], chosen: int) -> Iterator[Line]:
    for number, each in enumerate(past):
        tone, mark = (Tone.STRONG, "▸") if number == chosen else (Tone.MUTED, " ")
        yield point(f"{moment_text(each.at, cluster.taken_at)}  {each.what}", tone, mark)
