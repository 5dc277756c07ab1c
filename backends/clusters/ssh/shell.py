"""An interactive shell on a pseudo-terminal, over SSH or on this machine."""

from __future__ import annotations

import asyncio
import os
import termios
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, closing, suppress
from typing import TYPE_CHECKING

from backends.backend import Console
from backends.model.errors import Unreachable

if TYPE_CHECKING:
    from asyncssh import SSHClientConnection, SSHClientProcess

TERM = "linux"
"""The terminal that the board emulates."""
_READ_BYTES = 1 << 12
_END_S = 1.0


class _Shell(Console):
    """`errors`: what reading and writing raise once the shell is gone."""

    def __init__(
        self,
        read: Callable[[int], Awaitable[bytes]],
        write: Callable[[bytes], object],
        *errors: type[Exception],
    ) -> None:
        self._read, self._write, self._errors = read, write, errors

    async def read(self) -> bytes:
        with suppress(*self._errors):
            return await self._read(_READ_BYTES)
        return b""

    async def write(self, data: bytes) -> None:
        try:
            self._write(data)
        except self._errors:
            raise Unreachable("the shell takes no input") from None


@asynccontextmanager
async def open_remote(
    connection: SSHClientConnection, size: tuple[int, int]
) -> AsyncIterator[Console]:
    """`size`: columns and lines."""
    from asyncssh import Error  # late: purely local use does not need it

    process: SSHClientProcess[bytes] = await connection.create_process(
        request_pty="force", term_type=TERM, term_size=size, encoding=None
    )
    with closing(process):
        yield _Shell(process.stdout.read, process.stdin.write, Error, OSError)


@asynccontextmanager
async def open_local(size: tuple[int, int], argv: Sequence[str] = ()) -> AsyncIterator[Console]:
    """`size`: columns and lines. `argv`: what runs in place of the user's shell. Closing the
    terminal hangs up on it."""
    master, slave = os.openpty()
    termios.tcsetwinsize(slave, (size[1], size[0]))
    reader = asyncio.StreamReader()
    transport, _ = await asyncio.get_running_loop().connect_read_pipe(
        lambda: asyncio.StreamReaderProtocol(reader), os.fdopen(master, "rb", 0)
    )
    with closing(transport):
        with os.fdopen(slave, "rb", 0):
            # A session leader that opens a terminal makes it its controlling one.
            process = await asyncio.create_subprocess_exec(
                *("/bin/sh", "-c", 'exec "$@" <>"$0" >&0 2>&0', os.ttyname(slave)),
                *(argv or [os.environ.get("SHELL") or "/bin/sh"]),
                stdin=slave,
                env={**os.environ, "TERM": TERM},
                start_new_session=True,
            )
        try:
            pipe = transport.get_extra_info("pipe")
            yield _Shell(
                reader.read, lambda data: os.write(pipe.fileno(), data), OSError, ValueError
            )
        finally:
            transport.close()
            with suppress(TimeoutError):
                await asyncio.wait_for(process.wait(), _END_S)
