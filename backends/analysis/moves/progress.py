"""How far a memory copy has come, judged by how the memory left falls over time. Pure.

The first pass sends all memory. From then on, QEMU counts what the guest has dirtied: after each
pass, and with auto-converge since 9.2 also every five seconds. Only at such a count is the memory
left known, so the trend is drawn through these moments.

libvirt's other figures mislead. Its iteration may be a count instead of a pass, its rate is that of
compressed bytes, and its dirty rate takes a page once per count, however often it is written.
"""

from __future__ import annotations

from collections.abc import Sequence

from backends.analysis.moves.forecast import SPEED_IS_KNOWN_AFTER_S, estimate_time_left
from backends.model.cluster import Migration, Phase, Preparation
from backends.model.migration import QEMU_PAUSE_MS, DirtyCount
from backends.model.replace import replace
from backends.model.text import bytes_text

_TREND_S = 15.0
_LATEST_S = 4.0
"""The two spans over which the memory left is compared. The shorter one shows a change sooner."""
_FALLS = 0.02
_FALLS_CLEARLY = 0.1
"""How fast the memory left falls, as a share of the rate. Over a short span, or for a time to the
end, only a clear fall counts."""
_FALLS_FAST = 0.3
"""A rising throttle would shorten any slower fall by too much to foresee its end."""
_STEADY = 2.0
"""A trend gives a time to the end if both spans agree within this factor."""
_SMOOTHING_S = 2.0
_MOSTLY_EMPTY = 8
"""QEMU is skipping memory if it gets through this many times as much as it sends."""


def track_passes(previous: Migration | None, migration: Migration) -> Migration:
    """The migration with its counts so far, and what follows from them: `stalled` and `eta_s`.
    `previous`: its last state."""
    if previous is not None and not _is_same_copy(previous, migration):
        previous = None
    migration = replace(migration, data_rate_bytes_per_s=_find_data_rate(previous, migration))
    counts = previous.counts if previous else ()
    if count := _find_count(previous, migration):
        counts = (*_drop_old_counts(counts, count.at_s), count)
    dirty_rate = migration.dirty_rate_bytes_per_s if counts else None
    return _judge_trend(replace(migration, counts=counts, dirty_rate_bytes_per_s=dirty_rate))


def _is_same_copy(previous: Migration, migration: Migration) -> bool:
    has_begun_anew = (migration.iteration or 1) < (previous.iteration or 1)
    return previous.source == migration.source and not has_begun_anew


def _find_data_rate(previous: Migration | None, migration: Migration) -> int | None:
    """Measure the rate by the pages that are sent. libvirt's own is too low with compression, in
    the first moment, which includes the setup, and while QEMU skips empty pages."""
    rate, sent, elapsed_s = migration.rate_bytes_per_s, migration.sent_bytes, migration.elapsed_s
    if not rate or sent is None or not elapsed_s:
        return None
    first_guess = max(rate, round(sent / max(elapsed_s, SPEED_IS_KNOWN_AFTER_S)))
    if previous is None or previous.rate_bytes_per_s is None:
        has_just_begun = previous and (previous.preparation or previous.total_bytes is not None)
        return 0 if has_just_begun else first_guess
    if not (earlier := previous.data_rate_bytes_per_s):
        is_same_sample = sent == previous.sent_bytes and rate == previous.rate_bytes_per_s
        return earlier if is_same_sample else first_guess
    sent -= previous.sent_bytes or 0
    passed = (previous.remaining_bytes or 0) - (migration.remaining_bytes or 0)
    if passed == sent == 0 or passed > _MOSTLY_EMPTY * sent:
        return earlier
    span_s = elapsed_s - (previous.elapsed_s or 0.0)
    return max(1, round((earlier * _SMOOTHING_S + sent) / (_SMOOTHING_S + span_s)))


def _find_count(previous: Migration | None, migration: Migration) -> DirtyCount | None:
    """Return the count that QEMU has made since the previous state, if any."""
    remaining, iteration = migration.remaining_bytes, migration.iteration or 1
    if iteration == 1 or remaining is None:
        return None
    last = previous.counts[-1] if previous and previous.counts else None
    counted = iteration - (previous.iteration or 1) if previous else 0
    was_left = (previous.remaining_bytes or 0) if previous else 0
    if last is not None and not counted and remaining <= was_left:
        return None  # QEMU 11.1 keeps its iteration when it counts within a pass.
    rate = migration.steady_rate_bytes_per_s or migration.rate_bytes_per_s or 1
    since_bytes = _find_sent_since_count(previous, migration)
    at_s = (migration.elapsed_s or 0.0) - since_bytes / rate
    passes = float(iteration)
    if last is not None and was_left <= rate:  # A pass has ended.
        passes = last.passes + counted
    elif last is not None:
        passes = last.passes + (at_s - last.at_s) * rate / max(1, last.left_bytes)
    return DirtyCount(at_s, remaining + since_bytes, passes, migration.throttle_percent)


