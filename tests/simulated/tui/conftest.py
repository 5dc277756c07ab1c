from __future__ import annotations

from pathlib import Path

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal


@pytest.fixture
def journal(tmp_path: Path) -> Journal:
    return Journal(tmp_path / "acts")


@pytest.fixture
def backend() -> SimulatedBackend:
    """Three nodes in which nothing happens but what the test does."""
    return SimulatedBackend(nodes=3, vms=12, seed=1, speed=0, scenario="calm")


@pytest.fixture(autouse=True)
def _own_state_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep the tracebacks of staged bugs out of the developer's home."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
