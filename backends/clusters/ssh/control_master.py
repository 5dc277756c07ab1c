"""A connection that the operator's `ssh` has open (ControlMaster). Each command is a local `ssh`
that asks the master for a session."""

from __future__ import annotations

import asyncio
import shlex
from asyncio.subprocess import PIPE, Process
from contextlib import suppress
from typing import Self

import asyncssh

from backends.aio.race import cancel
from backends.clusters.ssh.process_io import CHUNK_BYTES, Reader, drain

SESSIONS = 6
"""The operator's own shells also count towards MaxSessions, which is 10."""
_SSH_FAILED = 255
_REFUSAL = b"Session open refused by peer"
_START_S = 5.0


class ControlMaster:
    """It stays connected to the control socket, to notice when the master ends."""

    def __init__(self, path: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter):
        self._path = path
        self._writer = writer
        self._watching = asyncio.create_task(self._watch(reader))

    @classmethod
    async def attach(cls, path: str) -> Self | None:
        """`None` if no master listens there."""
        try:
            return cls(path, *await asyncio.open_unix_connection(path))
        except OSError:
            return None

    def is_closed(self) -> bool:
        return self._watching.done()

    async def detach(self) -> None:
        """The master itself goes on."""
        self._writer.close()
        await cancel(self._watching)

    def command(self, *options: str) -> list[str]:
        """An `ssh` that uses the master, and can never log in by itself."""
        path = self._path.replace("%", "%%")
        isolated = ("-F", "/dev/null", "-o", "ProxyCommand=false", "-e", "none")
        return ["ssh", *isolated, "-S", path, *options, "--", "master"]

    def proxy_command(self, host: str, port: int) -> str:
        """A ProxyCommand that uses the master's host as a jump host."""
        return shlex.join(self.command("-W", f"[{host}]:{port}"))

    async def start(self, command: str) -> MasterSession:
        """Raises `ChannelOpenError` if sshd refuses the session, as a direct connection does."""
        argv = (*self.command("-T"), command)
        process = await asyncio.create_subprocess_exec(
            *argv, stdin=PIPE, stdout=PIPE, stderr=PIPE, start_new_session=True
        )
        session = MasterSession(process)
        try:
            # Either the command announces itself on stderr, or ssh complains there.
            first_words = await session.stderr.peek(_START_S)
        except asyncio.CancelledError:
            session.close()
            raise
        if first_words.startswith(b"mux_client") and _REFUSAL in first_words:
            await process.communicate(b"")
            session.close()
            raise asyncssh.ChannelOpenError(asyncssh.OPEN_CONNECT_FAILED, _REFUSAL.decode())
        return session

    async def _watch(self, reader: asyncio.StreamReader) -> None:
        with suppress(OSError):
            await drain(reader)
        self._writer.close()


class MasterSession:
    """A remote command, with the attributes of asyncssh's process that vmferry uses."""

    def __init__(self, process: Process) -> None:
        assert process.stdin and process.stdout and process.stderr
        self._process = process
        self.stdin, self.stdout = process.stdin, process.stdout
        self.stderr = _PeekingReader(process.stderr)

    @property
    def returncode(self) -> int | None:
        return None if self._process.returncode == _SSH_FAILED else self._process.returncode

    def close(self) -> None:
        self.stdin.close()
        with suppress(ProcessLookupError):
            self._process.terminate()

    async def wait_closed(self) -> None:
        await self._process.wait()


class _PeekingReader:
    def __init__(self, reader: Reader) -> None:
        self._reader = reader
        self._ahead = b""

    async def peek(self, within_s: float) -> bytes:
        """Return the first output, which `read` then returns again."""
        with suppress(TimeoutError):
            async with asyncio.timeout(within_s):
                self._ahead = await self._reader.read(CHUNK_BYTES)
        return self._ahead

    async def read(self, n: int, /) -> bytes:
        chunk, self._ahead = self._ahead[:n], self._ahead[n:]
        return chunk or await self._reader.read(n)
