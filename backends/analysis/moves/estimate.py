"""The forecast for a migration that has not begun, and the tuning that it calls for. Pure.

The operator gets one figure if earlier migrations give it a basis, and otherwise none. Timeout and
options do not depend on that figure: they are fitted to the worst case.
"""

from __future__ import annotations

import math
import re
from collections import defaultdict
from collections.abc import Collection, Sequence

from backends.analysis.moves.basis import (
    BUSY,
    Basis,
    Copy,
    dirtied_share,
    find_basis,
    speed_limit_bytes_per_s,
    used_bytes,
)
from backends.analysis.moves.batches import batches
from backends.analysis.moves.compression import (
    choose_streams,
    count_usable_streams,
    find_link_speed,
    has_gained_nothing,
    make_options,
    may_add_streams,
    with_unknown_gain,
)
from backends.analysis.moves.lanes import fill_shifts
from backends.analysis.moves.ports import expect_port, fit_uri
from backends.analysis.moves.worst_case import (
    ONE_STREAM,
    SHORTEST_TIMEOUT_S,
    find_worst_case,
    slowest_bytes_per_s,
    with_stall,
)
from backends.model.cluster import VM
from backends.model.migration import (
    AUTO_CONVERGE,
    MOST_STREAMS,
    QEMU_PAUSE_MS,
    WORTHWHILE_RATIO,
    Ends,
    Estimate,
    GuestSample,
    MigrationResult,
    is_compressing,
    pause_text,
)
from backends.model.replace import replace
from backends.model.text import bytes_text, rate_text, some_of, span_text

PARALLEL = f"--parallel --parallel-connections {MOST_STREAMS}"

_BESIDES_S = 3
"""What vmferry and Pacemaker need before and after copies that run together."""
_SHORTEST_PAUSE_MS = 10
_DEVICES_MS = 200
"""The longest pause for the state of the devices, which QEMU's limit leaves out."""
_REMEMBERED = 50
"""After this many further migrations, compression that has gained nothing is tried again."""
_NOT_ASKED = Ends()
_UNPREDICTABLE = {
    "--copy-storage": "copies its disks as well, within the timeout of migrate_to",
    "--postcopy-after-precopy": "lets it run on the target before all its memory has arrived",
    "--timeout-postcopy": "may let it run on the target before all its memory has arrived",
    "--timeout": "may suspend it until the migration ends",
}
"""Options of `virsh migrate`. The last two matter only if the copy may last that long."""


def estimate_migration(
    vm: VM,
    target: str,
    sample: GuestSample,
    results: Sequence[MigrationResult],
    copies: Sequence[Copy],
    max_pause_ms: int,
    sharing: int = 1,
    ends: Ends = _NOT_ASKED,
) -> Estimate:
    """`results`: vmferry's migrations in this cluster, the newest last. `copies`: what
    `list_copies` makes of them. `sharing`: how many copies may use the link at the same time.

    A compressed migration is forecast only from compressed ones, and any other from the others.
    """

    def forecast(basis: Basis | None) -> Estimate:
        return replace(
            _estimate(vm, target, sample, results, basis, max_pause_ms, sharing), ends=ends
        )

    plain = forecast(find_basis(vm, target, sample, [c for c in copies if not c.compression_ratio]))
    usable, is_own_choice = count_usable_streams(ends), is_compressing(vm.settings.options_of_virsh)
    if not (usable or is_own_choice):
        return plain
    earlier = [each for each in copies[-_REMEMBERED:] if each.compression_ratio]
    basis = find_basis(vm, target, sample, earlier)
    link = find_link_speed(sample.link_bytes_per_s, plain.line_bytes_per_s)
    is_futile = has_gained_nothing(vm.id, earlier, basis, link)
    # One other guest that gained nothing says little about this one.
    is_telling = basis and (is_futile or basis.compression_ratio >= WORTHWHILE_RATIO)
    compressed = forecast(basis) if is_telling else with_unknown_gain(plain)
    if is_own_choice:
        return compressed
    plain = replace(plain, usable_streams=0 if is_futile else usable)
    streams = choose_streams(plain, link)
    if not streams:
        return plain
    return replace(compressed, usable_streams=usable, streams=streams, plain=plain)


