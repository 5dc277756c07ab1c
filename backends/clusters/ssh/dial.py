"""Open one SSH connection."""

from __future__ import annotations

import asyncio
import logging
import os
import socket
from asyncio.trsock import TransportSocket
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

import asyncssh

from backends.clusters.ssh import connection_errors
from backends.clusters.ssh.identities import Identities, Keys, collect
from backends.clusters.ssh.known_hosts import Trusted, trusted
from backends.clusters.ssh.login import Login
from backends.clusters.ssh.proxy_command import ProxyCommand
from backends.clusters.ssh.route import Route, route
from backends.clusters.ssh.unnamed_file import unnamed_file
from backends.model.errors import BadConfiguration, Unreachable

__all__ = ["Route", "close_connection", "dial", "route"]

# Without a handler, Python prints asyncssh's warnings on the terminal.
logging.getLogger("asyncssh").addHandler(logging.NullHandler())

COMPRESSION = ("zlib@openssh.com", "none")
"""Compression pays off: a CIB repeats itself, and each answer repeats most of the previous one.
This method starts after the login. A server that allows no compression is used without it."""

PROXY = "vmferry_proxy_command"
"""The name under which a connection knows its `ProxyCommand`, or `None`."""

ACKNOWLEDGED_AFTER_S = (0.002, 0.004, 0.008, 0.016)
"""Seconds after the login at which received data is acknowledged. The host keys arrive before the
first of these times, or before the last if the machine is busy."""


async def dial(
    login: Login, way: Route, through: tuple[str, asyncssh.SSHClientConnection] | None = None
) -> asyncssh.SSHClientConnection:
    """Open the connection. `through`: the name and the connection of a host to tunnel through.

    Raises `Unreachable` or a subclass of it, or `BadConfiguration`.
    """
    client = Client(way, await asyncio.to_thread(way.known_hosts.read))
    jump, tunnel = through or (None, None)
    connection = None
    try:
        connection = await _connect(login, way, client, tunnel)
        connection.set_extra_info(**{PROXY: client.proxy})
        _acknowledge_soon(connection)
        return connection
    except asyncssh.HostKeyNotVerifiable as error:
        raise connection_errors.untrusted(way, client, jump, str(error)) from None
    except asyncssh.KeyExchangeFailed as error:
        if client.trusted.keys and "host key" in str(error):
            raise connection_errors.host_key_type_changed(way, client) from None
        raise Unreachable(
            f"no encryption algorithm in common: {error.reason}", where=way.address.host
        ) from None
    except asyncssh.PermissionDenied:
        raise connection_errors.login_refused(way, client.keys) from None
    except asyncssh.ChannelOpenError as error:
        raise Unreachable(
            f"the jump host cannot reach it: {error.reason}", where=way.address.host
        ) from None
    except (asyncssh.DisconnectError, TimeoutError, OSError) as error:
        if isinstance(error, asyncssh.DisconnectError) and "authentication fail" in error.reason:
            raise connection_errors.login_refused(way, client.keys, too_many=True) from None
        if client.proxy is not None:
            raise connection_errors.proxy_failed(way, await client.proxy.failure()) from None
        raise connection_errors.no_connection(way, error) from None
    except ValueError as error:
        raise BadConfiguration(
            f"the SSH configuration or a key cannot be used: {error}", where=way.address.host
        ) from None
    finally:
        try:
            await client.login_ended()
        except asyncio.CancelledError:
            if connection is not None:
                await close_connection(connection, within_s=1.0)
            raise


async def _connect(
    login: Login, way: Route, client: Client, tunnel: asyncssh.SSHClientConnection | None
) -> asyncssh.SSHClientConnection:
    sock = None
    if way.proxy_command is not None and tunnel is None:
        client.proxy, sock = await ProxyCommand.start(way.proxy_command)
    with _as_file(way.configuration) as configuration:
        return await asyncssh.connect(
            way.host,
            way.port,
            username=way.user,
            tunnel=tunnel,
            sock=sock,
            config=[configuration],
            client_factory=lambda: client,
            known_hosts=client.known_keys,
            host_key_alias=way.alias,
            client_keys=None,  # `Client` provides them
            x509_trusted_certs=None,
            agent_forwarding=False,
            connect_timeout=way.connect_timeout_s,
            login_timeout=max(way.connect_timeout_s, login.connect_timeout_s),
            keepalive_interval=login.keepalive_interval_s,
            keepalive_count_max=3,
            compression_algs=COMPRESSION,
        )


