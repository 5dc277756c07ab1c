"""The command line of the simulation, and the caches that its searches use."""

from __future__ import annotations

from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path

from simulation.__main__ import _read_cases, _report
from simulation.caching import cache_pure_functions
from simulation.trial import Case, Result, run


def test_caches_do_not_change_any_trace() -> None:
    lines = ("0 migrate replica-stale@1", "0 migrate copy-fails@1", "0 migrate vmferry-moves-it@1")
    cases = [*map(Case.parse, lines)]
    with ProcessPoolExecutor(1, get_context("spawn"), cache_pure_functions) as pool:
        cached = [result.trace for result in pool.map(run, cases)]
    assert cached == [run(case).trace for case in cases]


def test_the_file_of_failures_replays_each_failed_case_once(tmp_path: Path) -> None:
    failed, path = Case.parse("3 migrate killed@2 guest-off@4"), tmp_path / "failures"
    results = [Result(Case(0, "stop")), Result(failed, complaints=["one", "two\nlines"])]
    with path.open("w") as failures:
        assert _report(results, failures) == 1
    assert _read_cases(str(path)) == [failed]
