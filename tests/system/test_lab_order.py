"""The longest files on the lab start first. Nothing here builds a lab."""

import subprocess
import sys

from lab.fixture import LONG_FILES
from support.paths import TESTS

FILE = """
import pytest

@pytest.mark.parametrize("case", range({usual}))
def test_usual(lab, case): pass

@pytest.mark.variant
@pytest.mark.parametrize("case", range({variants}))
def test_variant(lab, case): pass
"""


def test_files_are_ordered_by_the_length_of_their_selected_tests(tmp_path):
    (tmp_path / "test_a_without_lab.py").write_text("def test_usual(): pass")
    (tmp_path / "test_few.py").write_text(FILE.format(usual=1, variants=20))
    (tmp_path / "test_many.py").write_text(FILE.format(usual=3, variants=1))
    (tmp_path / "test_power_cut.py").write_text(FILE.format(usual=1, variants=1))
    options = ("-p", "lab.fixture", "--collect-only", "-q", "-m", "not variant")
    collected = subprocess.run(
        [sys.executable, "-m", "pytest", *options],
        cwd=tmp_path,
        env={"PYTHONPATH": str(TESTS), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        check=True,
    )
    files = [line.partition(".")[0] for line in collected.stdout.splitlines() if "::test_" in line]
    in_order = ["test_power_cut", "test_many", "test_few", "test_a_without_lab"]
    assert list(dict.fromkeys(files)) == in_order


def test_the_long_files_exist():
    assert {path.name for path in (TESTS / "cluster").rglob("test_*.py")} >= LONG_FILES
