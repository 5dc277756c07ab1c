"""The history in a report, read with Pacemaker's tools on this machine."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property
from pathlib import PurePath

from backends.aio.threads import run_in_thread
from backends.backend import CommandResult
from backends.clusters.ssh.local import LocalHost
from backends.command_log import CommandLog
from backends.history.inputs import fencings, guest_ends, pe_files
from backends.history.inputs.guest_ends import Ends
from backends.history.inputs.pe_files import PeFile
from backends.history.inputs.transition import TransitionInput
from backends.history.record import Moment
from backends.history.remote import HistorySource, NodeHistory
from backends.history.report.cibs import has_status, last_time
from backends.history.report.contents import GUEST_ENDS, PRINTED_LOG, ReportContents
from backends.history.report.logs import QEMU_LOG, ReportLogs, grep_qemu_logs
from backends.history.report.lowering import lowered
from backends.history.report.tools import read_empty_cib
from backends.model.errors import Unknown, Unreachable, VmferryError
from backends.model.logs import LogRequest
from backends.model.report import OpenReport
from backends.model.text import moment_text
from backends.model.timeline import Entry
from backends.pacemaker.agents import KNOWN, Agents
from backends.pacemaker.cib.parser import VMResource
from backends.pacemaker.xml import parse

_QUIET_S = 1800
"""Even an idle cluster logs a decision every 15 minutes, by default."""
_LAST_S = 60
"""Operations within this time after the last record belong to its transition."""


class LocalTools(HistorySource):
    """Runs only the tools that read a CIB from stdin, and never anything for a node.
    `offset_s`: how far the time zone in which they run is ahead of UTC."""

    def __init__(self, offset_s: int) -> None:
        self.host = LocalHost("this machine", CommandLog())
        hours, minutes = divmod(abs(offset_s) // 60, 60)
        self._in_zone = ("env", f"TZ=NODE{'-' if offset_s > 0 else '+'}{hours}:{minutes:02}")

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
            raise Unreachable("a report does not include this", where=node)
        return await self.host.run((*self._in_zone, *argv), stdin=stdin, timeout_s=timeout_s)

    async def search_configs(self, files: Sequence[str]) -> bytes:
        return b""


class ReportHistory(NodeHistory):
    """The records in a report. Its end is the present."""

    def __init__(
        self, contents: ReportContents, agents: Agents = KNOWN, report: OpenReport | None = None
    ) -> None:
        self._logs = ReportLogs(contents)
        offset_s = self._logs.offset_s or 0
        self.tools = LocalTools(offset_s)
        self.contents = contents
        super().__init__(self.tools, agents)
        self.report = report
        self.offset_s = offset_s
        self._folders = {*contents.logs, *(file.node for file in contents.inputs)}
        self._inputs = {self._logs.date(file): data for file, data in contents.inputs.items()}
        self._nodes = self._list_nodes()

    @property
    def nodes(self) -> tuple[str, ...]:
        return self._nodes

    def _list_nodes(self) -> tuple[str, ...]:
        """A folder may have a host name that is not the node's name, so a member only counts as
        missing if there are too few folders. A configuration alone is not expected to have any."""
        if not self._folders and not has_status(self.contents.cib):
            return ()
        listed = parse(self.contents.cib, "the report").iterfind("configuration/nodes/node")
        members = {each.get("uname", "") for each in listed if each.get("type") != "remote"}
        hosts = {folder.partition(".")[0] for folder in self._folders}
        missing = {name for name in members if name.partition(".")[0] not in hosts}
        is_whole = len(self._folders) >= len(members)
        return tuple(sorted(self._folders if is_whole else self._folders | missing))

    async def list_files(self, node: str) -> tuple[PeFile, ...]:
        if node not in self._folders:
            raise Unreachable("the report has no files from this node", where=node)
        return tuple(file for file in self._inputs if file.node == node)

    async def texts(
        self, node: str, files: Sequence[PeFile]
    ) -> Mapping[PeFile, bytes | VmferryError]:
        return {f: await run_in_thread(pe_files.expand_file, f, self._inputs.get(f)) for f in files}

    async def current(self) -> tuple[bytes, float]:
        return self.contents.cib, max([self.contents.ended_at, *(f.at for f in self.files[-1:])])

    def copy_for_tools(self, moment: Moment) -> bytes:
        return lowered(super().copy_for_tools(moment), read_empty_cib())

    @cached_property
    def uncollected_since(self) -> float | None:
        """`crm_report --to` limits the inputs and the logs, but takes the present CIB."""
        is_own_archive = any(PRINTED_LOG in logs for logs in self.contents.logs.values())
        if is_own_archive or not self._inputs:
            return None
        last = max(self._logs.find_end(), *(file.at for file in self._inputs))
        return last if self.contents.ended_at > last + _QUIET_S else None

    async def moment(self, at: float) -> Moment:
        """Also raises `Unknown` for a time that was not collected, if the cluster changed then."""
        last, end = self.uncollected_since, self.contents.ended_at
        if last is not None and last < at < end and await self._find_outdated_end():
            what = f"the report has no records after {moment_text(last, end)}"
            raise Unknown(what, fix="choose an earlier time, or collect another report")
        return await super().moment(at)

    async def span(self, since: float) -> list[TransitionInput]:
        """End with the records: the CIB alone does not tell when or why things changed later."""
        inputs = await super().span(since)
        if outdated := await self._find_outdated_end():
            inputs[-1] = await self._parsed(outdated.cib, None, outdated.at)
        return inputs

    async def _find_outdated_end(self) -> Moment | None:
        """Return the moment at which the records end, if the cluster has changed since."""
        if self.uncollected_since is None:
            return None
        then, now = await super().moment(self.uncollected_since + _LAST_S), await self.present()
        if then.decision.cib.version.epoch != now.cib.version.epoch:
            return then
        return then if then.decision.nodes != now.nodes or last_time(now.text) > then.at else None

    async def fencings(self) -> tuple[Entry, ...]:
        recorded = fencings.parse_history(self.contents.fencing_history or b"")
        return recorded or await run_in_thread(lambda: self._logs.fencings)

    async def read_log(self, node: str, request: LogRequest) -> Sequence[str]:
        if not self.contents.logs.get(node):
            raise Unreachable("the report does not include them", where=node)
        return await run_in_thread(self._logs.read, node, request)

    async def domains(self, vms: Sequence[VMResource]) -> dict[str, str]:
        """The VMs' definitions are not read, but QEMU's logs are named after the domains."""
        paths = [path for logs in self.contents.logs.values() for path in logs]
        logged = {found[1] for path in paths if (found := QEMU_LOG.search(path))}
        names = {vm.id: PurePath(vm.config or vm.id).stem for vm in vms}
        known = {vm: name for vm, name in names.items() if name in logged}
        known |= {
            vm.id: self.contents.domains[vm.id] for vm in vms if vm.id in self.contents.domains
        }
        return known | await super().domains(vms)

    async def _ends_on(self, node: str) -> Ends:
        logs = self.contents.logs.get(node, {})
        answer = logs.get(GUEST_ENDS) or await run_in_thread(grep_qemu_logs, logs)
        return guest_ends.parse(node, answer)
