"""Input and output of commands, local or remote."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Protocol

from backends.model.errors import BadAnswer

CHUNK_BYTES = 65536
MOST_BYTES = 64 << 20
"""The longest answer that is accepted. No cluster needs more, and a longer one would fill the
memory."""
_KEPT_ERROR_BYTES = 4096


class Reader(Protocol):
    async def read(self, n: int, /) -> bytes:
        """Return the next bytes, at most `n`; empty at the end."""


class Process(Protocol):
    """A running command."""

    @property
    def stdout(self) -> Reader: ...
    @property
    def stderr(self) -> Reader: ...
    async def feed(self, data: bytes) -> None:
        """Write all of stdin and close it. A command may end without reading it."""

    async def write(self, data: bytes) -> None:
        """Write to stdin and leave it open."""

    def end_input(self) -> None:
        """Close its stdin."""

    async def finished(self) -> int | None:
        """Wait for the exit status: negative for a signal, `None` if the connection was lost.

        Raises `NotPermitted` if the login shell did not run the command.
        """


class Tail:
    """Keeps the end of a command's stderr. It reads all of it, so that the command never blocks."""

    def __init__(self, reader: Reader) -> None:
        self._reader = reader
        self.kept = b""

    async def read(self) -> None:
        """Read to the end."""
        while chunk := await self._reader.read(CHUNK_BYTES):
            self.kept = (self.kept + chunk)[-_KEPT_ERROR_BYTES:]


async def lines_of(reader: Reader, where: str) -> AsyncIterator[str]:
    """Yield the lines as they arrive.

    Raises `BadAnswer` for an endless line; `where` names the machine in that error.
    """
    rest = b""
    while chunk := await reader.read(CHUNK_BYTES):
        *whole, rest = (rest + chunk).split(b"\n")
        for line in whole:
            yield line.decode(errors="replace")
        if len(rest) > MOST_BYTES:
            raise BadAnswer(f"a line longer than {MOST_BYTES >> 20} MiB", where=where)
    if rest:
        yield rest.decode(errors="replace")


def as_line(output: bytes) -> str:
    """Join the output into one line."""
    return " ".join(output.decode(errors="replace").split())


async def drain(*readers: Reader) -> None:
    """Read and discard all remaining output."""
    for reader in readers:
        while await reader.read(CHUNK_BYTES):
            pass
