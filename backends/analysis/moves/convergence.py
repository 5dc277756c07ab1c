"""How far the pause of a running migration may rise, and when it is given up. Pure."""

from __future__ import annotations

from backends.analysis.moves.forecast import needed_downtime_ms
from backends.model.cluster import VM, Migration
from backends.model.migration import (
    DEFAULT_MAX_PAUSE_MS,
    QEMU_PAUSE_MS,
    MigrationPolicy,
    pause_text,
)
from backends.model.text import bytes_text, rate_text, span_text

STEPS = 3
PATIENCE_S = 60.0
"""A copy is given up when it has stalled for this long with the same pause and throttle."""
RATE_WINDOW_S = 30.0
"""A rate has to hold for this long before a copy is given up for it."""
_ABORT_S = 5.0
_GUARDED_ABORT_S = 15.0
"""Without `on-fail=block`, the VM has to be put into maintenance first."""


def pause_budget_ms(vm: VM, policy: MigrationPolicy) -> int:
    """The longest pause that vmferry may allow this guest."""
    return policy.max_pause_ms or max(DEFAULT_MAX_PAUSE_MS, first_pause_ms(vm))


def first_pause_ms(vm: VM) -> int:
    """The pause that a migration is allowed without vmferry."""
    return vm.settings.migration_downtime_ms or QEMU_PAUSE_MS


def allowed_pause_ms(vm: VM, migration: Migration, budget_ms: int) -> int:
    """The pause that is due now. From the third pass on it rises by the same factor with each, and
    at once to the budget when time runs short."""
    first_ms = min(first_pause_ms(vm), budget_ms)
    step = max(0, (migration.iteration or 1) - 2)
    pass_s = (needed_downtime_ms(migration) or 0) / 1000
    spare_s = _spare_s(vm, migration)
    if step >= STEPS or (pass_s and spare_s is not None and spare_s < (STEPS + 1) * pass_s):
        return budget_ms
    if step == 0:
        return first_ms
    return min(budget_ms, int(round(first_ms * (budget_ms / first_ms) ** (step / STEPS), -1)))


def must_abort(vm: VM, migration: Migration, stalled_s: float) -> bool:
    """`stalled_s`: for how long neither the passes, the pause nor the throttle have improved."""
    spare_s = _spare_s(vm, migration)
    pass_s = (needed_downtime_ms(migration) or 0) / 1000
    is_hopeless = stalled_s > max(PATIENCE_S, STEPS * pass_s)
    return is_hopeless or (spare_s is not None and spare_s <= 0)


def cannot_arrive(migration: Migration, best_rate: float, unsent_bytes: float) -> bool:
    """Whether the timeout comes before the end of this pass, even at the best recent rate.

    Empty pages take no time. So in the first pass only `unsent_bytes` count: what is surely in use
    and has not been sent.
    """
    if migration.remaining_bytes is None or migration.deadline_s is None or not best_rate:
        return False
    left_bytes: float = migration.remaining_bytes
    if (migration.iteration or 1) == 1:
        left_bytes = min(left_bytes, unsent_bytes)
    return left_bytes / best_rate > migration.deadline_s


def _spare_s(vm: VM, migration: Migration) -> float | None:
    """The time until an abort has to begin."""
    if migration.deadline_s is None or vm.migrate_to_timeout_s is None:
        return None
    margin_s = _ABORT_S if vm.blocks_on_failure else _GUARDED_ABORT_S
    return migration.deadline_s - min(margin_s, vm.migrate_to_timeout_s / 3)


def explain_abort(migration: Migration, budget_ms: int) -> tuple[str, str]:
    """Why the copy was given up, and what would let it finish."""
    what = f"the copy of {migration.vm} was aborted after {span_text(migration.elapsed_s)}"
    needed_ms = needed_downtime_ms(migration)
    if needed_ms is not None and needed_ms > budget_ms:
        return (
            f"{what}, since it does not converge with a pause of {pause_text(budget_ms)}",
            f"a pause of {pause_text(needed_ms)} would do: --max-pause {needed_ms}ms",
        )
    rest = ""
    if migration.remaining_bytes is not None and migration.rate_bytes_per_s:
        rate = rate_text(migration.rate_bytes_per_s)
        rest = f", with {bytes_text(migration.remaining_bytes)} left at {rate}"
    return (
        f"{what}, since it could not end before its timeout{rest}",
        "no pause would do: check the link, or give migrate_to a longer timeout",
    )
