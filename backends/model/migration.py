"""What the operator allows a live migration, what is expected of it, and what it took.

With compression, fewer bytes cross the network than the guest's memory has. A figure counts those
only if its name says so: `wire`, `link`, `line` or `limit`. Every other one counts whole pages, and
`compression_ratio` converts between the two.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping

from msgspec import Struct, field

from backends.model.durations import seconds_of
from backends.model.text import bytes_text, span_text

QEMU_PAUSE_MS = 300
"""QEMU's default `downtime-limit`: what can be sent in this time is sent with the guest paused."""
DEFAULT_MAX_PAUSE_MS = 500
LONGEST_PAUSE_MS = 2_000_000
"""QEMU refuses a higher `downtime-limit`."""
AUTO_CONVERGE = "--auto-converge"
THROTTLE_TEXT = "auto-converge (which throttles the guest if necessary)"
STRONGEST_THROTTLE_PERCENT = 99
SAFE_STREAMS_SINCE = (9, 2, 1)
"""With an earlier QEMU, parallel streams can corrupt memory or crash the guest."""
_SEVERAL_STREAMS_SINCE = (11, 0)
"""With an earlier QEMU, a late abort or failure of several streams can leave the guest unable to
migrate until it is restarted (QEMU's commit 37c74b1dbb)."""
MOST_STREAMS = 4
"""Too few to compress a link of 10 Gbit/s, on which published trials disagree about the gain."""
WORTHWHILE_RATIO = 1.15
"""Compression that saves less than this has gained nothing."""
TOLERANCE = 1.5
"""Most migrations are meant to end within this factor of their figure."""
USUAL_ROUTE = "%n"
"""A route is the host to which the memory is sent, with this for the name of the target."""
FREE_PORT = "free"
"""In place of a port's number: the target's libvirt picks one that is free."""
ANY_PORT = "any port"
"""The agent draws the port by chance, or it is not known."""
NO_PORT = "none"
"""The memory is tunnelled."""


class MigrationPolicy(Struct, frozen=True):
    """Holds for every migration that vmferry causes. Stored on disk: fields keep their names."""

    protect: bool = True
    """Whether `on-fail=block` is set for the move, and the VM is recovered after a failure."""
    max_pause_ms: int | None = None
    """`None`: `DEFAULT_MAX_PAUSE_MS`, or the VM's own `migration_downtime` if that is more."""
    tune: bool = True
    """Whether timeout and options are fitted to the forecast."""


DEFAULT_POLICY = MigrationPolicy()


class DirtyCount(Struct, frozen=True):
    """A moment of a copy at which QEMU has counted the memory that is left."""

    at_s: float
    """Since the migration began."""
    left_bytes: int
    passes: float
    """The number of the pass that begins here; a fraction within a pass."""
    throttle_percent: int | None = None
    keeps_iteration: bool = False
    """Whether QEMU has counted without raising its iteration, as 11.1 does within a pass."""
    lowest_bytes: int | None = None
    """How far the memory left had fallen since the copy first stalled; `None` if it never has."""

    @property
    def has_lost_progress(self) -> bool:
        """Whether the copy had got further after a stall, and the guest has undone that."""
        return self.lowest_bytes is not None and self.left_bytes > self.lowest_bytes


class GuestSample(Struct, frozen=True):
    """What the source says before a migration."""

    dirty_rate_bytes_per_s: int | None = None
    resident_bytes: int | None = None
    """Memory that the guest has never touched is not resident, and is not sent."""
    link_bytes_per_s: int | None = None
    """Nominal. No copy is faster, but it may be much slower."""
    route: str = USUAL_ROUTE
    others_used_bytes: Mapping[str, int] = {}
    """Of the VMs there whose migrations Pacemaker has timed."""


class Ends(Struct, frozen=True):
    """What decides whether an option of a migration is safe. `None`: not known, or not asked."""

    source_qemu: tuple[int, ...] | None = None
    """The version that runs the guest. After an update, that is not the installed one."""
    target_qemu: tuple[int, ...] | None = None
    can_close: bool | None = None
    """Whether this login can close the migration's connections on the source."""
    has_zstd: bool = False
    """Whether QEMU and libvirt are known to have it at both ends."""
    idle_cores: int = 0
    """Those that QEMU may use, at the end that has fewer."""
    may_keep_old_pages: bool = False
    """Whether streams could leave other content where the guest has empty pages."""

    @property
    def is_throttle_safe(self) -> bool:
        """Whether the guest survives the loss of the target with auto-converge. Since QEMU 9.2, it
        stands still until the connections are closed, and then crashes."""
        return self.source_qemu is not None and self.source_qemu < (9, 2)

    @property
    def safe_streams(self) -> int:
        """How many parallel streams may be used, with or without compression."""
        # The target counts too: a rescue may send the guest back with the same options.
        oldest = min(self.source_qemu or (), self.target_qemu or ())
        if oldest < SAFE_STREAMS_SINCE or self.may_keep_old_pages:
            return 0
        if not self.can_close:
            return 0  # Once the target is lost, they end only if their connections are closed.
        return MOST_STREAMS if oldest >= _SEVERAL_STREAMS_SINCE else 1


