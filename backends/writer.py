"""The only way to change a cluster. Of all operations, only `sending/run.py` may import it."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence

from msgspec import Struct

from backends.model.plan import Command


class CommandResult(Struct, frozen=True):
    """How a command ended. `exit_status` is `None` if the connection was lost, which is a
    failure."""

    exit_status: int | None
    stdout: bytes = b""
    stderr: bytes = b""


class Writer(ABC):
    """Sends commands that change the cluster."""

    @abstractmethod
    async def send(self, command: Command) -> CommandResult:
        """Carry out one confirmed command.

        Raises `CommandFailed`, `Outdated`, `NotPermitted`, `Unreachable` or `TimedOut`.
        """

    async def require_permission(self, commands: Sequence[Command]) -> str | None:
        """Ask whether this login may send these commands, without sending them.

        Returns `None` if it may, or why that is not known. Raises `NotPermitted`, which names the
        missing permission.
        """
        return None
