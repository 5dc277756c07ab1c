"""The host keys that are trusted."""

from __future__ import annotations

import hmac
import os
import subprocess
from base64 import b64encode
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

import asyncssh
from msgspec import Struct

from backends.model.errors import BadConfiguration
from backends.model.failures import cite

SYSTEM_FILES = (Path("/etc/ssh/ssh_known_hosts"), Path("/etc/ssh/ssh_known_hosts2"))
USER_FILES = (Path("~/.ssh/known_hosts"), Path("~/.ssh/known_hosts2"))
_NO_FILE = frozenset({"", ".", "none", "/dev/null"})
_REVOCATION_LIST = b"SSHKRL\n"
"""How a binary list made by `ssh-keygen -k` begins. Any other list consists of public keys."""
_COMMAND_S = 10.0


class Trusted(Struct, frozen=True):
    """What is known of one host: its keys, the CA keys that may sign its key, and revoked keys."""

    keys: Sequence[asyncssh.SSHKey] = ()
    signers: Sequence[asyncssh.SSHKey] = ()
    revoked: Sequence[asyncssh.SSHKey] = ()
    is_of_port_22: bool = False
    """Whether the host's own port has no entry, so that those without a port were taken."""


class KnownHosts(Struct, frozen=True):
    """The known hosts files that apply to one host, in the order in which ssh reads them."""

    files: tuple[Path, ...]
    command: tuple[str, ...] = ()
    """A command that prints more entries (KnownHostsCommand)."""
    revocations: tuple[Path, ...] = ()
    """Lists of keys that are refused even if a known hosts file has them (RevokedHostKeys)."""
    has_user_file: bool = True

    @classmethod
    def of(
        cls,
        user: Iterable[Path] | None,
        system: Iterable[Path] | None,
        command: tuple[str, ...] = (),
        revocations: Iterable[Path] = (),
    ) -> KnownHosts:
        """Build it from the configured files. `None`: not configured, so ssh's default files apply.

        Raises `BadConfiguration` for a configuration that would accept every key.
        """
        users = _files(USER_FILES if user is None else user)
        systems = _files(SYSTEM_FILES if system is None else system)
        if not (users or command or any(path.exists() for path in systems)):
            raise BadConfiguration(
                "the configuration names no known hosts file (UserKnownHostsFile none)",
                fix="vmferry checks every host key, so name a file with --known-hosts",
            )
        return cls((*users, *systems), command, _files(revocations), bool(users))

    @property
    def file_to_add_to(self) -> Path:
        """The file to which a new host key should be added."""
        return next(iter(self.files), USER_FILES[0])

    def add(self, entry: str) -> bool:
        """Append an entry to the user's file, and return whether that was possible."""
        if not self.has_user_file:
            return False
        try:
            self.file_to_add_to.parent.mkdir(mode=0o700, exist_ok=True)
            with self.file_to_add_to.open("a+b") as file:
                file.seek(max(0, file.tell() - 1))
                separator = "" if file.read() in (b"", b"\n") else "\n"
                file.write(f"{separator}{entry}\n".encode())
        except OSError:
            return False
        return True

    def read(self, more: Sequence[str] = ()) -> asyncssh.SSHKnownHosts:
        """Read all entries, and `more`. Blocking.

        Raises `BadConfiguration` if a revocation list cannot be read or the command fails.
        """
        for path in self.revocations:
            _content(path)  # as ssh does: without such a list no key is accepted
        lines = [*(line for _, line in self._lines()), *more]
        try:
            return asyncssh.import_known_hosts("\n".join(lines))
        except ValueError:
            # As ssh does: ignore lines that cannot be parsed.
            return asyncssh.import_known_hosts("\n".join(filter(_is_readable, lines)))

    def places(self, host: str, port: int | None) -> list[str]:
        """Where the host's keys are listed: `file:line`, or the name of the command."""
        return [
            place
            for place, line in self._lines()
            if _is_readable(line) and trusted(asyncssh.import_known_hosts(line), host, port).keys
        ]

    def is_revoked(self, key: asyncssh.SSHKey) -> bool:
        """Whether a revocation list contains the key."""
        text = key.export_public_key()
        for path in self.revocations:
            listed = _content(path)
            if listed.startswith(_REVOCATION_LIST):
                question = ("ssh-keygen", "-Q", "-f", str(path), "/dev/stdin")
                if subprocess.run(question, input=text, capture_output=True).returncode:
                    return True
            elif text.split()[1] in listed.split():
                return True
        return False

    def _lines(self) -> Iterator[tuple[str, str]]:
        for path in self.files:
            try:
                text = path.read_bytes()
            except OSError:
                continue  # as ssh does: the key may be in the next file
            for number, line in enumerate(text.splitlines(), 1):
                yield f"{path}:{number}", _without_comment(line)
        if self.command:
            for line in self._command_output().splitlines():
                yield self.command[0], _without_comment(line)

    def _command_output(self) -> bytes:
        try:
            return subprocess.run(
                self.command,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                timeout=_COMMAND_S,
                start_new_session=True,
                check=True,
            ).stdout
        except (OSError, subprocess.SubprocessError) as error:
            raise BadConfiguration(
                f"KnownHostsCommand failed ({cite(str(error))})", fix="see the SSH configuration"
            ) from None


def trusted(known: asyncssh.SSHKnownHosts, host: str, port: int | None) -> Trusted:
    """Look up a host; `port` is `None` for port 22.

    Only the name counts, as in ssh by default: an address from a resolver proves nothing.
    """
    keys, signers, revoked, *_ = known.match(host, "", port)
    if port is None:
        return Trusted(keys, signers, revoked)
    own_keys, own_signers, *_ = known.match(f"[{host}]:{port}", "", None)
    return Trusted(keys, signers, revoked, is_of_port_22=not (own_keys or own_signers))


def format_entry(name: str, key: asyncssh.SSHKey, *, hashed: bool) -> str:
    """A line of a known hosts file; see sshd(8)."""
    if hashed:
        salt = os.urandom(20)
        digest = hmac.digest(salt, name.encode(), "sha1")
        name = f"|1|{b64encode(salt).decode()}|{b64encode(digest).decode()}"
    return f"{name} {key.get_algorithm()} {b64encode(key.public_data).decode()}"


def _content(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError as error:
        raise BadConfiguration(
            f"{path} cannot be read ({error.strerror})",
            fix="check its permissions, and the SSH configuration that names it",
        ) from None


def _files(paths: Iterable[Path]) -> tuple[Path, ...]:
    return tuple(path.expanduser() for path in paths if str(path).lower() not in _NO_FILE)


def _without_comment(line: bytes) -> str:
    """Keep the marker, the host names, the key type and the key. A comment may be in any
    encoding."""
    words = line.split()
    if not words or words[0].startswith(b"#"):
        return ""
    return b" ".join(words[: 4 if words[0].startswith(b"@") else 3]).decode(errors="replace")


def _is_readable(line: str) -> bool:
    try:
        asyncssh.import_known_hosts(line)
    except ValueError:
        return False
    return True
