"""What can be in the way of a shutdown, and how far it then gets. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from enum import IntEnum, StrEnum, auto

from msgspec import Struct

from backends.operations.workflows.power.shutdown.options import Depth


class EarlyEnd(IntEnum):
    """The points at which a shutdown without a deadline can end, in their order."""

    REFUSED = auto()
    AMONG_GUESTS = auto()
    AFTER_GUESTS = auto()
    AMONG_STORAGE = auto()
    AFTER_STORAGE = auto()
    AFTER_PACEMAKER = auto()

    @property
    def reached(self) -> Depth | None:
        """The last step that a shutdown has completed if it ends at this point."""
        return _REACHED.get(self)

    @property
    def text(self) -> str:
        """The words for where the shutdown ends, such as "after stopping the guests"."""
        return _TEXTS[self]


_REACHED = {
    EarlyEnd.AFTER_GUESTS: Depth.GUESTS,
    EarlyEnd.AMONG_STORAGE: Depth.GUESTS,
    EarlyEnd.AFTER_STORAGE: Depth.STORAGE,
    EarlyEnd.AFTER_PACEMAKER: Depth.PACEMAKER,
}
_TEXTS = {
    EarlyEnd.REFUSED: "before stopping the guests",
    EarlyEnd.AMONG_GUESTS: "before stopping the storage",
    EarlyEnd.AFTER_GUESTS: "after stopping the guests",
    EarlyEnd.AMONG_STORAGE: "while stopping the storage",
    EarlyEnd.AFTER_STORAGE: "after stopping the storage",
    EarlyEnd.AFTER_PACEMAKER: "after stopping Pacemaker",
}


class Kind(StrEnum):
    """The kinds of obstacles. The values are part of the JSON."""

    UNREADABLE_MARKS = "unreadable-marks"
    NO_PACEMAKER = "no-pacemaker"
    MAINTENANCE_MODE = "maintenance-mode"
    NO_QUORUM = "no-quorum"
    HARMFUL_STOP = "harmful-stop"
    NOT_PERMITTED = "not-permitted"
    STATE_LOSS = "state-loss"
    NOT_CHECKED = "not-checked"
    NO_LOGIN = "no-login"
    SILENT_NODE = "silent-node"
    UNKNOWN_GUESTS = "unknown-guests"
    UNSTOPPABLE_VM = "unstoppable-vm"
    GUEST_WITHOUT_RESOURCE = "guest-without-resource"
    SANLOCK = "sanlock"
    UNSTOPPABLE_RESOURCE = "unstoppable-resource"
    DLM = "dlm"
    STORAGE_SERVER = "storage-server"
    UPDATE = "update"
    MIGRATION = "migration"
    PAUSED_GUEST = "paused-guest"
    ABSENT_NODE = "absent-node"
    TOO_LITTLE_TIME = "too-little-time"


class Obstacle(Struct, frozen=True):
    """Something that is in the way of a shutdown."""

    kind: Kind
    text: str
    names: tuple[str, ...] = ()
    """The resources or domains that it is about."""
    nodes: tuple[str, ...] = ()
    handling: str | None = None
    """What the shutdown does about it. `None`: it makes the shutdown fail."""

    def __str__(self) -> str:
        return self.text

    @property
    def end(self) -> EarlyEnd:
        """The point at which this obstacle ends a shutdown that does not handle it."""
        return _ENDS.get(self.kind, EarlyEnd.REFUSED)

    def concerns(self, depth: Depth) -> bool:
        """Return whether a shutdown that goes as far as `depth` meets this obstacle."""
        return self.end.reached is None or self.end.reached < depth


_ENDS = {
    Kind.NO_LOGIN: EarlyEnd.AMONG_GUESTS,
    Kind.SILENT_NODE: EarlyEnd.AMONG_GUESTS,
    Kind.UNKNOWN_GUESTS: EarlyEnd.AMONG_GUESTS,
    Kind.UNSTOPPABLE_VM: EarlyEnd.AMONG_GUESTS,
    Kind.GUEST_WITHOUT_RESOURCE: EarlyEnd.AMONG_GUESTS,
    Kind.SANLOCK: EarlyEnd.AFTER_GUESTS,
    Kind.UNSTOPPABLE_RESOURCE: EarlyEnd.AMONG_STORAGE,
    Kind.DLM: EarlyEnd.AMONG_STORAGE,
    Kind.STORAGE_SERVER: EarlyEnd.AMONG_STORAGE,
    Kind.UPDATE: EarlyEnd.AFTER_PACEMAKER,
}


def find_early_end(obstacles: Iterable[Obstacle]) -> EarlyEnd | None:
    """Return the first point at which one of these obstacles ends the shutdown, if any does."""
    return min((each.end for each in obstacles if each.handling is None), default=None)
