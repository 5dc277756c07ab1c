"""The forecast for a migration that has not begun, and the tuning that it calls for. Pure.

Each end of a range is one run of the pre-copy model. The sample counts the pages that the guest
writes within a second. At best it writes the same ones again and again, at worst always new ones.
"""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from statistics import median

from msgspec import Struct

from backends.model.cluster import VM
from backends.model.migration import QEMU_PAUSE_MS, Estimate, MigrationResult, pause_text
from backends.model.replace import replace
from backends.model.text import rate_text, span_text

MiB = 1 << 20
SHORTEST_TIMEOUT_S = 120
"""What VirtualDomain suggests for `migrate_to`."""
AUTO_CONVERGE = "--auto-converge"
PARALLEL = "--parallel --parallel-connections 4"

_ONE_STREAM = (800 * MiB, 1500 * MiB)
"""What one thread of QEMU sends in a second, if the link is faster than that."""
_UNKNOWN_LINK = (100 * MiB, 1100 * MiB)
"""1 to 10 Gbit/s."""
_SETUP_S = (0.6, 1.1)
_SHORTEST_PAUSE_MS = 10
_DEVICES_MS = 200
"""The longest pause for the state of the devices, which QEMU's limit leaves out."""
_RECENT = 5
_SHOWS_RATE_BYTES = 64 * MiB
"""The duration of a smaller copy is mostly that of its setup."""
_MOST_PASSES = 30
_THROTTLED_PASSES = 20
"""Auto-converge has reached its strongest throttle by then."""
_QEMU_BYTES = 32 * MiB
"""At least this much of the resident memory is QEMU's own."""
_NOT_PARALLEL = re.compile(r"--(parallel|tunnell?ed|postcopy|comp|copy-storage)|rdma")


class GuestSample(Struct, frozen=True):
    """What the source says before a migration."""

    dirty_rate_bytes_per_s: int | None = None
    resident_bytes: int | None = None
    """Memory that the guest has never touched is not resident, and is not sent."""
    link_bytes_per_s: int | None = None


def estimate_migration(
    vm: VM,
    target: str,
    sample: GuestSample,
    earlier: Sequence[MigrationResult],
    max_pause_ms: int,
    sharing: int = 1,
) -> Estimate:
    """`earlier`: migrations in this cluster, the newest last. `sharing`: how many copies may use
    the link at the same time."""
    dirty = sample.dirty_rate_bytes_per_s
    slow, fast = _estimate_rate(vm, target, sample, earlier, sharing)
    estimate = Estimate(
        vm.id,
        vm.node or "",
        target,
        rate_bytes_per_s=(round(slow), round(fast)),
        dirty_rate_bytes_per_s=dirty,
        link_bytes_per_s=sample.link_bytes_per_s,
        resident_bytes=sample.resident_bytes,
    )
    if not vm.memory_bytes:
        return estimate
    least, most = _estimate_bytes(vm, sample, earlier, fast)
    estimate = replace(estimate, first_pass_s=vm.memory_bytes / slow)
    best = _run_copy(least, fast, dirty or 0, dirty or 0, max_pause_ms)
    worst = _run_copy(most, slow, dirty or 0, most, max_pause_ms)
    if best is None or worst is None:
        return replace(estimate, finishes=False if best is None else None)
    # The last pass is anything up to the limit, unless the guest writes next to nothing.
    pause_ms = min(max_pause_ms, QEMU_PAUSE_MS + _DEVICES_MS) if dirty == 0 else max_pause_ms
    return replace(
        estimate,
        finishes=True if dirty is not None else None,
        duration_s=(round(best + _SETUP_S[0], 1), round(worst + _SETUP_S[1], 1)),
        pause_ms=(min(_SHORTEST_PAUSE_MS, pause_ms), pause_ms),
    )


def _estimate_rate(
    vm: VM, target: str, sample: GuestSample, earlier: Sequence[MigrationResult], sharing: int
) -> tuple[float, float]:
    between = [each for each in earlier if {each.source, each.target} == {vm.node, target}]
    # A copy that ran at its speed limit says nothing about the link.
    rates = [
        rate
        for each in between
        if each.sent_bytes >= _SHOWS_RATE_BYTES
        if (rate := each.sent_bytes / max(each.duration_s - _SETUP_S[0], 0.1))
        and rate < 0.7 * (each.speed_limit_bytes_per_s or math.inf)
    ]
    slow: float
    fast: float
    if rates:
        usual = median(rates[-_RECENT:])
        slow, fast = 0.85 * usual, 1.2 * usual
    elif link := sample.link_bytes_per_s:
        slow, fast = min(0.7 * link, _ONE_STREAM[0]), min(link, _ONE_STREAM[1])
    else:
        slow, fast = _UNKNOWN_LINK
    limit = speed_limit_bytes_per_s(vm) or math.inf
    return min(slow / sharing, 0.9 * limit), min(fast, limit)


