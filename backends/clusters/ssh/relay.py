"""Local UNIX sockets that are connected to a service on a machine of the cluster."""

from __future__ import annotations

import asyncio
import os
import socket
import tempfile
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import Path
from typing import Protocol

from backends.aio.race import cancel
from backends.clusters.ssh.process_io import Reader

LONGEST_PATH_BYTES = 107
"""`sun_path` of unix(7) has 108 bytes, including the closing NUL."""
_NAME_BYTES = len("/vmferry-12345678/s")
_CHUNK_BYTES = 65536


class ByteStream(Protocol):
    """Bytes in both directions. Once its connection is lost, it reads as ended and
    ignores writes."""

    @property
    def stdout(self) -> Reader: ...
    async def write(self, data: bytes) -> None: ...
    def end_input(self) -> None:
        """Signal that nothing more will be written."""


@asynccontextmanager
async def local_socket(stream: ByteStream) -> AsyncIterator[Path]:
    """Yield a socket that connects its first client, and no other, to the stream.

    Leaving the context disconnects the client at once, even if it is waiting for an answer. This
    ends calls to a service that hangs.
    """
    with socket_directory() as directory, socket.socket(socket.AF_UNIX) as listener:
        path = directory / "s"
        listener.setblocking(False)
        listener.bind(str(path))
        listener.listen(1)
        carrying = asyncio.create_task(_carry(listener, stream))
        try:
            yield path
        finally:
            await cancel(carrying)


async def _carry(listener: socket.socket, stream: ByteStream) -> None:
    client, _ = await asyncio.get_running_loop().sock_accept(listener)
    listener.close()
    reader, writer = await asyncio.open_unix_connection(sock=client)
    sending = asyncio.create_task(_send(reader, stream))
    try:
        with suppress(OSError):  # the client has gone
            while data := await stream.stdout.read(_CHUNK_BYTES):
                writer.write(data)
                await writer.drain()
            writer.close()
            await writer.wait_closed()
    finally:
        writer.transport.abort()
        await cancel(sending)


async def _send(reader: asyncio.StreamReader, stream: ByteStream) -> None:
    with suppress(OSError):
        while data := await reader.read(_CHUNK_BYTES):
            await stream.write(data)
    stream.end_input()


@contextmanager
def socket_directory() -> Iterator[Path]:
    """Create a temporary directory that only this user can enter, with a path short enough for a
    socket."""
    base = os.environ.get("XDG_RUNTIME_DIR", "")
    usable = Path(base).is_absolute() and os.access(base, os.W_OK | os.X_OK)
    if not usable or len(os.fsencode(base)) + _NAME_BYTES > LONGEST_PATH_BYTES:
        base = "/tmp"
    with tempfile.TemporaryDirectory(
        prefix="vmferry-", dir=base, ignore_cleanup_errors=True
    ) as directory:
        yield Path(directory)
