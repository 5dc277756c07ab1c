"""One line of a log, and a request for lines."""

from __future__ import annotations

from enum import IntEnum, StrEnum

from msgspec import Struct


class Source(StrEnum):
    """Whose log it is."""

    PACEMAKER = "pacemaker"
    COROSYNC = "corosync"
    LIBVIRT = "libvirt"
    QEMU = "qemu"


class Level(IntEnum):
    """The priorities of syslog. Everything more serious than an error counts as one."""

    ERROR = 3
    WARNING = 4
    NOTICE = 5
    INFO = 6
    DEBUG = 7

    @property
    def word(self) -> str:
        return self.name.lower()


class LogLine(Struct, frozen=True):
    """`at`: epoch seconds by this machine's clock, whatever the node's clock says.

    `text` is as it was logged, and may contain any character.
    """

    at: float
    node: str
    source: Source
    level: Level
    program: str
    text: str
    vms: tuple[str, ...] = ()
    """The VMs that it names."""


class Gap(Struct, frozen=True):
    """Lines of one node that cannot be read, and what to do about it."""

    node: str
    reason: str
    fix: str = ""

    def __str__(self) -> str:
        said = f"{self.node}: {self.reason}"
        return f"{said} — {self.fix}" if self.fix else said


class LogRequest(Struct, frozen=True):
    """Which lines to read. Times are in epoch seconds.

    `until`: `None` for no end. `follow`: go on with new lines until the reader stops.
    """

    since: float
    until: float | None = None
    follow: bool = False
    level: Level = Level.NOTICE
    """Less serious lines are not read."""
    sources: tuple[Source, ...] = tuple(Source)
    domains: tuple[str, ...] = ()
    """The libvirt domains whose QEMU logs are read."""
