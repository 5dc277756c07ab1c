"""Incidents on the lab, each as often as VMFERRY_INCIDENTS says (once)."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab import Lab
from support.incidents.guest_watch import watching
from support.incidents.scene import Scene


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "scene" in metafunc.fixturenames:
        times = int(os.environ.get("VMFERRY_INCIDENTS", "1"))
        metafunc.parametrize("time", range(1, times + 1))


@pytest.fixture
def scene(settled_lab: Lab, tmp_path: Path, time: int) -> Iterator[Scene]:
    with watching(settled_lab) as watch:
        yield Scene(settled_lab, tmp_path, watch)
