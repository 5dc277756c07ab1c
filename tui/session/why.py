"""Lays out the answer to "why?". The board, the command and the report only print it. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, IntEnum, auto
from typing import NamedTuple

from msgspec import Struct

from backends.analysis.health.advice import advise_on_mobility, list_causes
from backends.analysis.health.events import Event
from backends.analysis.health.problems import (
    Assessment,
    Grade,
    Health,
    Problem,
    ProblemKind,
    Suggestion,
)
from backends.analysis.health.text import details, headline, step_text
from backends.analysis.placement import in_words
from backends.analysis.remedies import findings_for, fix_for
from backends.analysis.states import Presence, presence
from backends.doctor.text import fix_lines
from backends.history.why.counterfactuals import ENDS_GUEST
from backends.history.why.text import Narrator, outage_text
from backends.model.cluster import Cluster
from backends.model.event_kind import EventKind
from backends.model.explanation import Explanation, PlacementReasons
from backends.model.findings import Report
from backends.model.plan import ActionKind
from backends.model.replace import replace
from backends.model.text import moment_text, some_of, span_text, with_reason
from backends.model.timeline import Entry, Outage, OutageKind, Severity

_MOST_SEEN = 3
_DECIDE_PLACE = frozenset(
    {ProblemKind.MISPLACED, ProblemKind.NO_QUORUM, ProblemKind.CONSTRAINT}
    | {ProblemKind.UNCLEAN, ProblemKind.FENCING_FAILED}
)
"""The problems that say themselves where a VM can run."""
_STALL_FIX = (
    "look for what stalled {node}, such as swapping, or a snapshot if it is a virtual machine; a "
    "longer token timeout in corosync.conf tolerates longer stalls, but delays every failover"
)


class Rank(IntEnum):
    """The order in which parts get room."""

    CAUSE = auto()
    STATE = auto()
    ADVICE = auto()
    DOUBT = auto()
    REASON = auto()
    DETAIL = auto()


class Style(Enum):
    """How a line looks that has no severity."""

    PLAIN = auto()
    STRONG = auto()
    QUIET = auto()
    HEADING = auto()
    PLANNED = auto()
    """A shutdown of the cluster that is going well."""


class Line(NamedTuple):
    """`step`: the advice that the line gives. The board offers its key in place of the text."""

    text: str
    look: Severity | Style = Style.PLAIN
    is_indented: bool = False
    step: Suggestion | None = None


class Part(NamedTuple):
    """Lines that are printed together or not at all: half of some advice may do harm."""

    rank: Rank
    lines: Sequence[Line]


class Present(Struct, frozen=True):
    """The state of a VM or a node, and what is wrong with it."""

    placement: PlacementReasons
    health: Health = Health()
    causes: tuple[Problem, ...] = ()
    note: Problem | None = None
    """That a move would reboot the VM. It is shown only if there is nothing else to say."""
    steps: tuple[Suggestion, ...] = ()
    """Those that belong to no problem."""
    is_migrating: bool = False
    seen: tuple[Event, ...] = ()
    """What happened to the guest while the board was open, and is not recorded."""


class Answer(Struct, frozen=True):
    """`at`: the time that is shown, in epoch seconds. `present`: `None` if a time was asked about.
    `past`: `None` while the history is read. `report`: the doctor's, if it is known."""

    at: float
    present: Present | None
    past: Explanation | None = None
    report: Report | None = None


def describe_present(
    cluster: Cluster,
    assessment: Assessment,
    placement: PlacementReasons,
    steps: Sequence[Suggestion] = (),
) -> Present:
    """Collect what is wrong with the subject of `placement`. `steps`: further ones to offer."""
    subject = placement.subject
    causes, note = list_causes(assessment.health, subject), None
    vm = cluster.vm(subject)
    if vm is not None and (note := advise_on_mobility(subject, assessment.mobility_of(vm))):
        causes = [each for each in causes if each.kind is not ProblemKind.MOVE]
        if note.grade is Grade.WARNING and all(e.grade is not Grade.ERROR for e in causes):
            causes, note = [*causes, note], None
    if vm is not None and presence(cluster, vm) is Presence.OFF and not assessment.health.power:
        steps = (*steps, Suggestion("start it", shlex.join(("vmferry", "start", subject)), "P"))
    offered = {step.key for cause in causes for step in cause.steps}
    steps = [step for step in steps if step.key not in offered]
    for number, cause in enumerate(causes):
        if cause.kind is ProblemKind.COPY:
            causes[number], steps = replace(cause, steps=(*cause.steps, *steps)), []
    if cluster.history_position is not None:  # The past cannot be changed.
        causes, note, steps = [replace(cause, steps=()) for cause in causes], None, []
    is_migrating = cluster.migration(subject) is not None
    return Present(placement, assessment.health, tuple(causes), note, tuple(steps), is_migrating)


