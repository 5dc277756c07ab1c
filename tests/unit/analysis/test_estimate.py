"""The figure of a forecast, its tuning, and the operator's budget for the pause."""

from __future__ import annotations

import pytest

from backends.analysis.moves.basis import list_copies
from backends.analysis.moves.estimate import (
    about,
    after_stall,
    busy_text,
    estimate_migration,
    estimate_text,
    estimate_total_s,
    fit_options,
    fit_timeout_s,
)
from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.cluster import VM, Cluster, Operation, VMState
from backends.model.errors import BadConfiguration
from backends.model.findings import Facts, ProbeResult
from backends.model.migration import (
    Ends,
    Estimate,
    GuestSample,
    MigrationPolicy,
    MigrationResult,
    parse_pause_ms,
)
from backends.model.replace import replace
from backends.model.vm_settings import VMSettings
from backends.operations.checks.measurements import estimate_migrations
from tui.cli.config import Options, resolve

GiB = 1 << 30


def large_vm(options=""):
    settings = VMSettings(migrate_options=options)
    return VM("db", VMState.RUNNING, node="alpha", memory_bytes=256 * GiB, settings=settings)


def forecast(vm, sample, results=(), others=(), max_pause_ms=500):
    copies = list_copies(Cluster(vms=(vm, *others)), results, lambda _: "%n")
    return estimate_migration(vm, "bravo", sample, results, copies, max_pause_ms)


def migrated(name="web", took_s=65, at=1000.0, rc=0, status=0, **properties):
    """A VM of 64 GiB that somebody has migrated: in 65 s, that is about 1 GiB/s."""
    sent = Operation("bravo", "migrate_to", 7, rc, status, at, 1000 * took_s, "", "bravo", "alpha")
    usual = {"id": name, "memory_bytes": 64 * GiB, "history": (sent,)}
    return replace(large_vm(), **usual | properties)


NEW = Ends((11, 0, 0), (11, 0, 0), can_close=True)
IDLE = GuestSample(0, None, 2 * GiB)
COUNTED = MigrationResult("web", "bravo", "alpha", 65, 64 * GiB)


@pytest.mark.parametrize(
    ("own", "link_gib", "dirty_gib", "added"),
    [
        ("", 1, 0, []),
        ("", 1, 2, ["--auto-converge"]),
        ("", 12, 0, ["--parallel"]),
        ("--p2p --tunnelled", 12, 0, []),
        ("--bandwidth 500", 12, 0, []),
        ("--postcopy", 12, 2, []),
        (None, 12, 2, []),
    ],
)
def test_options_are_added_only_where_they_help_and_fit(own, link_gib, dirty_gib, added):
    sample = GuestSample(dirty_gib * GiB, link_bytes_per_s=link_gib * GiB)
    estimate = replace(forecast(large_vm(own), sample), ends=NEW)
    assert [each.split()[0] for each in fit_options(large_vm(own), estimate)] == added


@pytest.mark.parametrize(
    ("changes", "is_added"),
    [
        ({}, True),
        ({"source_qemu": (10, 2, 4)}, False),
        ({"target_qemu": (10, 2, 4)}, False),
        ({"may_keep_old_pages": True}, False),
        ({"source_qemu": None}, False),
        ({"target_qemu": None}, False),
        ({"can_close": False}, False),
        ({"can_close": None}, False),
    ],
)
def test_parallel_streams_need_a_new_qemu_at_both_ends_and_a_way_to_close_them(changes, is_added):
    estimate = forecast(large_vm(), GuestSample(0, link_bytes_per_s=12 * GiB))
    estimate = replace(estimate, ends=replace(NEW, **changes))
    assert bool(fit_options(large_vm(), estimate)) is is_added


def test_a_copy_over_rdma_gets_no_parallel_streams():
    settings = VMSettings(migrate_options="", route=(("migrateuri", "rdma://%n"),))
    vm = replace(large_vm(), settings=settings)
    estimate = forecast(vm, GuestSample(0, link_bytes_per_s=12 * GiB))
    assert fit_options(vm, replace(estimate, ends=NEW)) == ()


