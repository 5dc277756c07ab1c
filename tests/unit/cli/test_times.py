"""Times in the forms in which people type them."""

from __future__ import annotations

import random
import time
from datetime import UTC, datetime

import pytest

from backends.model.durations import duration_s
from backends.model.errors import BadConfiguration
from backends.model.text import duration_text, moment_text, span_text
from tui.cli.formats import markdown
from tui.cli.times import looks_like_time, parse_end, parse_time

NOW = datetime(2026, 11, 28, 9, 0, 0, tzinfo=UTC)


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("02:13", "2026-11-28T02:13:00"),
        ("2:13:07", "2026-11-28T02:13:07"),
        ("21:40", "2026-11-27T21:40:00"),
        ("today 02:13", "2026-11-28T02:13:00"),
        ("yesterday  02:13", "2026-11-27T02:13:00"),
        ("-3h", "2026-11-28T06:00:00"),
        ("now-90m", "2026-11-28T07:30:00"),
        ("−3h", "2026-11-28T06:00:00"),
        ("Yesterday 02:13", "2026-11-27T02:13:00"),
        ("Nov 27 21:40", "2026-11-27T21:40:00"),
        ("17 Dec 21:40:05", "2025-12-17T21:40:05"),
        ("Fri Nov 27 21:40:05 2026", "2026-11-27T21:40:05"),
        ("now", "2026-11-28T09:00"),
        ("today", "2026-11-28T00:00"),
        ("yesterday UTC", "2026-11-27T00:00"),
        ("1h", "2026-11-28T08:00"),
        ("1 hour ago", "2026-11-28T08:00"),
        ("-1h30m", "2026-11-28T07:30"),
        ("PT2H", "2026-11-28T07:00"),
        ("@1795856400", "2026-11-28T09:00"),
        ("Fri 2026-11-27 21:40:05 UTC", "2026-11-27T21:40:05"),
        ("Fri Nov 27 21:40:05 UTC 2026", "2026-11-27T21:40:05"),
        ("Fri, 27 Nov 2026 21:40:05 +0100", "2026-11-27T20:40:05"),
        ("Nov 27 21:40:05.125", "2026-11-27T21:40:05.125"),
        ("26-11-27 21:40", "2026-11-27T21:40"),
        ("2026-11-27 21:40 Asia/Tokyo", "2026-11-27T12:40"),
        ("2026-11-27 21:40:05 +01:00", "2026-11-27T20:40:05"),
        ("2026-331 21:40:05Z", "2026-11-27T21:40:05"),
        ("2026-W48-5", "2026-11-27T00:00"),
        ("20261127T214005Z", "2026-11-27T21:40:05"),
        ("2026-11-27 21", "2026-11-27T21:00"),
        ("Thu 10:00", "2026-11-26T10:00"),
        ("Nov 27", "2026-11-27T00:00"),
        ("-1.5 days", "2026-11-26T21:00:00"),
        ("2026-11-27T23:59:58", "2026-11-27T23:59:58"),
        ("2026-11-27 23:59+02:00", "2026-11-27T21:59:00"),
    ],
)
def test_what_is_typed_is_what_is_meant(typed: str, meant: str) -> None:
    expected = datetime.fromisoformat(meant).replace(tzinfo=UTC).timestamp()
    assert parse_time(typed, NOW.timestamp(), UTC) == expected
    assert looks_like_time(typed)


@pytest.mark.parametrize(
    "typed",
    [
        "25:00",
        "2026-13-01",
        "-99999999999d",
        "9" * 400 + "h",
        "13",
        "Nov 28 09:30",
        "Feb 30 10:00",
        "+1h",
        "02:13 Mars/Base",
        "02:13 ../x",
        "0001-01-01",
        "@1e999",
        "-3 moons",
        "today 23:00",
        "",
    ],
)
def test_what_is_no_moment_of_the_past_is_said(typed: str) -> None:
    with pytest.raises(BadConfiguration) as caught:
        parse_time(typed, NOW.timestamp(), UTC)
    assert caught.value.fix and repr(typed) in caught.value.what


@pytest.mark.parametrize(
    "word", ["alpha", "root@alpha", "10.0.0.3", "todo-node", "nowhere", "yesterdays-node"]
)
def test_a_host_is_not_taken_for_a_moment(word: str) -> None:
    assert not looks_like_time(word)


def test_a_period_may_end_later_today() -> None:
    now = NOW.timestamp()
    assert parse_end("09:10", now - 600, now, UTC) == now + 600
    assert parse_end("08:55", now - 600, now, UTC) == now - 300
    with pytest.raises(BadConfiguration, match="before --since"):
        parse_end("08:00", now - 600, now, UTC)


@pytest.mark.parametrize("typed", ["90m", "1h30m", "1.5h", "PT1H30M", "1 h 30 min", "5400", "90M"])
def test_durations(typed: str) -> None:
    assert duration_s(typed) == 5400


@pytest.mark.parametrize("typed", ["", "0m", "P", "PT", "-1h", "1 moon", "9" * 400 + "d", "1h,2"])
def test_a_bad_duration_is_named(typed: str) -> None:
    with pytest.raises(BadConfiguration) as caught:
        duration_s(typed)
    assert repr(typed) in caught.value.what


@pytest.fixture(params=["UTC", "CET-1CEST,M3.5.0,M10.5.0/3", "NST3:30NDT,M3.2.0,M11.1.0"])
def local_zone(request):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", request.param)
        time.tzset()
        yield
    time.tzset()


@pytest.mark.usefixtures("local_zone")
def test_each_printed_time_is_read_back_as_that_time() -> None:
    chance = random.Random(1)
    edges = ("2026-10-25T01", "2026-03-29T01", "2026-11-01T04", "2027-01-01T00", "2028-02-29T12")
    for _ in range(400):
        edge = datetime.fromisoformat(f"{chance.choice(edges)}:00Z").timestamp()
        at = edge + chance.randint(-9_000_000, 9_000_000) / 1000
        now = at + 10 ** chance.uniform(0, 8)
        for text in (moment_text(at, now), markdown.moment(at)):
            assert parse_time(text, now) == int(at), text
        for text in (moment_text(at, now, precise=True), str(at)):
            assert parse_time(text, now) == pytest.approx(at, abs=1e-4), text


def test_each_printed_duration_is_read_back() -> None:
    chance = random.Random(1)
    for seconds in (round(10 ** chance.uniform(0, 7)) for _ in range(400)):
        for printed in (duration_text, span_text):
            assert printed(duration_s(printed(seconds))) == printed(seconds)
