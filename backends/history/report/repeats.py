"""Finds the masked values of an archive where a log, an exit reason or the report repeats them.
Pure."""

from __future__ import annotations

import re
from collections import defaultdict

from backends.model.concealment import REDACTED
from backends.pacemaker.secrets import SHORTEST, build_pattern, is_searchable

_SEPARATORS = [*map(re.compile, (r"\s", r"[\s=,]", r"[\s:@/]", r"""[\s=,;:@/&?'"()]"""))]
"""Each splits a value in another way, since a password may contain some of these characters."""
_WORD = re.compile(r"-*[A-Za-z][a-z_.-]*|[A-Z_]+")
_OF_EVERY_LOG = re.compile(r"\d+([.:/T+-]\d+)+Z?\W?|/[a-z\d_./-]*")
"""Dates, times, addresses and ordinary paths. Without them, a log could not be read any more."""
_LONG = 8
"""From this length on, a text hardly occurs by chance."""
_MARKDOWN = r"(?:\\|<!-- -->)*"
"""What the report puts between two characters, so that they are not taken for markup."""
_ESCAPES = re.compile(r"\\|<!-- -->")


class Repeats:
    """The values that were masked, and their parts.

    There can be thousands. One pattern for all would take minutes on a log, so they are looked up
    by their first characters.
    """

    def __init__(self) -> None:
        self._values: set[str] = set()
        self._by_start: dict[str, set[str]] = defaultdict(set)
        self._kept: set[str] = set()
        self._kept_text: str | None = None
        self._patterns: dict[tuple[str, str], re.Pattern[str] | None] = {}

    def keep(self, text: str) -> None:
        """Note a text that the archive has anyway. What occurs in it is not searched for."""
        if text not in self._kept:
            self._kept.add(text)
            self._kept_text = None

    def add(self, value: str, *, is_prose: bool = False) -> None:
        """Note a masked value. The words of prose are not searched for, since any text has them."""
        if value in self._values:
            return
        self._values.add(value)
        parts = {part for each in _SEPARATORS for part in each.split(value)}
        parts |= {part[2:] for part in parts if re.match(r"-\w", part)}  # as in `-pPASSWORD`
        parts |= {part.rstrip(".!") for part in parts}
        for part in {value, *parts}:
            is_ordinary = is_prose or (part != value and (len(part) < _LONG or part[0] == "-"))
            if (is_ordinary and _WORD.fullmatch(part)) or _OF_EVERY_LOG.fullmatch(part):
                continue
            self.add_secret(part)

    def add_secret(self, secret: str) -> None:
        """Note a text that is searched for whatever it looks like."""
        if is_searchable(secret):
            start = _simplify(secret)[:SHORTEST]
            self._by_start[start if len(start) == SHORTEST else ""].add(secret)

    def mask(self, text: str, *, is_markdown: bool = False) -> str:
        simple = _simplify(text)
        starts = self._by_start.keys() & {simple[n : n + SHORTEST] for n in range(len(simple) + 1)}
        found = [each for start in starts for each in self._by_start[start]]
        for value in sorted(found, key=lambda each: (-len(each), each)):
            if _simplify(value) not in simple:
                continue
            if pattern := self._find_pattern(value, _MARKDOWN if is_markdown else ""):
                text = pattern.sub(REDACTED, text)
        return text

    def _find_pattern(self, value: str, between: str) -> re.Pattern[str] | None:
        """Return what finds this value; `None` if it cannot be told from a text that is kept."""
        if self._kept_text is None:
            self._kept_text = "\n".join(self._kept)
            self._patterns.clear()
        if (value, between) not in self._patterns:
            source = build_pattern(value, between)
            if len(value) < _LONG:
                source = rf"(?:(?<![^\W_])|(?<=\s-\w)){source}(?![^\W_])"
            pattern = re.compile(source)
            self._patterns[value, between] = None if pattern.search(self._kept_text) else pattern
        return self._patterns[value, between]


def _simplify(text: str) -> str:
    """Remove all that escaping and quoting may have changed."""
    return re.sub(r"""&(?:amp|lt|gt|quot|apos);|[\s&<>"']""", "", _ESCAPES.sub("", text))
