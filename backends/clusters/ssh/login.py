"""Options for SSH logins, and the addresses of hosts."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Self

from msgspec import Struct, field

from backends.aio.limits import stretch
from backends.clusters.ssh.credentials import Credentials
from backends.model.errors import BadConfiguration

_HOST = re.compile(r"[\w.:%\[\]][\w.:%\[\]-]*")


class Login(Struct, frozen=True):
    """Options for all logins. What is not set here comes from the SSH configuration."""

    user: str | None = None
    ssh_config: Path | None = None
    """Read instead of ~/.ssh/config."""
    known_hosts: Path | None = None
    """Read instead of the user's known hosts file. The system-wide files are always read."""
    identity: Path | None = None
    sudo: bool = False
    """Whether every command runs through sudo."""
    connect_timeout_s: float = field(default_factory=lambda: stretch(10.0))
    keepalive_interval_s: float = field(default_factory=lambda: stretch(5.0))
    credentials: Credentials = field(default_factory=Credentials)
    is_jump: bool = False


class Address(Struct, frozen=True):
    """A host in ssh's notation; `host` may be an alias from the SSH configuration."""

    host: str
    user: str | None = None
    port: int | None = None

    def __post_init__(self) -> None:
        if not _HOST.fullmatch(self.host):
            raise BadConfiguration(
                f"{self.host!r} is not a host name", fix="write it as [user@]host, as for ssh"
            )

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse `[user@]host[:port]`, or the same as an ssh:// URI. Raises `BadConfiguration`."""
        user, at, host = text.removeprefix("ssh://").rstrip("/").rpartition("@")
        port: int | None = None
        bracketed = re.fullmatch(r"\[(.+)\](?::(\d+))?", host)
        plain = re.fullmatch(r"([^:]+):(\d+)", host)
        if match := bracketed or plain:
            host = match[1]
            port = int(match[2]) if match[2] else None
        if at and not user:
            raise BadConfiguration(f"{text!r} has no user name", fix="write it as [user@]host")
        return cls(host, user or None, port)

    def __str__(self) -> str:
        user = f"{self.user}@" if self.user else ""
        port = f":{self.port}" if self.port else ""
        return f"{user}{self.host}{port}"


_VARIABLE = re.compile(r"\$\{(\w+)\}")
_TOKEN = re.compile(r"%(.)")


class Settings(Struct, frozen=True):
    """The settings of one host. Keywords are in lower case, as `ssh -G` prints them."""

    values: Mapping[str, Sequence[str]]
    tokens: Mapping[str, str]
    """The values of `%h` and the other tokens, by their letters."""

    def all(self, keyword: str) -> list[str]:
        """All values of a keyword; empty if it is not set, or set to `none`."""
        return [value for value in self.values.get(keyword, ()) if value.lower() != "none"]

    def get(self, keyword: str) -> str | None:
        """The value of a keyword that takes only one; `None` if it is not set."""
        return next(iter(self.all(keyword)), None)

    def is_on(self, keyword: str) -> bool:
        """Whether a setting is `yes`."""
        return self.get(keyword) in ("yes", "true")

    def seconds(self, keyword: str) -> float | None:
        """A duration in seconds; `None` if it is not set, or not a number."""
        value = self.get(keyword) or ""
        return float(value) if value.isdecimal() else None

    def expand(self, value: str) -> str:
        """Replace `%h`, `${HOME}` and the like by their values. Unknown ones stay as they are."""
        value = _TOKEN.sub(lambda found: self.tokens.get(found[1], found[0]), value)
        return _VARIABLE.sub(lambda found: os.environ.get(found[1], found[0]), value)

    def paths(self, keyword: str) -> tuple[Path, ...]:
        """The files of a keyword that takes one per line."""
        return tuple(self.path(value) for value in self.all(keyword))

    def path(self, value: str) -> Path:
        """Expand `~`, tokens and environment variables in a path."""
        if value == "~" or value.startswith("~/"):
            value = self.tokens.get("d", "~") + value[1:]
        return Path(self.expand(value)).expanduser()
