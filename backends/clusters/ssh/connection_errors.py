"""The errors for connections that could not be opened, each with a fix."""

from __future__ import annotations

import socket
from importlib.util import find_spec
from typing import TYPE_CHECKING

import asyncssh

from backends.clusters.ssh.identities import Keys
from backends.clusters.ssh.route import Route
from backends.model.errors import HostKeyChanged, HostKeyUnknown, LoginRefused, Unreachable

if TYPE_CHECKING:
    from backends.clusters.ssh.dial import Client


def no_connection(way: Route, error: Exception) -> Unreachable:
    """There is no TCP connection, or what answers there is no working SSH server."""
    where = f"port {way.port} of {way.host}"
    fix = "check that the machine is up and that the network allows SSH"
    if isinstance(error, asyncssh.DisconnectError):
        what, fix = f"the connection broke: {error.reason}", "check the log of sshd there"
    elif isinstance(error, socket.gaierror):
        what = f"the name {way.host} cannot be resolved"
        fix = "check the spelling, or set its HostName in the SSH configuration"
    elif isinstance(error, ConnectionRefusedError):
        what, fix = f"{where} refuses connections", "check that sshd is running there"
    elif isinstance(error, TimeoutError):
        what = f"{where} does not answer within {way.connect_timeout_s:g} s"
    else:
        what = f"{where} cannot be reached: {getattr(error, 'strerror', None) or error}"
    return Unreachable(what, where=way.address.host, fix=fix)


def proxy_failed(way: Route, said: str) -> Unreachable:
    """The ProxyCommand made no connection."""
    return Unreachable(
        f"its ProxyCommand `{way.proxy_command}` made no connection"
        f" ({said or f'no answer within {way.connect_timeout_s:g} s'})",
        where=way.address.host,
        fix="run it by hand, and see ProxyCommand in the SSH configuration",
    )


def untrusted(way: Route, client: Client, jump: str | None, reason: str) -> Unreachable:
    """The host key is unknown, or differs from the known one."""
    key = client.shown
    if key is None:
        return HostKeyChanged(
            f"its host key is not accepted: {reason}",
            where=way.address.host,
            fix="ask its administrator which key is right",
        )
    kind = key.get_algorithm()
    shown = f"{kind} {key.get_fingerprint()}"
    if client.trusted.keys:
        return _changed(way, client, f"its host key differs from the known one: {shown}")
    scan = f"ssh-keyscan -t {kind.removeprefix('ssh-').split('-')[0]} -p {way.port} {way.host}"
    if jump is not None:
        scan = f"ssh {jump} {scan}"
    if way.alias:
        scan += f" | sed 's/^[^ ]*/{way.alias}/'"
    return HostKeyUnknown(
        f"its host key is not known: {shown}",
        where=way.address.host,
        fix=f"connect once with `ssh {f'-J {jump} ' if jump else ''}{way.address}` and compare this"
        " fingerprint with the one the machine's console shows, or:"
        f" {scan} >> {way.known_hosts.file_to_add_to}",
    )


def host_key_type_changed(way: Route, client: Client) -> Unreachable:
    """The host has no key of a type that is known for it."""
    kinds = ", ".join(sorted({key.get_algorithm() for key in client.trusted.keys}))
    return _changed(
        way, client, f"it offers no host key of the type that is known for it ({kinds})"
    )


def _changed(way: Route, client: Client, what: str) -> HostKeyChanged:
    places = " and ".join(way.known_hosts.places(client.host, client.port))
    name = client.host if client.port is None else f"[{client.host}]:{client.port}"
    return HostKeyChanged(
        f"{what}; expected: {places}",
        where=way.address.host,
        fix="another machine may be intercepting the connection: ask its administrator. If"
        f" the key was changed on purpose: ssh-keygen -R '{name}', then accept the new one",
    )


def login_refused(way: Route, keys: Keys | None, *, too_many: bool = False) -> LoginRefused:
    """The server accepted no key. vmferry does not log in by password."""
    names = keys.names if keys else []
    tried = f"keys offered: {', '.join(names)}" if names else "there was no key to offer"
    fixes = [
        f"put a key into {way.user}'s authorized_keys there (vmferry does not ask for passwords)",
        "log in with --user or --identity",
    ]
    if too_many:
        fixes.insert(
            0,
            "the server allows only a few keys to be tried (MaxAuthTries): name the right one with"
            " IdentityFile in the SSH configuration",
        )
    if keys and keys.need_agent:
        path = keys.need_agent[0]
        what = "needs a passphrase or a token"
        fixes.insert(0, f"{path} {what}: load it into the agent with ssh-add {path}")
    if token := way.identities.token:
        fixes.append(f"load the keys of the smart card into the agent with ssh-add -s {token}")
    if "gssapiauthentication yes" in way.configuration and find_spec("gssapi") is None:
        fixes.append("for Kerberos install the Python package gssapi alongside vmferry")
    return LoginRefused(
        f"the login as {way.user} was refused ({tried})",
        where=way.address.host,
        fix="; or ".join(fixes),
    )
