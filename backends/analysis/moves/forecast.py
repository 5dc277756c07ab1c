"""Whether a running memory copy will finish before its timeout, and what would help. Pure."""

from __future__ import annotations

import math
from enum import StrEnum

from msgspec import Struct

from backends.model.cluster import VM, Migration, Phase
from backends.model.commands import guest_commands
from backends.model.plan import Command

LONGEST_DOWNTIME_MS = 30_000
"""A migration that pauses the guest for longer is no longer live."""
SPEED_IS_KNOWN_AFTER_S = 5.0
_MARGIN = 1.2
_NEARLY = 0.8
MiB = 1 << 20


class ForecastKind(StrEnum):
    FITS = "fits"
    LATE = "late"
    """The copy would end, but after the timeout."""
    STALLED = "stalled"
    """The copy never ends at the current rates."""
    UNKNOWN = "unknown"


class TimeLeft(Struct, frozen=True):
    """How long a copy still takes at the current rates. A bound that is not known is `None`."""

    least_s: float | None
    most_s: float | None
    text: str
    """Such as `about 0:12`, `at most 6:44` or `0:40 to 2:10`."""
    short: str
    """The same for a narrow card, such as `~0:12` or `≤6:44`."""


class Forecast(Struct, frozen=True):
    """How the copy will end, with a sentence for the operator."""

    kind: ForecastKind
    text: str
    eta_s: float | None = None
    """Seconds until arrival, if known."""
    time_left: TimeLeft | None = None
    at_timeout: str | None = None
    """What will happen to a late or stalled copy at its timeout, as a sentence."""

    @property
    def bad(self) -> bool:
        return self.kind in (ForecastKind.LATE, ForecastKind.STALLED)


def forecast_copy(migration: Migration) -> Forecast:
    """How this migration will end if nothing changes."""
    vm, deadline_s, eta_s = migration.vm, migration.deadline_s, migration.eta_s
    if migration.phase in (Phase.SWITCHING, Phase.STOPPING):
        return Forecast(ForecastKind.FITS, f"the memory of {vm} has been copied: {migration.phase}")
    if migration.phase is not Phase.COPYING or migration.preparation:
        return Forecast(ForecastKind.UNKNOWN, f"the migration of {vm} has not started copying")
    if migration.stalled:
        return Forecast(ForecastKind.STALLED, _why_stalled(migration))
    least_s = eta_s if eta_s is not None else _rest_of_pass_s(migration)
    if least_s is not None and deadline_s is not None and least_s > deadline_s:
        text = (
            f"{vm} needs another {least_s:.0f} s, but the timeout of migrate_to expires in "
            f"{deadline_s:.0f} s"
        )
        return Forecast(ForecastKind.LATE, text, eta_s=eta_s)
    if eta_s is None:
        return Forecast(ForecastKind.UNKNOWN, f"it is not known yet when {vm} will arrive")
    text = f"{vm} arrives in about {eta_s:.0f} s"
    if deadline_s is None:
        return Forecast(ForecastKind.UNKNOWN, f"{text}; its timeout is not known", eta_s=eta_s)
    return Forecast(ForecastKind.FITS, text, eta_s=eta_s)


def _rest_of_pass_s(migration: Migration) -> float | None:
    remaining, rate = migration.remaining_bytes, migration.rate_bytes_per_s
    elapsed_s = migration.elapsed_s or 0.0
    if remaining is None or not rate or elapsed_s < SPEED_IS_KNOWN_AFTER_S:
        return None
    if migration.pass_bytes:
        return remaining / rate
    # Empty pages cost almost nothing, so what is left can fall faster than bytes are sent.
    return remaining / max(rate, ((migration.total_bytes or 0) - remaining) / elapsed_s)


def reboots_in_s(vm: VM, migration: Migration) -> float | None:
    """Seconds until Pacemaker reboots the guest if its migration has not ended by then; `None` if
    it would not, or if that is not known."""
    blocks = vm.maintenance or vm.migrate_to_on_fail == "block"
    copying = migration.phase in (Phase.WAITING, Phase.COPYING)
    return migration.deadline_s if copying and not blocks else None


def needed_downtime_ms(migration: Migration) -> int | None:
    """The downtime that would let the copy end at once: the time that a whole pass takes. `None`
    if that is not known, as in the first pass."""
    if not migration.pass_bytes or not migration.rate_bytes_per_s:
        return None
    pass_s = migration.pass_bytes[-1] / migration.rate_bytes_per_s
    return math.ceil(1000 * _MARGIN * pass_s / 50) * 50 or None


def needed_rate_bytes_per_s(migration: Migration) -> float | None:
    """The rate at which the copy would end before the timeout; `None` if it is fast enough, or if
    that is unknown."""
    left, deadline_s = migration.remaining_bytes, migration.deadline_s
    if left is None or not deadline_s or migration.rate_bytes_per_s is None:
        return None
    needed = _MARGIN * (left / deadline_s + (migration.dirty_rate_bytes_per_s or 0))
    return needed if needed > migration.rate_bytes_per_s else None


def suggest_speed(vm: VM, migration: Migration) -> Command | None:
    """The command that raises the speed limit far enough; `None` if that would not help. If the
    copy is slower than its limit, the link is the bottleneck."""
    limit, rate = vm.migration_speed_bytes_per_s, migration.rate_bytes_per_s
    needed = needed_rate_bytes_per_s(migration)
    if limit and rate and needed is not None and needed > limit and rate >= _NEARLY * limit:
        return guest_commands.set_speed(
            vm.domain or vm.id, migration.source, math.ceil(needed / MiB)
        )
    return None


def _why_stalled(migration: Migration) -> str:
    vm, dirty = migration.vm, migration.dirty_rate_bytes_per_s
    rate = migration.rate_bytes_per_s or 0
    if dirty is not None and dirty >= rate:
        return (
            f"{vm}'s migration does not converge: the guest dirties {dirty / MiB:.0f} MiB/s, "
            f"but only {rate / MiB:.0f} MiB/s is sent"
        )
    return f"{vm}'s migration does not converge: each pass has as much to send as the one before"
