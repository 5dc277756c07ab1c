"""The pre-copy model of a live migration: what is sent, what is dirtied meanwhile, when it ends."""

from __future__ import annotations

from msgspec import Struct

from backends.analysis.moves.progress import KEPT_PASSES
from backends.model.migration import QEMU_PAUSE_MS

DEFAULT_DOWNTIME_S = QEMU_PAUSE_MS / 1000


class PreCopy(Struct):
    """One copy of a guest's memory. The first iteration sends all of it. Each further one sends
    what was dirtied during the one before. Once the rest can be sent within the downtime limit, the
    guest is halted for it."""

    total_bytes: float
    dirty_rate_bytes_per_s: float
    working_set_bytes: float
    downtime_limit_s: float = DEFAULT_DOWNTIME_S
    iteration: int = 1
    remaining_bytes: float = -1.0
    dirtied_bytes: float = 0.0
    halted: bool = False
    done: bool = False
    downtime_s: float = 0.0
    """An estimate while the guest runs, the real value once it is halted."""
    pass_bytes: tuple[int, ...] = ()
    sent_bytes: float = 0.0
    throttle_percent: int | None = None
    """`None` without auto-converge."""

    @property
    def throttled_bytes_per_s(self) -> float:
        return self.dirty_rate_bytes_per_s * (1 - (self.throttle_percent or 0) / 100)

    def __post_init__(self) -> None:
        if self.remaining_bytes < 0:
            self.remaining_bytes = self.total_bytes
            self.downtime_s = self.downtime_limit_s

    def advance(self, seconds: float, bandwidth_bytes_per_s: float) -> float:
        """Copy for that long at most. Returns the seconds left over once the copy is done."""
        while seconds > 0 and not self.done and bandwidth_bytes_per_s > 0:
            spent = min(seconds, self.remaining_bytes / bandwidth_bytes_per_s)
            self._send(spent, bandwidth_bytes_per_s)
            seconds -= spent
            if self.remaining_bytes <= 0.5:
                self._next(bandwidth_bytes_per_s)
        return seconds

    def _send(self, seconds: float, bandwidth: float) -> None:
        self.remaining_bytes = max(0.0, self.remaining_bytes - seconds * bandwidth)
        self.sent_bytes += seconds * bandwidth
        if not self.halted:
            dirtied = self.dirtied_bytes + seconds * self.throttled_bytes_per_s
            self.dirtied_bytes = min(dirtied, self.working_set_bytes, self.total_bytes)

    def _next(self, bandwidth: float) -> None:
        if self.halted:
            self.done = True
            return
        self.remaining_bytes, self.dirtied_bytes = self.dirtied_bytes, 0.0
        self.iteration += 1
        self.pass_bytes = (*self.pass_bytes, round(self.remaining_bytes))[-KEPT_PASSES:]
        if self.throttle_percent is not None and self.throttled_bytes_per_s > bandwidth / 2:
            self.throttle_percent = min(99, max(20, self.throttle_percent + 10))  # QEMU's steps
        self.downtime_s = self.remaining_bytes / bandwidth
        self.halted = self.downtime_s <= self.downtime_limit_s
        self.done = self.halted and self.remaining_bytes <= 0.5
