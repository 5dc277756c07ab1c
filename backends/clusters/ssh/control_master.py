"""A connection that the operator's `ssh` has open (ControlMaster). Each command is a local `ssh`
that asks the master for a session."""

from __future__ import annotations

import asyncio
import shlex
from asyncio.subprocess import PIPE, Process
from contextlib import suppress
from typing import Self

from backends.aio.race import cancel
from backends.clusters.ssh.process_io import drain

SESSIONS = 6
"""The operator's own shells also count towards MaxSessions, which is 10."""
_SSH_FAILED = 255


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
        argv = (*self.command("-T"), command)
        return MasterSession(
            await asyncio.create_subprocess_exec(
                *argv, stdin=PIPE, stdout=PIPE, stderr=PIPE, start_new_session=True
            )
        )

    async def _watch(self, reader: asyncio.StreamReader) -> None:
        with suppress(OSError):
            await drain(reader)
        self._writer.close()


class MasterSession:
    """A remote command, with the attributes of asyncssh's process that vmferry uses."""

    def __init__(self, process: Process) -> None:
        assert process.stdin and process.stdout and process.stderr
        self._process = process
        self.stdin, self.stdout, self.stderr = process.stdin, process.stdout, process.stderr

    @property
    def returncode(self) -> int | None:
        return None if self._process.returncode == _SSH_FAILED else self._process.returncode

    def close(self) -> None:
        self.stdin.close()
        with suppress(ProcessLookupError):
            self._process.terminate()

    async def wait_closed(self) -> None:
        await self._process.wait()
