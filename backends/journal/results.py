"""The results of this user's last migrations, which the next forecast builds on."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

import msgspec

from backends.model.cluster import Cluster
from backends.model.migration import MigrationResult

FILE = "migrations.json"
KEPT = 500
"""For each cluster."""


class MigrationResults:
    """A file that cannot be read counts as empty, and errors in writing are ignored: the forecast
    is only less exact then."""

    def __init__(self, directory: Path) -> None:
        self._file = directory / FILE

    def read(self, cluster: Cluster) -> list[MigrationResult]:
        """The newest last."""
        return self._read_all().get(cluster.name or "", [])

    def add(self, cluster: Cluster, result: MigrationResult) -> None:
        results, name = self._read_all(), cluster.name or ""
        results[name] = [*results.get(name, ()), result][-KEPT:]
        draft = self._file.with_suffix(f".{os.getpid()}")
        with suppress(OSError):
            try:
                draft.write_bytes(msgspec.json.encode(results))
                draft.replace(self._file)
            finally:
                draft.unlink(missing_ok=True)

    def _read_all(self) -> dict[str, list[MigrationResult]]:
        with suppress(OSError, ValueError, RecursionError, msgspec.DecodeError):
            data = self._file.read_bytes()
            return msgspec.json.decode(data, type=dict[str, list[MigrationResult]])
        return {}
