"""How a host is reached, and which host keys are known for it."""

from __future__ import annotations

import os
import shlex
from pathlib import Path

from msgspec import Struct

from backends.clusters.ssh.config import read_settings, split_paths
from backends.clusters.ssh.identities import Identities
from backends.clusters.ssh.known_hosts import KnownHosts
from backends.clusters.ssh.login import Address, Login, Settings
from backends.model.errors import BadConfiguration
from backends.model.replace import replace

_FAST_CIPHERS = ("aes128-gcm@openssh.com", "aes256-gcm@openssh.com")
"""Preferred to all others if the configuration allows them. asyncssh needs 4 us for a packet with
these and 32 us with ChaCha20, and the data for the board arrives in small packets."""

_LEFT_TO_ASYNCSSH = (
    *("addressfamily", "bindaddress", "canonicaldomains", "canonicalizehostname"),
    *("gssapiauthentication", "gssapidelegatecredentials", "kexalgorithms", "macs"),
    *("kbdinteractiveauthentication", "passwordauthentication", "preferredauthentications"),
)
"""Settings that asyncssh gets unchanged. In lists of algorithms it skips those that it does not
know."""

_LONGEST_TIMES = 3
"""How many times the default timeout a configured ConnectTimeout may be."""


class Route(Struct, frozen=True):
    """The SSH configuration of one host. No key file has been read for it."""

    address: Address
    host: str
    port: int
    user: str
    alias: str | None
    """The name under which its host key is known, if that is not its own (HostKeyAlias)."""
    jumps: tuple[str, ...]
    proxy_command: str | None
    """The program that connects in place of TCP."""
    known_hosts: KnownHosts
    identities: Identities
    connect_timeout_s: float
    configuration: str
    """The settings that asyncssh reads itself, in the format of ssh_config(5)."""
    control_path: str | None = None
    batch_mode: bool = False
    """Whether the operator is never asked."""
    may_prompt: bool = True
    """If not, the secrets that were typed earlier are still used, unlike in batch mode."""
    host_key_checking: str = "ask"
    """StrictHostKeyChecking, as `ssh -G` prints it."""
    hashes_known_hosts: bool = False

    @property
    def proxied(self) -> bool:
        """Whether a ProxyCommand makes the connection."""
        return self.proxy_command is not None


def route(login: Login, address: Address) -> Route:
    """Read the SSH configuration for a host. Blocking. Raises `BadConfiguration`."""
    user = login.user or address.user
    settings = read_settings(address, user=user, file=login.ssh_config)
    host = settings.get("hostname") or address.host
    jumps = (settings.get("proxyjump") or "").split(",")
    if not jumps[-1] or Address.parse(jumps[-1]).host == address.host:
        jumps = []  # none, or a pattern of the configuration sends the jump host through itself
    proxy_command = None if jumps else settings.get("proxycommand")
    return Route(
        address=address,
        host=host,
        port=int(settings.get("port") or 22),
        user=settings.get("user") or user or "",
        alias=settings.get("hostkeyalias"),
        jumps=tuple(jumps),
        proxy_command=proxy_command and settings.expand(proxy_command),
        known_hosts=_known_hosts(login, settings),
        identities=_identities(login, settings),
        connect_timeout_s=_connect_timeout_s(login, settings),
        configuration=_configuration(settings),
        control_path=settings.get("controlpath"),
        batch_mode=settings.is_on("batchmode"),
        host_key_checking=settings.get("stricthostkeychecking") or "ask",
        hashes_known_hosts=settings.is_on("hashknownhosts"),
    )


def _connect_timeout_s(login: Login, settings: Settings) -> float:
    """The configured ConnectTimeout, but always shorter than the timeout of the whole attempt."""
    configured_s = settings.seconds("connecttimeout") or login.connect_timeout_s
    return min(configured_s, _LONGEST_TIMES * login.connect_timeout_s)


def _known_hosts(login: Login, settings: Settings) -> KnownHosts:
    """Raises `BadConfiguration` for a configuration that would accept every key."""

    def files(keyword: str) -> list[Path] | None:
        lines = settings.values.get(keyword)
        if lines is None:
            return None
        return [settings.path(name) for line in lines for name in split_paths(line)]

    # KnownHostsCommand has tokens of its own: the name to look up, and details of the key, which is
    # not known yet.
    host, port = settings.get("hostname") or "", settings.get("port")
    name = settings.get("hostkeyalias") or (host if port == "22" else f"[{host}]:{port}")
    own = {"H": name, "I": "HOSTNAME", "t": "NONE", "f": "NONE", "K": "NONE"}
    with_tokens = replace(settings, tokens={**settings.tokens, **own})
    command = shlex.split(settings.get("knownhostscommand") or "")
    return KnownHosts.of(
        [login.known_hosts] if login.known_hosts else files("userknownhostsfile"),
        files("globalknownhostsfile"),
        tuple(with_tokens.expand(word) for word in command),
        files("revokedhostkeys") or (),
    )


def _identities(login: Login, settings: Settings) -> Identities:
    given = login.identity and login.identity.expanduser()
    if given and not given.is_file():
        raise BadConfiguration(f"there is no key {login.identity}")
    return Identities(
        given=given,
        files=settings.paths("identityfile"),
        certificates=settings.paths("certificatefile"),
        agent=_agent(settings),
        only_these=settings.is_on("identitiesonly"),
        token=settings.get("pkcs11provider"),
    )


def _agent(settings: Settings) -> str | None:
    """The socket of the agent; `None` if there is no agent."""
    named = settings.values.get("identityagent", ["SSH_AUTH_SOCK"])[0]
    if named.lower() == "none":
        return None
    if named == "SSH_AUTH_SOCK" or named.startswith("$"):
        return os.environ.get(named.strip("${}")) or None
    return str(settings.path(named))


def _configuration(settings: Settings) -> str:
    ciphers = (settings.get("ciphers") or "").split(",")
    if ciphers == [""]:
        lines = [f"Ciphers ^{','.join(_FAST_CIPHERS)}"]
    else:
        lines = [f"Ciphers {','.join(sorted(ciphers, key=lambda each: each not in _FAST_CIPHERS))}"]
    for keyword in _LEFT_TO_ASYNCSSH:
        lines += [f"{keyword} {value}" for value in settings.all(keyword)]
    if settings.get("pubkeyauthentication") in ("no", "false"):
        lines.append("pubkeyauthentication no")  # Older releases of asyncssh refuse other values.
    return "\n".join(lines) + "\n"