def _estimate(
    vm: VM,
    target: str,
    sample: GuestSample,
    results: Sequence[MigrationResult],
    basis: Basis | None,
    max_pause_ms: int,
    sharing: int,
) -> Estimate:
    """Return the forecast that follows from this basis, or from none."""
    dirty, link = sample.dirty_rate_bytes_per_s, sample.link_bytes_per_s
    estimate = Estimate(
        vm.id,
        vm.node or "",
        target,
        dirty_rate_bytes_per_s=dirty,
        link_bytes_per_s=link,
        resident_bytes=sample.resident_bytes,
        speed_limit_bytes_per_s=speed_limit_bytes_per_s(vm),
        timeout_s=vm.migrate_to_timeout_s,
        port=expect_port(vm, fit_uri(vm, [target])),
    )
    if not vm.memory_bytes:
        return replace(estimate, option=_find_unpredictable(vm, None))
    size, ratio = used_bytes(vm, sample.resident_bytes), basis.compression_ratio if basis else 1.0
    worst = find_worst_case(vm, target, sample, results, basis, max_pause_ms, sharing)
    ceiling = min(filter(None, (link, speed_limit_bytes_per_s(vm))), default=None)
    speed = basis.bytes_per_s if basis else ceiling
    option = _find_unpredictable(vm, worst.duration_s if speed else None)
    alone = find_worst_case(vm, target, sample, results, basis, max_pause_ms, sharing=1)
    estimate = replace(
        estimate,
        copied_bytes=size,
        bytes_per_s=speed,
        option=option,
        worst=worst,
        can_throttle=_can_throttle(vm) and vm.settings.migrate_to is not None,
        slowest_bytes_per_s=alone.bytes_per_s,
        line_bytes_per_s=basis.line_bytes_per_s if basis else None,
        compression_ratio=ratio,
    )
    if option or speed is None:
        return estimate
    in_pause = speed / ratio * max_pause_ms / 1000  # QEMU does not count on compression for that.
    if dirty and size > in_pause and dirty >= (BUSY if basis else 1) * speed:
        # At best, the guest writes the pages of the sampled second again and again.
        is_hopeless = dirty >= speed and dirty > in_pause
        return replace(estimate, is_busy=True, finishes=False if is_hopeless else None)
    if basis is None:
        return estimate
    sent = basis.first_bytes / (1 - dirtied_share(sample, speed))
    # The last pass is anything up to the limit, unless the guest writes next to nothing.
    pause_ms = min(max_pause_ms, QEMU_PAUSE_MS + _DEVICES_MS) if dirty == 0 else max_pause_ms
    return replace(
        estimate,
        expected_s=round(basis.overhead_s + sent / speed, 1),
        line_s=sent / ratio / (basis.line_bytes_per_s or math.inf),
        pause_ms=(min(_SHORTEST_PAUSE_MS, pause_ms), pause_ms),
        finishes=None if dirty is None else True,
    )


def _find_unpredictable(vm: VM, longest_s: float | None) -> str | None:
    options = vm.settings.options_of_virsh
    timeout = re.search(r"--timeout[ =](\d{1,9})", options)
    if timeout and longest_s is not None and longest_s < int(timeout[1]):
        options = options.replace("--timeout", "")
    return next((option for option in _UNPREDICTABLE if option in options), None)


def converges_easily(estimate: Estimate) -> bool:
    """Return whether a migration should finish unthrottled, even beside another one.

    Fast earlier migrations do not count in its favour, so the answer is the same after them.
    """
    bearable = 0.4 * slowest_bytes_per_s(estimate.link_bytes_per_s)
    may_stall = estimate.is_busy or (estimate.worst is not None and estimate.worst.stalls)
    return not may_stall and (estimate.dirty_rate_bytes_per_s or 0) <= bearable


def estimate_total_s(
    estimates: Sequence[Estimate],
    alone: Collection[str],
    at_once: int,
    independent: Collection[str] = (),
) -> float | None:
    """From the first of these moves to the last arrival; `None` if one has no figure. `alone`: the
    VMs beside which no other migrates. `independent`: those that take the next free slot.
    One node is emptied after the other."""
    if not estimates or any(each.expected_s is None for each in estimates):
        return None
    by_source = defaultdict[str, dict[str, Estimate]](dict)
    for each in estimates:
        by_source[each.source][each.vm] = each
    total_s = 0.0
    for leaving in by_source.values():
        trips = {vm: (each.source, each.target) for vm, each in leaving.items()}
        seconds = {vm: each.expected_s or 0 for vm, each in leaving.items()}
        paced = {vm: trips.pop(vm) for vm in leaving if vm in independent}
        shifts = [[[vm] for vm in batch] for batch in batches(trips, alone, at_once)]
        total_s += _BESIDES_S * (len(shifts) + bool(paced))
        for lanes in (*shifts, *fill_shifts(paced, seconds, at_once, alone)):
            longest_s = max(sum(seconds[vm] for vm in lane) for lane in lanes)
            line_s = sum(leaving[vm].line_s for lane in lanes for vm in lane)
            total_s += max(longest_s, line_s)
    return total_s


def fit_options(vm: VM, estimate: Estimate) -> tuple[str, ...]:
    """The options of `virsh migrate` that this migration needs besides the VM's own."""
    ends = estimate.ends
    is_safe = {
        AUTO_CONVERGE: ends.is_throttle_safe or _surely_needs_throttle(estimate),
        PARALLEL: ends.safe_streams == MOST_STREAMS,
    }
    options = tuple(option for option in list_useful_options(vm, estimate) if is_safe[option])
    return (*options, make_options(estimate.streams)) if estimate.streams else options