def _find_sent_since_count(previous: Migration | None, migration: Migration) -> int:
    """A count is seen some time after it was made. Once QEMU knows a dirty rate, its expected
    downtime is the time that all the counted memory takes. For a moment, that is still the figure
    of the count before, so it holds only as far as the bytes sent bear it out."""
    if not migration.dirty_rate_bytes_per_s:
        return 0
    counted = (migration.downtime_ms or 0) * (migration.rate_bytes_per_s or 0) // 1000
    since_bytes = max(0, counted - (migration.remaining_bytes or 0))
    if previous is None or previous.sent_bytes is None or migration.sent_bytes is None:
        return since_bytes
    return min(since_bytes, max(0, migration.sent_bytes - previous.sent_bytes))


def _drop_old_counts(counts: Sequence[DirtyCount], now_s: float) -> Sequence[DirtyCount]:
    """Keep what the trend needs, and at least two."""
    while len(counts) > 2 and counts[1].at_s <= now_s - _TREND_S:
        counts = counts[1:]
    return counts


def _judge_trend(migration: Migration) -> Migration:
    counts, rate = migration.counts, migration.steady_rate_bytes_per_s
    unjudged = replace(migration, stalled=False, eta_s=None)
    if not counts or not rate or migration.phase is not Phase.COPYING:
        return unjudged
    last, rest_s = counts[-1], (migration.remaining_bytes or 0) / rate
    last_pass_bytes = (migration.rate_bytes_per_s or 0) * QEMU_PAUSE_MS / 1000
    if last.left_bytes <= last_pass_bytes:
        return replace(unjudged, eta_s=round(rest_s, 1))
    trend, latest = _measure_fall(counts, _TREND_S), _measure_fall(counts, _LATEST_S)
    if trend is None or latest is None:
        return unjudged
    if trend < _FALLS * rate and latest < _FALLS_CLEARLY * rate:
        return replace(unjudged, stalled=True)
    is_throttle_rising = counts[0].throttle_percent != migration.throttle_percent
    is_steady = trend / _STEADY <= latest <= trend * _STEADY
    if not is_steady or trend < (_FALLS_FAST if is_throttle_rising else _FALLS_CLEARLY) * rate:
        return unjudged
    end_s = last.at_s + (last.left_bytes - last_pass_bytes) / trend + QEMU_PAUSE_MS / 1000
    return replace(unjudged, eta_s=round(max(rest_s, end_s - (migration.elapsed_s or 0.0)), 1))


def _measure_fall(counts: Sequence[DirtyCount], span_s: float) -> float | None:
    """Return by how many bytes a second the memory left has fallen, over at least this span if the
    counts reach that far back; `None` with a single count."""
    last = counts[-1]
    older = [each for each in counts if each.at_s <= last.at_s - span_s]
    first = older[-1] if older else counts[0]
    if first.at_s >= last.at_s:
        return None
    return (first.left_bytes - last.left_bytes) / (last.at_s - first.at_s)


def progress_text(migration: Migration, *, is_narrow: bool = False) -> str:
    """Describe what is known of the progress, such as `pass 4, 61 MiB left, about 0:02 left`."""
    if migration.preparation is Preparation.OPENING_DISKS:
        return f"waiting for QEMU on {migration.target} to start and open its disks"
    if migration.phase is not Phase.COPYING or migration.percent is None:
        return migration.activity
    words = [f"pass {migration.pass_number}"]
    if migration.counts:
        left = bytes_text(migration.counts[-1].left_bytes)
        words.append(f"stuck at {left}" if migration.stalled else f"{left} left")
    else:
        words.append(f"{migration.percent:.0f} % of {bytes_text(migration.size_bytes)}")
    if migration.throttle_percent:
        words.append(f"throttled {migration.throttle_percent} %")
    if migration.stalled:
        words.append("not converging")
    elif time_left := estimate_time_left(migration):
        words.append(time_left.short if is_narrow else time_left.text)
    return ", ".join(words)
