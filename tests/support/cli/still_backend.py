"""A backend in which nothing happens: one cluster state, or an error while connecting."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.errors import VmferryError
from backends.model.findings import Facts, Probe
from backends.model.plan import Action, Command, FailedOperation, Prediction


class StillBackend(Backend):
    def __init__(self, cluster: Cluster | None = None, error: Exception | None = None) -> None:
        super().__init__(writer=None)
        self._still = cluster or Cluster()
        self._error = error

    async def open(self) -> None:
        if self._error is not None:
            raise self._error
        self._states.publish(self._still)

    async def close(self) -> None:
        self._states.close()

    async def refresh(self) -> None:
        pass

    async def simulate(self, commands: Sequence[Command]) -> tuple[Action, ...]:
        return ()

    async def simulate_failures(
        self, commands: Sequence[Command], failures: Sequence[FailedOperation]
    ) -> Mapping[FailedOperation, tuple[Action, ...]]:
        return dict.fromkeys(failures, ())

    async def predict(self, vms: Sequence[str], nodes: Sequence[str]) -> Mapping[str, Prediction]:
        return {node: Prediction(()) for node in nodes}

    async def scores(self, vm: str) -> Mapping[str, int]:
        return {}

    async def configuration(self) -> bytes:
        return b"<cib/>"

    async def collect(self, node: str, probes: Sequence[Probe]) -> Facts:
        return Facts(node, error="it stands still")


def failing(error: VmferryError | Exception) -> StillBackend:
    return StillBackend(error=error)
