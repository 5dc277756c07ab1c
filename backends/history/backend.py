"""A read-only backend that shows the cluster as it was, from what its scheduler recorded."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from backends.backend import Backend
from backends.history.inputs import pe_files
from backends.history.record import ClusterHistory, Moment
from backends.model.cluster import StaleSource
from backends.model.errors import Refused, Unknown
from backends.model.findings import Facts, Probe
from backends.model.plan import Action, Command, FailedOperation, Prediction
from backends.model.replace import replace
from backends.model.report import needs_cluster
from backends.model.timeline import HistoryPosition


class PastBackend(Backend):
    """Shows one moment of the past until `go` selects another. `at`: in epoch seconds; `None` for
    the newest recorded decision. `present`: the open backend of the same cluster, if there is
    one."""

    def __init__(
        self, record: ClusterHistory, at: float | None = None, present: Backend | None = None
    ) -> None:
        super().__init__(writer=None, agents=record.agents)
        self.record = record
        self._wanted = at
        self._moment: Moment | None = None
        self._present = present

    @property
    def present(self) -> Backend:
        return self._present or self

    def why_unavailable(self, what: str) -> str | None:
        return needs_cluster(what).what if self.record.report else None

    def explain_read_only(self) -> tuple[str, str]:
        if self.record.report:
            return "a report cannot be changed", "open the live cluster"
        return super().explain_read_only()

    async def open(self) -> None:
        """List the recorded inputs, and build the cluster state of the moment.

        Also raises `Unknown` if nothing that old is left.
        """
        await self.record.__aenter__()
        try:
            newest = self.record.files[-1].at if self.record.files else 0.0
            await self.go(newest if self._wanted is None else self._wanted)
        except BaseException:
            await self.record.close()
            raise

    async def close(self) -> None:
        self._states.close()
        await self.record.close()

    async def refresh(self) -> None:
        """Do nothing, since the past does not change."""

    async def go(self, at: float) -> None:
        """Show another moment. Raises `Unknown`, and what `predict` raises."""
        moment = await self.record.moment(at)
        cluster = replace(await self.record.cluster(moment), report=self.record.report)
        self._moment = moment
        stale = tuple(StaleSource("the record", node, at, why) for node, why in self._unreachable())
        place = self.record.files.index(moment.decision.file) + 1 if moment.decision.file else 0
        then = HistoryPosition(at, moment.decision.at, place, len(self.record.files))
        self._states.publish(replace(cluster, history_position=then, stale=stale, taken_at=at))

    async def step(self, towards: int) -> bool:
        """Go to the next recorded decision (1), or to the previous one (−1). The result is `False`
        if only the present follows.

        Raises `Refused` if nothing older is left, and what `go` raises.
        """
        while True:
            files = self.record.usable_files
            if towards > 0:
                file = pe_files.after(files, self.at)
            else:
                file = next((each for each in reversed(files) if each.at < self.at), None)
            if file is None and towards > 0:
                return False
            if file is None:
                raise Refused("there are no older records")
            await self.record.read_on(file, towards)
            try:
                await self.go(file.at)
            except Unknown as error:
                self.record.damaged[file] = error.what  # the next step skips it
                raise
            if file in self.record.usable_files:
                return True

    @property
    def at(self) -> float:
        """The moment that is shown, in epoch seconds."""
        return self.moment.at

    def _unreachable(self) -> Sequence[tuple[str, str]]:
        if self.record.report:
            return ()  # No node has stopped answering. The events say whose records are missing.
        return sorted(self.record.unreachable.items())

    @property
    def moment(self) -> Moment:
        """The moment that is shown; known after `open`."""
        if self._moment is None:
            raise RuntimeError("the backend is not open")
        return self._moment

    async def predict(self, vms: Sequence[str], nodes: Sequence[str]) -> Mapping[str, Prediction]:
        return await self.record.predict(self.moment, vms, nodes)

    async def simulate(self, commands: Sequence[Command]) -> tuple[Action, ...]:
        return await self.record.simulate(self.moment, commands)

    async def simulate_failures(
        self, commands: Sequence[Command], failures: Sequence[FailedOperation]
    ) -> Mapping[FailedOperation, tuple[Action, ...]]:
        """Return nothing, since a move in the past is never carried out."""
        return {}

    async def scores(self, vm: str) -> Mapping[str, int]:
        return await self.record.scores(self.moment, vm)

    async def configuration(self) -> bytes:
        return self.moment.cib

    async def collect(self, node: str, probes: Sequence[Probe]) -> Facts:
        """Return an error, since a node cannot be asked about its past."""
        return Facts(node, error="only Pacemaker's own records are available for the past")
