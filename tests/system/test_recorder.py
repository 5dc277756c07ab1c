"""`python -m recordings` still works with the installed QEMU."""

import pytest

from recordings.loads import Load
from recordings.recorder import GIB, record

pytestmark = pytest.mark.root  # QEMU is installed with the lab's packages.

QEMU = ["qemu-system-x86_64"]
SCALE = 4096


def test_a_copy_is_recorded_to_its_end():
    recording = record("quick", Load(65536, 1, 100, "auto-converge", scale=SCALE), QEMU)
    assert recording.status == "completed"
    assert recording.downtime_ms is not None


def test_a_copy_is_cancelled_at_its_limit_and_read_at_full_size():
    recording = record("endless", Load(1120, 8, 2000, limit_s=1, scale=SCALE), QEMU)
    assert recording.status == "cancelled"
    *_, last = recording.job_stats()
    assert last["data_total"] == pytest.approx(64 * GIB, rel=0.01)
    assert 0 < last["data_remaining"] <= last["data_total"]
    assert last["time_elapsed"] == recording.took_ms
