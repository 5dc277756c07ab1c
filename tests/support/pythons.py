"""The Python versions with which vmferry is tested, besides the one that runs the tests.

`make pythons` makes an environment for each that is installed: `.venv-3.12`, `.venv-3.13`.
`VMFERRY_PYTHONS="3.12 3.13"` names those that a run must have: one that is missing fails its tests.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest

from support.paths import ROOT

THIS = f"{sys.version_info.major}.{sys.version_info.minor}"


def versions() -> list[str]:
    """This Python's, those of the environments that are there, and those that must be."""
    found = {path.parts[-3].removeprefix(".venv-") for path in ROOT.glob(".venv-*/bin/python")}
    return sorted({THIS, *found, *os.environ.get("VMFERRY_PYTHONS", "").split()}, key=_number)


def vmferry(version: str) -> tuple[str, ...]:
    """This checkout's vmferry under that Python; the test fails where there is none."""
    python = ROOT / f".venv-{version}/bin/python"
    if version == THIS:
        python = Path(sys.executable)
    elif not python.exists():
        pytest.fail(f"there is no {python}: `make pythons` makes it where {version} is installed")
    # As the installed command starts it, with warnings that Python shows by default.
    program = f"import sys; sys.path.insert(0, {str(ROOT)!r}); from tui.cli import main; main()"
    return str(python), "-c", program


def _number(version: str) -> tuple[int, ...]:
    return tuple(map(int, version.split(".")))
