"""A machine that can never be reached."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager
from pathlib import Path

from backends.clusters.ssh.host import Host
from backends.clusters.ssh.process_io import Process
from backends.clusters.ssh.time_limit_on_node import Lifetime
from backends.command_log import CommandLog
from backends.model.errors import Unreachable


class UnreachableHost(Host):
    """A node whose name in the cluster cannot be a host name.

    It is shown as unreachable, like any other node that does not answer.
    """

    def __init__(self, name: str, log: CommandLog) -> None:
        super().__init__(name, log)

    @property
    def connected(self) -> bool:
        return False

    def start_connecting(self) -> None:
        """There is nothing to connect to."""

    async def connect(self) -> None:
        raise self._reason()

    async def wait_connected(self) -> None:
        raise self._reason()

    def forward(self, remote_socket: str) -> AbstractAsyncContextManager[Path]:
        raise self._reason()

    def _process(self, command: str, lifetime: Lifetime) -> AbstractAsyncContextManager[Process]:
        raise self._reason()

    def _reason(self) -> Unreachable:
        return Unreachable(
            "this is not a host name",
            where=self.name,
            fix="name the node after its host in corosync.conf",
        )
