"""pytest plugin: `lab`, one for the whole run, and `settled_lab`, the same in its initial state."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Generator, Iterator
from pathlib import Path

import pytest

from lab import accelerator, cache, inquest, releases, stacks
from lab.lab import Lab
from lab.system import LabError

REASON = "needs root"
FIXTURES = {"lab", "settled_lab"}
NODES = 3
RUNNING = pytest.StashKey[Lab]()
LAB_FILES = pytest.StashKey[set[Path]]()
REBUILT = "the lab was built anew"

LONG_FILES = frozenset(
    {
        *("test_battery.py", "test_partition.py", "test_power_cut.py"),
        *("test_main_days.py", "test_real_guests.py", "test_rolling_reboot.py"),
    }
)
"""Their tests boot nodes or guests, so each counts as `LONG_WEIGHT` others."""
LONG_WEIGHT = 6


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--prepare", action="store_true", help="first install what the lab needs (root)"
    )


@pytest.hookimpl(tryfirst=True)
def pytest_sessionstart(session: pytest.Session) -> None:
    """Install and fetch what tests need, before any is collected and before there are workers.

    Whatever is missing after that is a failure: see `pytest_sessionfinish`.
    """
    if session.config.getoption("prepare") and not hasattr(session.config, "workerinput"):
        if os.geteuid():
            pytest.exit("these tests need root; `make test` does not", pytest.ExitCode.USAGE_ERROR)
        try:
            accelerator.require()
            cache.prepare()
            stacks.install(stacks.choose())
            releases.prepare(releases.of_nodes(None, NODES))
        except LabError as error:
            pytest.exit(
                f"no lab can be built here: {error}", returncode=pytest.ExitCode.TESTS_FAILED
            )


@pytest.fixture(scope="session")
def lab(pytestconfig: pytest.Config) -> Iterator[Lab]:
    """A cluster of three nodes, reachable from this process, gone when the run ends.

    While developing, `VMFERRY_TEST_LAB` names one that is up already, and stays.
    """
    if standing := os.environ.get("VMFERRY_TEST_LAB"):
        attached = Lab.attach(standing)
        attached.enter_network()
        yield attached
        return
    with Lab.up(NODES, base=f"test-{os.getpid()}", owner=os.getpid()) as lab:
        lab.enter_network()
        pytestconfig.stash[RUNNING] = lab
        yield lab


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Switch the lab off once the files that use it are done: even at rest it takes CPU time."""
    stash = item.config.stash
    if RUNNING in stash and item.path not in stash[LAB_FILES]:
        for node in stash[RUNNING].nodes:
            stash[RUNNING].kill(node)
        del stash[RUNNING]


@pytest.fixture
def settled_lab(lab: Lab, request: pytest.FixtureRequest) -> Lab:
    """The lab as it was seeded: every VM at home, every guest ticking, nothing left behind."""
    settle(lab, request.node)
    return lab


def settle(lab: Lab, item: pytest.Item) -> None:
    """Bring the lab to its seed for a test (or for the first of several)."""
    if why := lab.reset():
        item.user_properties.append((REBUILT, why))
    inquest.begin_test(lab.base, item.nodeid)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_collection_modifyitems(
    config: pytest.Config, items: list[pytest.Item]
) -> Generator[None]:
    """Mark the tests that use the lab; leave out without root what needs it.

    Files with such tests come first, the longest before the others: a long one that is begun last
    would keep all other workers waiting.
    """
    for item in items:
        uses_lab = FIXTURES.intersection(getattr(item, "fixturenames", ()))
        if uses_lab or item.get_closest_marker("stacks"):
            item.add_marker(pytest.mark.lab)
        needs_root = item.get_closest_marker("lab") or item.get_closest_marker("root")
        if needs_root and os.geteuid():
            item.add_marker(pytest.mark.skip(reason=REASON))
    yield  # `-m` and `-k` deselect here.
    weights: Counter[Path] = Counter()
    for item in items:
        if item.get_closest_marker("lab"):
            weights[item.path] += LONG_WEIGHT if item.path.name in LONG_FILES else 1
    items.sort(key=lambda item: -weights[item.path])
    config.stash[LAB_FILES] = set(weights)


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish(session: pytest.Session) -> None:
    """With root nothing is left out: what was skipped was wanting, and fails the run."""
    if os.geteuid() == 0 and _reports(session.config, "skipped"):
        session.exitstatus = session.exitstatus or pytest.ExitCode.TESTS_FAILED


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, config: pytest.Config
) -> Generator[None]:
    """Say plainly, below all else, which labs had to be built anew, and how much was left out."""
    yield
    for report in _reports(config, "passed", "failed", "error", ""):
        for name, why in report.user_properties:
            if name == REBUILT and report.when == "setup":
                terminalreporter.write_line(f"{name} before {report.nodeid}: {why}", yellow=True)
    if left_out := len(_reports(config, "skipped")):
        terminalreporter.write_line(
            f"LEFT OUT: {left_out} tests did not run"
            + (", because they need root." if os.geteuid() else ": this run has failed."),
            yellow=True,
            bold=True,
        )


def _reports(config: pytest.Config, *kinds: str) -> list[pytest.TestReport]:
    """What a run without workers, or the process that has them, knows of the tests."""
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    stats = {} if reporter is None else reporter.stats
    return [
        report
        for kind in kinds
        for report in stats.get(kind, [])
        if isinstance(report, pytest.TestReport)
    ]
