"""All machines of one cluster."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager, suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from backends.backend import Console
from backends.clusters.ssh import node_name
from backends.clusters.ssh.host import Host
from backends.clusters.ssh.import_asyncssh import import_asyncssh
from backends.clusters.ssh.local import LocalHost
from backends.clusters.ssh.login import Address, Login
from backends.clusters.ssh.process_io import Process
from backends.clusters.ssh.timeouts import Lifetime
from backends.command_log import CommandLog
from backends.model.errors import BadConfiguration, ClusterStopped, Unreachable, VmferryError
from backends.model.replace import replace
from backends.model.text import with_reason

if TYPE_CHECKING:
    from backends.clusters.ssh.node_host import NodeHost
    from backends.clusters.ssh.remote import SshHost

_STAGGER_S = 0.3
"""After this many seconds without an answer, the next host is tried in parallel."""
_PROMPTS_WITHIN_S = 2.0
"""How long the start waits for the next node to ask something."""


class HostPool:
    """The hosts that the user gave, and every cluster node by its name.

    If the user gave none, commands start on this machine, without SSH.
    """

    def __init__(self, hosts: Sequence[str], login: Login, log: CommandLog) -> None:
        self._login = login
        self._log = log
        self._given = [Address.parse(host) for host in hosts]
        self._entries: dict[Address, SshHost] = {}
        self._nodes: dict[str, Host] = {}
        self._sought: dict[str, NodeHost] = {}
        """Those of `_nodes` that are reached by way of the given hosts."""
        self._jumps: dict[tuple[str, ...], SshHost] = {}
        self._user = next((address.user for address in self._given if address.user), None)

    async def first_reachable(self) -> Host:
        """Return the first given host that answers, or this machine if none were given.

        The hosts are tried in their order. Raises `Unreachable` with the reason of each, or
        `BadConfiguration`.
        """
        if not self._given:
            return self._local()
        entries = self._list_entries()
        for entry in entries:
            if entry.connected:
                return entry
        return await _first_connected(entries)

    async def start_with(self, start: Callable[[Host], Awaitable[None]]) -> None:
        """Call `start` with the first given host that answers and on which Pacemaker runs. That
        host comes first from now on. Raises what `first_reachable` and `start` raise."""
        host, left = await self.first_reachable(), self._given
        while True:
            try:
                await start(host)
                break
            except ClusterStopped as stopped:
                if not self._given:
                    await self._register_local(host)
                left = [each for each in left if self._entry(each) is not host]
                try:
                    host = await _first_connected([self._entry(each) for each in left])
                except Unreachable:
                    raise stopped from None
        self._given.sort(key=lambda each: self._entry(each) is not host)
        if self._login.credentials.expects_prompts:
            await self._finish_logins()

    async def _register_local(self, host: Host) -> None:
        """Find out which node this machine is, although Pacemaker cannot tell."""
        with suppress(VmferryError):
            answer = await host.run(node_name.COMMAND)
            if node := node_name.parse_introduction(answer.stdout.decode(errors="replace")).node:
                self.register(node, host)

    async def _finish_logins(self) -> None:
        """Let the nodes ask before anything is printed, or is asked of them with a time limit."""
        with suppress(TimeoutError):
            async with self._login.credentials.timeout(_PROMPTS_WITHIN_S):
                logins = [host.log_in() for host in self._nodes.values()]
                await asyncio.gather(*logins, return_exceptions=True)

    def host(self, node: str) -> Host:
        """Return the host of a cluster node.

        `NodeFinder` chooses its login. If it cannot be reached directly, the connection goes
        through the first given host that answers.
        """
        if node not in self._nodes:
            self._nodes[node] = self._make(node)
        return self._nodes[node]

    def register(self, node: str, host: Host) -> None:
        """Record that `host` is this node, so that the node gets no second connection."""
        entry = next((each for each in self._entries.values() if each is host), None)
        if entry is not None:
            entry.record_node(node)
            self.host(node)
        if entry is not None and node in self._sought:
            self._sought[node].adopt(entry)
        else:
            self._nodes[node] = host

    def list_missing_lines(self) -> list[str]:
        """Return the lines that the SSH configuration lacks for nodes that were not found."""
        hosts = (self._sought[node] for node in sorted(self._sought))
        return [line for host in hosts for line in host.finder.missing_lines]

    async def close(self) -> None:
        """Disconnect from every machine."""
        # Close the nodes before the hosts that their connections go through.
        for group in (self._nodes, self._entries, self._jumps):
            await asyncio.gather(*(host.close() for host in group.values()))

    def _make(self, node: str) -> Host:
        if not self._given and node in _own_names():
            return self._local()
        try:
            address = Address(node, self._user)
        except BadConfiguration:
            return UnreachableHost(node, self._log)
        if not self._given:
            return self._ssh(address)
        import_asyncssh()
        from backends.clusters.ssh.finder import NodeFinder
        from backends.clusters.ssh.node_host import NodeHost

        make = partial(self._ssh, entry=self.first_reachable)
        finder = NodeFinder(address, self._login, self._list_entries, make)
        host = NodeHost(address, self._login, self._log, jump=self._jump, finder=finder)
        self._sought[node] = host
        return host

    def _local(self) -> Host:
        name = socket.gethostname().partition(".")[0]
        if name not in self._nodes:
            self._nodes[name] = LocalHost(
                name, self._log, sudo=self._login.sudo, credentials=self._login.credentials
            )
        return self._nodes[name]

    def _list_entries(self) -> list[SshHost]:
        return [self._entry(address) for address in dict.fromkeys(self._given)]

    def _entry(self, address: Address) -> SshHost:
        if address not in self._entries:
            self._entries[address] = self._ssh(address)
        return self._entries[address]

    def _jump(self, hops: tuple[str, ...]) -> SshHost:
        if hops not in self._jumps:
            via = self._jump(hops[:-1]) if len(hops) > 1 else None
            self._jumps[hops] = self._ssh(Address.parse(hops[-1]), via=via, is_jump=True)
        return self._jumps[hops]

    def _ssh(
        self,
        address: Address,
        *,
        via: SshHost | None = None,
        entry: Callable[[], Awaitable[Host]] | None = None,
        is_jump: bool = False,
    ) -> SshHost:
        # Imported late: it takes 0.2 s, which purely local use does not need.
        import_asyncssh()
        from backends.clusters.ssh.remote import SshHost

        # `--user` applies to the nodes only. As with `ssh -l`, a jump host has a user of its own.
        login = replace(self._login, user=None, is_jump=True) if is_jump else self._login
        return SshHost(address, login, self._log, jump=self._jump, via=via, entry=entry)


def _own_names() -> set[str]:
    name = socket.gethostname()
    return {name, name.partition(".")[0]}


async def _first_connected(hosts: Sequence[Host]) -> Host:
    """Return the first host that connects. Each is tried a little after the one before it, or as
    soon as an earlier one has failed."""
    attempts: dict[asyncio.Task[None], Host] = {}
    failures: dict[str, Unreachable] = {}
    rest = list(hosts)
    try:
        while rest or attempts:
            if rest:
                host = rest.pop(0)
                attempts[asyncio.create_task(host.connect())] = host
            done, _ = await asyncio.wait(
                attempts,
                timeout=_STAGGER_S if rest else None,
                return_when=asyncio.FIRST_COMPLETED,
            )
            # If several are done, the one that was given first counts.
            for attempt in [attempt for attempt in attempts if attempt in done]:
                host = attempts.pop(attempt)
                try:
                    await attempt
                except Unreachable as error:
                    failures[host.name] = error
                else:
                    return host
    finally:
        for attempt in attempts:
            attempt.cancel()
    if len(hosts) == 1:
        raise failures[hosts[0].name]
    errors = {host.name: failures[host.name] for host in hosts if host.name in failures}
    reasons = "; ".join(f"for {name}, {error.what}" for name, error in errors.items())
    fixes = "; ".join(f"for {name}, {error.fix}" for name, error in errors.items() if error.fix)
    raise Unreachable(with_reason("none of the hosts can be reached", reasons), fix=fixes or None)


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

    def shell(self, size: tuple[int, int]) -> AbstractAsyncContextManager[Console]:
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