class WorstCase(Struct, frozen=True):
    """The slowest that a migration may be. It decides the tuning, and is not shown."""

    bytes_per_s: float
    first_pass_s: float
    """How long it takes to send all memory once."""
    duration_s: float
    """Infinite if it does not finish unless the guest is throttled."""
    timeout_s: float

    @property
    def stalls(self) -> bool:
        return self.duration_s == math.inf


class Estimate(Struct, frozen=True):
    """The forecast for a migration that has not begun."""

    vm: str
    source: str
    target: str
    expected_s: float | None = None
    """If it has the line to itself. `None` unless earlier migrations give it a basis."""
    line_s: float = 0.0
    """How much of that time the line has no room for another copy."""
    copied_bytes: int | None = None
    """The most that its first pass sends."""
    pause_ms: tuple[int, int] | None = None
    """The least and the most."""
    finishes: bool | None = None
    """Whether the copy converges within the allowed pause, if the guest is not slowed down."""
    is_busy: bool = False
    """Whether the guest dirties memory nearly as fast as `bytes_per_s`, or faster."""
    bytes_per_s: float | None = None
    """The measured speed, or else the most that the link and the VM's limit allow."""
    dirty_rate_bytes_per_s: int | None = None
    link_bytes_per_s: int | None = None
    resident_bytes: int | None = None
    option: str | None = None
    """Of `virsh migrate`: the one that rules out a forecast."""
    worst: WorstCase | None = None
    """`None` if the size of its memory is not known."""
    slowest_bytes_per_s: float | None = None
    """The least that its copy sends if it has the line to itself."""
    line_bytes_per_s: float | None = None
    """What the line has carried in earlier migrations."""
    speed_limit_bytes_per_s: int | None = None
    timeout_s: float | None = None
    """The VM's own, of `migrate_to`."""
    port: str = FREE_PORT
    """Where the target waits for the memory, once the migration is tuned."""
    can_throttle: bool = False
    """Whether vmferry could add auto-converge to the VM's own options."""
    has_stalled: bool = False
    """Whether an attempt without auto-converge has not converged."""
    ends: Ends = Ends()
    """Asked only for a migration that could use an option."""
    compression_ratio: float = 1.0
    """What earlier compressed migrations have shown, if this one is compressed."""
    usable_streams: int = 0
    """The most compressed streams that it could get; 0 if they are unsafe or have proved futile."""
    streams: int = 0
    """In how many streams vmferry compresses it."""
    plain: Estimate | None = None
    """The forecast without these `streams`."""


class MigrationResult(Struct, frozen=True):
    """The statistics of libvirt's completed job. Stored on disk: fields keep their names."""

    vm: str
    source: str
    target: str
    duration_s: float
    wire_bytes: int = field(name="sent_bytes")
    pause_ms: int | None = None
    passes: int | None = None
    speed_limit_bytes_per_s: int | None = None
    resident_bytes: int | None = None
    """Of its QEMU process on the target."""
    route: str = USUAL_ROUTE
    ended_at: float | None = None
    uncompressed_bytes: int | None = None
    """What `wire_bytes` was compressed from; `None` without compression."""

    @property
    def copied_bytes(self) -> int:
        """The memory that was sent in all passes."""
        return self.uncompressed_bytes or self.wire_bytes

    @property
    def compression_ratio(self) -> float | None:
        """`None` without compression."""
        if self.uncompressed_bytes is None:
            return None
        return max(1.0, self.uncompressed_bytes / max(1, self.wire_bytes))

    def __str__(self) -> str:
        return self.describe(is_paused=False)

    def describe(self, *, is_paused: bool) -> str:
        """`is_paused`: whether the guest is paused, which a migration does not change."""
        state = "paused" if is_paused else "running"
        return f"{self.vm} is now {state} on {self.target}: {self.figures}"

    @property
    def duration(self) -> str:
        return f"{self.duration_s:.1f} s" if self.duration_s < 3 else span_text(self.duration_s)

    @property
    def figures(self) -> str:
        pause = "" if self.pause_ms is None else f", {pause_text(self.pause_ms)} downtime"
        sent = f"{bytes_text(self.wire_bytes)} sent"
        if (self.compression_ratio or 1) >= WORTHWHILE_RATIO:
            sent = f"{bytes_text(self.copied_bytes)} compressed to {bytes_text(self.wire_bytes)}"
        return f"{self.duration}, {sent}{pause}"


class Arrival(Struct, frozen=True):
    """A live migration that has just ended well. `at`: when that was seen, in epoch seconds."""

    at: float
    result: MigrationResult | None = None


def uses_streams(options: str) -> bool:
    """Return whether these options of `virsh migrate` turn on parallel streams."""
    return "--parallel" in options.split()


def is_compressing(options: str) -> bool:
    """Return whether these options of `virsh migrate` compress the streams, unlike XBZRLE."""
    return re.search(r"--comp-methods[ =]\S*(zstd|zlib)", options) is not None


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
        raise ValueError(
            f"{text!r} is not a duration between 1 ms and {longest}, such as 800ms or 2s"
        )
    return pause_ms
