"""Calls that may block forever run in a thread that nothing waits for."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import threading

import pytest

from backends.aio.worker import WorkerThread
from support.waiting import PATIENCE_S


async def test_calls_are_made_one_by_one_and_answer_their_callers() -> None:
    worker = WorkerThread("test")
    release, made = threading.Event(), []
    first = worker.call(release.wait)
    given_up = worker.call(lambda: made.append("given up"))
    failing = worker.call(lambda: 1 // 0)
    last = worker.call(lambda: made.append("last"))
    worker.stop()
    given_up.cancel()
    await asyncio.sleep(0)  # the worker is told by a callback of the loop
    release.set()
    assert await first
    with pytest.raises(ZeroDivisionError):
        await failing
    await last
    assert made == ["last"]


def test_a_call_that_blocks_keeps_no_process_alive() -> None:
    program = """
import asyncio, threading
from backends.aio.worker import WorkerThread

async def main():
    asyncio.ensure_future(WorkerThread("test").call(threading.Event().wait))
    await asyncio.sleep(0.1)

asyncio.run(main())
"""
    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, timeout=PATIENCE_S
    )
    assert (done.returncode, done.stderr) == (0, "")
