"""The tuning that a forecast calls for, and the operator's budget for the pause."""

from __future__ import annotations

import pytest

from backends.analysis.moves.estimate import GuestSample, estimate_migration, fit_options
from backends.model.cluster import VM, VMState
from backends.model.errors import BadConfiguration
from backends.model.migration import MigrationPolicy, MigrationResult, parse_pause_ms
from backends.model.replace import replace
from backends.model.vm_settings import VMSettings
from tui.cli.config import Options, resolve

GiB = 1 << 30


def large_vm(options=""):
    settings = VMSettings(migrate_options=options)
    return VM("db", VMState.RUNNING, node="alpha", memory_bytes=256 * GiB, settings=settings)


@pytest.mark.parametrize(
    ("own", "link_gib", "dirty_gib", "added"),
    [
        ("", 1, 0, []),
        ("", 1, 1, ["--auto-converge"]),
        ("", 12, 0, ["--parallel"]),
        ("--p2p --tunnelled", 12, 0, []),
        ("--bandwidth 500", 12, 0, []),
        ("--postcopy", 12, 2, []),
        (None, 12, 2, []),
    ],
)
def test_options_are_added_only_where_they_help_and_fit(own, link_gib, dirty_gib, added):
    sample = GuestSample(dirty_gib * GiB, link_bytes_per_s=link_gib * GiB)
    estimate = estimate_migration(large_vm(own), "bravo", sample, [], 500)
    assert [each.split()[0] for each in fit_options(large_vm(own), estimate)] == added


def test_a_copy_over_rdma_gets_no_parallel_streams():
    vm = replace(large_vm(), settings=VMSettings(migrate_options="", migrateuri="rdma://%n"))
    estimate = estimate_migration(vm, "bravo", GuestSample(0, link_bytes_per_s=12 * GiB), [], 500)
    assert fit_options(vm, estimate) == ()


@pytest.mark.parametrize(
    ("source", "limit", "counts"),
    [("bravo", None, True), ("bravo", GiB // 10, False), ("delta", None, False)],
)
def test_only_an_unlimited_copy_between_the_same_nodes_measures_the_link(source, limit, counts):
    slow = MigrationResult("web", source, "alpha", 100, 10 * GiB, speed_limit_bytes_per_s=limit)
    estimate = estimate_migration(large_vm(), "bravo", GuestSample(0, None, GiB), [slow], 500)
    assert (estimate.duration_s[0] > 1000) is counts


@pytest.mark.parametrize("budget_ms", [5, 500, 2000])
@pytest.mark.parametrize("dirty", [0, GiB // 100])
def test_the_forecast_pause_agrees_with_the_budget(budget_ms, dirty):
    estimate = estimate_migration(large_vm(), "bravo", GuestSample(dirty, None, GiB), [], budget_ms)
    assert 0 < estimate.pause_ms[0] <= estimate.pause_ms[1] <= budget_ms


def test_a_tiny_copy_does_not_measure_the_link():
    tiny = MigrationResult("web", "bravo", "alpha", 8, GiB // 500)
    estimate = estimate_migration(large_vm(), "bravo", GuestSample(0, None, GiB), [tiny], 500)
    assert estimate.duration_s[1] < 400


@pytest.mark.parametrize("resident_gib", [30, 60, 200])
def test_the_forecast_follows_the_memory_in_use_since_the_last_migration(resident_gib):
    last = MigrationResult("db", "bravo", "alpha", 50, 50 * GiB, resident_bytes=60 * GiB)
    sample = GuestSample(0, resident_gib * GiB)
    least, most = estimate_migration(large_vm(), "bravo", sample, [last], 500).duration_s
    assert least < resident_gib - 10 < most <= 2 * least


@pytest.mark.parametrize("text", ["", "0", "-1", "1.5", "2 ticks", "nan", "3000s"])
def test_what_is_no_pause_is_refused(text):
    with pytest.raises(ValueError, match="800ms"):
        parse_pause_ms(text)


def test_options_override_the_cluster_and_that_the_whole_file(tmp_path):
    file = tmp_path / "config.toml"
    cluster = '[clusters.a]\nhosts = ["a"]\nprotect = true\nmax_pause = "2.5s"'
    file.write_text(f"protect = false\nmax_pause = 800\n{cluster}")
    assert resolve(Options(config=file)).policy == MigrationPolicy(False, 800)
    assert resolve(Options(config=file, cluster="a")).policy == MigrationPolicy(True, 2500)
    given = Options(config=file, cluster="a", no_protect=True, max_pause_ms=50)
    assert resolve(given).policy == MigrationPolicy(False, 50)
    assert not resolve(Options(config=file, no_tune=True)).policy.tune
    file.write_text("tune = false")
    assert not resolve(Options(config=file)).policy.tune
    file.write_text('max_pause = "soon"')
    with pytest.raises(BadConfiguration, match="max_pause"):
        resolve(Options(config=file))