def speed_limit_bytes_per_s(vm: VM) -> int | None:
    """The lower of the agent's `migration_speed` and virsh's `--bandwidth`."""
    option = re.search(r"--bandwidth[ =](\d{1,9})(?!\S)", vm.settings.migrate_options or "")
    limits = (vm.migration_speed_bytes_per_s, int(option[1]) * MiB if option else None)
    return min(filter(None, limits), default=None)


def _estimate_bytes(
    vm: VM, sample: GuestSample, earlier: Sequence[MigrationResult], rate: float
) -> tuple[float, float]:
    """What the first pass sends. Pages of zeros cost nothing, and only an earlier migration shows
    how many there are. The guest may have touched more of its memory since."""
    resident = None if vm.on_huge_pages else max(0, (sample.resident_bytes or 0) - _QEMU_BYTES)
    most = min(filter(None, (vm.memory_bytes, resident)))
    last = next((each for each in reversed(earlier) if each.vm == vm.id), None)
    if last is None:
        return 0.65 * most, most
    sent = last.sent_bytes
    if sample.resident_bytes and last.resident_bytes:
        sent = max(MiB, sent + sample.resident_bytes - last.resident_bytes)
    # That includes the later passes, which sent what the guest had written meanwhile.
    first = sent * max(0.5, 1 - (sample.dirty_rate_bytes_per_s or 0) / rate)
    return 0.85 * min(most, first), min(most, 1.15 * sent)


def _run_copy(
    first_bytes: float, rate: float, dirty_rate: float, working_set_bytes: float, max_pause_ms: int
) -> float | None:
    """Seconds that all passes take; `None` if the last one never fits into the pause."""
    total_s, pass_s = 0.0, first_bytes / rate
    for _ in range(_MOST_PASSES):
        total_s += pass_s
        if 1000 * pass_s <= max_pause_ms:
            return total_s
        pass_s = min(working_set_bytes, dirty_rate * pass_s) / rate
    return None


def fit_options(vm: VM, estimate: Estimate) -> tuple[str, ...]:
    """The options of `virsh migrate` that this migration needs besides the VM's own."""
    own = vm.settings.migrate_options
    if own is None:
        return ()
    busy = _is_busy(estimate)
    throttles = busy and AUTO_CONVERGE not in own and "--postcopy" not in own
    has_spare_link = (estimate.link_bytes_per_s or 0) > 1.5 * _ONE_STREAM[1]
    splits = (
        has_spare_link
        and (busy or (estimate.first_pass_s or 0) > SHORTEST_TIMEOUT_S / 2)
        and speed_limit_bytes_per_s(vm) is None
        and not _NOT_PARALLEL.search(f"{own} {vm.settings.migrateuri or ''}")
    )
    return (*([AUTO_CONVERGE] if throttles else ()), *([PARALLEL] if splits else ()))


def _is_busy(estimate: Estimate) -> bool:
    """QEMU begins to throttle a guest that dirties half as much as is sent."""
    dirty, rates = estimate.dirty_rate_bytes_per_s, estimate.rate_bytes_per_s
    return dirty is not None and rates is not None and dirty > rates[0] / 2


def can_fit_timeout(vm: VM) -> bool:
    """Whether a move gives the VM the timeout that it needs."""
    return vm.settings.migrate_to is not None and vm.memory_bytes is not None


def fit_timeout_s(vm: VM, estimate: Estimate) -> int | None:
    """A longer timeout of `migrate_to`, in whole minutes; `None` if the VM's own leaves room."""
    if estimate.first_pass_s is None:
        needed_s = float(SHORTEST_TIMEOUT_S)
    elif estimate.duration_s is None:
        needed_s = max(SHORTEST_TIMEOUT_S, _THROTTLED_PASSES * estimate.first_pass_s)
    else:
        needed_s = 20 + 3 * max(estimate.duration_s[1], estimate.first_pass_s)
    if vm.migrate_to_timeout_s is None or vm.migrate_to_timeout_s >= needed_s:
        return None
    return max(SHORTEST_TIMEOUT_S, 60 * math.ceil(needed_s / 60))


def estimate_text(estimate: Estimate) -> str:
    """Such as `web1 takes 9 s to 14 s, downtime up to about 500 ms`: to QEMU it is a goal."""
    vm, dirty = estimate.vm, estimate.dirty_rate_bytes_per_s
    if estimate.duration_s is not None and estimate.pause_ms is not None:
        least_s, most_s = estimate.duration_s
        duration = _range_text(span_text(max(1, int(least_s))), span_text(math.ceil(most_s)))
        pause = pause_text(estimate.pause_ms[1])
        condition = ", if it is not busy (not measured)" if dirty is None else ""
        return f"{vm} takes {duration}, downtime up to about {pause}{condition}"
    if estimate.first_pass_s is None or estimate.rate_bytes_per_s is None:
        return f"no forecast for {vm}: the size of its memory is not known"
    return (
        f"the copy of {vm} {'will' if estimate.finishes is False else 'may'} not finish by "
        f"itself: the guest dirties {rate_text(dirty)}, and "
        f"{_range_text(*map(rate_text, estimate.rate_bytes_per_s))} can be sent"
    )


def _range_text(least: str, most: str) -> str:
    return f"about {most}" if least == most else f"{least} to {most}"
