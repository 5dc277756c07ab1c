"""How far a memory copy has come, judged by its passes. Pure.

The first pass sends all memory, each further one what the guest has dirtied meanwhile. The dirty
rate of libvirt's job misleads, because a page counts once per pass however often it is written.
The reliable sign is whether each pass leaves less than the one before.
"""

from __future__ import annotations

from backends.analysis.moves.forecast import estimate_time_left
from backends.model.cluster import Migration, Phase, Preparation
from backends.model.migration import QEMU_PAUSE_MS
from backends.model.replace import replace
from backends.model.text import bytes_text

KEPT_PASSES = 3
_SHRINKS_BELOW = 0.9
_MOSTLY_EMPTY = 8
"""QEMU is skipping memory if it gets through this many times as much as it sends."""


def track_passes(previous: Migration | None, migration: Migration) -> Migration:
    """The migration with the passes that have been seen of it. `previous`: its last state."""
    passes: tuple[int, ...] = ()
    iteration, seen_iteration = migration.iteration or 1, 1
    if previous is not None and previous.source == migration.source:
        passes, seen_iteration = previous.pass_bytes, previous.iteration or 1
    if iteration < seen_iteration:
        passes = ()
    elif iteration > seen_iteration and migration.remaining_bytes is not None:
        whole_bytes = _bytes_at_last_sync(previous, migration)
        passes = (*passes, max(migration.remaining_bytes, whole_bytes))
    data_rate = _find_data_rate(previous, migration)
    return judge_passes(replace(migration, pass_bytes=passes, data_rate_bytes_per_s=data_rate))


def _find_data_rate(previous: Migration | None, migration: Migration) -> int | None:
    """libvirt's rate is that of a moment. It is too low in the first one, which includes the setup,
    after a hiccup, and while QEMU skips empty pages."""
    rate = migration.rate_bytes_per_s
    if previous is None or not rate or migration.sent_bytes is None:
        return None
    if previous.rate_bytes_per_s is None:
        has_just_begun = previous.preparation is not None or previous.total_bytes is not None
        return 0 if has_just_begun else None
    sent = migration.sent_bytes - (previous.sent_bytes or 0)
    passed = (previous.remaining_bytes or 0) - (migration.remaining_bytes or 0)
    if passed == 0 and rate == previous.rate_bytes_per_s:
        return previous.data_rate_bytes_per_s  # It is the same sample.
    if passed > _MOSTLY_EMPTY * sent:
        return max(rate, previous.steady_rate_bytes_per_s or 0)
    return max(rate, previous.rate_bytes_per_s)


def _bytes_at_last_sync(previous: Migration | None, migration: Migration) -> int:
    """A pass is first seen some time after it began. Once QEMU knows a dirty rate, its expected
    downtime is the time that the whole pass takes. For a moment, that is still the time of the pass
    before, so it counts only as far as the bytes sent bear it out."""
    if not migration.dirty_rate_bytes_per_s:
        return 0
    expected = (migration.downtime_ms or 0) * (migration.rate_bytes_per_s or 0) // 1000
    if previous is None or not previous.pass_bytes:
        return expected
    if previous.sent_bytes is None or migration.sent_bytes is None:
        return expected
    sent_of_this_pass = migration.sent_bytes - previous.sent_bytes - (previous.remaining_bytes or 0)
    return min(expected, sent_of_this_pass + (migration.remaining_bytes or 0))


def judge_passes(migration: Migration) -> Migration:
    """The migration with what follows from its `pass_bytes`: `stalled` and `eta_s`."""
    passes, rate = migration.pass_bytes[-KEPT_PASSES:], migration.rate_bytes_per_s
    dirty_rate = migration.dirty_rate_bytes_per_s if passes else None
    stalled, eta_s = False, None
    if passes and rate and migration.phase is Phase.COPYING:
        ratio = passes[-1] / max(1, passes[-2]) if len(passes) > 1 else None
        remaining_bytes = migration.remaining_bytes or 0
        if passes[-1] <= rate * QEMU_PAUSE_MS / 1000:
            eta_s = round(remaining_bytes / rate, 1)
        elif (dirty_rate or 0) >= rate or (ratio or 0) >= _SHRINKS_BELOW:
            stalled = True
        elif ratio is not None:
            eta_s = round((remaining_bytes + passes[-1] * ratio / (1 - ratio)) / rate, 1)
    return replace(
        migration,
        pass_bytes=passes,
        dirty_rate_bytes_per_s=dirty_rate,
        stalled=stalled,
        eta_s=eta_s,
    )


def progress_text(migration: Migration, *, is_narrow: bool = False) -> str:
    """Describe what is known of the progress, such as `pass 4, 61 MiB left, about 0:02 left`."""
    if migration.preparation is Preparation.OPENING_DISKS:
        return f"waiting for QEMU on {migration.target} to start and open its disks"
    if migration.phase is not Phase.COPYING or migration.percent is None:
        return migration.activity
    words = [f"pass {migration.iteration or 1}"]
    if migration.pass_bytes:
        left = bytes_text(migration.pass_bytes[-1])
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
