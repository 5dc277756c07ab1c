"""Runs the work of an examination in threads, and measures its CPU time."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

from backends.aio.threads import run_in_thread

T = TypeVar("T")


class CpuMeter:
    """Runs work in threads, so that the board stays responsive, and adds up its CPU seconds."""

    def __init__(self) -> None:
        self.worked_s = 0.0

    async def of(self, work: Callable[[], T]) -> T:
        """Run `work`, and add its CPU time."""
        result, took_s = await run_in_thread(_timed, work)
        self.worked_s += took_s
        return result


def _timed(work: Callable[[], T]) -> tuple[T, float]:
    started_s = time.thread_time()
    result = work()
    return result, time.thread_time() - started_s
