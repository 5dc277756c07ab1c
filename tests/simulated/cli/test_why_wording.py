"""What keeps `why` short, on the command line and in the board's dialog."""

import re
import time

import pytest

from backends.history.why.text import summary
from backends.history.why.wording import lead_text
from backends.model.event_kind import EventKind
from backends.model.explanation import Explanation, Remainder
from backends.model.replace import replace
from backends.model.timeline import Entry, Outage, OutageKind, Severity
from tui.actions.why_text import explanation_text
from tui.cli.formats.why import date_alike, history_parts, quote_once, summary_parts

ROOT = "root on alpha"
FAILURE = 'the migration of web alpha → bravo failed: "Permission denied"'
PREFERENCE = "web was told to run on bravo (cli-prefer-web)"
TOLD = Entry(0, EventKind.PREFER, Severity.NEUTRAL, PREFERENCE, "web", "bravo", who=ROOT)
BANNED = replace(TOLD, kind=EventKind.BAN, text="web was banned from alpha (cli-ban-web-on-alpha)")
CLEARED = replace(TOLD, kind=EventKind.CLEARED, text="the constraint cli-ban-x on web was removed")
FAILED = Entry(0, EventKind.MIGRATE_TO_FAILED, Severity.BAD, FAILURE, "web", "alpha", "bravo")
MIGRATED = Entry(0, EventKind.MIGRATED, Severity.GOOD, "web migrated", "web", "alpha", "bravo")


def explained(*chain, **more):
    return Explanation("web", chain[-1], chain, summary=summary(chain), **more)


def printed(past, now):
    parts = [*summary_parts(past, "", now), *history_parts(past, now, verbose=False)]
    parts = quote_once(date_alike(parts, past, now), "", past)
    return "\n".join(text for part in parts for text, _ in part.lines)


def in_dialog(past, now):
    return explanation_text(None, past, now).plain


@pytest.fixture(params=[printed, in_dialog])
def show(request):
    return request.param


def test_reason_for_failed_attempt_is_left_to_the_events(show):
    past = explained(TOLD, FAILED)
    past = replace(past, summary=f"{past.summary}. You recovered it")
    assert lead_text(past) == f"{FAILURE}. You recovered it"
    assert f"{PREFERENCE} (by {ROOT})" in show(past, 0)


@pytest.mark.parametrize("event", [FAILED, MIGRATED])
def test_author_is_named_once(show, event):
    assert show(explained(BANNED, TOLD, event), 0).count(ROOT) == 1


def test_author_is_named_again_after_another(show):
    text = show(explained(BANNED, replace(CLEARED, who="ann"), TOLD, FAILED), 0)
    assert re.findall(r"\(by (\w+)", text) == ["root", "ann", "root"]


@pytest.mark.parametrize("cause", [TOLD, BANNED, CLEARED])
def test_ids_of_constraints_are_only_in_the_details(show, cause):
    left = Remainder("cli-old is still set", "vmferry clear web", "c", "web", ("cli-old",))
    first, second, details = show(explained(cause, MIGRATED, remainders=(left,)), 0).split("\n", 2)
    assert "because" in first and "a constraint on web is still set" in second
    assert "cli-" not in first + second
    assert cause.text in details and left.text in details


def test_id_of_ban_that_kept_guest_down_is_only_in_the_details(show):
    outage = Outage("web", "alpha", OutageKind.LOST, 0)
    down = Entry(0, EventKind.VM_DOWN, Severity.BAD, "web is down", "web", "alpha", outage=outage)
    past = replace(explained(down), summary=summary([down], "bravo: no-web bans it from there"))
    lead, details = show(past, 0).split("\n", 1)
    assert "bravo: it was banned" in lead and "no-web" not in lead and "no-web" in details


@pytest.mark.parametrize(
    ("day", "dates"),
    [
        ((2027, 3, 5), {""}),
        ((2027, 3, 4), {"03-04 ", "03-05 "}),
        ((2026, 12, 31), {"2026-12-31 ", "2027-03-05 "}),
    ],
)
def test_all_times_have_one_format(show, monkeypatch, day, dates):
    then, now = (time.mktime((*each, 12, 0, 0, 0, 0, -1)) for each in (day, (2027, 3, 5)))
    monkeypatch.setattr("backends.history.why.wording.current_time", lambda: now)
    text = show(explained(replace(TOLD, at=then), replace(FAILED, at=now)), now)
    assert set(re.findall(r"([\d-]+ )?\d\d:\d\d:\d\d", text)) == dates
