"""Bounds the steps of a shutdown by the moments of its timetable."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable

from backends.model.errors import VmferryError
from backends.operations.workflows.power.deadline.timetable import make_timetable

TICK_S = 0.25


class Clock:
    """The time of a shutdown. Its limits never grow for a slow node, because the battery does not
    last longer then."""

    def __init__(self, within_s: float, began: float | None) -> None:
        self.times = make_timetable(within_s)
        self._began = time.monotonic() if began is None else began

    @property
    def now_s(self) -> float:
        """The seconds since the shutdown began."""
        return time.monotonic() - self._began

    def left_s(self, moment_s: float) -> float:
        """Return the seconds until this moment of the timetable, or 0 if it has passed."""
        return max(0.0, moment_s - self.now_s)

    async def wait(self, condition: Callable[[], bool], until_s: float) -> bool:
        """Wait for the condition, and return whether it has come true in time."""
        while not condition():
            if self.now_s >= until_s:
                return False
            await asyncio.sleep(TICK_S)
        return True


async def attempt(step: Awaitable[object], within_s: float | None = None) -> str | None:
    """Carry out a step whose failure must not end the shutdown. Return what went wrong."""
    try:
        async with asyncio.timeout(within_s):
            await step
    except TimeoutError:
        return "no answer in time"
    except VmferryError as error:
        return error.text
    except Exception as error:  # Even after a bug, the other steps can save guests.
        logging.exception("a bug in vmferry")
        return f"a bug in vmferry: {type(error).__name__}: {error}"
    return None