def lay_out(answer: Answer, *, verbose: bool = False) -> list[Part]:
    """Return the whole answer. It begins with the present problem, or else with the last event."""
    present, past = answer.present, answer.past or Explanation("")
    causes = present.causes if present else ()
    narrator = Narrator(past, answer.at, (each.quote for each in causes if each.quote))
    event = [*_tell_event(answer, past, narrator)]
    state = [*_tell_state(present, past, verbose=verbose)] if present else []
    parts = lay_out_problems(answer)
    parts += [*state, *event] if present and present.is_migrating else [*event, *state]
    is_quiet = answer.past is not None and not causes and not event
    if present is not None and present.note is not None and is_quiet:
        parts += _tell_problem(present.health, present.note, answer.at)
    parts += _tell_history(answer, past, narrator, verbose=verbose)
    parts += _tell_doubts(past, verbose=verbose)
    if answer.report is not None:
        parts += _tell_findings(past, answer.report, causes)
    return parts


def lay_out_problems(answer: Answer) -> list[Part]:
    """Return the beginning of the answer, which does not depend on the history."""
    present = answer.present
    if present is None or not present.causes:
        return []
    first, *others = (_tell_problem(present.health, each, answer.at) for each in present.causes)
    lesser = (Part(Rank.ADVICE, [*lead.lines, *advice.lines]) for lead, advice in others)
    return [*first, *lesser, _part(Rank.DETAIL, "")]


def _part(rank: Rank, text: str, look: Severity | Style = Style.PLAIN) -> Part:
    return Part(rank, [Line(text, look)])


def _indented(rank: Rank, text: str, look: Severity | Style = Style.PLAIN) -> Part:
    return Part(rank, [Line(text, look, is_indented=True)])


def _advise(step: Suggestion) -> Line:
    return Line(f"→ {step_text(step)}", is_indented=True, step=step)


def _tell_problem(health: Health, cause: Problem, at: float) -> tuple[Part, Part]:
    """Return its headline, and its casualties with the steps that help."""
    look: Severity | Style = Severity.BAD if cause.grade is Grade.ERROR else Severity.WARNING
    look = Style.PLANNED if health.is_planned(cause) else look
    lines = [Line(each, is_indented=True) for each in details(health, cause, at)]
    advice = Part(Rank.ADVICE, [*lines, *map(_advise, cause.steps)])
    return _part(Rank.CAUSE, headline(health, cause, at), look), advice


def _list_down(present: Present | None) -> set[str | None]:
    """Return the VMs that the problems report as down."""
    if present is None:
        return set()
    return {each.vm for cause in present.causes for each in present.health.casualties(cause)}


def _tell_event(answer: Answer, past: Explanation, narrator: Narrator) -> Iterator[Part]:
    """Say what happened last, and what to do about it."""
    present, event = answer.present, past.event
    for seen in reversed(present.seen[-_MOST_SEEN:] if present else ()):
        if event is None or seen.at > event.at:
            yield _part(Rank.CAUSE, seen.text, seen.severity)
    if event is None:
        return
    is_news = not {each.vm for each in past.casualties} <= _list_down(present)
    text = narrator.summarize(with_casualties=is_news)
    if past.outage is None:
        yield _part(Rank.CAUSE, f"{moment_text(event.at, answer.at)} {text}", event.severity)
    else:
        yield _part(Rank.CAUSE, text, Severity.WARNING if past.outage.wanted else Severity.BAD)
    for each in past.failures:
        if narrator.has_new_error(each):
            text = f"{moment_text(each.at, answer.at)} {narrator.tell(each)}"
            yield _indented(Rank.ADVICE, text, each.severity)
    for fix in list_fixes(past, present.causes if present else ()):
        yield _part(Rank.ADVICE, f"fix: {fix}")
    for left in past.remainders if present is None else ():  # Otherwise the state says so.
        text = f"still a problem: {left.text}" + (f" (`{left.command}`)" if left.command else "")
        yield _part(Rank.ADVICE, text, Severity.WARNING)


