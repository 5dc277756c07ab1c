"""How long the board is held up while a log or a console gets 10,000 lines a second."""

from __future__ import annotations

import asyncio
import tempfile
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from itertools import pairwise
from pathlib import Path

from backends.aio.race import cancel
from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.logs import LogRequest
from bench.result_row import Row
from support.app_operator import at_the_app

LINES_PER_S = 10_000
MEASURED_S = 15.0
_TEXT = "Result of monitor operation for web1 on alpha: ok, in transition"


async def _numbers() -> AsyncIterator[range]:
    """Those of the lines that are due, also if the board was late."""
    began, sent = time.monotonic(), 0
    while True:
        await asyncio.sleep(0.02)
        due = int((time.monotonic() - began) * LINES_PER_S)
        yield range(sent, due)
        sent = due


class _Flooding(SimulatedBackend):
    @asynccontextmanager
    async def read_log(self, node: str, request: LogRequest) -> AsyncIterator[AsyncIterator[str]]:
        async def lines() -> AsyncIterator[str]:
            async for due in _numbers():
                now = time.strftime("%b %d %H:%M:%S", time.gmtime(self.cluster.taken_at))
                for number in due[:: len(self.cluster.nodes)]:
                    yield f"pacemaker:{now} {node} pacemaker-controld [1] notice: {_TEXT} {number}"

        yield lines()


async def delays(what: str) -> list[Row]:
    """The longest wait for the event loop. Its CPU time leaves out what other programs cause."""
    seen = [(time.monotonic(), time.thread_time())]
    while seen[-1][0] < seen[0][0] + MEASURED_S:
        await asyncio.sleep(0.005)
        seen.append((time.monotonic(), time.thread_time()))
    wall_s, cpu_s = (max(b[n] - a[n] for a, b in pairwise(seen)) for n in (0, 1))
    return [
        Row(f"{what}, longest delay", wall_s * 1000, "ms", "in CPU time", cpu_s * 1000),
        Row(f"{what}, CPU", 100 * (seen[-1][1] - seen[0][1]) / MEASURED_S, "% of a core"),
    ]


async def _measure(journal: Journal) -> list[Row]:
    async with at_the_app(_Flooding(3, 20, scenario="calm"), journal) as operator:
        await asyncio.sleep(MEASURED_S)  # the doctor and the audit run at the start
        found = await delays("no flood")
        operator.board.select("web1")
        await operator.press("V")
        terminal = operator.app.screen._terminal

        async def write() -> None:
            async for due in _numbers():
                terminal.receive("".join(f"{_TEXT} {number}\r\n" for number in due).encode())

        writing = asyncio.create_task(write())
        found += await delays("flooded console")
        await cancel(writing)
        await operator.press("escape", "5")
        return found + await delays("flooded log")


def rows() -> Iterator[Row]:
    with tempfile.TemporaryDirectory() as directory:
        yield from asyncio.run(_measure(Journal(Path(directory))))
