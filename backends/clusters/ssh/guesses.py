"""The logins to try for a node that the operator has not listed."""

from __future__ import annotations

from pathlib import Path

from msgspec import Struct

from backends.clusters.ssh.known_hosts import trusted
from backends.clusters.ssh.login import Address, Login
from backends.clusters.ssh.node_name import is_ip_address
from backends.clusters.ssh.route import Route, route
from backends.model.errors import BadConfiguration
from backends.model.replace import replace

_STRANGER = "unknown-host.invalid"
"""Its settings are those of any host that the SSH configuration does not know."""
_KEYS_ONLY = "passwordauthentication no\nkbdinteractiveauthentication no\n"


class Candidate(Struct, frozen=True):
    way: Route
    is_guess: bool = False
    """Whether it differs from what `ssh NODE` does."""
    has_known_key: bool = True
    identity: Path | None = None
    known_hosts: Path | None = None
    """Both are files of the first host, which the SSH configuration does not name for this one."""


def list_candidates(
    login: Login, address: Address, first: Route | None, *, keys_only: bool
) -> list[Candidate]:
    """Return the logins for a node's name, the most promising first. Blocking.

    What the SSH configuration does not say of the node is taken from the `first` host.
    `keys_only`: that host needed no password, so a guess asks for none.
    Raises `BadConfiguration`.
    """
    plain = route(login, address)
    if first is None or plain.host.lower() != address.host.lower():
        return [Candidate(plain)]  # It has a HostName.
    domain = "" if "." in address.host else _find_domain(first)
    if not domain and _account(plain) == _account(first):
        return [Candidate(plain)]
    try:
        usual = route(login, Address(_STRANGER, address.user))
    except BadConfiguration:
        return [Candidate(plain)]  # It allows no unknown name, as `CanonicalizeFallbackLocal no`.
    ways = [plain]
    if domain:
        ways.insert(0, route(login, replace(address, host=f"{address.host}.{domain}")))
    guesses = [_complete(way, first, usual, keys_only) for way in ways]
    guesses = [each for each in guesses if _target(each.way) != _target(plain)]
    is_configured = _account(plain) != _account(usual)
    ordered = [Candidate(plain), *guesses] if is_configured else [*guesses, Candidate(plain)]
    # A known host key shows under which name the operator has been there.
    rated = [replace(each, has_known_key=_has_known_key(each.way)) for each in ordered]
    return sorted(rated, key=lambda each: not each.has_known_key)


def write_block(node: str, candidate: Candidate) -> list[str]:
    """Return the lines of ssh_config(5) that make `ssh NODE` log in as the candidate does."""
    way = candidate.way
    lines = [f"Host {node}", f"  HostName {way.host}", f"  User {_quote(way.user)}"]
    if way.port != 22:
        lines.append(f"  Port {way.port}")
    if candidate.identity:
        lines.append(f"  IdentityFile {_quote(str(candidate.identity))}")
    if candidate.known_hosts:
        lines.append(f"  UserKnownHostsFile {_quote(str(candidate.known_hosts))}")
    return lines


def _complete(way: Route, first: Route, usual: Route, keys_only: bool) -> Candidate:
    """Take from the first host each setting that this one does not have of its own."""
    identity = known_hosts = None
    if way.user == usual.user != first.user:
        way = replace(way, user=first.user, address=replace(way.address, user=first.user))
    if way.port == usual.port != first.port:
        way = replace(way, port=first.port, address=replace(way.address, port=first.port))
    if way.identities == usual.identities != first.identities:
        identity = next((path for path in first.identities.files if path.exists()), None)
        way = replace(way, identities=first.identities)
    files = way.known_hosts.files
    if added := [path for path in first.known_hosts.files if path not in files]:
        known_hosts = added[0]
        way = replace(way, known_hosts=replace(way.known_hosts, files=(*added, *files)))
    if keys_only:
        way = replace(way, configuration=_KEYS_ONLY + way.configuration)
    return Candidate(way, is_guess=True, identity=identity, known_hosts=known_hosts)


def _find_domain(way: Route) -> str:
    if is_ip_address(way.host):
        return "" if is_ip_address(way.address.host) else way.address.host.partition(".")[2]
    return way.host.partition(".")[2] or way.address.host.partition(".")[2]


def _account(way: Route) -> tuple[object, ...]:
    return (way.user, way.port, way.identities, way.known_hosts.files)


def _target(way: Route) -> tuple[object, ...]:
    return (way.host, *_account(way))


def _has_known_key(way: Route) -> bool:
    port = None if way.port == 22 else way.port
    known = trusted(way.known_hosts.read(), way.alias or way.host, port)
    return bool(known.keys or known.signers)


def _quote(value: str) -> str:
    return f'"{value}"' if " " in value else value
