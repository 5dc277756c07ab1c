"""Whether a memory copy will finish before its timeout, and what would help. Pure.

A copy sends all memory once, and then repeatedly what the guest has dirtied meanwhile. There are
two signs that it never ends: the guest dirties memory as fast as the copy sends it, or the amount
left at the start of each iteration no longer falls. QEMU knows no dirty rate during the first
iteration. Until then, the forecast compares what is left, at the best speed seen, with the time
left until the timeout.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from enum import StrEnum

from msgspec import Struct

from backends.model import commands
from backends.model.cluster import VM, Migration, Phase
from backends.model.plan import Command
from backends.model.replace import replace

DEFAULT_DOWNTIME_S = 0.3
"""QEMU's default `downtime-limit`: what can be sent in this time is sent with the guest paused."""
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


class Forecast(Struct, frozen=True):
    """A sentence for the operator, and suggestions in words."""

    kind: ForecastKind
    text: str
    helps: tuple[str, ...] = ()
    eta_s: float | None = None
    """Seconds until arrival, if known. During the first iteration this is the minimum."""

    @property
    def bad(self) -> bool:
        return self.kind in (ForecastKind.LATE, ForecastKind.STALLED)


class CopyTrend(Struct, frozen=True):
    """What successive cluster states have shown of one migration: `trend =
    trend.after(migration)`."""

    migration: Migration | None = None
    began_with_bytes: tuple[int, ...] = ()
    """What was left when each iteration was first seen, the newest last."""
    not_falling: int = 0
    """How many iterations in a row began with no less than the one before."""
    first_seen_s: float | None = None
    """Age of the migration when its copy was first seen."""
    first_left_bytes: int = 0
    """What was left to copy at that time."""

    def after(self, migration: Migration | None) -> CopyTrend:
        """The trend with one more observation. `None` or another migration starts a new trend."""
        if migration is None:
            return CopyTrend()
        course = self if _same(self.migration, migration) else CopyTrend()
        left, iteration = migration.remaining_bytes, migration.iteration
        if migration.phase is not Phase.COPYING or left is None or iteration is None:
            return replace(course, migration=migration)
        if not course.began_with_bytes:
            return CopyTrend(migration, (left,), 0, migration.elapsed_s, left)
        before = course.migration.iteration if course.migration else None
        if before is None or iteration <= before:
            return replace(course, migration=migration)
        falls = left < course.began_with_bytes[-1]
        return CopyTrend(
            migration,
            (*course.began_with_bytes[-2:], left),
            0 if falls else course.not_falling + 1,
            course.first_seen_s,
            course.first_left_bytes,
        )

    @property
    def forecast(self) -> Forecast:
        """The forecast from all observations so far."""
        migration = self.migration
        if migration is None:
            return Forecast(ForecastKind.UNKNOWN, "nothing is being migrated")
        vm = migration.vm
        if migration.phase in (Phase.SWITCHING, Phase.STOPPING):
            return Forecast(
                ForecastKind.FITS, f"the memory of {vm} has been copied: {migration.phase.value}"
            )
        if migration.phase is not Phase.COPYING:
            return Forecast(ForecastKind.UNKNOWN, f"the migration of {vm} has not started copying")
        left, rate = migration.remaining_bytes, migration.rate_bytes_per_s
        if left is None or not rate:
            return Forecast(ForecastKind.UNKNOWN, f"the migration speed of {vm} is not known yet")
        if (migration.iteration or 1) <= 1:
            return self._first(migration, left, rate)
        if self._stalled(migration, left, rate):
            return Forecast(
                ForecastKind.STALLED, _why_stalled(migration, rate), self._words(migration)
            )
        return self._later(migration, migration.eta_s)

    def _first(self, migration: Migration, left: int, rate: int) -> Forecast:
        """The forecast for the first iteration. It sends all memory once, so the copy takes at
        least that long."""
        watched_s = 0.0
        if migration.elapsed_s is not None and self.first_seen_s is not None:
            watched_s = migration.elapsed_s - self.first_seen_s
        # Empty pages cost almost nothing, so what is left can fall faster than bytes are sent.
        seen = (self.first_left_bytes - left) / watched_s if watched_s > 0 else 0.0
        least_s = left / max(rate, seen)
        deadline_s = migration.deadline_s
        if deadline_s is None or least_s <= deadline_s:
            return self._later(migration, least_s)
        if watched_s < SPEED_IS_KNOWN_AFTER_S:
            text = f"the migration speed of {migration.vm} is not known for certain yet"
            return Forecast(ForecastKind.UNKNOWN, text)
        return self._later(migration, least_s)

    def _later(self, migration: Migration, eta_s: float | None) -> Forecast:
        vm, deadline_s = migration.vm, migration.deadline_s
        if eta_s is None:
            return Forecast(ForecastKind.UNKNOWN, f"it is not known when {vm} will arrive")
        text = f"{vm} arrives in about {eta_s:.0f} s"
        if deadline_s is None:
            return Forecast(ForecastKind.UNKNOWN, f"{text}; its timeout is not known", eta_s=eta_s)
        if eta_s <= deadline_s:
            return Forecast(ForecastKind.FITS, text, eta_s=eta_s)
        text = (
            f"{vm} needs another {eta_s:.0f} s, but the timeout of migrate_to expires in "
            f"{deadline_s:.0f} s"
        )
        return Forecast(ForecastKind.LATE, text, self._words(migration), eta_s)

    def _stalled(self, migration: Migration, left: int, rate: int) -> bool:
        if max((left, *self.began_with_bytes[-1:])) <= rate * DEFAULT_DOWNTIME_S:
            return False
        dirty = migration.dirty_rate_bytes_per_s
        if dirty is not None and dirty >= rate:
            return True
        # States arrive a few times a second, so an iteration is first seen some time after it
        # began. If the dirty rate is low, one iteration that began with no less proves nothing.
        sure = dirty is None or dirty >= _NEARLY * rate
        return self.not_falling >= (1 if sure else 2)

    def _words(self, migration: Migration) -> tuple[str, ...]:
        words = []
        downtime_ms = needed_downtime_ms(migration, self)
        if downtime_ms is not None:
            words.append(f"allow the guest to pause for {downtime_ms} ms")
        rate = needed_rate_bytes_per_s(migration)
        if rate is not None:
            words.append(f"copy faster: at {math.ceil(rate / MiB)} MiB/s it would arrive in time")
        words.append("abort: the guest keeps running where it is")
        words.append("guard it: then the timeout does not restart the guest")
        return tuple(words)


