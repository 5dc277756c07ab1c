"""How much memory a node can give to a guest, whatever /proc/meminfo counts as cached."""

from __future__ import annotations

import subprocess

import pytest

from backends.clusters.hypervisor import meminfo, stats
from backends.clusters.hypervisor.stats import Sample

GiB = 1 << 30
MEMINFO = f"""MemTotal:       {64 << 20} kB
MemFree:        {10 << 20} kB
MemAvailable:   {16 << 20} kB
Buffers:        {1 << 20} kB
Cached:         {40 << 20} kB
Shmem:          {34 << 20} kB
HugePages_Free:     512
/sys/kernel/mm/hugepages/hugepages-2048kB/free_hugepages:512
/sys/kernel/mm/hugepages/hugepages-1048576kB/free_hugepages:3
"""
"""A node whose guests have 34 GiB of shared memory, and 4 GiB of huge pages are free."""


def told_by_libvirt() -> Sample:
    kib = {"total": 64 << 20, "free": 10 << 20, "buffers": 1 << 20, "cached": 40 << 20}
    total, used = stats.memory(kib)
    return Sample(0.0, {}, memory_bytes=total, memory_used_bytes=used)


def test_the_shared_memory_of_guests_is_not_free() -> None:
    known = meminfo.corrected(told_by_libvirt(), meminfo.parse(MEMINFO))
    assert (known.memory_bytes, known.memory_used_bytes) == (64 * GiB, 48 * GiB)
    assert known.free_huge_pages_bytes == 4 * GiB


@pytest.mark.parametrize(
    ("counters", "free_gib"),
    [
        ({"resv": 512}, 3),
        ({"nr_overcommit": 2048, "surplus": 1024}, 6),
        ({"nr_overcommit": 2**64 - 1}, 20),
    ],
    ids=["reserved", "on demand", "no more than is available"],
)
def test_free_huge_pages_are_those_that_a_guest_would_get(counters, free_gib):
    pool = "/sys/kernel/mm/hugepages/hugepages-2048kB"
    lines = (f"{pool}/{name}_hugepages:{count}\n" for name, count in counters.items())
    assert meminfo.parse(MEMINFO + "".join(lines)).free_huge_pages_bytes == free_gib * GiB


def test_what_is_available_is_not_guessed() -> None:
    assert meminfo.parse("MemTotal: 5 kB\nMemFree: 3 kB\n") is None
    assert meminfo.corrected(told_by_libvirt(), None).memory_used_bytes is None


@pytest.mark.parametrize(
    ("pool", "cached_gib", "is_outdated"),
    [(0, 40, False), (0, 38, True), (0, 42, True), (512, 40, True)],
)
def test_a_guest_matters_only_with_shared_memory_or_huge_pages(pool, cached_gib, is_outdated):
    """A pool counts even if none of its pages is free."""
    text = MEMINFO.partition("/sys")[0] + f"/sys/kernel/mm/hugepages/x/nr_hugepages:{pool}\n"
    sample = Sample(0.0, {}, cached_bytes=cached_gib * GiB)
    assert meminfo.is_outdated(meminfo.parse(text), sample) is is_outdated


def test_this_machine_answers() -> None:
    done = subprocess.run(("sh", "-c", meminfo.SCRIPT), capture_output=True, text=True, check=True)
    assert meminfo.parse(done.stdout) is not None
