"""The text of the dialog that says why a VM or a node is in its state. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from textual.content import Content

from backends.analysis.health.events import Event
from backends.analysis.health.problems import Health, Problem, ProblemKind, Suggestion
from backends.analysis.health.text import details, headline, step_text
from backends.analysis.preconditions import unprotected
from backends.analysis.states import Presence, presence
from backends.history.why.repeats import brief_decision, without_told_errors
from backends.history.why.text import (
    CASUALTIES,
    author,
    fixes,
    further_failures,
    name_attempt,
    outage_text,
    saving_text,
    summary,
    without_guest_end,
)
from backends.history.why.wording import (
    lead_text,
    list_unnamed_constraints,
    name_author_once,
    with_same_dates,
    without_constraint_ids,
)
from backends.model.cluster import Cluster
from backends.model.event_kind import EventKind
from backends.model.explanation import Explanation, PlacementReasons
from backends.model.replace import replace
from backends.model.text import moment_text, with_reason
from backends.model.timeline import Severity, outages
from tui.actions.rescue import ABORT
from tui.actions.tuning import DOWNTIME
from widgets.base.content import heading, styled
from widgets.base.event_line import MARKS
from widgets.base.facts import keyed
from widgets.base.marks import Tone, problem_mark

_MOST_SEEN = 3


def explanation_text(
    now: PlacementReasons | None,
    past: Explanation | None,
    at: float,
    wrong: Sequence[Content] = (),
    ways_out: Sequence[Suggestion] = (),
    seen: Sequence[Event] = (),
) -> Content:
    """What is `wrong` with it now, whether and where it runs, and what happened to it last; then
    the details. `at`: the time that the screen shows, epoch seconds. `seen`: what happened to the
    guest while the board was open, and is not recorded."""
    lines = [*wrong, *([styled(now.text, Tone.STRONG)] if now else ())]
    lines += map(_step, ways_out)
    for event in reversed(seen[-_MOST_SEEN:]):
        glyph, tone = MARKS[event.severity]
        lines.append(styled(f"{glyph} {event.text}", tone))
    if outcome := list(_outcome(past, at, _plain(wrong)) if past else ()):
        lines += [Content(""), *outcome] if lines and outcome[0].plain else outcome
    lines += _past(past, at, _plain(lines)) if past else ()
    lines += _reasons(now) if now else ()
    return Content("\n").join(lines or [styled("nothing is known about it", Tone.MUTED)])


def _plain(lines: Sequence[Content]) -> str:
    return "\n".join(each.plain for each in lines)


def keys_that_help(cluster: Cluster, subject: str) -> tuple[Suggestion, ...]:
    """What to press for a VM that migrates, or that was stopped. Problems have their own steps."""
    vm = cluster.vm(subject)
    if vm is None or cluster.history_position is not None:
        return ()
    if cluster.migration(subject) is not None:
        if unprotected(cluster, vm) is not None:  # It can be neither aborted nor guarded.
            return (
                Suggestion(
                    "allow more downtime, so that the migration can finish", key=DOWNTIME.key
                ),
            )
        abort = Suggestion("abort the migration without restarting the guest", key=ABORT.key)
        is_safe = vm.maintenance or vm.migrate_to_on_fail == "block"
        ways = "allow more downtime" if is_safe else "guard it, or allow more downtime"
        return (abort, Suggestion(f"{ways}, so that the migration can finish", key=DOWNTIME.key))
    return (Suggestion("start it", key="P"),) if presence(cluster, vm) is Presence.OFF else ()


def merge_steps(
    causes: Sequence[Problem], others: Sequence[Suggestion]
) -> tuple[list[Problem], list[Suggestion]]:
    """Add other steps to those of a migration's problem. Return the causes, and the steps left."""
    offered = {step.key for cause in causes for step in cause.steps}
    merged, left = list(causes), [step for step in others if step.key not in offered]
    for place, cause in enumerate(causes):
        if cause.kind is ProblemKind.COPY:
            merged[place] = replace(cause, steps=(*cause.steps, *left))
            return merged, []
    return merged, left


def cause_lines(health: Health, cause: Problem, at: float) -> list[Content]:
    """A cause, its casualties, and the steps that help."""
    mark = problem_mark(health, cause)
    return [
        styled(f"{mark.glyph} {headline(health, cause, at)}", mark.tone),
        *(styled(f"  {line}") for line in details(health, cause, at)),
        *map(_step, cause.steps),
    ]


