"""What the times in the fencing history are good for. Each node's fencer takes its own."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence

from backends.model.cluster import Fencing

_LAST_CENTURY = re.compile(r"\b19\d\d\b")
_SAME_S = 5.0
"""How far the times that two nodes have for one fencing may differ."""


def is_uptime(completed: str | None) -> bool:
    """Return whether this is a node's uptime, which Pacemaker 2.1.2 prints as a date from 1970 on
    (`set_fencing_completed`)."""
    return _LAST_CENTURY.search(completed or "") is not None


def get_local_time(fencing: Fencing) -> str | None:
    """Return when a fencing ended in the words of crm_mon, unless that is no real date."""
    return None if is_uptime(fencing.completed) else fencing.completed


def list_new_fencings(before: Collection[Fencing], after: Sequence[Fencing]) -> list[Fencing]:
    """Return the entries that were added to the history. `after` has the newest first.

    If another node has answered, an old fencing comes with another time. So an entry that has only
    taken the place of a similar one is not new.
    """
    new = [each for each in after if each not in before]
    for gone in set(before).difference(after):
        similar = [each for each in new if _may_be_same(gone, each)]
        if similar:
            new.remove(similar[-1])
    return new


def _may_be_same(one: Fencing, other: Fencing) -> bool:
    if (one.node, one.action, one.status) != (other.node, other.action, other.status):
        return False
    return one.at is None or other.at is None or abs(one.at - other.at) <= _SAME_S
