"""The figures that real QEMUs reported during large copies. `python -m recordings` adds to them."""

import gzip
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import msgspec

from support.paths import TESTS

FOLDER = TESTS / "samples" / "copies"
SUFFIX = ".json.gz"
SCALED = ("data_total", "data_remaining", "memory_bps", "memory_dirty_rate", "memory_normal")
OUTGOING_MIGRATION = {"type": 2, "operation": 5}


class Row(NamedTuple):
    """One sample as it was recorded, with the names and units of libvirt's job statistics."""

    time_elapsed: int
    data_total: int
    data_remaining: int
    memory_bps: int
    memory_dirty_rate: int
    memory_iteration: int
    downtime: int | None
    auto_converge_throttle: int | None
    memory_normal: int


class Recording(msgspec.Struct, frozen=True):
    load: str
    """A name in `recordings.loads.LOADS`."""
    qemu: str
    scale: int
    link_mib_per_s: int
    writes_mib_per_s: int
    options: tuple[str, ...]
    status: str
    """`completed`, or `cancelled` if the copy still ran at the recorder's time limit."""
    took_ms: int
    downtime_ms: int | None
    rows: tuple[Row, ...]

    @property
    def name(self) -> str:
        return f"{self.load}-{self.qemu}"

    @property
    def took_s(self) -> float:
        return self.took_ms / 1000

    def job_stats(self) -> Iterator[dict[str, int]]:
        """Yield what libvirt would have reported for the guest at its full size."""
        for row in self.rows:
            yield OUTGOING_MIGRATION | {
                key: value * self.scale if key in SCALED else value
                for key, value in row._asdict().items()
                if value is not None
            }


def list_recordings() -> list[str]:
    return sorted(path.name.removesuffix(SUFFIX) for path in FOLDER.glob(f"*{SUFFIX}"))


def read_recording(name: str) -> Recording:
    packed = (FOLDER / f"{name}{SUFFIX}").read_bytes()
    return msgspec.json.decode(gzip.decompress(packed), type=Recording)


def save_recording(recording: Recording) -> Path:
    path = FOLDER / f"{recording.name}{SUFFIX}"
    path.write_bytes(gzip.compress(msgspec.json.encode(recording), mtime=0))
    return path
