"""Words an explanation for a reader in a hurry. JSON and reports keep the full sentences. Pure."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator

from backends.history.why.text import author, describe_attempt
from backends.model.event_kind import EventKind
from backends.model.explanation import Explanation
from backends.model.report import current_time
from backends.model.text import moment_text
from backends.model.timeline import Entry, OutageKind, Severity, outages

_BAN = re.compile(r"(\S+) bans it from there")
"""How the summary names a ban that kept a guest down."""


def lead_text(past: Explanation) -> str:
    """Return the summary without what the list of events says: the ids of constraints, and why
    Pacemaker tried what has failed. A failure that made it try stays."""
    text, causes = past.summary, past.chain[:-1]
    if causes and causes[-1].severity is not Severity.BAD:
        text = text.replace(describe_attempt(past.chain), "")
    for each in causes:
        if each.kind is EventKind.PREFER and not never_ran(past):
            text = text.replace(f", after {each.text}{author(each)}", "")
    return name_author_once(without_constraint_ids(text, past), "", past)


def never_ran(past: Explanation) -> bool:
    """Return whether the events are only failed starts, and how Pacemaker tidied up after them."""
    return past.outage is not None and past.outage.kind is OutageKind.NOT_STARTED


def without_constraint_ids(text: str, past: Explanation) -> str:
    """Remove the ids from the changes of constraints that the text quotes."""
    for each in past.chain:
        change = each.text.partition(": ")[0]
        if each.kind in (EventKind.BAN, EventKind.PREFER):
            text = text.replace(change, re.sub(r" \(\S+\)", "", change))
        elif each.kind in (EventKind.CLEARED, EventKind.CONSTRAINT):
            text = text.replace(change, re.sub(r"^the constraint \S+", "a constraint", change))
    return _BAN.sub("it was banned from there", text)


def list_unnamed_constraints(past: Explanation) -> Iterator[str]:
    """Name the constraints that kept the guest down or are still set, unless the events do."""
    events = " ".join(each.text for each in past.chain)
    for ban in dict.fromkeys(_BAN.findall(past.summary)):
        if f"({ban})" not in events:
            yield f"it was banned by {ban}"
    for each in past.remainders:
        if any(f"({name})" not in events for name in each.constraint_ids):
            yield each.text


def name_author_once(text: str, told: str, past: Explanation) -> str:
    """Remove an author who is also the last one that `told` or the text itself has named."""
    authors = {author(each) for each in _list_entries(past) if each.who}
    if not authors:
        return text
    pattern = re.compile(f"({'|'.join(map(re.escape, authors))})")
    last = next(reversed(pattern.findall(told)), None)
    kept = []
    for piece in pattern.split(text):
        if piece != last:
            kept.append(piece)
        if piece in authors:
            last = piece
    return "".join(kept)


def with_same_dates(text: str, past: Explanation, now: float) -> str:
    """Give the explanation's times in the text one format: if one of them needs its date or its
    year, all get it. `now`: the time that the screen shows, epoch seconds."""
    moments = _list_moments(past)
    if not moments:
        return text
    shown = [moment_text(at, now) for at in moments]
    hyphens = max(each.rpartition(" ")[0].count("-") for each in shown)
    date_format = ("", "%m-%d ", "%Y-%m-%d ")[hyphens]
    # The summary was written for today, even if the board shows the past.
    written = {moment_text(at, today): at for today in (current_time(), now) for at in moments}

    def rewrite(found: re.Match[str]) -> str:
        date = time.strftime(date_format, time.localtime(written[found[0]]))
        return date + found[0].rpartition(" ")[2]

    # A time that follows a number is part of a longer date, such as one in a quoted error.
    return re.sub(rf"(?<!\d )(?<![\w:-])(?:{'|'.join(map(re.escape, written))})", rewrite, text)


def _list_entries(past: Explanation) -> list[Entry]:
    return [*past.chain, *past.failures, *(past.event.all() if past.event else ())]


def _list_moments(past: Explanation) -> list[float]:
    entries = _list_entries(past)
    moments = [past.decided_at, *(each.at for each in entries)]
    own = outages([past.event] if past.event else [])
    for outage in (*own, *past.others, *past.casualties):
        moments += (outage.began, outage.began_by, outage.ended)
    return [each for each in moments if each is not None]