async def close_connection(connection: asyncssh.SSHClientConnection, within_s: float) -> None:
    """Close a connection, and wait until its ProxyCommand has ended."""
    connection.close()
    with suppress(TimeoutError):
        async with asyncio.timeout(within_s):
            await connection.wait_closed()
    proxy: ProxyCommand | None = connection.get_extra_info(PROXY)
    if proxy is not None:
        proxy.end()
        await proxy.ended()


@contextmanager
def _as_file(text: str) -> Iterator[str]:
    """Yield the path of a file that has this text.

    asyncssh accepts settings that name unknown algorithms only from a file.
    """
    with os.fdopen(unnamed_file("ssh_config"), "w") as file:
        file.write(text)
        file.flush()
        yield f"/proc/self/fd/{file.fileno()}"


def _acknowledge_soon(connection: asyncssh.SSHClientConnection) -> None:
    """Keep the kernel from delaying an acknowledgement by 40 ms.

    sshd sends its host keys right after the login. It then holds back its answer to the first
    session request until the keys are acknowledged (Nagle's algorithm). Only Linux can acknowledge
    on request, and only data that has already arrived.
    """
    stream = connection.get_extra_info("socket")
    if not isinstance(stream, TransportSocket) or not hasattr(socket, "TCP_QUICKACK"):
        return

    def acknowledge() -> None:
        with suppress(OSError):  # already closed
            stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)

    loop = asyncio.get_running_loop()
    for after_s in ACKNOWLEDGED_AFTER_S:
        loop.call_later(after_s, acknowledge)


class Client(asyncssh.SSHClient):
    """Answers asyncssh's callbacks during the login, and keeps what an error message may need."""

    def __init__(self, way: Route, known: asyncssh.SSHKnownHosts) -> None:
        self._identities: Identities = way.identities
        self._known_hosts = way.known_hosts
        self._known = known
        self._agent: asyncssh.SSHAgentClient | None = None
        self._logged_in = False
        self.proxy: ProxyCommand | None = None
        self.host = ""
        self.port: int | None = None
        self.trusted = Trusted()
        self.shown: asyncssh.SSHKey | None = None
        """The host key that the server showed and that was not trusted."""
        self.keys: Keys | None = None
        """The keys that were offered; `None` until asyncssh asks for them."""

    def known_keys(
        self, host: str, addr: str, port: int | None
    ) -> tuple[Sequence[asyncssh.SSHKey], ...]:
        # The host name is final only here: asyncssh may have canonicalized it.
        self.host, self.port = host, port
        self.trusted = known = trusted(self._known, host, port)
        revoked = filter(self._known_hosts.is_revoked, (*known.keys, *known.signers))
        return known.keys, known.signers, [*known.revoked, *revoked]

    def validate_host_public_key(
        self, host: str, addr: str, port: int, key: asyncssh.SSHKey
    ) -> bool:
        self.shown = key
        return False

    async def public_key_auth_requested(self) -> list[asyncssh.SSHKeyPair] | None:
        """Return all keys at the first call. A second call means that all were refused."""
        if self.keys is not None:
            return None
        if self._identities.agent is not None:
            with suppress(OSError):  # no agent: go on without its keys
                self._agent = await asyncssh.connect_agent(self._identities.agent)
        self.keys = await collect(self._identities, self._agent)
        return self.keys.pairs

    def auth_completed(self) -> None:
        self._logged_in = True

    def connection_lost(self, exc: Exception | None) -> None:
        if self.proxy is not None:
            self.proxy.end()

    async def login_ended(self) -> None:
        """Close what only the login needed, and end the ProxyCommand if the login failed."""
        if self.proxy is not None:
            self.proxy.forget()
            if not self._logged_in:
                self.proxy.end()
                await self.proxy.ended()
        if self._agent is not None:
            self._agent.close()
            await self._agent.wait_closed()
