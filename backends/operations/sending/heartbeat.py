"""Sends the heartbeat that tells colleagues that an operation is still running."""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Self

from backends.aio.race import cancel
from backends.backend import Backend
from backends.model.errors import VmferryError
from backends.model.record import SIGN_EVERY_S
from backends.model.replace import replace
from backends.operations.sending.marks import new_owner

_FAREWELL_S = 2.0
"""How long an operation tries to tell the cluster that it has ended."""


class SignOfLife:
    """The heartbeat of one operation. `run`: the id of an operation that is being resumed. A failed
    heartbeat stops nothing, but colleagues may then consider the records abandoned."""

    def __init__(self, backend: Backend, run: str | None = None) -> None:
        self.run = run or secrets.token_hex(4)
        self.owner = new_owner(self.run)
        self._backend = backend
        self._repeating: asyncio.Task[None] | None = None

    async def __aenter__(self) -> Self:
        """Begin the heartbeats at once if the operation is resumed and still has records."""
        if any(record.run == self.run for record in self._backend.cluster.records):
            await self.show()
        return self

    async def __aexit__(self, *_: object) -> None:
        """Stop the heartbeats, and tell the cluster that the operation has ended."""
        if self._repeating is not None:
            await cancel(self._repeating)
            with suppress(TimeoutError):
                async with asyncio.timeout(_FAREWELL_S):
                    await self._send_heartbeat(is_running=False)

    @contextmanager
    def evacuating(self, node: str) -> Iterator[None]:
        """Mark the temporary CIB settings written meanwhile as part of this node's evacuation."""
        self.owner = replace(self.owner, evacuates=node)
        try:
            yield
        finally:
            self.owner = replace(self.owner, evacuates=None)

    async def show(self) -> None:
        """Send a heartbeat now, and keep sending until the operation ends."""
        if self._repeating is None:
            self._repeating = asyncio.create_task(self._repeat())
            await self._send_heartbeat(is_running=True)

    def show_in_background(self) -> None:
        """Begin to send heartbeats, without waiting for a node."""
        self._repeating = asyncio.create_task(self._repeat(at_once=True))

    async def _repeat(self, *, at_once: bool = False) -> None:
        """Send heartbeats at regular intervals until the task is cancelled."""
        if at_once:
            await self._send_heartbeat(is_running=True)
        while True:
            await asyncio.sleep(SIGN_EVERY_S)
            await self._send_heartbeat(is_running=True)

    async def _send_heartbeat(self, *, is_running: bool) -> None:
        """Tell the cluster whether the operation still runs. A failure is only logged."""
        try:
            await self._backend.show_life(self.run, is_running=is_running)
        except VmferryError as error:
            logging.warning(
                "cannot tell the cluster that operation %s is still running: %s", self.run, error
            )