def reboots_in_s(vm: VM, migration: Migration) -> float | None:
    """Seconds until Pacemaker reboots the guest if its migration has not ended by then; `None` if
    it would not, or if that is not known."""
    blocks = vm.maintenance or vm.migrate_to_on_fail == "block"
    copying = migration.phase in (Phase.WAITING, Phase.COPYING)
    return migration.deadline_s if copying and not blocks else None


def needed_downtime_ms(migration: Migration, course: CopyTrend | None = None) -> int | None:
    """The downtime that would let the copy end at once: what an iteration begins with, divided by
    the rate.

    `None` if that is unknown, as in the first iteration, or longer than `LONGEST_DOWNTIME_MS`.
    """
    left, rate = migration.remaining_bytes, migration.rate_bytes_per_s
    if left is None or not rate or (migration.iteration or 1) <= 1:
        return None
    if course is not None:
        left = max((left, *course.began_with_bytes[-1:]))
    needed_ms = math.ceil(1000 * _MARGIN * left / rate / 50) * 50
    return needed_ms if 0 < needed_ms <= LONGEST_DOWNTIME_MS else None


def needed_rate_bytes_per_s(migration: Migration) -> float | None:
    """The rate at which the copy would end before the timeout; `None` if it is fast enough, or if
    that is unknown."""
    left, deadline_s = migration.remaining_bytes, migration.deadline_s
    if left is None or not deadline_s or migration.rate_bytes_per_s is None:
        return None
    needed = _MARGIN * (left / deadline_s + (migration.dirty_rate_bytes_per_s or 0))
    return needed if needed > migration.rate_bytes_per_s else None


def suggestions(
    vm: VM, migration: Migration, course: CopyTrend | None = None
) -> tuple[Command, ...]:
    """The commands that would help a copy to finish, the least intrusive first. See
    `CopyTrend.forecast`."""
    return tuple(_helps(vm, migration, course))


def _helps(vm: VM, migration: Migration, course: CopyTrend | None) -> Iterator[Command]:
    if migration.phase is not Phase.COPYING:
        return
    domain = vm.domain or vm.id
    limit, rate = vm.migration_speed_bytes_per_s, migration.rate_bytes_per_s
    needed = needed_rate_bytes_per_s(migration)
    # If the copy is slower than its limit, the link is the bottleneck, and a higher limit changes
    # nothing.
    if limit and rate and needed is not None and needed > limit and rate >= _NEARLY * limit:
        yield commands.set_speed(domain, migration.source, math.ceil(needed / MiB))
    downtime_ms = needed_downtime_ms(migration, course)
    if downtime_ms is not None:
        yield commands.set_downtime(domain, migration.source, downtime_ms)


def _same(before: Migration | None, now: Migration) -> bool:
    if before is None:
        return True
    who = (before.vm, before.source) == (now.vm, now.source)
    younger = (now.elapsed_s or 0.0) + 1.0 < (before.elapsed_s or 0.0)
    return who and not younger and (now.iteration or 1) >= (before.iteration or 1)


def _why_stalled(migration: Migration, rate: int) -> str:
    vm, dirty = migration.vm, migration.dirty_rate_bytes_per_s
    if dirty is not None and dirty >= rate:
        return (
            f"{vm}'s migration does not converge: the guest dirties {dirty / MiB:.0f} MiB/s, "
            f"but only {rate / MiB:.0f} MiB/s is sent"
        )
    return (
        f"{vm}'s migration does not converge: each iteration has as much to send as the one before"
    )
