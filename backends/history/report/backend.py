"""A read-only backend that shows the end of a report as the present."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager

from backends.history.backend import PastBackend
from backends.history.record import Moment
from backends.history.report.history import ReportHistory
from backends.model.audit import Loss, PlannedMoves
from backends.model.cluster import Cluster
from backends.model.findings import Facts, Probe
from backends.model.logs import LogRequest
from backends.model.plan import Action
from backends.model.replace import replace
from backends.pacemaker.scheduler import losses as node_losses


class ReportBackend(PastBackend):
    record: ReportHistory

    async def go(self, at: float) -> None:
        """Show the end of the report. A `PastBackend` shows the moments before it."""
        end = await self.record.present()
        self._moment = Moment(end.at, end, end.text)
        cluster = await self.record.cluster(self._moment)
        self._states.publish(replace(cluster, taken_at=end.at, report=self.record.report))

    async def settled(self, *, within_s: float = 2.0) -> Cluster:
        return self.cluster

    async def simulate_losses(
        self, losses: Sequence[Loss], planned: PlannedMoves | None = None
    ) -> Mapping[Loss, tuple[Action, ...]]:
        cib = node_losses.prepare(self.record.copy_for_tools(self.moment), planned)
        argv = node_losses.argv(losses, planned=bool(planned))
        answer = await self.record._ask_scheduler(argv, cib)
        return node_losses.parse(answer.stdout, answer.stderr, losses, planned=bool(planned))

    async def collect(self, node: str, probes: Sequence[Probe]) -> Facts:
        return Facts(node, error="this is a report", denied=True)

    @asynccontextmanager
    async def read_log(self, node: str, request: LogRequest) -> AsyncIterator[AsyncIterator[str]]:
        async def replay() -> AsyncIterator[str]:
            for line in await self.record.read_log(node, request):
                yield line

        yield replay()