def list_fixes(past: Explanation, causes: Sequence[Problem] = ()) -> list[str]:
    """Return what to do about the event, unless one of the causes has that step. For an error that
    came on several nodes, the fix is for the first."""
    offered = {step.text for cause in causes for step in cause.steps}
    by_error: dict[str, list[str]] = {}
    for error in past.errors:
        if fix := fix_for(error):
            by_error.setdefault(error.message or error.operation.task, []).append(fix)
    fixes = [own[0] for own in by_error.values() if offered.isdisjoint(own)]
    fixes += [_STALL_FIX.format(node=each.node) for each in past.chain if each.stall]
    outage = past.outage
    if outage and outage.ended and any(e.is_orderly_end and e.outage == outage for e in past.chain):
        stop = shlex.join(("vmferry", "stop", outage.vm))
        fixes.append(f"if it was meant to stay off, use `{stop}`, or Pacemaker starts it again")
    return list(dict.fromkeys(fixes))


def _tell_state(present: Present, past: Explanation, *, verbose: bool) -> Iterator[Part]:
    """Say where a VM runs and what decides that, or what keeps VMs from a node."""
    now, causes = present.placement, present.causes
    own = (each for each in causes if each.kind is not ProblemKind.SILENCE)
    is_explained = any(each.reason or each.quote or each.kind in _DECIDE_PLACE for each in own)
    is_known = is_explained and now.subject in _list_down(present)
    if verbose or not (is_known or any(each.text == now.text for each in causes)):
        yield _part(Rank.STATE, now.text, Style.STRONG)
    if verbose or not is_explained:
        yield from _tell_reasons(present, past, verbose=verbose)
    yield Part(Rank.ADVICE, [*map(_advise, present.steps)])


def _tell_reasons(present: Present, past: Explanation, *, verbose: bool) -> Iterator[Part]:
    """Say what decides the place of a VM, in general and then node by node."""
    now = present.placement
    steps = {step.text for cause in present.causes for step in cause.steps}
    for reason in (*now.reasons, *(now.failures if verbose or not past.failures else ())):
        if reason not in steps:
            yield _indented(Rank.REASON, reason)
    nodes: dict[tuple[str, ...], list[str]] = {}
    for place in now.places:
        if verbose:
            nodes.setdefault(place.reasons, []).append(f"{place.node} ({in_words(place.score)})")
        elif place.brief:
            nodes.setdefault(place.brief, []).append(place.node)
    for reasons, names in nodes.items():
        yield _indented(Rank.DETAIL, with_reason(", ".join(names), "; ".join(reasons)), Style.QUIET)


def _tell_history(
    answer: Answer, past: Explanation, narrator: Narrator, *, verbose: bool
) -> Iterator[Part]:
    """List the events that have not been told, what would have prevented the last one, and the
    other outages."""
    if past.event is None:
        if past.absence:
            yield _part(Rank.ADVICE, past.absence, Style.QUIET)
        return
    entries = [*dict.fromkeys((*past.chain, *past.event.all(), *past.siblings))]
    if not verbose:
        entries = [each for each in entries if _is_worth_a_line(each, past, narrator)]
    steps = _list_steps(past, narrator, entries, verbose=verbose)
    heading = [Line("Events" if verbose else "Related events", Style.HEADING)]
    for rank, at, text, look in sorted(steps, key=lambda step: int(step[1])):
        line = Line(f"{moment_text(at, answer.at)} {text}", look, is_indented=True)
        yield Part(Rank.REASON if heading else rank, [*heading, line])
        heading = []
    for saving in past.savings:
        then = "; ".join(map(str, saving.planned)) or "Pacemaker would have left it alone"
        text = f"this would not have happened {saving.what} ({then})"
        yield _part(Rank.REASON, f"{text}; {saving.caveat}" if saving.caveat else text)
    listed = {each.outage for each in (*entries, *narrator.mentioned)}
    down = _list_down(answer.present)
    outages = (each for each in (*past.casualties, *past.others) if each not in listed)
    untold = (each for each in outages if each.ended is not None or each.vm not in down)
    for text in _describe_outages(untold, answer.at):
        yield _part(Rank.REASON, f"also: {text}", Style.QUIET)


def _is_worth_a_line(entry: Entry, past: Explanation, narrator: Narrator) -> bool:
    if past.outage is not None and past.outage.kind is OutageKind.NOT_STARTED:
        return False  # There are only failed starts, and how Pacemaker tidied up after them.
    is_routine = entry.is_temporary or entry.kind is EventKind.VM_DOWN
    return not is_routine and entry not in narrator.mentioned