def _step(step: Suggestion) -> Content:
    return keyed(step.key, step.text) if step.key else keyed("→", step_text(step))


def _outcome(past: Explanation, at: float, told: str) -> Iterator[Content]:
    """What happened last, in a sentence, and what it has left. `told`: the present problems."""
    if past.event is None or not past.summary:
        return
    glyph, tone = MARKS[past.event.severity]
    if past.outage is not None and not past.outage.wanted:
        glyph, tone = MARKS[Severity.BAD]
    when = f"{moment_text(past.event.at, at)} " if past.outage is None else ""
    # Between a problem and its events, a sentence that only quotes them would add nothing.
    quotation = summary(past.chain or (past.event,), casualties=past.casualties)
    is_repetition = bool(told) and past.outage is None and past.summary == quotation
    if not is_repetition:
        text = without_told_errors(lead_text(past).partition(f". {CASUALTIES}")[0], told, past)
        yield styled(with_same_dates(f"{glyph} {when}{text}", past, at), tone)
    for text in further_failures(past, at):
        text = without_told_errors(text, told + past.summary, past)
        yield styled(f"  {with_same_dates(text, past, at)}", Tone.BAD)
    yield from (styled(f"  Fix: {text}") for text in fixes(past, told))
    has_cause = past.event.vm is None and len(past.chain) > 1
    if has_cause and past.chain[-2].text not in past.summary:
        verb = "was attempted" if name_attempt(past.event, past.chain[-2]) else "happened"
        cause = without_constraint_ids(past.chain[-2].text, past)
        yield styled(f"  This {verb} because {cause}", tone)
    for each in past.remainders:
        yield styled(f"⚠ {each.brief_text}", Tone.WARN)
        if each.key is not None:
            what = (
                "remove its constraints" if each.constraints_of else "take the node out of standby"
            )
            yield keyed(each.key, f"{what} (shows a preview first)")
    title, others = "Other outages (their causes are in History, key 4)", past.others
    if past.event.vm != past.subject:
        title = "Guests that went down"
        others = past.casualties or tuple(dict.fromkeys((*others, *outages([past.event]))))
        if past.event.vm is not None:  # The node may only have taken that guest over.
            others = tuple(each for each in others if each.node == past.subject)
    if others:
        yield from heading(title)
    for outage in others:
        yield styled(f"  • {with_same_dates(outage_text(outage, at), past, at)}")


def _reasons(now: PlacementReasons) -> Iterator[Content]:
    places = [place for place in now.places if place.reasons]
    if now.reasons or places:
        yield from heading("Placement")
    for reason in now.reasons:
        yield styled(f"  {reason}", Tone.TEXT)
    for place in places:
        yield styled(with_reason(f"  {place.node}", "; ".join(place.reasons)), Tone.MUTED)


def _past(past: Explanation, at: float, told: str) -> Iterator[Content]:
    if past.event is None:
        if past.since is not None:
            yield styled(f"No events were found since {moment_text(past.since, at)}.", Tone.MUTED)
        return
    yield from heading("What happened")
    fencings = [
        e for e in past.event.all() if e.kind is EventKind.NODE_FENCED and e not in past.chain
    ]
    steps = [
        (e.at, MARKS[e.severity], without_guest_end(e, told) + author(e))
        for e in (*past.chain, *fencings)
    ]
    if past.decision is not None:
        decided = brief_decision(past.decision, past)
        decision = (past.decided_at or past.event.at, MARKS[Severity.NEUTRAL], decided)
        # Within one second, it comes after the causes and before the event, which ends the chain.
        steps.insert(len(past.chain[:-1]), decision)
    named = told
    for moment, (glyph, tone), text in sorted(steps, key=lambda step: int(step[0])):
        when = styled(f"  {with_same_dates(moment_text(moment, at), past, at)} ", Tone.MUTED)
        event = styled(name_author_once(without_told_errors(text, told, past), named, past))
        named += text
        yield Content.assemble(when, styled(f"{glyph} ", tone), event)
    yield from (styled(f"  {text}", Tone.MUTED) for text in list_unnamed_constraints(past))
    if past.savings:
        yield from heading("What would have prevented it, according to the scheduler")
    for saving in past.savings:
        yield styled(f"  {saving_text(saving)}", Tone.OK)
    if past.doubts:
        yield from heading("What could not be checked")
    for doubt in past.doubts:
        yield styled(f"  {with_same_dates(doubt, past, at)}", Tone.MUTED)
