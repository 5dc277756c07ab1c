"""The machine on which vmferry runs."""

from __future__ import annotations

import asyncio
import os
import signal
from asyncio.subprocess import PIPE, Process
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from pathlib import Path

from backends.backend import Console
from backends.clusters.ssh.host import Host
from backends.clusters.ssh.messages import IN_ENGLISH
from backends.clusters.ssh.process_io import Reader, drain
from backends.clusters.ssh.relay import local_socket
from backends.clusters.ssh.shell import open_local
from backends.clusters.ssh.timeouts import Lifetime
from backends.model.errors import Unreachable
from backends.model.failures import cite

_GRACE_S = 1.0


class LocalHost(Host):
    """Runs commands as local processes, without SSH."""

    is_remote = False

    @property
    def connected(self) -> bool:
        return True

    def shell(self, size: tuple[int, int]) -> AbstractAsyncContextManager[Console]:
        return open_local(size)

    def start_connecting(self) -> None:
        """There is nothing to connect to."""

    async def connect(self) -> None:
        """There is nothing to connect to."""

    async def wait_connected(self) -> None:
        """There is nothing to wait for."""

    @asynccontextmanager
    async def forward(self, remote_socket: str) -> AsyncIterator[Path]:
        # Not the path of the socket itself: a client that hangs there could not be disconnected.
        try:
            reader, writer = await asyncio.open_unix_connection(remote_socket)
        except OSError as error:
            raise Unreachable(
                f"nothing is responding on {remote_socket} ({cite(error.strerror or str(error))})",
                where=self.name,
                fix="check that its service is running and that you may use it",
            ) from None
        try:
            async with local_socket(_LocalSocket(reader, writer)) as path:
                yield path
        finally:
            writer.transport.abort()

    @asynccontextmanager
    async def _process(self, command: str, lifetime: Lifetime) -> AsyncIterator[_LocalProcess]:
        # Through a shell, as sshd does: a missing command then ends with 127 in both cases.
        # Pacemaker's tools are in /usr/sbin, which on Debian is in root's PATH only.
        starting = asyncio.ensure_future(
            asyncio.create_subprocess_exec(
                "/bin/sh",
                "-c",
                f"PATH=$PATH:/usr/sbin:/sbin; {IN_ENGLISH}; set -- {command}; {lifetime.script()}",
                stdin=PIPE,
                stdout=PIPE,
                stderr=PIPE,
                start_new_session=True,
            )
        )
        try:
            yield _LocalProcess(await asyncio.shield(starting))
        finally:
            self._in_background(_end(starting))


class _LocalSocket:
    """A connection to a local UNIX socket."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._writer = writer
        self.stdout: Reader = reader

    async def write(self, data: bytes) -> None:
        with suppress(OSError):
            self._writer.write(data)
            await self._writer.drain()

    def end_input(self) -> None:
        with suppress(OSError):
            self._writer.write_eof()


class _LocalProcess:
    """A local process with pipes and a process group of its own."""

    def __init__(self, process: Process) -> None:
        assert process.stdin and process.stdout and process.stderr
        self._process = process
        self._stdin = process.stdin
        self.stdout: Reader = process.stdout
        self.stderr: Reader = process.stderr

    async def feed(self, data: bytes) -> None:
        await self.write(data)
        self.end_input()

    async def write(self, data: bytes) -> None:
        with suppress(BrokenPipeError, ConnectionResetError):
            self._stdin.write(data)
            await self._stdin.drain()

    def end_input(self) -> None:
        self._stdin.close()

    async def finished(self) -> int | None:
        return await self._process.wait()

    def signal(self, number: int) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self._process.pid, number)

    async def ended(self, timeout_s: float) -> bool:
        """Wait for the end, and return whether it came in time. The output is read and discarded:
        otherwise the process might never end."""
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                await asyncio.gather(drain(self.stdout), drain(self.stderr), self.finished())
                return True
        return False


async def _end(starting: asyncio.Future[Process]) -> None:
    """End a process and its children: close its stdin, then send SIGTERM, then SIGKILL."""
    process = _LocalProcess(await starting)
    process.end_input()
    if await process.ended(_GRACE_S):
        return
    process.signal(signal.SIGTERM)
    await process.ended(_GRACE_S)
    # Its children may outlive it.
    process.signal(signal.SIGKILL)
    await process.ended(_GRACE_S)
