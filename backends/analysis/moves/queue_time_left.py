"""How long the moves of a queue will still take. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from statistics import fmean

from msgspec import Struct

from backends.analysis.moves.batches import batches
from backends.analysis.moves.queue import ItemState, QueueItem

OVERHEAD_S = 5.0
"""What a move takes besides its copy, until one has been measured: vmferry checks the plan,
Pacemaker ends its transition, and vmferry waits for the proof."""


def eta_s(items: Sequence[QueueItem], limit: int = 1) -> float | None:
    """Seconds until the last VM has arrived, by the copies and moves of this queue so far.

    `None` if no rate was measured, or if the memory size of a VM is unknown.
    """
    waiting = {item.vm: item for item in items if item.state is ItemState.QUEUED}
    running = [item for item in items if item.state is ItemState.RUNNING]
    if not waiting and not running:
        return 0.0
    pace = _pace(items)
    left = [_left_bytes(item) for item in running]
    sizes = {vm: item.memory_bytes for vm, item in waiting.items()}
    if pace is None or None in left or None in sizes.values():
        return None
    trips = {vm: (item.source or item.move.node, item.move.node) for vm, item in waiting.items()}
    # Copies of one batch run in parallel, and the rates were measured that way.
    longest = [max(sizes[vm] or 0 for vm in batch) for batch in batches(trips, (), limit)]
    copying_s = (sum(longest) + max((size or 0 for size in left), default=0)) / pace.bytes_per_s
    return float(round(copying_s + pace.overhead_s * (len(longest) + bool(running))))


class _Pace(Struct, frozen=True):
    """How long moves take."""

    bytes_per_s: float
    overhead_s: float = OVERHEAD_S


def _pace(items: Iterable[QueueItem]) -> _Pace | None:
    """As measured in this queue; `None` if nothing was copied yet."""
    items = tuple(items)
    rates = [item.rate_bytes_per_s for item in items if item.rate_bytes_per_s]
    done = [
        (item.memory_bytes, item.ended_at - item.began_at)
        for item in items
        if item.state is ItemState.DONE and item.began_at is not None and item.ended_at is not None
        if item.memory_bytes and item.ended_at > item.began_at
    ]
    if not done:
        return _Pace(fmean(rates)) if rates else None
    size, took_s = (fmean(each) for each in zip(*done, strict=True))
    # Empty memory is not sent: a move can be faster than the rate of its copy tells.
    rate = max([size / took_s, *([fmean(rates)] if rates else [])])
    return _Pace(rate, took_s - size / rate)


def _left_bytes(item: QueueItem) -> int | None:
    left = item.migration.remaining_bytes if item.migration is not None else None
    return item.memory_bytes if left is None else left
