"""The console of a VM, wherever its guest runs, and the shell of a node.

During a migration, the console on the target is opened while memory is still copied: what a guest
writes while nobody has its console open is lost.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterator
from contextlib import aclosing
from functools import partial

from backends.aio.race import cancel
from backends.backend import Backend, Console, ticking
from backends.model.cluster import Cluster, Phase
from backends.model.errors import Refused, VmferryError

LOOK_EVERY_S = 0.5
RETRY_S = 1.0
"""The pause before a console that could not be opened is tried again."""
HAND_OVER_S = 0.3
"""What the target sends first is held back this long, so that the last output of the source comes
before it."""


class GuestConsole:
    """`receive` gets everything that the guest writes."""

    def __init__(self, backend: Backend, vm: str, receive: Callable[[bytes], None]) -> None:
        self._backend = backend
        self._vm = vm
        self._receive = receive
        self._readers: dict[str, asyncio.Task[None]] = {}
        self._open: dict[str, Console] = {}
        self._next_at: dict[str, float] = {}
        self._problem: VmferryError | None = None
        self.has_opened = False

    @property
    def node(self) -> str | None:
        """The node whose console is shown; `None` if none is open."""
        return next((name for name in self._places() if name in self._open), None)

    @property
    def state(self) -> str:
        """Where it is open."""
        return "not open" if self.node is None else f"on {self.node}"

    @property
    def problem(self) -> VmferryError | None:
        """Why it is not open; `None` if it is, or if no attempt has failed."""
        if not self._places():
            return VmferryError(f"{self._vm} is not running")
        return self._problem if self.node is None else None

    async def follow(self) -> None:
        """Read until cancelled. Then no stream is left open."""
        try:
            async with aclosing(ticking(self._backend, LOOK_EVERY_S)) as states:
                async for _ in states:
                    self._start_readers()
        finally:
            await cancel(*self._readers.values())

    async def write(self, data: bytes) -> None:
        """Type something. Raises `Refused` if no console is open, or if vmferry is read-only."""
        node = self.node
        if node is None:
            raise Refused(f"the console of {self._vm} is not open")
        await self._open[node].write(data)

    def _places(self) -> tuple[str, ...]:
        """The nodes that have its domain, that on which the guest runs first."""
        return tuple(_places(self._backend.cluster, self._vm))

    def _start_readers(self) -> None:
        now = time.monotonic()
        for number, node in enumerate(self._places()):
            known = self._readers.get(node)
            if (known is None or known.done()) and self._next_at.get(node, 0.0) <= now:
                self._next_at[node] = now + (LOOK_EVERY_S if number else RETRY_S)
                self._readers[node] = asyncio.create_task(self._read(node, arrives=number > 0))

    async def _read(self, node: str, *, arrives: bool) -> None:
        try:
            async with self._backend.console(self._vm, node) as console:
                self._open[node] = console
                self._problem, self.has_opened = None, True
                while data := await console.read():
                    if arrives:
                        await asyncio.sleep(HAND_OVER_S)
                        arrives = False
                    self._receive(data)
        except VmferryError as error:
            if not arrives:
                self._problem = error
        finally:
            self._open.pop(node, None)


def _places(cluster: Cluster, name: str) -> Iterator[str]:
    vm, migration = cluster.vm(name), cluster.migration(name)
    if migration is not None and migration.phase is not Phase.WAITING:
        ends = [migration.source, *filter(None, [migration.target])]
        switched = migration.phase in (Phase.SWITCHING, Phase.STOPPING)
        yield from reversed(ends) if switched else ends
    elif vm is not None and vm.node is not None:
        yield vm.node


class NodeShell:
    """Like `GuestConsole`, for a shell on a terminal of this `size`."""

    problem = None
    """A shell is tried only once, so `follow` raises its error."""

    def __init__(
        self, backend: Backend, node: str, size: tuple[int, int], receive: Callable[[bytes], None]
    ) -> None:
        self._open = partial(backend.shell, node, size)
        self._receive = receive
        self._shell: Console | None = None

    @property
    def state(self) -> str:
        return "not open" if self._shell is None else "open"

    async def follow(self) -> None:
        """Read until the shell ends. Raises what `Backend.shell` raises."""
        try:
            async with self._open() as self._shell:
                while data := await self._shell.read():
                    self._receive(data)
        finally:
            self._shell = None

    async def write(self, data: bytes) -> None:
        if self._shell is None:
            raise Refused("the shell is not open")
        await self._shell.write(data)
