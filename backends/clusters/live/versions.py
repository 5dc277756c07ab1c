"""Asks the watch on the queried node for the CIB's present version.

If the last state has that version, nothing in the CIB has changed since. That takes one round trip
and one line, where a read takes a session, three programs and the whole CIB.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress

from backends.clusters.live import polling
from backends.model.cluster import CibVersion


class VersionQuestions:
    """The questions to one watch. Each has a number, so that no older answer is taken for its."""

    def __init__(self) -> None:
        self.is_open = False
        """Whether the watch takes questions."""
        self._asked = 0
        self._unsent: asyncio.Queue[int] = asyncio.Queue()
        self._awaited: dict[str, asyncio.Future[CibVersion | None]] = {}

    def post(self) -> None:
        """Ask, and leave the answer to whoever reads the lines."""
        self._asked += 1
        self._unsent.put_nowait(self._asked)

    async def ask(self, within_s: float) -> CibVersion | None:
        """Return a version that the CIB had after this call began; `None` without an answer."""
        self.post()
        number = str(self._asked)
        self._awaited[number] = asyncio.get_running_loop().create_future()
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(within_s):
                    return await self._awaited[number]
            return None
        finally:
            del self._awaited[number]

    def take(self, line: str) -> CibVersion | None:
        """Take one of the watch's signs of life. Return the version if it is an answer."""
        self.is_open |= line == polling.TAKES_QUESTIONS
        number, version = polling.parse_answer(line)
        if (answer := self._awaited.get(number)) is not None and not answer.done():
            answer.set_result(version)
        return version

    async def send(self, write: Callable[[bytes], Awaitable[None]]) -> None:
        """Send the questions, until cancelled."""
        try:
            while True:
                await write(b"%d\n" % await self._unsent.get())
        finally:
            self.is_open = False
