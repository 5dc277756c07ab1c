"""The forecast for a migration that has not begun, and the tuning that it calls for. Pure.

Each end of a range is one run of the pre-copy model. The sample counts the pages that the guest
writes within a second. At best it writes the same ones again and again, at worst always new ones.
The pace of a copy is that of earlier ones over the same route, or else any that its link allows.
"""

from __future__ import annotations

import math
import re
from collections.abc import Collection, Sequence

from msgspec import Struct

from backends.analysis.moves.batches import batches
from backends.model.cluster import VM
from backends.model.migration import (
    QEMU_PAUSE_MS,
    USUAL_ROUTE,
    Estimate,
    MigrationResult,
    pause_text,
)
from backends.model.replace import replace
from backends.model.text import rate_text, span_text

MiB = 1 << 20
SHORTEST_TIMEOUT_S = 120
"""What VirtualDomain suggests for `migrate_to`."""
AUTO_CONVERGE = "--auto-converge"
PARALLEL = "--parallel --parallel-connections 4"

_ONE_STREAM = (200 * MiB, 1500 * MiB)
"""What one thread of QEMU sends in a second, if the link is faster than that."""
_UNKNOWN_LINK = (60 * MiB, 1100 * MiB)
"""From half of 1 Gbit/s to 10 Gbit/s. That is enough to fit a timeout, but not for a forecast."""
_SETUP_S = (0.3, 3.0)
_EMPTY_BYTES_PER_S = 1000 * MiB
"""Pages of zeros are not sent, but both ends look at them."""
_BESIDES_S = (1, 10)
"""What vmferry and Pacemaker need before and after copies that run together."""
_SHORTEST_PAUSE_MS = 10
_DEVICES_MS = 200
"""The longest pause for the state of the devices, which QEMU's limit leaves out."""
_RECENT = 5
_SHOWS_RATE_BYTES = 64 * MiB
"""The duration of a smaller copy is mostly that of its setup."""
_ALIKE = 4
"""Copies are alike if their sizes differ by no more than this factor."""
_MOST_PASSES = 30
_THROTTLED_PASSES = 20
"""Auto-converge has reached its strongest throttle by then."""
_QEMU_BYTES = 32 * MiB
"""At least this much of the resident memory is QEMU's own."""
_NOT_PARALLEL = re.compile(r"--(parallel|tunnell?ed|postcopy|comp|copy-storage)|rdma")
_UNPREDICTABLE = {
    "--copy-storage": "copies its disks as well, within the timeout of migrate_to",
    "--postcopy-after-precopy": "lets it run on the target before its memory is there",
    "--timeout-postcopy": "may let it run on the target before its memory is there",
    "--timeout": "may suspend it until the migration ends",
}
"""Options of `virsh migrate`. The last two matter only if the copy may last that long."""


class GuestSample(Struct, frozen=True):
    """What the source says before a migration."""

    dirty_rate_bytes_per_s: int | None = None
    resident_bytes: int | None = None
    """Memory that the guest has never touched is not resident, and is not sent."""
    link_bytes_per_s: int | None = None
    route: str = USUAL_ROUTE


class _Pace(Struct, frozen=True):
    setup_s: float
    bytes_per_s: float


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
    dirty, link = sample.dirty_rate_bytes_per_s, sample.link_bytes_per_s
    estimate = Estimate(
        vm.id,
        vm.node or "",
        target,
        dirty_rate_bytes_per_s=dirty,
        link_bytes_per_s=link,
        resident_bytes=sample.resident_bytes,
    )
    if not vm.memory_bytes:
        return replace(estimate, option=_find_unpredictable(vm, None))
    limit = speed_limit_bytes_per_s(vm) or math.inf
    last = next((each for each in reversed(earlier) if each.vm == vm.id), None)
    least, most = _estimate_bytes(vm, sample, last)
    timed = _choose_results(earlier, {vm.node, target}, sample.route, most, limit)
    fast, slow = _list_paces(timed, link, sharing)
    fast = [replace(each, bytes_per_s=min(each.bytes_per_s, limit)) for each in fast]
    slow = [replace(each, bytes_per_s=min(each.bytes_per_s, 0.9 * limit)) for each in slow]
    rates = min(p.bytes_per_s for p in slow), max(p.bytes_per_s for p in fast)
    if last is not None:  # that includes the later passes, with what the guest wrote meanwhile
        least *= max(0.5, 1 - (dirty or 0) / rates[1])
    best = min(_run_copy(least, pace, dirty or 0, dirty or 0, max_pause_ms) for pace in fast)
    worst = max(_run_copy(most, pace, dirty or 0, most, max_pause_ms) for pace in slow)
    if last is None:
        worst += (vm.memory_bytes - least) / _EMPTY_BYTES_PER_S
    if timed:
        is_same_pair = {timed[0].source, timed[0].target} == {vm.node, target}
        doubt = 1.15 + (0.35 / len(timed) if is_same_pair else 0.85)
        best, worst = max(best / doubt, least / limit), worst * doubt
    has_basis = bool(timed or link) or limit <= _UNKNOWN_LINK[0]
    estimate = replace(
        estimate,
        finishes=False if best == math.inf else (worst < math.inf and dirty is not None) or None,
        first_pass_s=vm.memory_bytes / rates[0],
        rate_bytes_per_s=(round(rates[0]), round(rates[1])),
        may_stall=worst == math.inf,
        option=_find_unpredictable(vm, worst if has_basis else None),
        is_timed=bool(timed),
    )
    if estimate.option:
        return replace(estimate, finishes=None)
    if estimate.may_stall or not has_basis:
        return estimate
    # The last pass is anything up to the limit, unless the guest writes next to nothing.
    pause_ms = min(max_pause_ms, QEMU_PAUSE_MS + _DEVICES_MS) if dirty == 0 else max_pause_ms
    return replace(
        estimate,
        duration_s=(round(best, 1), round(worst, 1)),
        pause_ms=(min(_SHORTEST_PAUSE_MS, pause_ms), pause_ms),
    )


