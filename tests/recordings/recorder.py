"""Plays a load against a QEMU, and notes its figures three times a second, as vmferry does."""

import itertools
import random
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from recordings.loads import MEMORY_GIB, Load
from recordings.qemu import PAGE_BYTES, Qemu, start_qemu
from support.recordings import Recording, Row

MIB, GIB = 1 << 20, 1 << 30
WRITE_INTERVAL_S = 0.04
SAMPLE_INTERVAL_S = 1 / 3
STREAMS = 4


def record(name: str, load: Load, command: Sequence[str]) -> Recording:
    """Migrate until the copy ends, or until the load's time limit."""
    with tempfile.TemporaryDirectory() as folder:
        memory = Path(folder, "memory")
        _write_memory(memory, load)
        with start_qemu(command, memory) as qemu:
            _start_copy(qemu, load)
            *samples, end = _follow_copy(qemu, load)
    rows = tuple(_make_row(each) for each in samples if each["status"] == "active")
    return Recording(
        load=name,
        qemu=qemu.version,
        scale=load.scale,
        link_mib_per_s=load.link_mib_per_s,
        writes_mib_per_s=load.writes_mib_per_s,
        options=tuple(load.options.split()),
        status=end["status"],
        took_ms=end.get("total-time") or rows[-1].time_elapsed,
        downtime_ms=end.get("downtime"),
        rows=rows,
    )


def _write_memory(path: Path, load: Load) -> None:
    """A third of each page in use is random, so that the memory packs three to one."""
    chance = random.Random(1)
    run = 8
    with path.open("wb") as file:
        for _ in range(MEMORY_GIB * GIB // load.scale // (run * PAGE_BYTES)):
            random_bytes = PAGE_BYTES // 3 if chance.random() < load.used_share else 0
            for _ in range(run):
                file.write(chance.randbytes(random_bytes).ljust(PAGE_BYTES, b"\0"))


def _start_copy(qemu: Qemu, load: Load) -> None:
    capabilities = [
        {"capability": "multifd", "state": "parallel" in load.options},
        {"capability": "auto-converge", "state": "auto-converge" in load.options},
    ]
    parameters = {
        "max-bandwidth": load.link_mib_per_s * MIB // load.scale,
        "multifd-channels": STREAMS,
        "multifd-compression": "zstd" if "zstd" in load.options else "none",
    }
    qemu.ask("migrate-set-capabilities", {"capabilities": capabilities})
    qemu.ask("migrate-set-parameters", parameters)
    qemu.ask("migrate", {"uri": qemu.sink_uri})


def _follow_copy(qemu: Qemu, load: Load) -> Iterator[dict[str, Any]]:
    """Write as the guest would, and yield the answers to `query-migrate` up to the final one."""
    pages = _choose_pages(load)
    owed_pages, throttle_percent = 0.0, 0
    started = written = due = time.monotonic()
    while True:
        time.sleep(WRITE_INTERVAL_S)
        now = time.monotonic()
        owed_pages += (now - written) * _pages_per_s(load, now - started, throttle_percent)
        qemu.dirty([*itertools.islice(pages, int(owed_pages))])
        written, owed_pages = now, owed_pages % 1
        if now < due:
            continue
        due = max(due + SAMPLE_INTERVAL_S, now)
        yield (sample := qemu.ask("query-migrate"))
        if sample["status"] in ("completed", "cancelled", "failed"):
            return
        throttle_percent = sample.get("cpu-throttle-percentage", 0)
        if sample["status"] == "active" and now - started > load.limit_s:
            qemu.ask("migrate_cancel")


def _choose_pages(load: Load) -> Iterator[int]:
    count = load.working_set_gib * GIB // load.scale // PAGE_BYTES
    chance = random.Random(1)
    for turn in itertools.count():
        yield turn % count if load.is_sequential else chance.randrange(count)


def _pages_per_s(load: Load, elapsed_s: float, throttle_percent: int) -> float:
    if load.burst_s and elapsed_s // load.burst_s % 2:
        return 0.0
    writes_mib_per_s = load.writes_mib_per_s
    if load.change and elapsed_s >= load.change[0]:
        writes_mib_per_s = load.change[1]
    running_share = 1 - throttle_percent / 100 if load.is_throttled else 1
    return writes_mib_per_s * MIB / load.scale / PAGE_BYTES * running_share


def _make_row(sample: dict[str, Any]) -> Row:
    """Convert QEMU's figures as libvirt does."""
    ram = sample["ram"]
    return Row(
        time_elapsed=sample["total-time"],
        data_total=ram["total"],
        data_remaining=ram["remaining"],
        memory_bps=round(ram["mbps"] * 1_000_000 / 8),
        memory_dirty_rate=ram.get("dirty-pages-rate", 0),
        memory_iteration=ram["dirty-sync-count"],
        downtime=sample.get("expected-downtime"),
        auto_converge_throttle=sample.get("cpu-throttle-percentage"),
        memory_normal=ram["normal"],
    )