@pytest.mark.parametrize(
    ("limit", "route", "counts"), [(None, "%n", True), (GiB // 10, "%n", False), (None, "x", False)]
)
def test_only_an_unlimited_copy_over_the_same_route_measures_the_link(limit, route, counts):
    slow = MigrationResult("web", "bravo", "alpha", 100, 10 * GiB, None, None, limit, None, route)
    estimate = forecast(large_vm(), GuestSample(0, None, GiB), [slow])
    assert estimate.expected_s == (pytest.approx(2560, rel=0.02) if counts else None)


def test_pacemakers_history_of_another_vm_gives_a_figure():
    estimate = forecast(large_vm(), IDLE, others=[migrated()])
    assert estimate.expected_s == pytest.approx(256, rel=0.01)
    assert (
        estimate_text(estimate) == "db will take about 4 min, with up to about 500 ms of downtime"
    )


@pytest.mark.parametrize("limit", [None, GiB // 10])
@pytest.mark.parametrize("dirty", [0, GiB // 50])
def test_a_vm_takes_as_long_as_last_time_less_the_agents_part(limit, dirty):
    vm = migrated("db", migration_speed_bytes_per_s=limit)
    assert forecast(vm, GuestSample(dirty, 9 * GiB, GiB)).expected_s == pytest.approx(64.6, abs=0.2)


@pytest.mark.parametrize(
    ("took_s", "pause_ms", "passes", "dirty_mib", "expected_s"),
    [(61, 135, 2, 15, 97), (61, 135, 3, 15, 97), (61, 135, 2, 0, 61), (97, 569, 6, 15, 97)],
)
def test_the_forecast_follows_the_guests_present_load(
    took_s, pause_ms, passes, dirty_mib, expected_s
):
    """Measured at 40 MiB/s: 61 s for a quiet guest, and 97 s while it writes 15 MiB/s."""
    vm = replace(large_vm(), memory_bytes=2560 << 20)
    last = MigrationResult("db", "bravo", "alpha", took_s, took_s * 40 << 20, pause_ms, passes)
    estimate = forecast(vm, GuestSample(dirty_mib << 20), [last])
    assert estimate.expected_s == pytest.approx(expected_s, rel=0.06)


def test_the_size_of_the_other_vm_is_what_it_uses():
    sample = replace(IDLE, others_used_bytes={"web": 48 * GiB})
    assert forecast(large_vm(), sample, others=[migrated()]).expected_s > 290


RESTART = Operation("alpha", "start", 9, 0, 0, 2000.0)


@pytest.mark.parametrize(
    "other",
    [
        migrated(rc=1),
        migrated(status=2),
        migrated(status=-1),
        migrated(took_s=0),
        migrated(took_s=10),  # faster than the link, so mostly empty
        migrated(migration_speed_bytes_per_s=GiB),
        migrated(settings=VMSettings(migrate_options="--copy-storage-all")),
        migrated(history=(*migrated().history, RESTART)),
    ],
)
def test_what_does_not_show_the_speed_is_no_basis(other):
    estimate = forecast(large_vm(), IDLE, others=[other])
    assert (estimate.expected_s, estimate.pause_ms, estimate.finishes) == (None, None, None)
    assert estimate_text(estimate) == "db has up to 256 GiB of memory to copy"


def test_a_migration_that_may_have_been_throttled_is_no_basis():
    estimate = forecast(migrated("db", took_s=600), replace(IDLE, dirty_rate_bytes_per_s=GiB // 2))
    assert estimate.expected_s is None and not estimate.is_busy


def test_copies_that_shared_the_line_show_its_whole_speed():
    together = [migrated(name, took_s=130) for name in ("a", "b")]
    in_turn = [together[0], migrated("b", took_s=130, at=2000.0)]
    assert forecast(large_vm(), IDLE, others=together).expected_s == pytest.approx(256, rel=0.02)
    assert forecast(large_vm(), IDLE, others=in_turn).expected_s == pytest.approx(512, rel=0.02)


def test_one_slow_migration_does_not_decide_the_figure():
    others = [migrated("a", at=0.0), migrated("b"), migrated("c", took_s=900, at=2000.0)]
    assert forecast(large_vm(), IDLE, others=others).expected_s == pytest.approx(256, rel=0.02)


def test_only_a_vms_last_migration_is_known_to_be_of_its_present_guest():
    older = replace(migrated(took_s=40, at=0.0).history[0], node="delta", target="bravo")
    vm = migrated(history=(*migrated().history, older))
    assert forecast(large_vm(), IDLE, others=[vm]).expected_s == pytest.approx(256, rel=0.02)


def test_a_migration_of_vmferry_counts_once():
    [copy] = list_copies(Cluster(vms=(migrated(),)), [COUNTED], lambda _: "%n")
    assert copy.sent_bytes == COUNTED.wire_bytes


@pytest.mark.parametrize(
    ("dirty_gib", "is_timed", "is_busy", "finishes"),
    [
        (0.6, True, False, True),
        (0.9, True, True, None),
        (1.5, True, True, False),
        (1.5, False, False, None),
        (2.5, False, True, False),  # no copy is faster than its link
    ],
)
def test_a_guest_is_busy_only_near_a_known_speed(dirty_gib, is_timed, is_busy, finishes):
    sample = replace(IDLE, dirty_rate_bytes_per_s=round(dirty_gib * GiB))
    estimate = forecast(large_vm(), sample, others=[migrated()] if is_timed else [])
    assert (estimate.is_busy, estimate.finishes) == (is_busy, finishes)
    assert (estimate.expected_s is not None) is (finishes is True)
    for qemu in ((9, 1, 3), (9, 2, 0), None):
        options = fit_options(large_vm(), replace(estimate, ends=Ends(qemu)))
        assert options == ("--auto-converge",) * (qemu == (9, 1, 3) or finishes is False)


@pytest.mark.parametrize(("dirty_mib", "is_throttled"), [(20, False), (30, True)])
def test_a_guest_that_could_crash_is_not_throttled_for_a_noisy_sample(dirty_mib, is_throttled):
    hopeless = forecast(large_vm(), replace(IDLE, dirty_rate_bytes_per_s=3 * GiB))
    rates = {"dirty_rate_bytes_per_s": dirty_mib << 20, "bytes_per_s": 12 << 20}
    estimate = replace(hopeless, ends=Ends((10, 0, 0)), **rates)
    assert ("--auto-converge" in fit_options(large_vm(), estimate)) is is_throttled
    assert "--auto-converge" in fit_options(large_vm(), after_stall(estimate))


def test_all_busy_guests_share_one_sentence():
    busy = [Estimate(f"vm{number}", "alpha", "bravo", is_busy=True) for number in range(77)]
    assert "more are busy, and their migrations may not finish" in busy_text(busy)


@pytest.mark.parametrize("dirty", [0, GiB // 20, GiB // 6, GiB])
def test_pacemakers_history_lengthens_a_timeout_but_never_shortens_it(dirty):
    vm, sample = replace(large_vm(), migrate_to_timeout_s=20), GuestSample(dirty, None, 2 * GiB)
    unknown, fast, slow = (
        fit_timeout_s(vm, forecast(vm, sample, others=others))
        for others in ([], [migrated()], [migrated(took_s=6500)])
    )
    assert 2 * 1280 < unknown <= fast < slow and slow > 2 * 25600


def test_the_total_lets_copies_share_the_line():
    def total_s(line_s, alone=()):
        both = [Estimate(vm, "alpha", "bravo", 100, line_s) for vm in "ab"]
        return estimate_total_s(both, alone, 2)

    assert (total_s(0), total_s(90), total_s(90, "a")) == (103, 183, 206)
    assert estimate_total_s([Estimate("a", "alpha", "bravo")], (), 2) is None


def test_a_figure_is_rounded():
    texts = [about(each).removeprefix("about ") for each in (0.2, 12.4, 43, 200, 4000)]
    assert texts == ["1 s", "12 s", "45 s", "3 min", "1 h 10 min"]


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ("--copy-storage-all", "copies its disks"),
        ("--timeout 5", "may suspend it"),
        ("--timeout=5 --postcopy --timeout-postcopy", "before all its memory has arrived"),
        ("--timeout 9000", None),
    ],
)
def test_some_options_of_virsh_rule_out_a_figure(options, reason):
    estimate = forecast(large_vm(options), IDLE, [COUNTED])
    assert (estimate.expected_s is None) is (estimate.pause_ms is None) is (reason is not None)
    assert (reason or "db will take") in estimate_text(estimate)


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
    estimate = forecast(
        large_vm(), GuestSample(dirty, None, GiB), [COUNTED], max_pause_ms=budget_ms
    )
    assert 0 < estimate.pause_ms[0] <= estimate.pause_ms[1] <= budget_ms


def test_a_tiny_copy_does_not_measure_the_link():
    tiny = MigrationResult("web", "bravo", "alpha", 8, GiB // 500)
    estimate = forecast(large_vm(), GuestSample(0, None, GiB), [tiny])
    assert estimate.expected_s is None


@pytest.mark.parametrize("resident_gib", [30, 60, 200])
def test_the_forecast_follows_the_memory_in_use_since_the_last_migration(resident_gib):
    last = MigrationResult("db", "bravo", "alpha", 50, 50 * GiB, resident_bytes=60 * GiB)
    sample = GuestSample(0, resident_gib * GiB)
    expected_s = forecast(large_vm(), sample, [last] * 5).expected_s
    assert (resident_gib - 10) / 2 < expected_s < 2 * (resident_gib - 10)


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
