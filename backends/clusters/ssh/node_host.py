"""A node of the cluster, whichever login leads to it."""

from __future__ import annotations

from collections.abc import Callable

from backends.clusters.ssh.channels import Connection
from backends.clusters.ssh.finder import NodeFinder
from backends.clusters.ssh.login import Address, Login
from backends.clusters.ssh.remote import SshHost
from backends.clusters.ssh.sessions import Sessions
from backends.command_log import CommandLog
from backends.model.access import Access


class NodeHost(SshHost):
    """It opens no connection of its own, but uses one that is known to lead to this node. Once that
    is lost the finder is asked again, because an address can move to another machine."""

    def __init__(
        self,
        address: Address,
        login: Login,
        log: CommandLog,
        *,
        jump: Callable[[tuple[str, ...]], SshHost],
        finder: NodeFinder,
    ) -> None:
        super().__init__(address, login, log, jump=jump)
        self.finder = finder
        self._owner: SshHost | None = None

    def adopt(self, owner: SshHost) -> None:
        """Use the connection of a host that has just said that it is this node."""
        if not self.connected and self._attempt is None:
            self._share(owner)
            self.finder.last = owner
            self._connection, self._failure = owner._connection, None

    async def find_access(self) -> Access:
        await self.connect()
        assert self._owner is not None
        return await self._owner.find_access()

    def _share(self, owner: SshHost) -> None:
        self._owner, self.pace = owner, owner.pace
        self._slots, self._master_slots = owner._slots, owner._master_slots
        self._setpriv_works_on = owner._setpriv_works_on
        if self._sudo_login is None and owner._sudo_login and owner._sudo_login.done():
            self._sudo_login, self._sudo_password = owner._sudo_login, owner._sudo_password

    async def _try_in_time(self) -> Connection:
        owner, connection = await self.finder.find()
        self._share(owner)
        return connection

    def _sessions_of(self, main: Connection) -> Sessions:
        assert self._owner is not None
        self._sessions = self._owner._sessions_of(main)
        return self._sessions

    def _pause_after_refusal_s(self) -> float:
        return 0.0  # Each login has its own pause, and another may work sooner.

    async def _disconnect(self) -> None:
        await self.finder.close()