def _list_steps(
    past: Explanation, narrator: Narrator, entries: Sequence[Entry], *, verbose: bool
) -> Iterator[tuple[Rank, float, str, Severity | Style]]:
    """Yield the lines of the timeline. Within one second, their order here counts."""
    alike: dict[object, list[Entry]] = {}
    for each in entries:
        alike.setdefault(each if verbose else _find_likeness(each), []).append(each)
    decision = _describe_decision(past, verbose=verbose)
    for group in alike.values():
        first = group[0]
        if decision and past.decided_at is not None and first not in past.chain[:-1]:
            yield Rank.REASON, past.decided_at, decision, Style.PLAIN
            decision = None
        text = _describe_alike(group) if group[1:] else narrator.tell(first, verbose=verbose)
        rank = Rank.REASON if first in past.chain else Rank.DETAIL
        yield rank, min(each.at for each in group), text, first.severity
    if decision and past.decided_at is not None:
        yield Rank.REASON, past.decided_at, decision, Style.PLAIN


def _find_likeness(entry: Entry) -> object:
    """Return a value that is equal for events which differ only in their VM and their times."""
    is_routine = entry.kind in (EventKind.STARTED, EventKind.STOPPED, EventKind.MIGRATED)
    if not is_routine or entry.reason or entry.guest_end:
        return entry
    return entry.kind, entry.node, entry.target, entry.outage is None


def _describe_alike(group: Sequence[Entry]) -> str:
    first, vms = group[0], sorted({each.vm or "" for each in group})
    names, verb = some_of(vms), "were" if vms[1:] else "was"
    times = "" if vms[1:] else f" {len(group)} times"
    if first.kind is EventKind.MIGRATED:
        return f"{names} migrated {first.node or '?'} → {first.target}{times}"
    if first.kind is EventKind.STOPPED:
        return f"{names} {verb} stopped on {first.node}{times}"
    text = f"{names} {verb} started on {first.node}{times}"
    spans = [each.outage.printed_s or 0.0 for each in group if each.outage is not None]
    return f"{text}, after at most {span_text(max(spans))} of downtime" if spans else text


def _describe_decision(past: Explanation, *, verbose: bool) -> str | None:
    """Say what the scheduler decided, unless the events leave no doubt about that."""
    decision, outage = past.decision, past.outage
    if decision is None:
        return None
    is_expected = outage is not None and (outage.wanted or outage.kind is OutageKind.LOST)
    is_recovery = decision.kind is ActionKind.RECOVER and bool(past.failures)
    is_harm = decision.kind in ENDS_GUEST and not is_expected and not is_recovery
    is_only_cause = len(past.chain) == 1 and past.is_reason_recorded and not is_recovery
    if not (verbose or is_harm or is_only_cause):
        return None
    if not past.is_reason_recorded:
        decision = replace(decision, reason=None)
    text = f"Pacemaker decided to {decision}"
    return text if decision.is_blocked else with_reason(text, decision.reason)


def _describe_outages(outages: Iterable[Outage], at: float) -> Iterator[str]:
    """Describe each outage. Guests that went down with the same node have one sentence."""
    together: dict[object, list[Outage]] = {}
    for each in outages:
        loss = (each.node, each.noticed, each.ended is None)
        together.setdefault(loss if each.kind is OutageKind.LOST else each, []).append(each)
    for first, *others in together.values():
        if not others:
            yield outage_text(first, at)
            continue
        vms = some_of(sorted(each.vm for each in (first, *others)))
        text = f"{vms} went down with {first.node} at {moment_text(first.began, at)}"
        yield text if first.ended is not None else f"{text}, and have not come back"


def _tell_doubts(past: Explanation, *, verbose: bool) -> Iterator[Part]:
    """Say which records are missing, and what could not be examined."""
    # Otherwise there is an event, or `absence` says how far back the records go.
    needs_beginning = verbose or (past.event is None and past.since is None)
    for gap in past.gaps:
        if needs_beginning or gap.kind is not EventKind.EXPIRED or gap.node is not None:
            yield _part(Rank.DOUBT, f"! {gap.text}", Style.QUIET)
    for doubt in past.doubts:
        yield _part(Rank.DOUBT, f"! it is not known {doubt}", Style.QUIET)


def _tell_findings(past: Explanation, report: Report, causes: Sequence[Problem]) -> Iterator[Part]:
    """Say what the doctor still finds wrong in the matter of the errors."""
    if any(each.kind is ProblemKind.DOCTOR for each in causes):
        return  # The problems have it.
    related = (each for error in past.errors for each in findings_for(error, report.findings))
    for finding in dict.fromkeys(related):
        where = f" on {finding.node}" if finding.node else ""
        seen = Line(with_reason(f"the doctor found{where}", finding.seen), Severity.BAD)
        fix = (Line(f"{e.bullet}{e}", Style.QUIET, True) for e in fix_lines(report, [finding]))
        yield Part(Rank.ADVICE, [seen, *fix])
