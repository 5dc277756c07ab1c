"""The keys that a login offers, in OpenSSH's order.

A server allows only a few attempts (MaxAuthTries, 6 by default), so the order decides whether a
login with many keys in the agent succeeds. It is that of `pubkey_prepare` in sshconnect2.c:
certificates, keys in the agent that the configuration names, other keys in the agent, and last the
key files that are not in the agent.
"""

from __future__ import annotations

import asyncio
import base64
import hashlib
import struct
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import asyncssh
from asyncssh.public_key import decode_ssh_public_key
from msgspec import Struct

_OPENSSH_MAGIC = b"openssh-key-v1\0"

Unlock = Callable[[Path], Awaitable[asyncssh.SSHKey | None]]


class Identities(Struct, frozen=True):
    """The keys that the configuration names, and the socket of the agent."""

    given: Path | None = None
    """The key from the command line. It is offered before all others."""
    files: tuple[Path, ...] = ()
    certificates: tuple[Path, ...] = ()
    agent: str | None = None
    only_these: bool = False
    """Whether keys in the agent are ignored unless they are named here (IdentitiesOnly)."""
    token: str | None = None
    """The library of a smart card (PKCS11Provider). Only an agent can use such a card."""


@dataclass(slots=True)
class Keys:
    """The keys of one login, in the order in which they are offered."""

    pairs: list[asyncssh.SSHKeyPair] = field(default_factory=list)
    names: list[str] = field(default_factory=list)
    """Descriptions of the keys, for messages."""
    need_agent: list[Path] = field(default_factory=list)
    """Key files that need a passphrase or a token, and whose keys are not in the agent."""


async def collect(
    identities: Identities, agent: asyncssh.SSHAgentClient | None, unlock: Unlock | None = None
) -> Keys:
    """Read the keys. The connection to the agent has to stay open while they are used.

    Without `unlock`, keys with a passphrase are left out.
    """
    files = await asyncio.to_thread(_key_files, identities)
    named = {file.public: file for file in files if file.public}
    keys = Keys()
    ranked: list[tuple[bool, bool, asyncssh.SSHKeyPair]] = []

    def add(pair: asyncssh.SSHKeyPair, name: str, *, given: bool = False) -> None:
        ranked.append((not given, "-cert-" not in pair.get_algorithm(), pair))
        if name not in keys.names:
            keys.names.append(name)

    held = await _held_by(agent)
    for public, file in named.items():
        if public in held and agent is not None:
            for certificate in file.certificates:
                for pair in await agent.get_keys([public]):
                    with suppress(ValueError):  # the certificate is for another key
                        pair.set_certificate(certificate)
                        add(pair, f"{file.path} (agent)", given=file.given)
            add(held[public], f"{file.path} (agent)", given=file.given)
    if not identities.only_these:
        for public, pair in held.items():
            if public not in named:
                add(pair, f"{pair.get_comment() or pair.get_algorithm()} (agent)")
    for file in files:
        if file.public not in held:
            pairs = await asyncio.to_thread(_private, file, keys.need_agent)
            if unlock is not None and file.path in keys.need_agent:
                pairs = await _locked_pairs(file, unlock, may_be_held=bool(held))
            for pair in pairs:
                add(pair, f"{file.path} {_fingerprint(file.public)}".rstrip(), given=file.given)
    keys.pairs = [pair for *_, pair in sorted(ranked, key=lambda each: each[:2])]
    return keys


class _KeyFile(Struct, frozen=True):
    """A key file that the configuration or the command line names."""

    path: Path
    public: bytes | None
    certificates: Sequence[asyncssh.SSHCertificate]
    given: bool


class _LockedKey(asyncssh.SSHKeyPair):
    """As with ssh, the passphrase is needed only if the server would accept the key."""

    def __init__(
        self,
        path: Path,
        public: asyncssh.SSHKey,
        certificate: asyncssh.SSHCertificate | None,
        unlock: Unlock,
    ) -> None:
        algorithm, algorithms = public.algorithm, public.sig_algorithms
        super().__init__(
            algorithm, algorithm, algorithms, algorithms, public.public_data, None, certificate
        )
        self._path, self._unlock = path, unlock

    async def sign_async(self, data: bytes) -> bytes:
        key = await self._unlock(self._path)
        if key is None:
            raise ValueError("the key was not unlocked")  # asyncssh goes on with the next
        return key.sign(data, self.sig_algorithm)


