"""Parses times as operators type them: "02:13", "yesterday 21:40", "-3h", ISO. Pure."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import datetime, timedelta, tzinfo

from backends.model.errors import BadConfiguration

_AGO = re.compile(
    r"(?:now\s*)?-\s*([0-9]+(?:\.[0-9]+)?)\s*"
    r"(s(?:ec(?:ond)?s?)?|m(?:in(?:ute)?s?)?|h(?:ours?)?|d(?:ays?)?|w(?:eeks?)?)",
    re.IGNORECASE,
)
_CLOCK = re.compile(r"(?:(today|yesterday)\s+)?([0-9]{1,2}):([0-9]{2})(?::([0-9]{2}))?")
_LOGGED = ("%b %d %H:%M:%S %Y", "%b %d %H:%M %Y")
"""The formats of logs and crm_mon, once the month is first and a missing year is added."""
_MINUS = str.maketrans("−–", "--")
"""Dashes that browsers and word processors put in place of a minus."""
_DURATION = re.compile(r"([0-9]{1,5})\s*([mhd])")
_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86_400, "w": 604_800}


def looks_like_time(word: str) -> bool:
    """Whether an argument is meant as a time, even an invalid one, and not as a host name."""
    if re.fullmatch(r"[0-9]+(\.[0-9]+){3}", word):
        return False  # an IP address
    words = word.strip().translate(_MINUS).lower()
    return " " in words or re.match(r"-?[0-9]|(now|today|yesterday)(-|$)", words) is not None


def parse_time(text: str, now: float, zone: tzinfo | None = None) -> float:
    """Convert a time to epoch seconds. A time of day without a date is its last occurrence.

    `zone`: the operator's time zone; `None` for that of this machine. Raises `BadConfiguration`.
    """
    words = " ".join(text.split()).translate(_MINUS)
    found = _moment(words, datetime.fromtimestamp(now, zone))
    if found is None:
        raise BadConfiguration(
            f"{_as_typed(text)!r} is not a time",
            fix="write it like 02:13, 'yesterday 21:40', -3h, or 2026-11-28T02:13",
        )
    if found > now:
        what = f"{_as_typed(text)!r} is in the future"
        raise BadConfiguration(what, fix="give a time in the past")
    return found


def duration_s(text: str) -> int:
    """Convert a duration such as `90m`, `2h` or `1d` to seconds. Raises `BadConfiguration`."""
    found = _DURATION.fullmatch(text.strip().lower())
    if found is None or int(found[1]) == 0:
        raise BadConfiguration(f"{text!r} is not a duration", fix="write it like 90m, 2h or 1d")
    return int(found[1]) * int(_SECONDS[found[2]])


def _as_typed(text: str) -> str:
    """Remove the `now` that `TimedCommand` puts before `-3h`."""
    return text.removeprefix("now") if text.startswith("now-") else text


def _moment(words: str, now: datetime) -> float | None:
    ago = _AGO.fullmatch(words)
    if ago is not None:
        return now.timestamp() - float(ago[1]) * _SECONDS[ago[2][0].lower()]
    clock = _CLOCK.fullmatch(words.lower())
    try:
        if clock is None:
            return _logged(words, now) or _iso(words, now)
        then = now.replace(
            hour=int(clock[2]), minute=int(clock[3]), second=int(clock[4] or 0), microsecond=0
        )
    except ValueError:
        return None
    if clock[1] == "yesterday" or (clock[1] is None and then > now):
        then -= timedelta(days=1)
    return then.timestamp()


def _logged(words: str, now: datetime) -> float | None:
    """Parse `Dec 17 21:40`, `17 Dec 21:40:05` or `Thu Dec 17 21:40:05 2026`."""
    words = re.sub(r"^(mon|tue|wed|thu|fri|sat|sun)[a-z]*,? ", "", words, flags=re.IGNORECASE)
    words = re.sub(r"^([0-9]{1,2}) ([a-z]{3})\b", r"\2 \1", words, flags=re.IGNORECASE)
    year = re.search(r" [0-9]{4}$", words)
    for form in _LOGGED:
        with suppress(ValueError):
            then = datetime.strptime(words if year else f"{words} {now.year}", form)
            then = then.replace(tzinfo=now.tzinfo)
            if year is None and then > now:
                then = then.replace(year=now.year - 1)
            return then.timestamp()
    return None


def _iso(words: str, now: datetime) -> float:
    then = datetime.fromisoformat(words)
    return (then if then.tzinfo is not None else then.replace(tzinfo=now.tzinfo)).timestamp()
