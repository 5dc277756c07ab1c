"""`make test-release` forgets no suite, and calls only that passed which has."""

import os
import re
import subprocess
import sys

from release.suites import SUITES
from support.paths import ROOT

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


def test_a_continued_run_repeats_only_what_has_failed(tmp_path):
    environment = {
        "PATH": os.environ["PATH"],
        "PYTHONPATH": str(ROOT / "tests"),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
    }

    def run(*command):
        return subprocess.run(
            command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False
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
    assert re.search(r"days +not run", release("--report").stdout)
    continued = release("--since", "HEAD~")
    assert continued.returncode == 0 and "1 passed, 1 deselected" in continued.stdout
    assert re.search(r"days +passed on \w+, \w+", continued.stdout)
    assert "== make" not in release("--since", "HEAD~").stdout
    # Only one of the two tests has passed on this commit.
    assert re.search(r"days +unfinished", release("--report").stdout)
