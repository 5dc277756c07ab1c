"""Shows why a VM or a node is in its state, and what has happened to it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from textual.content import Content

from backends.analysis import placement_reasons
from backends.analysis.cluster_events import Event
from backends.analysis.drop_harmful_advice import advisable
from backends.analysis.health_types import Grade, Problem, ProblemKind, one_for_each_fault
from backends.analysis.placement_reasons import in_words
from backends.analysis.resets_and_pauses import RESET, RESUMED
from backends.history.event_sentence import outage_text
from backends.model.cluster import Cluster
from backends.model.errors import VmferryError
from backends.model.explanation import Explanation, Place, PlacementReasons
from backends.model.quantities import moment_text
from backends.model.timeline import Severity
from backends.workflows.explain_placement import explain_placement
from backends.workflows.recognize_operators_abort import with_own_abort
from tui.action import ActionSpec, Scope
from tui.actions.abort_or_recover_migration import ABORT, GUARD
from tui.dialogs.question_or_notice import Shown
from tui.session.action_runner import ActionRunner
from tui.session.earlier_events import SessionHistory
from tui.session.event_log import SessionEvents
from tui.session.health import HealthMonitor
from widgets.content_styles import heading, styled
from widgets.event_line import MARKS
from widgets.lines_about_failures_and_constraints import keyed
from widgets.state_marks import GRADE_MARKS, Tone
from widgets.what_is_selected import Selection

if TYPE_CHECKING:
    from backends.history.cluster_history import ClusterHistory
    from backends.history.event_choice import EventRef
    from backends.history.transition_input import TransitionInput

WHY = ActionSpec(
    "why",
    "Why",
    "Explain its placement and recent events",
    Scope.EITHER,
    key="w",
    show=True,
    changes=False,
)
GROUP = "why"
AFTER_S = 900.0
"""Seconds. On a moment of the past, events up to this much later are explained too, as
its effects."""
BEFORE_S = 1800.0
"""Seconds before a recent event in which its causes are searched for."""
_MOST_SEEN = 3
_CLUSTER = "the cluster"
_NOTHING = "Select a VM or a node first."


class ExplainAction:
    """Asks the scheduler for scores, and the recorded history for causes. Changes nothing."""

    def __init__(
        self,
        runner: ActionRunner,
        session_history: SessionHistory,
        health_monitor: HealthMonitor,
        session_events: SessionEvents,
    ) -> None:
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
        from backends.history.event_choice import EventRef

        meant = EventRef(*chosen.happening) if chosen.happening is not None else None
        self._runner.ui.run_in_background(GROUP, partial(self._ask, subject, meant), exclusive=True)

    async def _ask(self, subject: str, meant: EventRef | None) -> None:
        now, past = await self._now(subject), await self._past(subject, meant)
        self._runner.ui.show_renewed_text(
            f"Why {subject}", partial(self._current, subject, now, past)
        )

    def _current(
        self, subject: str, now: PlacementReasons | None, past: Explanation | None
    ) -> Shown:
        """What is said of it by now: while it is read, a timeout comes nearer."""
        cluster = self._runner.backend.cluster
        if (vm := cluster.vm(subject)) is not None and now is not None:
            now = replace(now, text=placement_reasons.of_vm(cluster, vm, None).text)
        elif (node := cluster.node(subject)) is not None:
            now = placement_reasons.of_node(cluster, node)
        health = self._health_monitor.assessment.health
        problems = health.vms.get(subject) or health.nodes.get(subject, ())
        helps = _ways_out(cluster, subject, problems)
        keys = {way.key for way in helps} | {
            each.key for each in (past.remainders if past else ()) if each.key is not None
        }
        events = self._session_events.recent
        seen = [each for each in events if each.vm == subject and each.kind in (RESET, RESUMED)]
        return explanation_text(now, past, cluster.taken_at, problems, helps, seen), keys

    async def _now(self, subject: str) -> PlacementReasons | None:
        cluster = self._runner.backend.cluster
        vm, node = cluster.vm(subject), cluster.node(subject)
        if vm is None:
            return placement_reasons.of_node(cluster, node) if node is not None else None
        return await explain_placement(self._runner.backend, cluster, vm)

    async def _past(self, subject: str, meant: EventRef | None) -> Explanation | None:
        from backends.history.explain import explain, recorded_until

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
        found = await explain(record, subject, inputs, meant, until)
        if then is not None:  # nothing can be changed there
            return replace(found, remainders=())
        cluster = self._runner.backend.cluster
        if meant is None:
            found = with_own_abort(found, self._runner.journal, cluster)
        return advisable(found, cluster)


async def _recorded_since(record: ClusterHistory, began: float) -> Sequence[TransitionInput]:
    """The transition inputs since `began`, with those recorded after the board was opened."""
    try:
        await record.ready()
        return await record.span(began)
    except VmferryError:
        return ()


def explanation_text(
    now: PlacementReasons | None,
    past: Explanation | None,
    at: float,
    problems: Sequence[Problem] = (),
    ways_out: Sequence[KeyThatHelps] = (),
    seen: Sequence[Event] = (),
) -> Content:
    """Whether and where it runs, what is wrong with it now, and what happened to it last; then the
    details. `at`: the time that the screen shows, epoch seconds. `seen`: what happened to the
    guest while the board was open, and is not recorded."""
    lines = [styled(now.text, Tone.STRONG)] if now else []
    lines += _wrong(problems, ways_out)
    for event in reversed(seen[-_MOST_SEEN:]):
        glyph, tone = MARKS[event.severity]
        lines.append(styled(f"{glyph} {event.text}", tone))
    if outcome := list(_outcome(past) if past else ()):
        lines += [Content(""), *outcome] if lines else outcome
    lines += _reasons(now) if now else ()
    lines += _past(past, at) if past else ()
    return Content("\n").join(lines or [styled("nothing is known about it", Tone.MUTED)])


class KeyThatHelps(NamedTuple):
    key: str
    text: str


def _ways_out(
    cluster: Cluster, subject: str, problems: Sequence[Problem]
) -> tuple[KeyThatHelps, ...]:
    """What to press for a VM that migrates, or whose migration has failed."""
    vm = cluster.vm(subject)
    if cluster.history_position is not None:
        return ()
    if vm is not None and cluster.migration(subject) is not None:
        abort = KeyThatHelps(ABORT.key, "abort its migration: its guest is not restarted")
        guard = KeyThatHelps(GUARD.key, "guard it: then a timeout does not restart its guest")
        return (abort,) if vm.maintenance else (guard, abort)
    if _may_be_recovered(problems):
        text = "recover it if its migration has failed: its guest is not restarted"
        return (KeyThatHelps(ABORT.key, text),)
    return ()


def _may_be_recovered(problems: Sequence[Problem]) -> bool:
    return any(
        problem.vm is not None
        and problem.grade is Grade.ERROR
        and problem.kind is ProblemKind.STATE
        for problem in problems
    )


def _wrong(problems: Sequence[Problem], ways_out: Sequence[KeyThatHelps]) -> Iterator[Content]:
    """What is wrong now, and the keys that help."""
    for problem in one_for_each_fault(problems):
        mark = GRADE_MARKS[problem.grade]
        yield styled(f"{mark.glyph} {problem.text}", mark.tone)
    for way in ways_out:
        yield keyed(*way)


def _outcome(past: Explanation) -> Iterator[Content]:
    """What happened last, in a sentence, and what it has left."""
    if past.event is None or not past.summary:
        return
    glyph, tone = MARKS[past.event.severity]
    if past.outage is not None and not past.outage.wanted:
        glyph, tone = MARKS[Severity.BAD]
    yield styled(f"{glyph} {past.summary}", tone)
    for each in past.remainders:
        yield styled(f"⚠ {each.text}", Tone.WARN)
        if each.key is not None:
            yield keyed(each.key, "change that; first shows what would move")


def _reasons(now: PlacementReasons) -> Iterator[Content]:
    if now.reasons:
        yield from heading("Placement")
    for reason in now.reasons:
        yield styled(f"  {reason}", Tone.TEXT)
    if now.places:
        yield from heading("Scores")
    for place in now.places:
        yield _place(place)


def _place(place: Place) -> Content:
    reasons = "; ".join(place.reasons)
    return Content.assemble(
        styled(f"  {place.node}  ", Tone.TEXT),
        styled(in_words(place.score), Tone.STRONG),
        styled(f"  {reasons}" if reasons else "", Tone.MUTED),
    )


def _past(past: Explanation, at: float) -> Iterator[Content]:
    if past.event is None:
        return
    yield from heading("What happened")
    for depth, entry in enumerate(past.chain):
        glyph, tone = MARKS[entry.severity]
        author = f" (by {entry.who})" if entry.who else ""
        when = styled(f"  {moment_text(entry.at, at)} {'  ' * depth}", Tone.MUTED)
        text = styled(f"{entry.text}{author}", Tone.TEXT)
        yield Content.assemble(when, styled(f"{glyph} ", tone), text)
    if past.decision is not None:
        reason = f": {past.decision.reason}" if past.decision.reason else ""
        decided = moment_text(past.decided_at, at)
        yield styled(f"  {decided} the scheduler decided: {past.decision}{reason}", Tone.TEXT)
    if past.savings:
        yield from heading("What would have prevented it, according to the scheduler")
    for saving in past.savings:
        then = "; ".join(map(str, saving.planned)) or "Pacemaker would have done nothing to it"
        yield styled(f"  {saving.what}: {then}", Tone.OK)
    if past.others:
        yield from heading("It was also down")
    for outage in past.others:
        yield styled(f"  {outage_text(outage, at)}", Tone.TEXT)
    for doubt in past.doubts:
        yield styled(f"  not known: {doubt}", Tone.WARN)
