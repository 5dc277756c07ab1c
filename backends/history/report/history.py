"""The history in a report, read with Pacemaker's tools on this machine."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from backends.aio.threads import run_in_thread
from backends.backend import CommandResult
from backends.clusters.ssh.local import LocalHost
from backends.command_log import CommandLog
from backends.history.inputs import fencings, pe_files
from backends.history.inputs.pe_files import PeFile
from backends.history.remote import HistorySource, NodeHistory
from backends.history.report.contents import ReportContents
from backends.model.errors import Unreachable, VmferryError
from backends.model.timeline import Entry
from backends.pacemaker.agents import KNOWN, Agents


class LocalTools(HistorySource):
    """Runs only the tools that read a CIB from stdin, and never anything for a node."""

    def __init__(self) -> None:
        self.host = LocalHost("this machine", CommandLog())

    @property
    def nodes(self) -> tuple[str, ...]:
        return ()

    async def open(self) -> None:
        """There is nothing to connect to."""

    async def close(self) -> None:
        await self.host.close()

    async def ask(
        self, node: str | None, argv: Sequence[str], stdin: bytes = b"", *, timeout_s: float = 10.0
    ) -> CommandResult:
        if node is not None or not stdin:
            raise Unreachable("a report does not have this", where=node)
        return await self.host.run(argv, stdin=stdin, timeout_s=timeout_s)

    async def search_configs(self, files: Sequence[str]) -> bytes:
        return b""


class ReportHistory(NodeHistory):
    """The records in a report. Its end is the present."""

    def __init__(self, contents: ReportContents, agents: Agents = KNOWN) -> None:
        self.tools = LocalTools()
        self.contents = contents
        super().__init__(self.tools, agents)
        # The last moment is shown even if the report has no inputs, or none that late.
        self._end = PeFile("the report", "cib.xml", contents.ended_at, len(contents.cib))
        self._files = (*contents.inputs, self._end)

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(sorted({file.node for file in self._files}))

    async def list_files(self, node: str) -> tuple[PeFile, ...]:
        return tuple(file for file in self._files if file.node == node)

    async def texts(
        self, node: str, files: Sequence[PeFile]
    ) -> Mapping[PeFile, bytes | VmferryError]:
        return {file: await run_in_thread(self._text_of, file) for file in files}

    def _text_of(self, file: PeFile) -> bytes | VmferryError:
        if file == self._end:
            return self.contents.cib
        return pe_files.expand_file(file, self.contents.inputs.get(file))

    async def current(self) -> tuple[bytes, float]:
        return self.contents.cib, self.contents.ended_at

    async def fencings(self) -> tuple[Entry, ...]:
        return fencings.parse_history(self.contents.fencing_history or b"")
