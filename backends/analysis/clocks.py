"""How far the clocks of the nodes differ from the clock of this machine. Pure.

A node prints its time between two moments of this machine's clock. So its offset is only known to
lie between two limits, which are as far apart as the node took to answer.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from backends.model.findings import Facts, Probe

CLOCK = Probe.of("clock", "date", "+%s.%N", is_quick=True)


class ClockOffset(NamedTuple):
    """By how many seconds a node's clock is ahead: at least, and at most."""

    least_s: float
    most_s: float

    def allows(self, offset_s: float) -> bool:
        """Whether the offset may have this value."""
        return self.least_s <= offset_s <= self.most_s

    def and_also(self, other: ClockOffset) -> ClockOffset:
        """What two answers show together. If the clock was set between them, the second counts."""
        least_s, most_s = max(self.least_s, other.least_s), min(self.most_s, other.most_s)
        return ClockOffset(least_s, most_s) if least_s <= most_s else other


def clock_offset(facts: Facts) -> ClockOffset | None:
    """The offset of the node that answered `CLOCK`; `None` if it did not answer."""
    output = facts.outputs.get(CLOCK.name)
    if output is None:
        return None
    try:
        now = float(output.stdout.strip().removesuffix("N"))
    except ValueError:
        return None
    return ClockOffset(now - facts.answered_at, now - facts.asked_at)


def likely_offsets(offsets: Mapping[str, ClockOffset]) -> dict[str, float]:
    """The most likely offset of each node, in seconds.

    Clocks that may agree are taken to agree, because NTP keeps them closer together than an answer
    over SSH can show. So the largest group of nodes with a possible common offset has one offset:
    0 if that is possible too. Each other node has the middle between its limits.
    """
    common, group = 0.0, [name for name, each in offsets.items() if each.allows(0.0)]
    for candidate in sorted(each.least_s for each in offsets.values()):
        agreeing = [name for name, each in offsets.items() if each.allows(candidate)]
        if len(agreeing) > len(group):
            common, group = (candidate + min(offsets[n].most_s for n in agreeing)) / 2, agreeing
    return {
        name: common if name in group else (each.least_s + each.most_s) / 2
        for name, each in offsets.items()
    }
