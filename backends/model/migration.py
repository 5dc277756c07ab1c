"""What the operator allows a live migration, what is expected of it, and what it took."""

from __future__ import annotations

from msgspec import Struct

from backends.model.durations import seconds_of
from backends.model.text import bytes_text, span_text

QEMU_PAUSE_MS = 300
"""QEMU's default `downtime-limit`: what can be sent in this time is sent with the guest paused."""
DEFAULT_MAX_PAUSE_MS = 500
LONGEST_PAUSE_MS = 2_000_000
"""QEMU refuses a higher `downtime-limit`."""
USUAL_ROUTE = "%n"
"""A route is the host to which the memory is sent, with this for the name of the target."""


class MigrationPolicy(Struct, frozen=True):
    """Holds for every migration that vmferry causes. Stored on disk: fields keep their names."""

    protect: bool = True
    """Whether `on-fail=block` is set for the move, and the VM is recovered after a failure."""
    max_pause_ms: int | None = None
    """`None`: `DEFAULT_MAX_PAUSE_MS`, or the VM's own `migration_downtime` if that is more."""
    tune: bool = True
    """Whether timeout and options are fitted to the forecast."""


DEFAULT_POLICY = MigrationPolicy()


class Estimate(Struct, frozen=True):
    """The forecast for a migration that has not begun. Ranges are the least and the most."""

    vm: str
    source: str
    target: str
    finishes: bool | None = None
    """Whether the copy converges within the allowed pause, if the guest is not slowed down."""
    duration_s: tuple[float, float] | None = None
    pause_ms: tuple[int, int] | None = None
    first_pass_s: float | None = None
    """The longest that it takes to send all memory once."""
    rate_bytes_per_s: tuple[int, int] | None = None
    dirty_rate_bytes_per_s: int | None = None
    link_bytes_per_s: int | None = None
    resident_bytes: int | None = None
    may_stall: bool = False
    option: str | None = None
    """Of `virsh migrate`: the one that rules out a forecast."""
    is_timed: bool = False
    """Whether it rests on earlier migrations."""


class MigrationResult(Struct, frozen=True):
    """The statistics of libvirt's completed job. Stored on disk: fields keep their names."""

    vm: str
    source: str
    target: str
    duration_s: float
    sent_bytes: int
    pause_ms: int | None = None
    passes: int | None = None
    speed_limit_bytes_per_s: int | None = None
    resident_bytes: int | None = None
    """Of its QEMU process on the target."""
    route: str = USUAL_ROUTE

    def __str__(self) -> str:
        duration = f"{self.duration_s:.1f} s" if self.duration_s < 3 else span_text(self.duration_s)
        pause = "" if self.pause_ms is None else f", paused {pause_text(self.pause_ms)}"
        return f"{self.vm} is on {self.target}: {duration}, {bytes_text(self.sent_bytes)}{pause}"


def pause_text(pause_ms: int) -> str:
    """Such as `85 ms`, `2.5 s`."""
    return f"{round(pause_ms / 1000, 2):g} s" if pause_ms >= 1000 else f"{pause_ms} ms"


def parse_pause_ms(text: str) -> int:
    """A duration, or milliseconds without a unit, as in libvirt. Raises `ValueError`."""
    words = f"{text}ms" if text.strip().isdecimal() else text.strip()
    seconds = seconds_of(words) if words[-1:].isalpha() else None
    pause_ms = round(min(1000 * (seconds or 0), LONGEST_PAUSE_MS + 1))
    if not 1 <= pause_ms <= LONGEST_PAUSE_MS:
        longest = pause_text(LONGEST_PAUSE_MS)
        raise ValueError(f"{text!r} is no pause between 1 ms and {longest}, such as 800ms or 2s")
    return pause_ms
