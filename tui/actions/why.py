"""Shows why a VM or a node is in its state, and what has happened to it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from textual.content import Content

from backends.analysis import placement
from backends.analysis.health.advice import lead_with_mobility, list_causes, omit_told_remainders
from backends.analysis.health.problems import Assessment, Health, Problem, Suggestion
from backends.analysis.health.restarts import UP
from backends.analysis.health.text import moment_of
from backends.history.why.advice import advisable
from backends.history.why.placement import explain_placement
from backends.model.cluster import Cluster
from backends.model.errors import VmferryError
from backends.model.event_kind import EventKind
from backends.model.explanation import AFTER_S, BEFORE_S, Explanation, PlacementReasons
from backends.model.replace import replace
from backends.operations.supervising.rescue.own_abort import with_own_abort
from tui.action import ActionSpec, Scope
from tui.actions.checklist import CHECKLIST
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
    "Explain where VMs run, and what has happened recently",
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
    """The selected event; `None` asks about the latest."""
    now: PlacementReasons | None = None
    past: Explanation | None = None
    state: object = None
    """Of the subject, when it was last asked about."""
    is_asked: bool = False
    """Whether answers are being fetched."""


def _summarize_state(cluster: Cluster, subject: str) -> object:
    """Return a value that changes when the explanation of the subject is out of date."""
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
        self._runner.ui.show_renewed_text(f"Why {subject}", partial(self._compose_dialog, question))

    async def _fetch_answers(self, question: _Question) -> None:
        """Ask the scheduler and the history, and store both answers in the question."""
        try:
            question.now, question.past = await asyncio.gather(
                self._explain_present(question.subject),
                self._explain_past(question.subject, question.meant),
            )
        finally:
            question.is_asked = False

    def _compose_dialog(self, question: _Question) -> Shown:
        """Return the dialog's text and keys as of now: while it is open, a timeout comes nearer, or
        passes."""
        from backends.history.why.repeats import brief_placement, omit_offered
        from tui.actions.why_text import cause_lines, explanation_text

        cluster = self._runner.backend.cluster
        assessment = self._health_monitor.assessment
        health = assessment.health
        subject, scored, past = question.subject, question.now, question.past
        self._ask_if_outdated(question, cluster)

        now = _choose_placement(cluster, health, subject, scored)
        at = moment_of(cluster, self._clock())
        causes, other_steps = _list_causes_and_steps(cluster, assessment, subject)
        problem_lines: list[Content] = []
        steps = list(other_steps)
        for cause in causes:
            problem_lines += cause_lines(health, cause, at)
            steps += cause.steps
        keys = {step.key for step in steps if step.key is not None}

        if now is not None:
            now = brief_placement(now, causes)
        if past is not None:
            past = omit_offered(past, causes)
            past = _trim_remainders(past, causes, keys, is_vm=cluster.vm(subject) is not None)
            keys |= {each.key for each in past.remainders if each.key is not None}

        events = self._session_events.recent
        seen = [
            each
            for each in events
            if each.vm == subject and each.kind in (EventKind.RESET, EventKind.RESUMED)
        ]
        text = explanation_text(now, past, cluster.taken_at, problem_lines, other_steps, seen)
        if question.is_asked and past is None:
            text = Content("\n\n").join([text, styled("Reading the history …", Tone.MUTED)])
        return text, keys

    def _ask_if_outdated(self, question: _Question, cluster: Cluster) -> None:
        """Fetch new answers in the background, if the subject has changed since the last ones."""
        state = _summarize_state(cluster, question.subject)
        if state == question.state or question.is_asked:
            return
        question.state = state
        question.is_asked = True
        self._runner.ui.run_in_background(
            GROUP, partial(self._fetch_answers, question), exclusive=True
        )

    async def _explain_present(self, subject: str) -> PlacementReasons | None:
        """Explain where a VM runs, with the scheduler's scores, or the state of a node."""
        cluster = self._runner.backend.cluster
        vm, node = cluster.vm(subject), cluster.node(subject)
        if vm is None:
            return placement.of_node(cluster, node) if node is not None else None
        return await explain_placement(self._runner.backend, cluster, vm)

    async def _explain_past(self, subject: str, meant: EventRef | None) -> Explanation | None:
        """Explain the `meant` event, or else the subject's latest; `None` if nothing is
        recorded."""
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
            known = await _fetch_inputs_since(record, began) or known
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


def _choose_placement(
    cluster: Cluster, health: Health, subject: str, scored: PlacementReasons | None
) -> PlacementReasons | None:
    """Explain the present state of a VM or a node. `scored`: the scheduler's last answer."""
    vm = cluster.vm(subject)
    if vm is not None:
        known = placement.of_vm(cluster, vm, None)
        if vm.node is not None and (known.reasons or known.places):
            return known  # Scores are the answer only if there is no other.
        return replace(scored or PlacementReasons(subject, "", ()), text=known.text)
    node = cluster.node(subject)
    if node is not None:
        return placement.of_node(cluster, node, health.power)
    return scored


def _list_causes_and_steps(
    cluster: Cluster, assessment: Assessment, subject: str
) -> tuple[list[Problem], list[Suggestion]]:
    """Return the problems of the subject, and the helpful steps that belong to none of them."""
    from tui.actions.why_text import keys_that_help, merge_steps

    health, vm = assessment.health, cluster.vm(subject)
    causes = list_causes(health, subject)
    if vm is not None:
        causes = lead_with_mobility(causes, vm.id, assessment.mobility_of(vm))
    if cluster.history_position is not None:  # The past cannot be changed.
        causes = [replace(cause, steps=()) for cause in causes]
    steps = () if health.power else keys_that_help(cluster, subject)
    return merge_steps(causes, steps)


def _trim_remainders(
    past: Explanation, causes: Sequence[Problem], keys: set[str], *, is_vm: bool
) -> Explanation:
    """Remove the advice on earlier causes that is not needed beside the offered `keys`."""
    if not is_vm:
        return replace(past, remainders=())  # `c` has no VM to act on.
    if keys - {"c", CHECKLIST.key}:
        return replace(past, remainders=())  # Those keys remove the constraint in a safe order.
    return omit_told_remainders(past, causes)


async def _fetch_inputs_since(record: ClusterHistory, began: float) -> Sequence[TransitionInput]:
    """Fetch the transition inputs since `began`, with those recorded after the board was opened."""
    try:
        await record.ready()
        return await record.span(began)
    except VmferryError:
        return ()
