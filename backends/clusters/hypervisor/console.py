"""The console of a domain, over the connection that also reads the node's statistics.

It asks for new output at short intervals. libvirt has that already: no such call goes to the node.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

from backends.backend import Console
from backends.model.errors import Refused

if TYPE_CHECKING:
    from backends.clusters.hypervisor.client import LibvirtClient

LOOK_EVERY_S = 0.05
CLOSED_WITHIN_S = 2.0
"""How long libvirt may take to close a console. One that hangs closes it when it goes on."""


class _DomainConsole(Console):
    def __init__(self, client: LibvirtClient, domain: str, *, read_only: bool) -> None:
        self._client = client
        self._domain = domain
        self._read_only = read_only

    async def read(self) -> bytes:
        while True:
            data = await self._client.read_console(self._domain)
            if data != b"":
                return data or b""
            await asyncio.sleep(LOOK_EVERY_S)

    async def write(self, data: bytes) -> None:
        if self._read_only:
            raise Refused("vmferry was started read-only", fix="start it without --read-only")
        while data:
            data = data[await self._client.write_console(self._domain, data) :]
            if data:
                await asyncio.sleep(LOOK_EVERY_S)


@asynccontextmanager
async def domain_console(
    client: LibvirtClient, domain: str, *, read_only: bool
) -> AsyncIterator[Console]:
    """Leaving the context closes it, even if that happens while it is being opened."""
    try:
        await client.open_console(domain)
        yield _DomainConsole(client, domain, read_only=read_only)
    finally:
        closing = asyncio.ensure_future(client.close_console(domain))
        closing.add_done_callback(_ignore_error)
        await asyncio.wait({closing}, timeout=CLOSED_WITHIN_S)


def _ignore_error(closing: asyncio.Future[None]) -> None:
    """It fails only if the whole connection is closed, which leaves no console open."""
    if not closing.cancelled():
        closing.exception()
