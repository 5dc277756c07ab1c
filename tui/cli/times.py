"""Parses times as journalctl and Pacemaker take them, and as they and vmferry print them. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta, tzinfo

from backends.model.durations import seconds_of
from backends.model.errors import BadConfiguration

_MINUS = str.maketrans("−–", "--")
"""Dashes that browsers and word processors put in place of a minus."""
_DAYS = {"yesterday": -1, "today": 0, "tomorrow": 1}
_EPOCH = re.compile(r"(?:@|(?=[0-9]{9,10}(?:\.|$)))([0-9]+(?:\.[0-9]+)?)")
_RELATIVE = re.compile(r"(?:(?:now ?)?([-+]) ?)?(.+?)( ago| left)?")
_WEEKDAY = re.compile(r"^(mon|tue|wed|thu|fri|sat|sun)[a-z]*,? ", re.IGNORECASE)
_CLOCK = re.compile(
    r"(?:(?:^|[ Tt])([0-9]{1,2}(?::[0-9]{2}){1,2}(?:[.,][0-9]+)?)"
    r"|(?:(?<![A-Za-z])T|(?<=-[0-9]{2}) |(?<=[0-9]{8}) )((?:[0-9]{2}){1,3}(?:\.[0-9]+)?))"
    r" ?([-+][0-9:]+|[A-Za-z][\w/+-]*)?( [0-9]{4})?$"
)
"""The time of day, with colons or without; then a zone, and the year as `date` prints it."""
_ZONE_AFTER_DAY = re.compile(r"(?<=\w) (UTC|utc|Z|[A-Z]{2,3}T|\w+/[\w/+-]+)$")
_DATES = ("%Y-%m-%d", "%y-%m-%d", "%b %d %Y", "%d %b %Y", "%B %d %Y", "%d %B %Y", "%m-%d %Y")
_AHEAD = timedelta(days=2)
"""A date without a year that is no further ahead is not taken for one of last year."""
_LATEST = datetime(9000, 1, 1, tzinfo=UTC).timestamp()


def looks_like_time(word: str) -> bool:
    """Whether an argument is meant as a time, even an invalid one, and not as a host name."""
    if re.fullmatch(r"[0-9]+(\.[0-9]+){3}", word):
        return False  # an IP address
    if word.startswith("P") and seconds_of(word) is not None:
        return True
    words = word.strip().translate(_MINUS).lower()
    begins = re.match(r"[-+@]?[0-9]|(now|today|yesterday|tomorrow)([-+]|$)", words)
    return " " in words or begins is not None


def is_valid_time(text: str, now: float) -> bool:
    """Whether the text can be parsed as a time, in the past or not."""
    try:
        _meanings(text, now, None)
    except BadConfiguration:
        return False
    return True


def parse_time(text: str, now: float, zone: tzinfo | None = None) -> float:
    """A time of the past, in epoch seconds. Without a date or a year, it is its last occurrence.

    `zone`: the operator's time zone; `None` for that of this machine. Raises `BadConfiguration`.
    """
    past = [moment for moment in _meanings(text, now, zone) if moment <= now]
    if not past:
        what = f"{_as_typed(text)!r} is in the future"
        raise BadConfiguration(what, fix="give a time in the past")
    return max(past)


def parse_end(text: str, since: float, now: float, zone: tzinfo | None = None) -> float:
    """Like `parse_time`, for the end of a period. That may be in the future."""
    later = [moment for moment in _meanings(text, now, zone) if moment >= since]
    if not later:
        what = f"--until {_as_typed(text)!r} is before --since"
        raise BadConfiguration(what, fix="give the earlier time to --since")
    return max((moment for moment in later if moment <= now), default=min(later))


def _as_typed(text: str) -> str:
    """Remove the `now` that `TimedCommand` puts before `-3h`."""
    return text.removeprefix("now") if text.startswith("now-") else text


def _meanings(text: str, now: float, zone: tzinfo | None) -> list[float]:
    """The moments that the text can mean; at least one."""
    words, moments = " ".join(text.split()).translate(_MINUS), []
    with suppress(ValueError, OverflowError, KeyError, OSError):
        counted = _counted(words.lower(), now)
        moments = list(_on_calendar(words, now, zone)) if counted is None else [counted]
    if not moments:
        raise BadConfiguration(
            f"{_as_typed(text)!r} is not a time",
            fix="write it like 02:13, 'yesterday 21:40', -3h, or 2026-11-28T02:13",
        )
    if not all(-_AHEAD.total_seconds() < moment < _LATEST for moment in moments):
        what = f"{_as_typed(text)!r} is out of range"
        raise BadConfiguration(what, fix="give a time between 1970 and now")
    return moments


def _counted(words: str, now: float) -> float | None:
    """A time that is counted from now or from the epoch."""
    if words in ("now", "epoch"):
        return now if words == "now" else 0.0
    if epoch := _EPOCH.fullmatch(words):
        return float(epoch[1])
    relative = _RELATIVE.fullmatch(words)
    if relative is None or (seconds := seconds_of(relative[2])) is None:
        return None
    sign, duration, suffix = relative.groups()
    if not (sign or suffix or duration[-1].isalpha()):
        return None  # 02:13 is a time of day
    return now + seconds if sign == "+" or suffix == " left" else now - seconds


def _on_calendar(words: str, now: float, zone: tzinfo | None) -> Iterator[float]:
    weekday = _WEEKDAY.match(words)
    day, clock, zone_name = _split(words[weekday.end() :] if weekday else words)
    is_end_of_day = re.fullmatch(r"24[0:]*", clock) is not None
    time_of_day = time() if is_end_of_day else time.fromisoformat(clock)
    zone = _zone(zone_name, now, zone) if zone_name else zone
    today = datetime.fromtimestamp(now, zone).date()
    if weekday and not day:
        week = (today - timedelta(days) for days in range(8))
        dates = [each for each in week if f"{each:%a}" == weekday[1].title()]
    else:
        dates = list(_dates(day, today))
    for each in dates:
        yield datetime.combine(each + timedelta(is_end_of_day), time_of_day, zone).timestamp()


def _split(words: str) -> tuple[str, str, str | None]:
    """The date, the time of day in the form of ISO 8601, and the zone."""
    if clock := _CLOCK.search(words):
        padded = re.sub(r"^(?=.:)", "0", clock[1] or clock[2])
        return words[: clock.start()] + (clock[4] or ""), padded, clock[3]
    if not words:
        raise ValueError(words)
    zone = _ZONE_AFTER_DAY.search(words)
    return (words[: zone.start()], "00", zone[1]) if zone else (words, "00", None)


def _dates(text: str, today: date) -> Iterator[date]:
    if not text:
        yield from (today - timedelta(1), today)
    elif text.lower() in _DAYS:
        yield today + timedelta(_DAYS[text.lower()])
    elif whole := _date(text):
        yield whole
    else:
        years = (_date(f"{text} {year}") for year in range(today.year, today.year - 5, -1))
        yield from [each for each in years if each and each <= today + _AHEAD][:1]


def _date(text: str) -> date | None:
    with suppress(ValueError):
        return date.fromisoformat(text)
    for form in ("%Y-%j",) if re.fullmatch(r"[0-9]{4}-[0-9]{3}", text) else _DATES:
        with suppress(ValueError):
            return datetime.strptime(text.replace(",", ""), form).date()
    return None


def _zone(name: str, now: float, own: tzinfo | None) -> tzinfo | None:
    """An offset, UTC, a name of the tz database, or an abbreviation of the operator's own zone."""
    from zoneinfo import ZoneInfo

    if name.upper() in ("Z", "UTC", "GMT"):
        return UTC
    if name[0] in "+-":
        return time.fromisoformat(f"00:00{name}").tzinfo
    for days in (0, 120, 240):
        season = (datetime.fromtimestamp(now, UTC) - timedelta(days)).astimezone(own)
        if season.tzname() == name.upper():
            return datetime.fromisoformat(season.isoformat()).tzinfo
    return ZoneInfo(name)
