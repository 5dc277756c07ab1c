"""The text of `vmferry why`, in parts that are ranked by importance. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from backends.analysis.placement import in_words
from backends.history.why.repeats import brief_decision, without_told_errors
from backends.history.why.text import (
    author,
    decision_text,
    doubt_text,
    failed_since,
    fixes,
    further_failures,
    outage_text,
    remainder_text,
    saving_text,
    without_guest_end,
)
from backends.history.why.wording import (
    lead_text,
    list_unnamed_constraints,
    name_author_once,
    never_ran,
    with_same_dates,
)
from backends.model.explanation import Explanation, PlacementReasons
from backends.model.replace import replace
from backends.model.text import moment_text, with_reason
from backends.model.timeline import Entry
from tui.cli.commands.since import TONE
from tui.cli.output import Tone
from tui.cli.screenful import Part, Rank, line


def placement_parts(now: PlacementReasons, *, verbose: bool) -> Iterator[Part]:
    yield line(Rank.STATE, now.text, Tone.STRONG)
    for reason in now.reasons:
        yield line(Rank.REASON, f"  {reason}")
    for place in now.places:
        if verbose or place.reasons:
            score = f" ({in_words(place.score)})" if verbose else ""
            text = with_reason(f"  {place.node}{score}", "; ".join(place.reasons))
            yield line(Rank.DETAIL, text, Tone.QUIET)


def summary_parts(past: Explanation, told: str, now: float) -> Iterator[Part]:
    """Say what happened, and what to do. `told`: what was printed before."""
    if past.event is None:
        return
    summary = line(Rank.CAUSE, lead_text(past), TONE[past.event.severity])
    failures = [line(Rank.ADVICE, text, Tone.BAD) for text in further_failures(past, now)]
    yield from (*failures, summary) if failed_since(past) else (summary, *failures)
    for fix in fixes(past, told):
        yield line(Rank.ADVICE, f"fix: {fix}")
    for each in past.remainders:
        text = remainder_text(replace(each, text=each.brief_text))
        yield line(Rank.ADVICE, f"still a problem: {text}", Tone.WARNING)


def history_parts(past: Explanation, now: float, *, verbose: bool) -> Iterator[Part]:
    """List the events, the scheduler's decision, and what would have changed it."""
    if past.event is None or (never_ran(past) and not verbose):
        return
    depth = 1
    for number, entry in enumerate(past.chain):
        depth += number > 0 and entry in past.chain[number - 1].effects
        yield _event_part(Rank.REASON, entry, depth, past, now)
    yield from _effect_parts(past.event, depth + 1, past, now)
    if past.decision is not None and past.decided_at is not None:
        decided = decision_text(past.decision) if verbose else brief_decision(past.decision, past)
        yield line(Rank.REASON, f"at {moment_text(past.decided_at, now)} {decided}", Tone.STRONG)
    for text in list_unnamed_constraints(past):
        yield line(Rank.REASON, text, Tone.QUIET)
    for saving in past.savings:
        yield line(Rank.REASON, f"this would not have happened {saving_text(saving)}", Tone.GOOD)
    for outage in past.others:
        yield line(Rank.REASON, f"also: {outage_text(outage)}", Tone.QUIET)
    for doubt in past.doubts:
        yield line(Rank.DOUBT, f"! {doubt_text(doubt)}", Tone.WARNING)


def _effect_parts(event: Entry, depth: int, past: Explanation, now: float) -> Iterator[Part]:
    for effect in event.effects:
        yield _event_part(Rank.DETAIL, effect, depth, past, now)
        yield from _effect_parts(effect, depth + 1, past, now)


def _event_part(rank: Rank, entry: Entry, depth: int, past: Explanation, now: float) -> Part:
    text = f"{moment_text(entry.at, now)}  {without_guest_end(entry, past.summary)}{author(entry)}"
    return line(rank, "  " * depth + text, TONE[entry.severity])


def quote_once(parts: Iterable[Part], told: str, past: Explanation) -> Iterator[Part]:
    """Leave each error and each author in the first part that has it."""
    for rank, ((text, tone), *rest) in parts:
        brief = name_author_once(without_told_errors(text, told, past), told, past)
        yield Part(rank, [(brief, tone), *rest])
        told += text


def date_alike(parts: Iterable[Part], past: Explanation, now: float) -> Iterator[Part]:
    """Give the times in all parts the same format."""
    for rank, lines in parts:
        yield Part(rank, [(with_same_dates(text, past, now), tone) for text, tone in lines])
