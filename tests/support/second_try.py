"""pytest plugin: an exit code of its own for a run that a second try of its failures can complete.

Exit code 1 does not say that. It also stands for a crash, a lab that cannot be built, and a skip.
The second try lists the tests that pass, for the summary of `.ci/run`.
"""

import os
from pathlib import Path

import pytest

WORTH_A_SECOND_TRY = 12
LIST_VARIABLE = "VMFERRY_TEST_SECOND_TRIES"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--first-try",
        action="store_true",
        help=f"exit with {WORTH_A_SECOND_TRY} if all tests have run, and some have failed",
    )
    parser.addoption(
        "--second-try",
        metavar="SUITE",
        help=f"append each test that passes, with SUITE, to the file that ${LIST_VARIABLE} names",
    )


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    suite = terminalreporter.config.getoption("second_try")
    path = os.environ.get(LIST_VARIABLE)
    if not suite or not path:
        return
    reports = terminalreporter.stats
    failed_in_teardown = {each.nodeid for each in reports.get("error", ())}
    with Path(path).open("a") as file:
        for report in reports.get("passed", ()):
            if report.nodeid not in failed_in_teardown:
                print(f"{report.nodeid} ({suite})", file=file)


@pytest.hookimpl(wrapper=True)
def pytest_sessionfinish(session: pytest.Session):
    result = yield
    config = session.config
    if not config.getoption("first_try") or hasattr(config, "workerinput"):
        return result
    if session.exitstatus == pytest.ExitCode.TESTS_FAILED and _has_tried_all(session):
        session.exitstatus = WORTH_A_SECOND_TRY
    return result


def _has_tried_all(session: pytest.Session) -> bool:
    reports = session.config.pluginmanager.getplugin("terminalreporter").stats
    tried = set()
    for outcome in ("passed", "failed", "error", "xfailed"):
        tried.update(each.nodeid for each in reports.get(outcome, ()))
    return bool(tried) and len(tried) == session.testscollected
