"""The history of a report about which Pacemaker's tools would give wrong answers."""

from __future__ import annotations

from collections.abc import Sequence

from backends.backend import CommandResult
from backends.history.record import Moment
from backends.history.report.contents import ReportContents
from backends.history.report.history import ReportHistory
from backends.model.cluster import Cluster, Node, NodeState
from backends.model.errors import Refused
from backends.model.replace import replace
from backends.pacemaker.agents import Agents
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.status import Status
from backends.pacemaker.xml import parse


class LimitedHistory(ReportHistory):
    """Has only what vmferry reads itself: the configuration, the events and the nodes' states."""

    def __init__(self, contents: ReportContents, agents: Agents, limitation: str) -> None:
        super().__init__(contents, agents)
        self._limitation = limitation

    async def _ask_status(self, moment: Moment) -> Status:
        read = await self._parsed(moment.cib, None, moment.at)
        has_status = b"<node_state" in moment.cib
        dc, quorum = (read.dc, read.quorum) if has_status else (None, None)
        fences = ResolvedConfig(parse(moment.cib, read.name)).fences
        nodes = tuple(
            Node(name, name, state if has_status else NodeState.UNKNOWN, is_dc=name == dc)
            for name, state in read.nodes.items()
        )
        return Status(None, dc, quorum, read.maintenance, fences, nodes, (), (), ())

    async def cluster(self, moment: Moment) -> Cluster:
        """Leave out the obstacles, which would rest on resources that seem to run nowhere."""
        cluster = await super().cluster(moment)
        return replace(cluster, vms=tuple(replace(vm, obstacles=()) for vm in cluster.vms))

    async def _ask_scheduler(self, argv: Sequence[str], stdin: bytes) -> CommandResult:
        raise Refused(self._limitation)
