"""One line of a log, and a request for lines."""

from __future__ import annotations

from enum import IntEnum, StrEnum

from msgspec import Struct

MOST_LINES = 50_000
"""The number of lines that are read of one log of a node, after all filters."""
LONGEST_TEXT = 4_000
"""The number of characters to which a line is shortened."""


class Source(StrEnum):
    """Whose log it is."""

    PACEMAKER = "pacemaker"
    COROSYNC = "corosync"
    LIBVIRT = "libvirt"
    QEMU = "qemu"
    KERNEL = "kernel"
    SBD = "sbd"
    QDEVICE = "qdevice"
    DLM = "dlm"
    SANLOCK = "sanlock"
    ISCSID = "iscsid"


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
    """Lines or records of one node that are missing, and what to do about it."""

    node: str
    reason: str
    fix: str = ""

    def __str__(self) -> str:
        text = f"{self.node}: {self.reason}"
        return f"{text} — {self.fix}" if self.fix else text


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
    patterns: tuple[str, ...] = ()
    """For `grep -iE`. A node need not send a line unless it matches all of them."""
    most_lines: int = MOST_LINES
    """If a log has more, the newest are read."""
