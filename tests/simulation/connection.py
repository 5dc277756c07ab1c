"""Connects one vmferry to the world of a trial, which sees each command and can make it fail."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING

from backends.backend import CommandResult, Writer
from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated import probes as answers
from backends.model.errors import CommandFailed
from backends.model.findings import Facts, Probe, ProbeResult
from backends.model.plan import Action, Command, Transition
from backends.operations.workflows.reboot.boot_id import BOOT_ID
from simulation import clusters
from simulation.disturbances import Query

if TYPE_CHECKING:
    from simulation.processes import Process
    from simulation.trial import Trial

ERROR = "Resource temporarily unavailable"


class Connection(SimulatedBackend):
    """One of several to the same world, whose time it leaves to the trial."""

    def __init__(self, trial: Trial, process: Process) -> None:
        super().__init__(1, 0, speed=0, scenario="calm")
        self.world, self.process, self._trial = _WatchedWorld(trial, process), process, trial
        self.writer = _Writer(trial, process, self.writer)

    async def pause(self, seconds: float) -> None:
        self._trial.notice_plan(self.process)
        await asyncio.sleep(seconds)

    def own_boot_id(self) -> str | None:
        """An operator with the name of a node stands for root on that node."""
        host = self.world.state.hosts.get(self.process.operator.name)
        return host and answers.answer(self.world.state, host, BOOT_ID).stdout.strip()

    async def collect(self, node: str, probes: Sequence[Probe]) -> Facts:
        if self._trial.take_error(self.process, Query.PROBES):
            return Facts(node, {each.name: ProbeResult(1, "", ERROR) for each in probes})
        on_overlay, operation = self._trial.witness.list_on_overlay(), self._trial.operation
        clusters.show_disks(self.world.state, on_overlay, is_on_drbd=operation.is_on_drbd)
        return await super().collect(node, probes)

    async def simulate(self, commands: Sequence[Command]) -> tuple[Action, ...]:
        self._require_scheduler()
        return await super().simulate(commands)

    async def simulate_states(self, steps: Sequence[Sequence[Command]]) -> tuple[Transition, ...]:
        self._require_scheduler()
        return await super().simulate_states(steps)

    def _require_scheduler(self) -> None:
        if self._trial.take_error(self.process, Query.SCHEDULER):
            raise CommandFailed(f"crm_simulate exited with 1: {ERROR}")


class _WatchedWorld:
    """The world as one vmferry reaches it."""

    def __init__(self, trial: Trial, process: Process) -> None:
        self._trial, self._process = trial, process

    def __getattr__(self, name: str) -> object:
        return getattr(self._trial.world, name)

    def execute(self, *arguments: object, **options: object) -> CommandResult:
        return self._trial.execute(self._process, *arguments, **options)


class _Writer(Writer):
    def __init__(self, trial: Trial, process: Process, inner: Writer) -> None:
        self._trial, self._process, self._inner = trial, process, inner

    async def send(self, command: Command) -> CommandResult:
        return await self._trial.send(self._process, command, self._inner)
