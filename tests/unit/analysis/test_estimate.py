"""The tuning that a forecast calls for, and the operator's budget for the pause."""

from __future__ import annotations

import pytest

from backends.analysis.moves.estimate import (
    GuestSample,
    estimate_migration,
    estimate_text,
    fit_options,
)
from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.cluster import VM, VMState
from backends.model.errors import BadConfiguration
from backends.model.findings import Facts, ProbeResult
from backends.model.migration import MigrationPolicy, MigrationResult, parse_pause_ms
from backends.model.replace import replace
from backends.model.vm_settings import VMSettings
from backends.operations.core.measurements import estimate_migrations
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
    settings = VMSettings(migrate_options="", route=(("migrateuri", "rdma://%n"),))
    vm = replace(large_vm(), settings=settings)
    estimate = estimate_migration(vm, "bravo", GuestSample(0, link_bytes_per_s=12 * GiB), [], 500)
    assert fit_options(vm, estimate) == ()


@pytest.mark.parametrize(
    ("limit", "route", "counts"), [(None, "%n", True), (GiB // 10, "%n", False), (None, "x", False)]
)
def test_only_an_unlimited_copy_over_the_same_route_measures_the_link(limit, route, counts):
    slow = MigrationResult("web", "bravo", "alpha", 100, 10 * GiB, None, None, limit, None, route)
    estimate = estimate_migration(large_vm(), "bravo", GuestSample(0, None, GiB), [slow], 500)
    assert (estimate.duration_s[1] > 2560) is estimate.is_timed is counts


def test_the_range_narrows_with_what_is_known():
    def copy(vm, source):
        return MigrationResult(vm, source, "alpha", 400, 200 * GiB)

    other, near, own = copy("web", "delta"), copy("web", "bravo"), copy("db", "bravo")
    sample, widths = GuestSample(0, None, GiB), []
    for earlier in ([], [other], [near], [own], [own] * 5):
        least, most = estimate_migration(large_vm(), "bravo", sample, earlier, 500).duration_s
        assert least < 400 < most
        widths.append(most / least)
    assert widths == sorted(set(widths), reverse=True) and widths[-1] < 2


@pytest.mark.parametrize(
    ("options", "link", "reason"),
    [
        ("", None, "the link speed is unknown"),
        ("--copy-storage-all", GiB, "copies its disks"),
        ("--timeout 5", GiB, "may suspend it"),
        ("--timeout=5 --postcopy --timeout-postcopy", GiB, "before its memory is there"),
        ("--timeout 9000", GiB, None),
        ("--bandwidth 20", None, None),
    ],
)
def test_without_a_basis_there_is_no_number(options, link, reason):
    estimate = estimate_migration(large_vm(options), "bravo", GuestSample(0, None, link), [], 500)
    assert (estimate.duration_s is None) is (estimate.pause_ms is None) is (reason is not None)
    assert (reason or "db takes") in estimate_text(estimate)


@pytest.mark.parametrize(
    ("parameters", "host"),
    [
        ({}, "bravo"),
        ({"migration_network_suffix": "-fast"}, "bravo-fast"),
        ({"migrateuri": "tcp://%n.san"}, "bravo.san"),
        (
            {"migrate_options": "--tunnelled", "remoteuri": "qemu://%n.adm/system"},
            "bravo.adm",
        ),
    ],
)
async def test_the_link_is_that_of_the_migration_network(parameters, host, tmp_path):
    async def examine(probes):
        assert host in probes["alpha"][0].script
        said = ProbeResult(0, f"bravo 100\n{host} 8000\n")
        return {"alpha": Facts("alpha", {"link speeds": said})}

    async with SimulatedBackend(speed=0) as backend:
        backend.examine = examine
        vm = replace(large_vm(), settings=VMSettings(route=tuple(parameters.items())))
        trips, policy = [(vm, "bravo")], MigrationPolicy()
        [estimate] = await estimate_migrations(backend, Journal(tmp_path), trips, policy)
    assert estimate.link_bytes_per_s == 10**9


@pytest.mark.parametrize("budget_ms", [5, 500, 2000])
@pytest.mark.parametrize("dirty", [0, GiB // 100])
def test_the_forecast_pause_agrees_with_the_budget(budget_ms, dirty):
    estimate = estimate_migration(large_vm(), "bravo", GuestSample(dirty, None, GiB), [], budget_ms)
    assert 0 < estimate.pause_ms[0] <= estimate.pause_ms[1] <= budget_ms


def test_a_tiny_copy_does_not_measure_the_link():
    tiny = MigrationResult("web", "bravo", "alpha", 8, GiB // 500)
    estimate = estimate_migration(large_vm(), "bravo", GuestSample(0, None, GiB), [tiny], 500)
    assert not estimate.is_timed


@pytest.mark.parametrize("resident_gib", [30, 60, 200])
def test_the_forecast_follows_the_memory_in_use_since_the_last_migration(resident_gib):
    last = MigrationResult("db", "bravo", "alpha", 50, 50 * GiB, resident_bytes=60 * GiB)
    sample = GuestSample(0, resident_gib * GiB)
    least, most = estimate_migration(large_vm(), "bravo", sample, [last] * 5, 500).duration_s
    assert least < resident_gib - 10 < most <= 2.5 * least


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
