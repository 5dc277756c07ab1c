"""The consoles of the simulated guests: each counts the seconds, and repeats what is typed."""

from __future__ import annotations

import asyncio
from types import TracebackType
from typing import Self

from backends.backend import Console
from backends.clusters.simulated.world import World
from backends.model.errors import Refused, Unreachable

_LOOK_EVERY_S = 0.05
_BUFFERED_S = 30
"""A pseudo-terminal keeps the last lines that nobody has read."""


class SimulatedConsole(Console):
    """Ends when the guest has left the node."""

    def __init__(self, world: World, vm: str, node: str, *, read_only: bool) -> None:
        self._world = world
        self._vm = vm
        self._node = node
        self._read_only = read_only
        now = int(world.state.now)
        self._told = max(now - _BUFFERED_S, world.last_ticks.get(vm, now))
        self._written = b""

    async def __aenter__(self) -> Self:
        host = self._world.state.hosts.get(self._node)
        if host is None or not host.alive:
            raise Unreachable("the node is not responding", where=self._node)
        if host.libvirt_down is not None:
            raise Unreachable(host.libvirt_down, where=self._node)
        if not self._exists:
            raise Unreachable(f"{self._vm} is not running there", where=self._node)
        self._world.consoles.append(self._pass_time)
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._world.consoles.remove(self._pass_time)

    @property
    def _exists(self) -> bool:
        """Whether the node has the domain: the guest runs there, or migrates there."""
        guest = self._world.state.guests.get(self._vm)
        if guest is None:
            return False
        activity = guest.activity
        return guest.host == self._node or (
            activity is not None and activity.in_flight and activity.target == self._node
        )

    def _pass_time(self) -> None:
        """The guest writes a line each second, on the node where it runs."""
        guest, before = self._world.guest(self._vm), self._told
        self._told = int(self._world.state.now)
        if guest.host == self._node and not guest.paused:
            for tick in range(before + 1, self._told + 1):
                line = f"{guest.domain} boots={guest.boots} tick={tick}\r\n"
                self._written += line.encode()
            self._world.last_ticks[self._vm] = self._told

    async def read(self) -> bytes:
        while True:
            written, self._written = self._written, b""
            if written or not self._exists:
                return written
            await asyncio.sleep(_LOOK_EVERY_S)

    async def write(self, data: bytes) -> None:
        if self._read_only:
            raise Refused("vmferry was started read-only", fix="start it without --read-only")
        self._written += data.replace(b"\r", b"\r\n")
