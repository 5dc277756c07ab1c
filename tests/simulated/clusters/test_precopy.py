"""The pre-copy model behind every number of a simulated migration."""

from __future__ import annotations

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from backends.clusters.simulated.precopy import PreCopy
from support.precopy import LONGEST_S, duration_s
from support.recordings import read_recording

MiB = 1 << 20
rates = st.integers(1, 4000).map(lambda n: n * MiB)
sizes = st.integers(16, 65536).map(lambda n: n * MiB)
shares = st.floats(0.0, 1.0)


@given(total=sizes, dirty=rates, bandwidth=rates)
def test_a_guest_that_dirties_faster_than_the_link_carries_never_converges(
    total: int, dirty: int, bandwidth: int
) -> None:
    assume(dirty >= bandwidth and total > bandwidth)
    copy = PreCopy(total, dirty, working_set_bytes=total)
    assert duration_s(copy, bandwidth) is None


@given(total=sizes, dirty=rates, share=shares, bandwidth=rates, more=rates)
def test_a_faster_link_never_takes_longer(
    total: int, dirty: int, share: float, bandwidth: int, more: int
) -> None:
    slow = duration_s(PreCopy(total, dirty, share * total), bandwidth)
    fast = duration_s(PreCopy(total, dirty, share * total), bandwidth + more)
    if slow is not None:
        assert fast is not None
        assert fast <= slow * 1.000001


@given(
    total=sizes,
    dirty=rates,
    share=shares,
    bandwidth=rates,
    steps=st.lists(st.floats(0.01, 5.0), max_size=60),
)
def test_what_remains_is_never_negative_nor_more_than_all(
    total: int, dirty: int, share: float, bandwidth: int, steps: list[float]
) -> None:
    copy = PreCopy(total, dirty, share * total)
    iteration = copy.iteration
    for seconds in steps:
        left = copy.advance(seconds, bandwidth)
        assert 0 <= left <= seconds
        assert 0 <= copy.remaining_bytes <= total
        assert copy.iteration >= iteration
        iteration = copy.iteration


@given(total=sizes, dirty=rates, share=shares, bandwidth=rates, limit=st.floats(0.01, 2.0))
def test_the_guest_is_halted_no_longer_than_allowed(
    total: int, dirty: int, share: float, bandwidth: int, limit: float
) -> None:
    copy = PreCopy(total, dirty, share * total, downtime_limit_s=limit)
    copy.advance(LONGEST_S, bandwidth)
    if copy.done:
        assert copy.downtime_s <= limit


def test_a_guest_that_dirties_nothing_is_sent_once() -> None:
    copy = PreCopy(1000 * MiB, 0.0, 0.0)
    assert duration_s(copy, 100 * MiB) == pytest.approx(10.0)


@pytest.mark.parametrize(
    "name", ["db-10g-7.2", "db-10g-converge-10.0", "db-10g-converge-11.1", "db-1g-converge-10.0"]
)
def test_the_model_counts_as_the_real_qemu_does(name) -> None:
    """Halfway between the end of the first pass and the end of the copy."""
    real = read_recording(name)
    figures = [each for each in real.job_stats() if each["memory_iteration"] > 1]
    first, halfway = figures[0], figures[len(figures) // 2]
    rate = first["data_total"] / (first["time_elapsed"] / 1000)
    copy = PreCopy(
        first["data_total"],
        first["memory_dirty_rate"] * 4096 or real.writes_mib_per_s * MiB * 0.7,
        first["data_total"],
        throttle_percent=0 if real.options else None,
        qemu=tuple(map(int, real.qemu.split("."))),
    )
    copy.advance(halfway["time_elapsed"] / 1000, rate)
    assert copy.iteration == pytest.approx(halfway["memory_iteration"], rel=0.1)
    assert 1000 * copy.downtime_s == pytest.approx(halfway["downtime"], rel=0.3)
