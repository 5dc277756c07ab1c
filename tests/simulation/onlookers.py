"""The vmferrys that only look at the cluster while an operation runs."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from subprocess import DEVNULL
from types import SimpleNamespace
from unittest.mock import patch

from backends.backend import Backend
from backends.clusters.simulated import World
from backends.clusters.simulated.history import SimulatedHistory
from backends.history.inputs.guest_ends import Ends, GuestEnd
from backends.journal.store import Journal
from backends.pacemaker.cib.parser import VMResource
from simulation.processes import Operator, Process
from support.recording_ui import RecordingBoard, RecordingUI
from support.statements.record import Cause, Document, Record
from tui.screens.controller import Controller
from widgets.bars.status import StatusLine

_WIDTH = 240
_LOGGED = {Cause.STOPPED: "shutdown", Cause.CRASHED: "destroyed"}


@contextmanager
def recording_hook(config: Path) -> Iterator[list[Document]]:
    """Write a configuration with a hook, and collect what it would read. No process is started."""
    config.write_text('[[hooks]]\ncommand = ["true"]\n')
    events: list[Document] = []

    def start(_command, stdin, **_) -> SimpleNamespace:
        events.append(json.load(stdin))
        return SimpleNamespace(wait=lambda: 0)

    with patch("tui.cli.hooks.subprocess", SimpleNamespace(Popen=start, DEVNULL=DEVNULL)):
        yield events


class HistoryWithQemuLogs(SimulatedHistory):
    """On real nodes, libvirt also logs when each guest has ended, unless its node has died."""

    def __init__(self, world: World, record: Record) -> None:
        super().__init__(world)
        self._outages = record.outages

    async def guest_ends(self, vms: Sequence[VMResource]) -> Ends:
        ends: dict[str, list[GuestEnd]] = {vm.id: [] for vm in vms}
        for each in self._outages:
            if each.vm in ends and each.cause in _LOGGED:
                ends[each.vm].append(GuestEnd(each.node, each.began, _LOGGED[each.cause]))
        return ends


class IdleBoard(Process):
    """A board on which nobody presses a key."""

    def __init__(self, operator: Operator, connect: Callable[[Process], Backend]) -> None:
        super().__init__(operator, ["board"], connect)

    def _execute(self) -> int:
        with suppress(asyncio.CancelledError):
            self.wait_for(self._follow())
        return 0

    async def _follow(self) -> None:
        async with self._connect(self) as backend:
            self.controller = Controller(
                backend,
                Journal.default(),
                RecordingUI(),
                RecordingBoard(),
                checklist=lambda _: None,
                open_logs=lambda _: None,
                clock=time.time,
            )
            self.controller.update(backend.cluster)
            self.controller.doctor.examine()
            async for cluster in backend.states():
                self.controller.update(cluster)


def read_header(controller: Controller) -> str:
    """Return the first line of a wide board, which is filled as `MainScreen` does it."""
    assessment, audits = controller.health_monitor.assessment, controller.audits
    line = StatusLine("cluster")
    line.set_reactive(StatusLine.cluster, controller.runner.backend.cluster)
    line.set_reactive(StatusLine.health, assessment.health)
    line.set_reactive(StatusLine.rebooting, assessment.rebooting)
    line.set_reactive(StatusLine.audit, audits.choose_shown())
    line.set_reactive(StatusLine.is_auditing, audits.is_checking)
    return "  ".join(each.plain for each in line._fitted(_WIDTH))
