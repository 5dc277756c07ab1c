"""What vmferry says and does while real QEMUs copy a guest of 64 GiB."""

from functools import cache

import pytest

from backends.analysis.health.migrations import judge_migrations
from backends.analysis.health.problems import Grade
from backends.analysis.moves.convergence import (
    CopyMeter,
    allowed_pause_ms,
    explain_abort,
    must_abort,
)
from backends.analysis.moves.forecast import ForecastKind, describe_reboot, forecast_copy
from backends.analysis.moves.progress import track_passes
from backends.clusters.hypervisor import stats
from backends.model.cluster import VM, Cluster, Migration, Phase, VMState
from backends.model.replace import replace
from backends.model.vm_settings import VMSettings
from recordings.loads import LOADS
from support.recordings import list_recordings, read_recording

MEMORY = 64 << 30
LONG_TIMEOUT_S = 6600.0
"""What a move gives such a guest."""
RECORDINGS = {name: read_recording(name) for name in list_recordings()}
FINISHED = [name for name, each in RECORDINGS.items() if each.status == "completed"]
ENDLESS = [name for name in RECORDINGS if name not in FINISHED]
STEADY = [name for name in FINISHED if name.startswith(("db-", "even-", "slow-"))]
CHANGING = [name for name, each in RECORDINGS.items() if LOADS[each.load].change]
CUT_SHORT = ("hot-large-10g-7.2", "wakes-10g-converge-7.2")
"""These recordings end too early for an abort. Their passes are long, and so is each step."""


def guest(name, timeout_s):
    options = " ".join(f"--{each}" for each in RECORDINGS[name].options)
    settings = VMSettings(migrate_options=options)
    return VM(
        "db1",
        VMState.MIGRATING,
        memory_bytes=MEMORY,
        migrate_to_timeout_s=timeout_s,
        settings=settings,
    )


@cache
def follow(name, timeout_s=LONG_TIMEOUT_S, since_s=0.0, every=1):
    seen = []
    for figures in [*RECORDINGS[name].job_stats()][::every]:
        job = stats.job(figures)
        if since_s <= job.elapsed_s < timeout_s:
            known = {field: getattr(job, field) for field in job.__struct_fields__}
            known |= {"used_bytes": MEMORY, "deadline_s": timeout_s - job.elapsed_s}
            migration = Migration("db1", "alpha", "bravo", Phase.COPYING, **known)
            seen.append(track_passes(seen[-1] if seen else None, migration))
    return seen


def find_abort(name, timeout_s, every=1):
    """The state in which the supervisor gives up, if it does."""
    vm = replace(guest(name, timeout_s), migrate_to_on_fail="block", migrate_from_on_fail="block")
    meter = CopyMeter(vm, MEMORY)
    for each in follow(name, timeout_s, every=every):
        meter.take(each, allowed_pause_ms(vm, each, 500))
        if meter.is_too_slow or must_abort(vm, each, meter.stalled_s):
            return each
    return None


@pytest.mark.parametrize("every", [1, 3])
@pytest.mark.parametrize("name", FINISHED)
def test_a_copy_that_finishes_is_not_aborted(name, every):
    """With little time, the pause is raised at once, so a stall is given up sooner."""
    timeout_s = LONG_TIMEOUT_S if name in CHANGING else RECORDINGS[name].took_s + 10
    assert find_abort(name, timeout_s, every) is None


@pytest.mark.parametrize("name", [name for name in ENDLESS if name not in CUT_SHORT])
def test_a_copy_that_never_finishes_is_aborted_long_before_its_timeout(name):
    last = find_abort(name, LONG_TIMEOUT_S)
    assert last.stalled
    if "auto-converge" in RECORDINGS[name].options:
        assert last.throttle_percent == 99


@pytest.mark.parametrize("name", RECORDINGS)
def test_every_copy_is_aborted_before_a_timeout_that_it_would_miss(name):
    assert find_abort(name, 0.9 * RECORDINGS[name].took_s).deadline_s > 1


@pytest.mark.parametrize("name", [name for name in FINISHED if name not in CHANGING])
def test_a_copy_whose_memory_falls_is_not_called_stalled(name):
    """Only bursts of writes keep the memory left from falling, and only while they last."""
    stalled = [each for each in follow(name) if each.stalled]
    assert not stalled or name.startswith("bursts-")
    assert all(each.pass_bytes[-1] > 0.98 * each.pass_bytes[-2] for each in stalled)


def follow_new_load(name, every):
    """The states from when QEMU has counted a whole period of the guest's new load."""
    recording = RECORDINGS[name]
    change_s, _ = LOADS[recording.load].change
    later = [each for each in follow(name, every=every) if each.elapsed_s > change_s]
    if "auto-converge" in recording.options and recording.qemu != "7.2":
        return [each for each in later if each.elapsed_s > change_s + 12]
    return [each for each in later if each.iteration >= later[0].iteration + 2]


@pytest.mark.parametrize("every", [1, 3])
@pytest.mark.parametrize("name", CHANGING)
def test_the_judgement_follows_a_change_of_the_load(name, every):
    seen, took_s = follow_new_load(name, every), RECORDINGS[name].took_s
    if name in ENDLESS:
        assert all(each.eta_s is None for each in seen)
        assert next(each for each in seen if each.stalled).elapsed_s < seen[0].elapsed_s + 10
        assert sum(each.stalled for each in seen) > 0.7 * len(seen)  # Rare samples add noise.
        return
    assert not any(each.stalled for each in seen)
    for each in seen:
        real_s = took_s - each.elapsed_s
        if real_s > 22:  # A few short passes may be over before they show a trend.
            assert each.eta_s is not None
        if each.eta_s is not None:
            assert 0.75 * real_s - 1 < each.eta_s < 1.25 * real_s + 1


