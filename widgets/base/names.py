"""Shortens the names of VMs and nodes so that they can still be told apart. Pure."""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence, Set
from functools import cached_property, lru_cache
from itertools import groupby
from operator import itemgetter

from rich.cells import cell_len

from backends.model.cluster import Cluster
from widgets.base.text import ELLIPSIS, cut, escape_control

_WORD = re.compile(r"\d+|[^\W\d_]+|.")


class Names:
    """The names of all VMs and nodes."""

    def __init__(self, names: tuple[str, ...] = ()) -> None:
        self.names = names
        self._shortened: dict[tuple[str, int], str] = {}

    def shorten(self, name: str, width: int) -> str:
        """Return the name in at most `width` cells. What it shares with others is left out first,
        as in `cust…backend-02`."""
        name = escape_control(name)
        if cell_len(name) <= width:
            return name
        if (name, width) not in self._shortened:
            self._shortened[name, width] = _abbreviate(name, list(self._find_forks(name)), width)
        return self._shortened[name, width]

    def join(self, names: Sequence[str], arrow: str, width: int) -> str:
        """Join one or two names in `width` cells. Each gets half, and what the other leaves."""
        if len(names) == 1:
            return self.shorten(names[0], width)
        first, second = names
        width -= cell_len(arrow)
        second = self.shorten(second, max(width // 2, width - cell_len(first)))
        return self.shorten(first, width - cell_len(second)) + arrow + second

    @cached_property
    def _sorted(self) -> list[str]:
        return sorted(map(escape_control, self.names))

    def _find_forks(self, name: str) -> Iterator[int]:
        """Yield each position at which another name first differs from this one."""
        alike = self._sorted
        for position in range(len(name) + 1):
            prefix = itemgetter(slice(position + 1))
            first = bisect_left(alike, prefix(name), key=prefix)
            last = bisect_right(alike, prefix(name), key=prefix)
            if last - first < len(alike):
                yield min(position, len(name) - 1)
                alike = alike[first:last]


NO_NAMES = Names()
_recall_names = lru_cache(maxsize=2)(Names)


def collect_names(cluster: Cluster) -> Names:
    """Return the same object for the same names, because it remembers their short forms."""
    return _recall_names((*(vm.id for vm in cluster.vms), *(node.name for node in cluster.nodes)))


def _abbreviate(name: str, forks: list[int], width: int) -> str:
    """Keep as much as fits: the forks, then the numbers and words around them, then the start."""
    words = [range(*found.span()) for found in _WORD.finditer(name)]
    telling = [word for word in reversed(words) if any(fork in word for fork in forks)]
    numbers = [word for word in telling if name[word.start].isdigit()]
    letters = [range(fork, fork + 1) for fork in reversed(forks)]
    kept: set[int] = set()
    for part in (*letters, *numbers, *telling, range(len(name))):
        for position in part:
            if cell_len(_elide(name, kept | {position})) > width:
                break
            kept.add(position)
    return cut(_elide(name, kept), width)


def _elide(name: str, kept: Set[int]) -> str:
    """Replace each run of other characters by an ellipsis, where that is shorter."""
    text = ""
    for is_kept, positions in groupby(range(len(name)), key=kept.__contains__):
        run = "".join(name[position] for position in positions)
        text += run if is_kept or cell_len(run) == 1 else ELLIPSIS
    return text
