"""Recognizes a line that a node has logged to several places, such as journal and file. Pure."""

from __future__ import annotations

import re
from collections import OrderedDict
from sys import intern

from backends.model.logs import MOST_LINES, LogLine

_FUNCTION = re.compile(r"^\w+(?::\d+ : |:\t)")
"""Only the files name the function that logged."""
_COMPARED = 200
"""Syslog shortens long lines."""


class Duplicates:
    """A line that is repeated within one place is no duplicate."""

    def __init__(self) -> None:
        self._places: OrderedDict[tuple[int, int], dict[str, int]] = OrderedDict()
        """By text and second: how often each place had the line."""
        self._reading = 0

    def start_again(self) -> None:
        """The same places are read once more."""
        self._reading += 1

    def is_new(self, origin: str, line: LogLine) -> bool:
        place = intern(f"{origin} {self._reading}")
        text = _FUNCTION.sub("", line.text.partition(" | ")[0].partition("\n")[0]).strip()
        digest, second = hash((line.source, text[:_COMPARED], line.vms[:1])), int(line.at)
        # Some files have whole seconds, and journald stamps a line when it gets to it.
        for near in (second, second + 1, second - 1, second + 2, second - 2):
            counts = self._places.get((digest, near))
            if counts is not None and counts.get(place, 0) < max(counts.values()):
                counts[place] = counts.get(place, 0) + 1
                return False
        counts = self._places.setdefault((digest, second), {})
        counts[place] = counts.get(place, 0) + 1
        if len(self._places) > 2 * MOST_LINES:
            self._places.popitem(last=False)
        return True
