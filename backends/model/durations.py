"""Parses durations as systemd, Pacemaker and vmferry write them: `1h30m`, `PT2H`. Pure."""

from __future__ import annotations

import math
import re

from backends.model.errors import BadConfiguration

_DAY_S = 86_400
_YEAR_S = 365.25 * _DAY_S
_MOST_YEARS = 300
_UNITS_S = {
    word: seconds
    for words, seconds in (
        ("us usec µs μs", 1e-6),
        ("ms msec", 1e-3),
        ("s sec secs second seconds", 1),
        ("m min mins minute minutes", 60),
        ("h hr hrs hour hours", 3600),
        ("d day days", _DAY_S),
        ("w week weeks", 7 * _DAY_S),
        ("month months", _YEAR_S / 12),
        ("y year years", _YEAR_S),
    )
    for word in words.split()
}
"""`M` is a minute, as in Pacemaker; in systemd it is a month."""
_NUMBER = r"([0-9]+(?:\.[0-9]+)?|\.[0-9]+)"
_PART = re.compile(rf"{_NUMBER} ?([a-zµμ]+) ?")
_ISO = re.compile(
    f"p(?:{_NUMBER}y)?(?:{_NUMBER}m)?(?:{_NUMBER}w)?(?:{_NUMBER}d)?"
    f"(?:t(?:{_NUMBER}h)?(?:{_NUMBER}m)?(?:{_NUMBER}s)?)?"
)
_ISO_UNITS = ("y", "month", "w", "d", "h", "m", "s")
_STOPWATCH = re.compile(r"(?:([0-9]+):)?([0-5]?[0-9]):([0-5][0-9])")


def seconds_of(text: str) -> float | None:
    """`None` if it is no duration. A number alone is in seconds."""
    words = " ".join(text.lower().split())
    if re.fullmatch(_NUMBER, words):
        return float(words)
    if fields := _ISO.fullmatch(words) or _STOPWATCH.fullmatch(words):
        numbers = fields.groups()
        parts = [part for part in zip(numbers, _ISO_UNITS[-len(numbers) :], strict=True) if part[0]]
    else:
        parts = [] if _PART.sub("", words) else _PART.findall(words)
    if not parts or any(unit not in _UNITS_S for _, unit in parts):
        return None
    return sum(float(number) * _UNITS_S[unit] for number, unit in parts)


def duration_s(text: str) -> int:
    """The duration of an option, in whole seconds. Raises `BadConfiguration`."""
    seconds = seconds_of(text)
    if not seconds:
        fix = "use a form such as 90m, 1h30m, 1d or PT2H"
        raise BadConfiguration(f"{text!r} is not a duration", fix=fix)
    if seconds > _MOST_YEARS * _YEAR_S:
        raise BadConfiguration(f"{text!r} is too long", fix=f"give at most {_MOST_YEARS} years")
    return math.ceil(round(seconds, 6))
