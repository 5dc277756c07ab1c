"""The time for the verdicts on all nodes, compared with a single simulation."""

from __future__ import annotations

import asyncio
import statistics
import time
from pathlib import Path

from backends.clusters.live.backend import LiveBackend
from backends.clusters.ssh import Login
from bench.result_row import Row, timed_s
from lab import Lab

ROUNDS = 10


def on_the_lab(lab: Lab) -> Row:
    live = "crm_simulate --live-check --run >/dev/null"
    beside = statistics.median(
        timed_s(lambda: lab.run("alpha", "sh", "-c", live)) for _ in range(9)
    )
    return Row("verdicts on the lab", preview_s(lab.ssh_config), "s", "one crm_simulate", beside)


def preview_s(ssh_config: Path) -> float:
    """What the board waits for when a VM is picked up, on the connection that it has."""

    async def measure() -> list[float]:
        async with LiveBackend(["alpha"], Login(ssh_config=ssh_config)) as backend:
            await backend.settled()
            took = []
            for _ in range(ROUNDS):
                vars(backend).pop("_questions", None)  # with the answers that it remembers
                started = time.monotonic()
                await backend.preview(["web1"])
                took.append(time.monotonic() - started)
            return took

    return statistics.median(asyncio.run(measure()))
