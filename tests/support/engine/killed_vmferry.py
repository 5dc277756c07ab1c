"""A vmferry that is ended by SIGKILL at a chosen point; run as a program of its own.

Its arguments: ssh_config, the journal's directory, the act, the VM, the node, the point. The act
`reboot` takes nodes instead of a VM, separated by commas.
"""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from pathlib import Path

from backends.backend import Backend, CommandResult, Writer
from backends.clusters.live.backend import LiveBackend
from backends.clusters.ssh import Login
from backends.journal.store import Journal
from backends.model.plan import Command
from backends.operations.core.steps import Progress, Stage
from backends.operations.reboot.plan import plan_rolling_reboot
from backends.operations.reboot.run import rolling_reboot
from backends.operations.rescue.run import rescue
from backends.operations.rescue.steps import RescueMode
from support.engine.acting import copied
from support.workflow_helpers import carry_out, migrate, migrate_supervised

MIDDLE = 30.0


class DoomedWriter(Writer):
    """Dies `before` or `after` the command in which a word stands was sent."""

    def __init__(self, writer: Writer, point: str) -> None:
        self._writer = writer
        self._when, _, self._word = point.partition(" ")

    async def send(self, command: Command) -> CommandResult:
        met = self._word in command.argv
        if met and self._when == "before":
            die()
        answer = await self._writer.send(command)
        if met and self._when == "after":
            die()
        return answer


def die() -> None:
    os.kill(os.getpid(), signal.SIGKILL)


async def main() -> None:
    ssh_config, directory, act, vm, node, point = sys.argv[1:]
    journal = Journal(Path(directory))
    async with LiveBackend(["bravo"], Login(ssh_config=Path(ssh_config))) as backend:
        assert backend.writer is not None
        backend.writer = DoomedWriter(backend.writer, point)
        if act == RescueMode.ABORT:
            await copied(backend, vm, MIDDLE)
            await carry_out(rescue, backend, vm, RescueMode.ABORT, journal)
        elif act == "reboot":
            plan = await plan_rolling_reboot(backend, vm.split(","))
            assert not plan.left_out, plan.left_out
            await carry_out(rolling_reboot, backend, plan, journal)
        else:
            await _move(backend, vm, node, point, journal, supervised=act == "supervised move")


async def _move(
    backend: Backend, vm: str, node: str, point: str, journal: Journal, *, supervised: bool
) -> None:
    plan = await backend.plan([vm], node)

    def report(progress: Progress) -> None:
        migration = progress.migration
        far = migration is not None and (migration.percent or 0) >= MIDDLE
        if point == "copying" and progress.stage is Stage.FOLLOWING and far:
            die()

    await (migrate_supervised if supervised else migrate)(backend, plan, journal, report)


if __name__ == "__main__":
    asyncio.run(main())
