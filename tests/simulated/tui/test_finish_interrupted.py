"""Unfinished work in the journal never keeps the board from opening."""

from __future__ import annotations

import errno
from pathlib import Path

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.intents import MoveIntent
from backends.journal.store import Journal
from support.app_operator import at_the_app


def left_open(journal: Journal, backend: SimulatedBackend) -> Path:
    cluster = backend.world.cluster()
    entry = journal.create_entry(
        MoveIntent(cluster=cluster.name, vm="web1", source="alpha", target="bravo", at=1e9)
    )
    entry.release()
    return entry.path


async def test_what_a_later_version_wrote_is_reported(journal: Journal) -> None:
    backend = SimulatedBackend(3, 16, 1, 1, "calm")
    file = left_open(journal, backend)
    header = '{"type":"journal","format":5,"vmferry":"9.0"}'
    file.write_text("\n".join((header, *file.read_text().splitlines()[1:], "")))
    async with at_the_app(backend, journal) as operator:
        await operator.until_sees("another format")


async def test_damaged_migration_results_are_reported(tmp_path: Path) -> None:
    (tmp_path / "migrations.json").write_text("{")
    async with at_the_app(SimulatedBackend(3, 2, 1, 1, "calm"), Journal(tmp_path)) as operator:
        await operator.until_sees("Results of earlier migrations")


async def test_a_home_without_locks_does_not_keep_it_from_opening(
    journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    def flock(*_: object) -> None:
        raise OSError(errno.ENOLCK, "No locks available")

    backend = SimulatedBackend(3, 16, 1, 1, "calm")
    left_open(journal, backend)
    monkeypatch.setattr("fcntl.flock", flock)
    async with at_the_app(backend, journal) as operator:
        await operator.until_sees("cannot be locked")
