"""Shows why a VM or a node is in its state, and what has happened to it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from textual.content import Content

from backends.analysis import placement
from backends.analysis.health.problems import Health, Suggestion
from backends.analysis.health.restarts import UP
from backends.analysis.health.text import moment_of, step_text
from backends.analysis.preconditions import unprotected
from backends.history.why.placement import explain_placement
from backends.model.cluster import Cluster
from backends.model.errors import VmferryError
from backends.model.event_kind import EventKind
from backends.model.explanation import AFTER_S, BEFORE_S, Explanation, PlacementReasons
from backends.model.replace import replace
from backends.model.timeline import Severity
from tui.action import ActionSpec, Scope
from tui.actions.rescue import ABORT
from tui.actions.tuning import DOWNTIME
from tui.dialogs.notice import Shown
from tui.session.events import SessionEvents
from tui.session.health import HealthMonitor
from tui.session.history import SessionHistory
from tui.session.runner import ActionRunner
from widgets.base.content import heading, styled
from widgets.base.event_line import MARKS
from widgets.base.facts import keyed
from widgets.base.marks import PLANNED, Tone
from widgets.base.selection import Selection

if TYPE_CHECKING:
    from backends.history.inputs.transition import TransitionInput
    from backends.history.record import ClusterHistory
    from backends.history.why.chain import EventRef
    from tui.session.why import Line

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
    """Asks the scheduler and the recorded history for causes. Changes nothing."""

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
        from tui.session.why import Answer, describe_present, lay_out

        cluster = self._runner.backend.cluster
        assessment, subject = self._health_monitor.assessment, question.subject
        self._ask_if_outdated(question, cluster)

        present = None
        if (
            now := _choose_placement(cluster, assessment.health, subject, question.now)
        ) is not None:
            steps = () if assessment.health.power else _list_keys(cluster, subject)
            own = (each for each in self._session_events.recent if each.vm == subject)
            seen = tuple(each for each in own if each.kind in (EventKind.RESET, EventKind.RESUMED))
            present = replace(describe_present(cluster, assessment, now, steps), seen=seen)
        answer = Answer(
            moment_of(cluster, self._clock()), present, question.past, assessment.report
        )
        lines = [line for part in lay_out(answer) for line in part.lines]
        shown = [*map(_draw, lines)]
        if question.is_asked and question.past is None:
            shown += (Content(""), styled("Reading the history …", Tone.MUTED))
        keys = {line.step.key for line in lines if line.step and line.step.key}
        return Content("\n").join(shown or [styled("nothing is known about it", Tone.MUTED)]), keys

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
        """Ask the scheduler why a VM runs nowhere."""
        cluster = self._runner.backend.cluster
        vm = cluster.vm(subject)
        if vm is None or vm.node is not None:
            return None
        return await explain_placement(self._runner.backend, cluster, vm)

    async def _explain_past(self, subject: str, meant: EventRef | None) -> Explanation:
        """Explain the `meant` event, or else the subject's last one."""
        from backends.history.why.explain import explain, recorded_until

        record, then = (
            self._session_history.cluster_history,
            self._runner.backend.cluster.history_position,
        )
        if record is None:
            return Explanation(subject)
        known = self._session_history.inputs
        if then is None:  # what has happened since the board was opened counts most
            began = known[0].at if known else self._session_history.usual_since
            began = began if meant is None else min(began, meant.at - BEFORE_S)
            known = await _fetch_inputs_since(record, began) or known
        until = then.at + AFTER_S if then is not None else None
        inputs = known if until is None else recorded_until(known, until)
        if not inputs:
            return Explanation(subject)
        journal, cluster = self._runner.journal, self._runner.backend.cluster
        return await explain(
            record, subject, inputs, meant, until, journal=journal, cluster=cluster
        )


def _choose_placement(
    cluster: Cluster, health: Health, subject: str, scored: PlacementReasons | None
) -> PlacementReasons | None:
    """Explain the present state of a VM or a node. `scored`: the scheduler's last answer."""
    vm = cluster.vm(subject)
    if vm is not None:
        known = placement.of_vm(cluster, vm, None)
        return known if vm.node is not None or scored is None else replace(scored, text=known.text)
    node = cluster.node(subject)
    return None if node is None else placement.of_node(cluster, node, health.power)


def _list_keys(cluster: Cluster, subject: str) -> tuple[Suggestion, ...]:
    """What to press for a VM that migrates. Problems have their own steps."""
    vm = cluster.vm(subject)
    if vm is None or cluster.history_position is not None or cluster.migration(subject) is None:
        return ()
    allow = "allow more downtime, so that the migration can finish"
    if unprotected(cluster, vm) is not None:  # It can be neither aborted nor guarded.
        return (Suggestion(allow, key=DOWNTIME.key),)
    abort = Suggestion("abort the migration without restarting the guest", key=ABORT.key)
    is_safe = vm.maintenance or vm.migrate_to_on_fail == "block"
    return abort, Suggestion(allow if is_safe else f"guard it, or {allow}", key=DOWNTIME.key)


def _draw(line: Line) -> Content:
    from tui.session.why import Style

    if line.step is not None:
        key = line.step.key
        return keyed(key, line.step.text) if key else keyed("→", step_text(line.step))
    indent = "  " * line.is_indented
    if isinstance(line.look, Severity):
        glyph, tone = MARKS[line.look]
        return styled(f"{indent}{glyph} {line.text}", tone)
    if line.look is Style.PLANNED:
        return styled(f"{PLANNED.glyph} {line.text}", PLANNED.tone)
    if line.look is Style.HEADING:
        return Content("\n").join(heading(line.text))
    tones = {Style.STRONG: Tone.STRONG, Style.QUIET: Tone.MUTED}
    return styled(indent + line.text, tones.get(line.look, Tone.TEXT))


async def _fetch_inputs_since(record: ClusterHistory, began: float) -> Sequence[TransitionInput]:
    """Fetch the transition inputs since `began`, with those recorded after the board was opened."""
    try:
        await record.ready()
        return await record.span(began)
    except VmferryError:
        return ()