async def _locked_pairs(
    file: _KeyFile, unlock: Unlock, *, may_be_held: bool
) -> list[asyncssh.SSHKeyPair]:
    """`may_be_held`: whether the agent has keys. A PEM file without its `.pub` may be one."""
    public = None
    if file.public is not None:
        with suppress(ValueError):
            public = decode_ssh_public_key(file.public)
    elif not may_be_held:
        public = await unlock(file.path)
    if public is None or public.algorithm.startswith(b"sk-"):  # a token needs the agent
        return []
    certificates = [
        each for each in file.certificates if each.key.public_data == public.public_data
    ]
    return [_LockedKey(file.path, public, each, unlock) for each in (*certificates, None)]


async def _held_by(agent: asyncssh.SSHAgentClient | None) -> dict[bytes, asyncssh.SSHKeyPair]:
    """The agent's keys, by their public keys."""
    try:
        pairs = await agent.get_keys() if agent is not None else ()
    except ValueError:
        return {}  # it has ended, or is no working agent
    return {getattr(pair, "public_data", b"%d" % n): pair for n, pair in enumerate(pairs)}


def _key_files(identities: Identities) -> list[_KeyFile]:
    """The key files that exist. Missing ones are skipped, as ssh does."""
    paths = [*([identities.given] if identities.given else []), *identities.files]
    found = []
    for path in dict.fromkeys(paths):
        public = public_half(path)
        if public is None and not path.is_file():
            continue
        certificates = identities.certificates or (Path(f"{path}-cert.pub"),)
        found.append(
            _KeyFile(path, public, _certificates(certificates), given=path == identities.given)
        )
    return found


def _certificates(paths: Iterable[Path]) -> list[asyncssh.SSHCertificate]:
    found: list[asyncssh.SSHCertificate] = []
    for path in paths:
        with suppress(OSError, ValueError):
            found += asyncssh.load_certificates(str(path))
    return found


def _private(file: _KeyFile, need_agent: list[Path]) -> Sequence[asyncssh.SSHKeyPair]:
    """Load the private key, with each certificate and without.

    If only an agent can use the key, the result is empty and the file is added to `need_agent`.
    """
    try:
        return asyncssh.load_keypairs(str(file.path), None, file.certificates)
    except OSError:
        return ()
    except ValueError:
        if file.path.read_bytes().startswith(b"-----"):
            need_agent.append(file.path)
        return ()


def public_half(path: Path) -> bytes | None:
    """The public key of a key file, which may be a public or a private one; `None` if there is
    none.

    For a private key it is read from the unencrypted part of the file, or from the `.pub` file.
    """
    for candidate in (path, Path(f"{path}.pub")):
        try:
            text = candidate.read_bytes()
        except OSError:
            continue
        with suppress(ValueError, IndexError, struct.error):
            if not text.startswith(b"-----"):
                return base64.b64decode(text.split()[1], validate=True)
            whole = base64.b64decode(b"".join(text.strip().splitlines()[1:-1]))
            if whole.startswith(_OPENSSH_MAGIC):
                return _public_part(whole.removeprefix(_OPENSSH_MAGIC))
    return None


def _public_part(fields: bytes) -> bytes:
    """Read the public key from OpenSSH's own format (PROTOCOL.key): cipher, KDF, KDF options,
    number of keys, public key."""
    for _ in range(3):
        fields = fields[4 + int(struct.unpack_from(">I", fields)[0]) :]
    length = int(struct.unpack_from(">I", fields, 4)[0])
    return fields[8 : 8 + length]


def _fingerprint(public: bytes | None) -> str:
    if public is None:
        return ""
    digest = base64.b64encode(hashlib.sha256(public).digest()).decode()
    return f"SHA256:{digest.rstrip('=')}"