def _find_unpredictable(vm: VM, longest_s: float | None) -> str | None:
    options = vm.settings.options_of_virsh
    timeout = re.search(r"--timeout[ =](\d{1,9})", options)
    if timeout and longest_s is not None and longest_s < int(timeout[1]):
        options = options.replace("--timeout", "")
    return next((option for option in _UNPREDICTABLE if option in options), None)


def _choose_results(
    earlier: Sequence[MigrationResult],
    nodes: Collection[str | None],
    route: str,
    size: float,
    limit: float,
) -> list[MigrationResult]:
    """The newest that say something about this copy: if possible between the same nodes, and of a
    like size. One that ran at its speed limit says nothing about a faster one."""
    found = [
        each
        for each in earlier
        if each.route == route and each.sent_bytes >= max(1, min(_SHOWS_RATE_BYTES, size / _ALIKE))
        if not _ran_at_limit(each) or (each.speed_limit_bytes_per_s or 0) >= limit
    ]
    found = [each for each in found if {each.source, each.target} == nodes] or found
    found = [each for each in found if 1 / _ALIKE <= each.sent_bytes / size <= _ALIKE] or found
    return found[-_RECENT:]


def _ran_at_limit(result: MigrationResult) -> bool:
    limit = result.speed_limit_bytes_per_s
    return bool(limit and result.sent_bytes >= 0.7 * limit * (result.duration_s - _SETUP_S[1]))


def _list_paces(
    timed: Sequence[MigrationResult], link: int | None, sharing: int
) -> tuple[list[_Pace], list[_Pace]]:
    """The candidates for each end of the range. A result does not tell how much of it was setup,
    so it counts with the least and with the most."""
    fastest = min(link or _UNKNOWN_LINK[1], _ONE_STREAM[1])
    slowest = _slowest_bytes_per_s(link)
    if not timed:
        return [_Pace(_SETUP_S[0], fastest)], [_Pace(_SETUP_S[1], slowest / sharing)]
    fast, slow = [], []
    for each in timed:
        took_s, sent = max(each.duration_s, 0.1), each.sent_bytes
        spare_s = took_s - sent / min(fastest, each.speed_limit_bytes_per_s or fastest)
        for setup_s in (max(0.0, min(end_s, spare_s)) for end_s in _SETUP_S):
            rate = sent / (took_s - setup_s)
            shared = max(rate, slowest) if _ran_at_limit(each) else rate
            fast.append(_Pace(setup_s, rate))
            slow.append(_Pace(setup_s, min(rate, shared / sharing)))
    return fast, slow


def _slowest_bytes_per_s(link: int | None) -> float:
    return min(link / 2, _ONE_STREAM[0]) if link else _UNKNOWN_LINK[0]


def converges_easily(estimate: Estimate) -> bool:
    """Return whether a migration should finish unthrottled, even beside another one.

    Fast earlier migrations do not count in its favour, so the answer is the same after them.
    """
    bearable = 0.4 * _slowest_bytes_per_s(estimate.link_bytes_per_s)
    return not estimate.may_stall and (estimate.dirty_rate_bytes_per_s or 0) <= bearable


def speed_limit_bytes_per_s(vm: VM) -> int | None:
    """The lower of the agent's `migration_speed` and virsh's `--bandwidth`."""
    option = re.search(r"--bandwidth[ =](\d{1,9})(?!\S)", vm.settings.options_of_virsh)
    limits = (vm.migration_speed_bytes_per_s, int(option[1]) * MiB if option else None)
    return min(filter(None, limits), default=None)


