"""The console on the board follows a real guest through ten migrations."""

from __future__ import annotations

import asyncio
import re
from pathlib import Path

import pytest

from backends.journal.store import Journal
from lab import Lab
from lab.pace import held
from support.app_operator import at_the_app
from support.engine.acting import beside, move
from support.live.fixtures import Connect
from support.waiting import until


def open_consoles(lab: Lab) -> int:
    """The pseudo-terminals that libvirtd has open, on all nodes together."""
    listed = 'for pid in $(pidof libvirtd virtqemud); do ls -l "/proc/$pid/fd"; done'
    return sum(lab.run(n, "sh", "-c", listed, check=False).count("/dev/pts/") for n in lab.nodes)


@pytest.mark.variant
async def test_no_tick_is_missing_and_no_stream_stays_open(
    connect: Connect, settled_lab: Lab, tmp_path: Path
) -> None:
    lab, backend, journal = settled_lab, connect(), Journal(tmp_path)
    async with at_the_app(backend, journal) as operator:
        operator.board.select("app1")
        await operator.press("V")
        await operator.until_sees("tick=")
        terminal, first = operator.app.screen._terminal, lab.guest("app1").ticks + 1
        assert open_consoles(lab) == 1

        def ticks() -> list[int]:
            return [int(tick) for tick in re.findall(r"tick=(\d+)\n", terminal.text())]

        for number in range(10):
            async with beside(move(backend, "app1", lab.nodes[number % 3], journal)) as moving:
                with held(lab, "app1"):  # Its copy can be over before any state has shown it.
                    await until(lambda: open_consoles(lab) == 2, "the console on the target")
                await moving
        last = (await asyncio.to_thread(lab.wait_guest, "app1")).ticks
        await until(lambda: max(ticks()) >= last, "the newest tick")
        assert [tick for tick in ticks() if first <= tick <= last] == list(range(first, last + 1))
        await operator.press("escape")
        await until(lambda: not open_consoles(lab), "no stream is open")
