"""How much memory a node could still give to a guest, which libvirt does not report. Pure.

libvirt reports `Cached` of /proc/meminfo as it is. That includes shared memory, and so the memory
of each guest on a memfd (virtiofs, vhost-user), which no other guest can have. `MemFree` does not
include free huge pages, which guests can have if they ask for them.
"""

from __future__ import annotations

import re

from msgspec import Struct

from backends.clusters.hypervisor.stats import KiB, Sample
from backends.model.huge_pages import POOL_FILES, parse_pools
from backends.model.replace import replace

SCRIPT = (
    f'grep -EHs "^(MemFree|MemAvailable|Buffers|Cached):|^[0-9]" /proc/meminfo {POOL_FILES}; true'
)
_LINE = re.compile(r"(\w+): +(\d{1,15}) kB$", re.MULTILINE)
_HAS_HUGE = re.compile(r"_hugepages:[1-9]")
NOTICED_BYTES = 128 << 20
"""A smaller change of the cache is not worth a command."""


class NodeMemory(Struct, frozen=True):
    """`held_cache_bytes`: what libvirt counts as free or cached, but is not available."""

    held_cache_bytes: int
    free_huge_pages_bytes: int
    cached_bytes: int = 0
    has_huge_pages: bool = False


def parse(text: str) -> NodeMemory | None:
    """Parse the output of `SCRIPT`. `None` without `MemAvailable`, which Linux has since 3.14."""
    told = {name: int(kib) for name, kib in _LINE.findall(text)}
    if not {"MemFree", "MemAvailable"} <= told.keys():
        return None
    free_and_cached = told["MemFree"] + told.get("Buffers", 0) + told.get("Cached", 0)
    huge_bytes = parse_pools(text, told["MemAvailable"] * KiB).total_bytes
    held_bytes = (free_and_cached - told["MemAvailable"]) * KiB
    cached_bytes = told.get("Cached", 0) * KiB
    return NodeMemory(held_bytes, huge_bytes, cached_bytes, bool(_HAS_HUGE.search(text)))


def is_outdated(memory: NodeMemory | None, sample: Sample) -> bool:
    """Whether the domains that have come or gone since `memory` was read may have changed it.
    libvirt itself counts the memory of a guest that has neither huge pages nor shared memory."""
    if memory is None or memory.has_huge_pages or sample.cached_bytes is None:
        return True
    return abs(sample.cached_bytes - memory.cached_bytes) >= NOTICED_BYTES


def corrected(sample: Sample, memory: NodeMemory | None) -> Sample:
    """The sample with the memory that is really used; `None` if `memory` is unknown."""
    if memory is None or sample.memory_bytes is None or sample.memory_used_bytes is None:
        return replace(sample, memory_used_bytes=None)
    used = min(max(0, sample.memory_used_bytes + memory.held_cache_bytes), sample.memory_bytes)
    return replace(
        sample, memory_used_bytes=used, free_huge_pages_bytes=memory.free_huge_pages_bytes
    )