def _estimate_bytes(
    vm: VM, sample: GuestSample, last: MigrationResult | None
) -> tuple[float, float]:
    """What the first pass sends. Only an earlier migration shows how many pages are zeros. The
    guest may have touched more of its memory since."""
    resident = None if vm.on_huge_pages else max(0, (sample.resident_bytes or 0) - _QEMU_BYTES)
    most = min(filter(None, (vm.memory_bytes, resident)))
    if last is None:
        return 0.3 * most, most
    sent = last.sent_bytes
    if sample.resident_bytes and last.resident_bytes:
        sent += sample.resident_bytes - last.resident_bytes
    sent = min(most, max(MiB, sent))
    return 0.9 * sent, min(most, 1.1 * sent)


def _run_copy(
    first_bytes: float, pace: _Pace, dirty_rate: float, working_set_bytes: float, max_pause_ms: int
) -> float:
    """Seconds that it takes; infinite if the last pass never fits into the pause."""
    total_s, pass_s = pace.setup_s, first_bytes / pace.bytes_per_s
    for _ in range(_MOST_PASSES):
        total_s += pass_s
        if 1000 * pass_s <= max_pause_ms:
            return total_s
        pass_s = min(working_set_bytes, dirty_rate * pass_s) / pace.bytes_per_s
    return math.inf


def estimate_total_s(
    estimates: Sequence[Estimate],
    alone: Collection[str],
    at_once: int,
    in_turns: Collection[str] = (),
) -> tuple[float, float] | None:
    """From the first of these moves to the last arrival; `None` if one has no forecast. `alone`:
    the VMs beside which no other migrates. At worst, one node is emptied after the other, and the
    VMs `in_turns` gain nothing from having the link to themselves."""
    durations = {each.vm: each.duration_s for each in estimates if each.duration_s}
    if not estimates or len(durations) < len(estimates):
        return None

    def total_s(end: int, source: str | None = None) -> float:
        trips = {e.vm: (e.source, e.target) for e in estimates if source in (None, e.source)}
        waves = batches(trips, {*alone, *in_turns} if end else alone, at_once)
        return sum(_BESIDES_S[end] + max(durations[vm][end] for vm in wave) for wave in waves)

    return total_s(0), sum(total_s(1, source) for source in {each.source for each in estimates})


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
        and not _NOT_PARALLEL.search(f"{own} {dict(vm.settings.route).get('migrateuri', '')}")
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
    elif estimate.may_stall:
        needed_s = max(SHORTEST_TIMEOUT_S, _THROTTLED_PASSES * estimate.first_pass_s)
    else:
        room = 3 if estimate.is_timed else 2  # a guess has some already
        needed_s = 20 + room * max(*estimate.duration_s or [0], estimate.first_pass_s)
    if vm.migrate_to_timeout_s is None or vm.migrate_to_timeout_s >= needed_s:
        return None
    return max(SHORTEST_TIMEOUT_S, 60 * math.ceil(needed_s / 60))


def estimate_text(estimate: Estimate) -> str:
    """Such as `web1 takes 9 s to 14 s, downtime up to about 500 ms`: to QEMU it is a goal."""
    vm, dirty = estimate.vm, estimate.dirty_rate_bytes_per_s
    if estimate.duration_s is not None and estimate.pause_ms is not None:
        duration, pause = range_text(estimate.duration_s), pause_text(estimate.pause_ms[1])
        basis = "" if estimate.is_timed else " (not measured yet)"
        condition = ", if it is not busy (not measured)" if dirty is None else ""
        return f"{vm} takes {duration}{basis}, downtime up to about {pause}{condition}"
    if estimate.option is not None:
        return f"no forecast for {vm}: virsh's {estimate.option} {_UNPREDICTABLE[estimate.option]}"
    if estimate.rate_bytes_per_s is None:
        return f"no forecast for {vm}: the size of its memory is not known"
    if not estimate.may_stall:
        return f"no forecast for {vm}: the link speed is unknown, and no migration was timed"
    return (
        f"{vm} is busy, and its migration {'will' if estimate.finishes is False else 'may'} not "
        f"finish unless it is throttled (it dirties {rate_text(dirty)}; the link carries "
        f"{_range_text(*map(rate_text, estimate.rate_bytes_per_s))})"
    )


def range_text(duration_s: tuple[float, float]) -> str:
    least_s, most_s = duration_s
    return _range_text(span_text(max(1, int(least_s))), span_text(math.ceil(most_s)))


def _range_text(least: str, most: str) -> str:
    return f"about {most}" if least == most else f"{least} to {most}"
