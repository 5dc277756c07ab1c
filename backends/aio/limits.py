"""Stretches time limits: by the operator's setting, and by how slow a node is.

A limit is written for a healthy node. But an overloaded one is the one that people want to empty.
"""

from __future__ import annotations

from collections import deque

BRISK_START_S = 0.15
"""A healthy node starts a command in far less time."""
MOST_SLOWNESS = 10
_RECENT = 5


class Pace:
    """How slow one node is, by the time that it took to start its recent commands. Unlike their
    duration, that depends neither on the command nor on the size of the cluster."""

    setting = 1.0
    """`--timeout-factor`, for all nodes."""

    def __init__(self) -> None:
        self._starts_s: deque[float] = deque(maxlen=_RECENT)

    def record(self, start_s: float) -> None:
        self._starts_s.append(start_s)

    @property
    def slowness(self) -> int:
        """1 for a healthy node. A single slow start among quick ones is ignored."""
        median_s = sorted(self._starts_s)[len(self._starts_s) // 2] if self._starts_s else 0.0
        return min(max(1, int(median_s / BRISK_START_S)), MOST_SLOWNESS)

    @property
    def factor(self) -> float:
        """By how much its limits are stretched."""
        return stretch(self.slowness)


def stretch(limit_s: float) -> float:
    """A limit that belongs to no single node, with the operator's setting."""
    return limit_s * Pace.setting
