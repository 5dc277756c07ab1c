"""The guests and links that can be recorded. Sizes and rates are those before scaling."""

from dataclasses import dataclass
from typing import Any

MEMORY_GIB = 64


@dataclass(frozen=True)
class Load:
    link_mib_per_s: int
    """QEMU's speed limit. It is coarse with several streams, so the real rate can be higher."""
    working_set_gib: int
    writes_mib_per_s: int
    options: str = ""
    """Any of `auto-converge`, `parallel` and `zstd`."""
    used_share: float = 1.0
    """The share of the memory that is not zero."""
    is_sequential: bool = False
    """Whether the guest goes round its working set in order, instead of writing at random."""
    is_throttled: bool = True
    """Whether auto-converge slows the writes. It does not slow a device's DMA."""
    burst_s: int | None = None
    """The guest writes for this long, and then rests for as long."""
    change: tuple[int, int] | None = None
    """After so many seconds, the guest changes to writing so many MiB/s."""
    limit_s: int = 345
    """When the recorder cancels the copy."""
    scale: int = 128
    """The divisor. QEMU keeps to its speed limit badly below about 3 MiB/s."""


def _changing(working_set_gib: int, writes_mib_per_s: int, options: str = "", **more: Any) -> Load:
    """No throttle slows these writes, so only the load itself decides whether the copy ends."""
    return Load(
        1120, working_set_gib, writes_mib_per_s, options, is_throttled=False, scale=256, **more
    )


LOADS = {
    # These finish by themselves.
    "db-10g": Load(1120, 48, 400, scale=64),
    "db-25g-parallel": Load(2800, 48, 400, "parallel", scale=64),
    "db-zstd": Load(112, 48, 700, "parallel zstd", scale=64),
    "windows-10g": Load(1120, 2, 60, used_share=0.3, scale=64),
    "windows-25g-parallel": Load(2800, 2, 60, "parallel", used_share=0.3, scale=64),
    "slow-10g": Load(1120, 48, 950),
    "sequential-10g": Load(1120, 24, 800, is_sequential=True),
    # These finish with auto-converge.
    "db-10g-converge": Load(1120, 48, 400, "auto-converge", scale=64),
    "db-1g-converge": Load(112, 48, 45, "auto-converge", limit_s=1200, scale=32),
    "hot-10g-converge": Load(1120, 8, 2000, "auto-converge", scale=64),
    "even-5g-converge": Load(560, 48, 640, "auto-converge", limit_s=420),  # QEMU sends 635.
    "hot-25g-parallel-converge": Load(2800, 24, 4000, "parallel auto-converge"),
    "hot-5g-parallel-converge": Load(560, 16, 1600, "parallel auto-converge", scale=32),
    "bursts-10g-converge": Load(1120, 48, 2400, "auto-converge", burst_s=20),
    "sequential-10g-converge": Load(1120, 24, 1500, "auto-converge", is_sequential=True),
    # These stall, and finish because the guest calms down.
    "calms-10g": _changing(32, 3000, change=(165, 20)),
    "calms-10g-converge": _changing(60, 6000, "auto-converge", change=(205, 30)),
    "eases-10g-converge": _changing(48, 3000, "auto-converge", change=(120, 500)),
    "stops-10g-converge": _changing(60, 6000, "auto-converge", change=(205, 0)),
    # These would finish, but the guest becomes busy.
    "wakes-10g": _changing(24, 900, change=(85, 3000), limit_s=250),
    "wakes-10g-converge": _changing(24, 900, "auto-converge", change=(85, 3000), limit_s=300),
    # These never finish.
    "dma-bursts-10g-converge": _changing(56, 5000, "auto-converge", burst_s=20, limit_s=420),
    "dma-sequential-10g-converge": _changing(56, 1500, "auto-converge", is_sequential=True),
    "hot-10g": Load(1120, 8, 2000, limit_s=240),
    "hot-large-10g": Load(1120, 56, 2240),
    "dma-10g-converge": Load(1120, 48, 2240, "auto-converge", is_throttled=False),
}
