"""pytest plugin: leaves out the tests that the ledger has as passed, and enters the others.

`--share` leaves out the tests whose turn comes in another release.
"""

import os
import zlib
from collections import defaultdict

import msgspec
import pytest

from release.ledger import WHOLE_SUITE, Ledger
from support.engine.tally import HARMED

VARIABLE = "VMFERRY_TEST_LEDGER"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--share", default="1/1", metavar="2/5", help="run the second of five parts")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """A test's name decides its share, so new tests move no other into a share that has run."""
    part, parts = map(int, config.getoption("share").split("/"))
    others = {each for each in items if zlib.crc32(each.nodeid.encode()) % parts != part - 1}
    config.hook.pytest_deselected(items=list(others))
    items[:] = [each for each in items if each not in others]


def pytest_configure(config: pytest.Config) -> None:
    if VARIABLE in os.environ:
        ledger = msgspec.json.decode(os.environ[VARIABLE], type=Ledger)
        config.pluginmanager.register(Bookkeeper(ledger, is_worker=hasattr(config, "workerinput")))


class Bookkeeper:
    def __init__(self, ledger: Ledger, is_worker: bool) -> None:
        self._ledger = ledger
        self._is_worker = is_worker
        self._passed = ledger.list_passed()
        self._outcomes: dict[str, list[str]] = defaultdict(list)

    def pytest_collection_modifyitems(self, config, items) -> None:
        config.hook.pytest_deselected(items=[each for each in items if each.nodeid in self._passed])
        items[:] = [each for each in items if each.nodeid not in self._passed]

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        outcomes = self._outcomes[report.nodeid]
        outcomes.append(report.outcome)
        # The lab's fixtures look for harmed guests in the teardown.
        if report.when == "teardown" and not self._is_worker:
            self._ledger.add(report.nodeid, outcomes == ["passed", "passed", "passed"])

    @pytest.hookimpl(wrapper=True)
    def pytest_sessionfinish(self, session: pytest.Session):
        result = yield
        if session.exitstatus == HARMED:
            # The tally does not say in which test, so none of this run counts.
            for test in self._outcomes:
                self._ledger.add(test, has_passed=False)
        elif session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self._is_complete():
            session.exitstatus = pytest.ExitCode.OK
        return result

    def _is_complete(self) -> bool:
        """Return whether an earlier run was interrupted after its last test."""
        return bool(self._passed) and self._passed == self._ledger.read().keys() - {WHOLE_SUITE}
