"""A cluster that is a CIB in a file, with the Pacemaker tools of this machine."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Sequence
from pathlib import Path

from backends.backend import CommandResult
from backends.model.findings import Facts, Probe
from support.options.recorded_cluster import RecordedCluster


class LocalTools:
    def __init__(self, folder: Path) -> None:
        self.file = folder / "cib.xml"

    def run(self, *argv: str, cib: bytes) -> CommandResult:
        """Run a command for which this CIB is the cluster. `file` has the CIB afterwards."""
        self.file.write_bytes(cib)
        return self._run(argv, b"", CIB_file=str(self.file))

    def ask(self, argv: Sequence[str], stdin: bytes) -> CommandResult:
        return self._run(argv, stdin)

    def change(self, cib: bytes, argv: Sequence[str]) -> bytes:
        """Return the CIB after this command."""
        done = self.run(*argv, cib=cib)
        assert done.exit_status == 0, f"{argv}: {done.stderr.decode()}"
        return self.file.read_bytes()

    def settle(self, cib: bytes) -> bytes:
        """Return the CIB after the next transition."""
        return self.change(cib, ("crm_simulate", "-QS", "-x", str(self.file), "-O", str(self.file)))

    def _run(self, argv: Sequence[str], stdin: bytes, **more: str) -> CommandResult:
        environment = {"PATH": os.environ["PATH"], "CIB_shadow_dir": str(self.file.parent), **more}
        done = subprocess.run(argv, input=stdin, capture_output=True, env=environment)
        return CommandResult(done.returncode, done.stdout, done.stderr)


class FileCluster(RecordedCluster):
    """Its nodes cannot be asked, so the doctor judges only the CIB."""

    async def collect(self, node: str, probes: Sequence[Probe]) -> Facts:
        return Facts(node, error="this is a file", denied=True)

    async def settled(self, *, within_s: float = 2.0):
        return self.cluster


async def open_cluster(tools: LocalTools, cib: bytes) -> FileCluster:
    backend = FileCluster(tools, cib)
    await backend.open()
    return backend
