"""How another program can log in to a node as vmferry does."""

from __future__ import annotations

from pathlib import Path

from msgspec import Struct


class Access(Struct, frozen=True):
    """What is `None` is left to the SSH configuration."""

    host: str
    user: str | None = None
    port: int | None = None
    identity: Path | None = None
    ssh_config: Path | None = None
    known_hosts: Path | None = None
    through: Access | None = None
    """The node that vmferry connects through, because this one cannot be reached directly."""
    uses_sudo: bool = False
    is_local: bool = False
    """Whether vmferry runs on this node."""
