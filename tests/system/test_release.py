"""`make test-release` forgets no suite, and calls only that passed which has."""

import os
import re
import shlex
import shutil
import subprocess
import sys

import pytest

from release.suites import SUITES, list_occasional, list_regular
from support.paths import ROOT
from support.second_try import WORTH_A_SECOND_TRY

ENVIRONMENT = {
    "PATH": os.environ["PATH"],
    "PYTHONPATH": str(ROOT / "tests"),
    "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
}
TESTS = """
import pathlib, pytest

@pytest.fixture
def guest():
    yield
    assert pathlib.Path("mended").exists()

def test_sound(): pass

def test_harmful(guest): pass
"""


def test_each_suite_of_the_lab_runs_in_ci_or_before_a_release():
    defined = re.findall(r"^suite\.(\w+)", (ROOT / "Makefile").read_text(), re.M)
    commands = " ".join([*SUITES.values(), (ROOT / ".ci/run").read_text()])
    assert set(re.findall(r"SUITE=(\w+)", commands)) == set(defined)


def test_the_manual_says_what_calls_for_each_entry_of_the_second_list():
    manual = (ROOT / "docs/development/releases.md").read_text()
    section = manual.partition("## The second list")[2].partition("\n#")[0]
    assert re.findall(r"^\| `(\S+)`", section, re.M) == list(list_occasional(0))


def test_ten_releases_run_each_variant_once(tmp_path):
    # Names decide the shares, so a few dozen tests may leave one empty, and pytest fails then.
    numbers = list(range(200))
    (tmp_path / "test_many.py").write_text("".join(f"def test_{n}(): pass\n" for n in numbers))
    ran = []
    for turn in range(7, 17):
        share = list_regular(turn)["variants"].partition("SHARE=")[2]
        command = [sys.executable, "-m", "pytest", "-p", "release.plugin", "-v", f"--share={share}"]
        output = subprocess.check_output(command, cwd=tmp_path, env=ENVIRONMENT, text=True)
        ran += re.findall(r"test_(\d+) PASSED", output)
    assert sorted(map(int, ran)) == numbers


def test_github_tests_the_oldest_and_the_newest_python():
    listed = re.findall(r'Python :: (3\.\d+)"', (ROOT / "pyproject.toml").read_text())
    workflow = (ROOT / ".github/workflows/test.yml").read_text()
    assert f'python: ["{listed[0]}", "{listed[-1]}"]' in workflow


def test_a_continued_run_repeats_only_what_has_failed(tmp_path):
    def run(*command):
        return subprocess.run(
            command, cwd=tmp_path, env=ENVIRONMENT, capture_output=True, text=True, check=False
        )

    def commit():
        run("git", "add", ".")
        run("git", "-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "-m", "x")

    def release(*options):
        return run(sys.executable, "-m", "release", "--only", "days", *options)

    (tmp_path / "test_days.py").write_text(TESTS)
    (tmp_path / "Makefile").write_text(f"test-lab:; '{sys.executable}' -m pytest -p release.plugin")
    (tmp_path / ".gitignore").write_text(".release\n__pycache__\n")
    run("git", "init")
    commit()
    failed = release()
    assert failed.returncode == 1 and "(tests passed: 1, failed: 1)" in failed.stdout

    (tmp_path / "mended").touch()
    assert "commit your changes" in release().stderr
    commit()
    assert re.search(r"days +0 min +not run", release("--report").stdout)
    continued = release("--since", "HEAD~")
    assert continued.returncode == 0 and "1 passed, 1 deselected" in continued.stdout
    assert re.search(r"days +\d+ min +passed on \w+, \w+", continued.stdout)
    assert "== make" not in release("--since", "HEAD~").stdout
    # Only one of the two tests has passed on this commit.
    assert re.search(r"days +\d+ min +unfinished", release("--report").stdout)


@pytest.mark.parametrize(
    ("workers", "last_test", "status"),
    [
        (0, "pass", WORTH_A_SECOND_TRY),
        (1, "pass", WORTH_A_SECOND_TRY),
        (1, "pytest.skip()", 1),
        (0, "pytest.exit('no lab', 1)", 1),
        (0, "raise KeyboardInterrupt", 2),
    ],
)
def test_a_second_try_cannot_hide_a_test_that_has_not_run(tmp_path, workers, last_test, status):
    (tmp_path / "test_days.py").write_text(f"{TESTS}\ndef test_last(): {last_test}")
    plugins = ("-p", "support.second_try", "-p", "xdist.plugin")
    command = [sys.executable, "-m", "pytest", *plugins, f"-n{workers}", "--first-try"]
    ended = subprocess.run(command, cwd=tmp_path, env=ENVIRONMENT, check=False)
    assert ended.returncode == status


LATE_TESTS = """
import pathlib, pytest

@pytest.fixture
def guest():
    yield
    assert False

def test_sound(): pass

def test_late():
    was_tried = pathlib.Path("tried").exists()
    pathlib.Path("tried").touch()
    assert was_tried
"""
LATE = [
    "== These tests passed only at their second try:",
    "==   test_days.py::test_late (usual)",
]


@pytest.mark.parametrize(
    ("tests", "has_passed", "summary"),
    [
        ("def test_sound(): pass", True, ["== No test passed only at its second try."]),
        (LATE_TESTS, True, LATE),
        (f"{LATE_TESTS}\ndef test_harmful(guest): pass", False, LATE),
    ],
    ids=["sound", "late", "harmful"],
)
def test_the_summary_of_ci_names_what_passed_only_at_its_second_try(
    tmp_path, tests, has_passed, summary
):
    """Only the recipe of `make test-lab` runs, on these tests. All other stages pass at once."""
    (tmp_path / "test_days.py").write_text(tests)
    lab_tests = shlex.join([sys.executable, "-m", "pytest", "-p", "support.second_try"])
    lab_tests += " -p xdist.plugin"
    recipe = [shutil.which("make"), "-n", "-f", str(ROOT / "Makefile"), "test-lab"]
    recipe += ["STAMP=", "OTHER_STAMPS=", f"LAB_TESTS={lab_tests}"]
    make = tmp_path / "make"
    make.write_text(
        '#!/bin/sh\n[ "$*" = test-lab ] || exit 0\n'
        f'cd "$(dirname "$0")" && sh -c "$({shlex.join(recipe)})"\n'
    )
    make.chmod(0o755)
    environment = ENVIRONMENT | {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    ended = subprocess.run(
        [ROOT / ".ci/run"], env=environment, capture_output=True, text=True, check=False
    )
    assert (ended.returncode == 0) is has_passed, ended.stdout + ended.stderr
    assert ended.stdout.partition("the whole run\n")[2].splitlines() == summary
