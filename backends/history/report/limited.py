"""The history of a report about which Pacemaker's tools cannot be asked."""

from __future__ import annotations

from backends.history.record import Moment
from backends.history.report.cibs import has_status
from backends.history.report.history import ReportHistory
from backends.model.cluster import Cluster, Node
from backends.model.errors import Refused
from backends.model.replace import replace
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.status import Status
from backends.pacemaker.xml import parse


class LimitedHistory(ReportHistory):
    """Has only what vmferry reads itself: the configuration, the events and the nodes' states."""

    async def _ask_status(self, moment: Moment) -> Status:
        read = await self._parsed(moment.cib, None, moment.at)
        dc, quorum = (read.dc, read.quorum) if has_status(moment.cib) else (None, None)
        configured = ResolvedConfig(parse(moment.cib, read.name))
        version = configured.options.get("dc-version")
        nodes = tuple(
            Node(name, name, state, is_dc=name == dc) for name, state in read.nodes.items()
        )
        return Status(version, dc, quorum, read.maintenance, configured.fences, nodes, (), (), ())

    async def cluster(self, moment: Moment) -> Cluster:
        """Leave out the obstacles, which would rest on resources that seem to run nowhere."""
        cluster = await super().cluster(moment)
        return replace(cluster, vms=tuple(replace(vm, obstacles=()) for vm in cluster.vms))

    def copy_for_tools(self, moment: Moment) -> bytes:
        assert self.report is not None and self.report.limitation is not None
        raise Refused(self.report.limitation)
