"""The progress of a long operation as data, with one line for each VM or node."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from enum import StrEnum

from msgspec import Struct

from backends.model.cluster import Migration


class Status(StrEnum):
    """How far an item has come. If not all lines fit, those of the first statuses are shown."""

    FAILED = "failed"
    ACTIVE = "running"
    UNKNOWN = "not known"
    UNDONE = "not done"
    WAITING = "waiting"
    DONE = "done"

    @property
    def has_ended(self) -> bool:
        return self not in (Status.WAITING, Status.ACTIVE)

    @property
    def glyph(self) -> str:
        return _GLYPHS[self]


_GLYPHS = {
    Status.FAILED: "✖",
    Status.ACTIVE: "➜",
    Status.UNKNOWN: "?",
    Status.UNDONE: "⊘",
    Status.WAITING: "·",
    Status.DONE: "✔",
}


class Item(Struct, frozen=True):
    """A VM or a node. Only a VM has a source and a target."""

    name: str
    status: Status = Status.WAITING
    text: str = "waiting"
    source: str | None = None
    target: str | None = None
    migration: Migration | None = None

    @property
    def route(self) -> str:
        """The ends of the running migration, which may lead back; otherwise those of the move."""
        if self.migration is not None and self.migration.target is not None:
            return f"{self.migration.source} → {self.migration.target}"
        return " → ".join(filter(None, (self.source, self.target)))


def count_done(items: Sequence[Item]) -> str:
    """Return a text such as `3 of 8 done`."""
    return f"{sum(item.status is Status.DONE for item in items)} of {len(items)} done"


def fit(items: Sequence[Item], lines: int) -> tuple[list[Item], str]:
    """Return the items to show on so many lines, in their order, and a last line that counts the
    others. That is empty if all fit."""
    if len(items) <= lines:
        return list(items), ""
    ranks = list(Status)
    by_urgency = sorted(range(len(items)), key=lambda place: ranks.index(items[place].status))
    room = max(0, lines - 1)
    hidden = Counter(items[place].status for place in by_urgency[room:])
    counts = ", ".join(f"{count} {status}" for status, count in hidden.items())
    return [items[place] for place in sorted(by_urgency[:room])], f"and {counts}"