@pytest.mark.parametrize("name", [name for name in RECORDINGS if name.endswith("converge-11.1")])
def test_no_copy_is_stalled_beside_a_low_dirty_rate_or_far_below_where_it_is_stuck(name):
    for each in (each for each in follow(name) if each.stalled):
        rate = each.steady_rate_bytes_per_s
        assert each.dirty_rate_bytes_per_s > rate / 3
        assert each.remaining_bytes > each.pass_bytes[-1] - 12 * rate


@pytest.mark.parametrize("name", ["hot-10g-7.2", "wakes-10g-7.2", "wakes-10g-10.0"])
def test_a_stalled_copy_is_given_up_only_at_a_count(name):
    """In between, nobody can tell whether the guest has calmed down."""
    last = find_abort(name, LONG_TIMEOUT_S)
    assert last.elapsed_s - last.counts[-1].at_s < 1


@pytest.mark.parametrize("name", ["dma-bursts-10g-converge-10.0", "dma-bursts-10g-converge-11.1"])
def test_a_guest_that_undoes_each_fall_is_soon_promised_no_end_and_given_up(name):
    seen = [each for each in follow(name) if each.throttle_percent == 99]
    assert sum(each.eta_s is not None for each in seen) < 0.1 * len(seen)
    assert find_abort(name, LONG_TIMEOUT_S).elapsed_s < seen[0].elapsed_s + 120


def test_a_guest_that_has_calmed_down_too_late_is_advised_a_longer_timeout():
    for name, at_s in (("calms-10g-converge-11.1", 220), ("eases-10g-converge-7.2", 180)):
        last = next(each for each in follow(name) if each.elapsed_s > at_s)
        assert "longer timeout" in explain_abort(last, 500)[1]


@pytest.mark.parametrize("name", STEADY)
def test_the_time_left_at_a_steady_load_is_near_the_truth(name):
    took_s = RECORDINGS[name].took_s
    told = [(each.eta_s, took_s - each.elapsed_s) for each in follow(name) if each.eta_s]
    assert told
    assert all(0.65 * real_s - 1 < eta_s < 1.3 * real_s + 1 for eta_s, real_s in told)


@pytest.mark.parametrize("name", FINISHED)
def test_no_bound_is_false(name):
    seen = follow(name)
    first_pass_s = max(each.elapsed_s for each in seen if each.iteration == 1)
    for each in seen:
        left = forecast_copy(each).time_left
        if left and "under" in left.text:
            assert first_pass_s - each.elapsed_s <= 1.2 * left.most_s  # The link wavers.
        elif left and "at least" in left.text:
            assert left.least_s <= RECORDINGS[name].took_s - each.elapsed_s


@pytest.mark.parametrize("name", [name for name in FINISHED if name not in CHANGING])
def test_check_announces_no_reboot_that_does_not_come(name):
    timeout_s = 1.5 * RECORDINGS[name].took_s + 10
    vm = guest(name, timeout_s)
    for each in follow(name, timeout_s):
        problems = judge_migrations(Cluster(vms=(vm,), migrations=(each,)))
        assert Grade.ERROR not in {problem.grade for problem in problems}


@pytest.mark.parametrize("name", ENDLESS)
def test_a_reboot_is_certain_only_once_the_throttle_cannot_rise(name):
    vm, has_throttle = guest(name, LONG_TIMEOUT_S), "auto-converge" in RECORDINGS[name].options
    for each in (each for each in follow(name) if each.stalled):
        is_certain = not has_throttle or each.throttle_percent == 99
        [problem] = judge_migrations(Cluster(vms=(vm,), migrations=(each,)))
        assert problem.grade is (Grade.ERROR if is_certain else Grade.WARNING)
        assert describe_reboot(vm, each).startswith("REBOOT" if is_certain else "may REBOOT")


def test_a_compressed_copy_that_is_first_seen_in_its_second_pass_is_not_late():
    seen = follow("db-zstd-11.1", timeout_s=70.0, since_s=41.0)
    assert {forecast_copy(each).kind for each in seen} <= {ForecastKind.UNKNOWN, ForecastKind.FITS}


def test_a_count_within_a_pass_is_no_pass():
    last = next(each for each in follow("db-1g-converge-10.0") if each.iteration == 26)
    assert last.pass_number == 3


def test_the_pause_rises_although_qemu_stays_in_its_second_iteration():
    vm, last = guest("dma-10g-converge-11.1", LONG_TIMEOUT_S), follow("dma-10g-converge-11.1")[-1]
    assert (last.iteration, allowed_pause_ms(vm, last, 40_000)) == (2, 40_000)


def test_only_a_copy_without_an_end_is_advised_a_pause_and_only_a_bearable_one():
    def advise(name, timeout_s):
        return explain_abort(find_abort(name, timeout_s), 500)[1]

    assert "--max-pause" in advise("hot-10g-7.2", LONG_TIMEOUT_S)
    assert "less busy" in advise("hot-large-10g-7.2", 300.0)
    assert "longer timeout" in advise("db-1g-converge-10.0", 800.0)
