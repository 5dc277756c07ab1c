"""Shows why a VM or a node is in its state, and what has happened to it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from textual.content import Content

from backends.analysis import placement
from backends.analysis.health.advice import list_causes, omit_told_reasons, omit_told_remainders
from backends.analysis.health.restarts import RESET, RESUMED, UP
from backends.analysis.health.text import moment_of
from backends.history.why.advice import advisable
from backends.history.why.placement import explain_placement
from backends.model.cluster import Cluster
from backends.model.errors import VmferryError
from backends.model.explanation import AFTER_S, BEFORE_S, Explanation, PlacementReasons
from backends.model.replace import replace
from backends.operations.supervising.rescue.own_abort import with_own_abort
from tui.action import ActionSpec, Scope
from tui.dialogs.notice import Shown
from tui.session.events import SessionEvents
from tui.session.health import HealthMonitor
from tui.session.history import SessionHistory
from tui.session.runner import ActionRunner
from widgets.base.content import styled
from widgets.base.marks import Tone
from widgets.base.selection import Selection

if TYPE_CHECKING:
    from backends.history.inputs.transition import TransitionInput
    from backends.history.record import ClusterHistory
    from backends.history.why.chain import EventRef

WHY = ActionSpec(
    "why",
    "Why",
    "Explain its placement and recent events",
    Scope.EITHER,
    key="w",
    changes=False,
)
GROUP = "why"
_CLUSTER = "the cluster"
_NOTHING = "Select a VM or a node first."


@dataclass(slots=True)
class _Question:
    """What an open dialog is about, and the answers so far."""

    subject: str
    meant: EventRef | None
    now: PlacementReasons | None = None
    past: Explanation | None = None
    state: object = None
    """Of the subject, when it was last asked about."""
    is_asked: bool = False


def _state(cluster: Cluster, subject: str) -> object:
    """If this changes, the explanation is out of date."""
    if (vm := cluster.vm(subject)) is not None:
        return vm.state, vm.node, vm.constraints, cluster.stale_pacemaker() is None
    return [node.state for node in cluster.nodes], sum(vm.state in UP for vm in cluster.vms)


class ExplainAction:
    """Asks the scheduler for scores, and the recorded history for causes. Changes nothing."""

    def __init__(
        self,
        runner: ActionRunner,
        session_history: SessionHistory,
        health_monitor: HealthMonitor,
        session_events: SessionEvents,
        clock: Callable[[], float],
    ) -> None:
        self._clock = clock
        self._runner = runner
        self._session_history = session_history
        self._health_monitor = health_monitor
        self._session_events = session_events

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return True

    def objection(self, chosen: Selection) -> str | None:
        return None if chosen.vm or chosen.node or chosen.happening else _NOTHING

    def begin(self, chosen: Selection) -> None:
        subject = chosen.vm or chosen.node or (_CLUSTER if chosen.happening else None)
        if subject is None:
            self._runner.warn(_NOTHING)
            return
        # Imported late, here and below: the board is shown before the history is loaded.
        from backends.history.why.chain import EventRef

        meant = EventRef(*chosen.happening) if chosen.happening is not None else None
        question = _Question(subject, meant)
        # At once: a dialog that opened with the answer would take keys meant for something else.
        self._runner.ui.show_renewed_text(f"Why {subject}", partial(self._current, question))

    async def _ask(self, question: _Question) -> None:
        try:
            question.now, question.past = await asyncio.gather(
                self._now(question.subject), self._past(question.subject, question.meant)
            )
        finally:
            question.is_asked = False

    def _current(self, question: _Question) -> Shown:
        """What is said of it by now: while it is read, a timeout comes nearer, or passes."""
        from tui.actions.why_text import cause_lines, explanation_text, keys_that_help, merge_steps

        cluster = self._runner.backend.cluster
        subject, now, past = question.subject, question.now, question.past
        state, health = _state(cluster, subject), self._health_monitor.assessment.health
        if state != question.state and not question.is_asked:
            question.state, question.is_asked = state, True
            self._runner.ui.run_in_background(GROUP, partial(self._ask, question), exclusive=True)
        if (vm := cluster.vm(subject)) is not None:
            known = placement.of_vm(cluster, vm, None)
            if vm.node is not None and (known.reasons or known.places):
                now = known  # Scores are the answer only if there is no other.
            now = replace(now or PlacementReasons(subject, "", ()), text=known.text)
        elif (node := cluster.node(subject)) is not None:
            now = placement.of_node(cluster, node, health.power)
        at, is_past = moment_of(cluster, self._clock()), cluster.history_position is not None
        causes = list_causes(health, subject)
        if is_past:  # nothing can be changed there
            causes = [replace(cause, steps=()) for cause in causes]
        causes, helps = merge_steps(
            causes, () if health.power else keys_that_help(cluster, subject)
        )
        wrong = [line for cause in causes for line in cause_lines(health, cause, at)]
        steps = [*helps, *(step for cause in causes for step in cause.steps)]
        keys = {step.key for step in steps if step.key is not None}
        if now is not None:
            now = omit_told_reasons(now, causes)
        if past is not None:
            past = omit_told_remainders(past, causes)
        if past is not None and (keys - {"c"} or vm is None):
            # Those keys remove the constraint in a safe order; on a node, `c` has no VM to act on.
            past = replace(past, remainders=())
        keys |= {each.key for each in (past.remainders if past else ()) if each.key is not None}
        events = self._session_events.recent
        seen = [each for each in events if each.vm == subject and each.kind in (RESET, RESUMED)]
        text = explanation_text(now, past, cluster.taken_at, wrong, helps, seen)
        if question.is_asked and past is None:
            text = Content("\n\n").join([text, styled("Reading the history …", Tone.MUTED)])
        return text, keys

    async def _now(self, subject: str) -> PlacementReasons | None:
        cluster = self._runner.backend.cluster
        vm, node = cluster.vm(subject), cluster.node(subject)
        if vm is None:
            return placement.of_node(cluster, node) if node is not None else None
        return await explain_placement(self._runner.backend, cluster, vm)

    async def _past(self, subject: str, meant: EventRef | None) -> Explanation | None:
        from backends.history.why.explain import explain, recorded_until
        from backends.history.why.latest import explain_latest

        record, then = (
            self._session_history.cluster_history,
            self._runner.backend.cluster.history_position,
        )
        if record is None:
            return None
        known = self._session_history.inputs
        if then is None:  # what has happened since the board was opened counts most
            began = known[0].at if known else self._session_history.usual_since
            began = began if meant is None else min(began, meant.at - BEFORE_S)
            known = await _recorded_since(record, began) or known
        until = then.at + AFTER_S if then is not None else None
        inputs = known if until is None else recorded_until(known, until)
        if not inputs:
            return None
        journal = self._runner.journal
        if then is None and meant is None:
            found = await explain_latest(record, subject, inputs, journal)
        else:
            found = await explain(record, subject, inputs, meant, until, journal=journal)
        if then is not None:  # nothing can be changed there
            return replace(found, remainders=())
        cluster = self._runner.backend.cluster
        if meant is None:
            found = with_own_abort(found, journal, cluster)
        return advisable(found, cluster)


async def _recorded_since(record: ClusterHistory, began: float) -> Sequence[TransitionInput]:
    """The transition inputs since `began`, with those recorded after the board was opened."""
    try:
        await record.ready()
        return await record.span(began)
    except VmferryError:
        return ()