def _surely_needs_throttle(estimate: Estimate) -> bool:
    """Return whether the migration has stalled, or would even if the sampled dirty rate were two
    standard deviations too high. QEMU looks at only one page in every 2 MiB."""
    if estimate.has_stalled or estimate.finishes is not False:
        return estimate.has_stalled
    dirty = estimate.dirty_rate_bytes_per_s or 0
    return dirty - 2 * math.sqrt(dirty * (2 << 20)) >= (estimate.bytes_per_s or 0)


def _can_throttle(vm: VM) -> bool:
    """Return whether the VM migrates without auto-converge, and could be given it."""
    own = vm.settings.migrate_options
    return own is not None and AUTO_CONVERGE not in own and "--postcopy" not in own


def after_stall(estimate: Estimate) -> Estimate:
    """Return the forecast for a migration that has proved not to finish unless it is throttled."""
    worst = estimate.worst and with_stall(estimate.worst)
    stalled = replace(estimate, is_busy=True, finishes=False, has_stalled=True, expected_s=None)
    return replace(stalled, worst=worst, plain=estimate.plain and after_stall(estimate.plain))


def list_useful_options(vm: VM, estimate: Estimate) -> tuple[str, ...]:
    """The options of `virsh migrate` that may help this migration, whether or not they are safe."""
    own = vm.settings.migrate_options
    if own is None or (worst := estimate.worst) is None:
        return ()
    # A guest that would finish with the line to itself gets that, and is not throttled.
    slowest = estimate.slowest_bytes_per_s or worst.bytes_per_s
    busy = estimate.is_busy or (estimate.dirty_rate_bytes_per_s or 0) > BUSY * slowest
    throttles = busy and _can_throttle(vm)
    has_spare_link = (estimate.link_bytes_per_s or 0) > 1.5 * ONE_STREAM[1]
    splits = (
        has_spare_link
        and (busy or worst.first_pass_s > SHORTEST_TIMEOUT_S / 2)
        and speed_limit_bytes_per_s(vm) is None
        and may_add_streams(vm)
        and not estimate.streams
    )
    return (*([AUTO_CONVERGE] if throttles else ()), *([PARALLEL] if splits else ()))


def can_fit_timeout(vm: VM) -> bool:
    """Whether a move gives the VM the timeout that it needs."""
    return vm.settings.migrate_to is not None and vm.memory_bytes is not None


def fit_timeout_s(vm: VM, estimate: Estimate) -> int | None:
    """A longer timeout of `migrate_to`, in whole minutes; `None` if the VM's own leaves room."""
    needed_s = estimate.worst.timeout_s if estimate.worst else SHORTEST_TIMEOUT_S
    if vm.migrate_to_timeout_s is None or vm.migrate_to_timeout_s >= needed_s:
        return None
    return max(SHORTEST_TIMEOUT_S, 60 * math.ceil(needed_s / 60))


def estimate_text(estimate: Estimate) -> str:
    """Such as `web1 takes about 12 s, downtime up to about 500 ms`: to QEMU it is a goal."""
    vm = estimate.vm
    if estimate.expected_s is not None and estimate.pause_ms is not None:
        pause = pause_text(estimate.pause_ms[1])
        is_sampled = estimate.dirty_rate_bytes_per_s is not None
        condition = "" if is_sampled else " if the guest is not busy (load not measured)"
        downtime = f"up to about {pause} of downtime"
        return f"{vm} will take {about(estimate.expected_s)}, with {downtime}{condition}"
    if estimate.option is not None:
        return f"no estimate for {vm}: virsh's {estimate.option} {_UNPREDICTABLE[estimate.option]}"
    if estimate.copied_bytes is None:
        return f"no estimate for {vm}: its memory size is unknown"
    return f"{vm} has up to {bytes_text(estimate.copied_bytes)} of memory to copy"


def busy_text(busy: Sequence[Estimate]) -> str:
    """One sentence for all guests that dirty their memory about as fast as it is copied."""
    verb = "will" if all(each.finishes is False for each in busy) else "may"
    if busy[1:]:
        names = some_of([each.vm for each in busy])
        return f"{names} are busy, and their migrations {verb} not finish unless they are throttled"
    [only] = busy
    return (
        f"{only.vm} is busy, and its migration {verb} not finish unless it is throttled (it "
        f"dirties {rate_text(only.dirty_rate_bytes_per_s)}; a migration sends at most "
        f"{rate_text(only.bytes_per_s)})"
    )


def about(seconds: float) -> str:
    """Such as `about 12 s`, `about 45 s`, `about 7 min`: no more exact than a forecast is."""
    if seconds < 115:
        return f"about {max(1, round(seconds)) if seconds < 20 else 5 * round(seconds / 5)} s"
    minutes = round(seconds / 60)
    return (
        f"about {minutes} min" if minutes < 60 else f"about {span_text(600 * round(minutes / 10))}"
    )
