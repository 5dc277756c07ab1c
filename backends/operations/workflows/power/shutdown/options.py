"""What the operator asks of a shutdown."""

from __future__ import annotations

from enum import IntEnum, auto

from msgspec import Struct

POWER_OFF = ("systemctl", "poweroff")


class Depth(IntEnum):
    """The last thing that a shutdown stops."""

    GUESTS = auto()
    STORAGE = auto()
    PACEMAKER = auto()
    NODES = auto()


class ShutdownOptions(Struct, frozen=True):
    depth: Depth = Depth.STORAGE
    command: tuple[str, ...] = POWER_OFF
    """The command that powers a node off."""
    is_storage_prepared: bool = False
    """Whether the operator has prepared the storage that the nodes serve, such as Ceph."""
    within_s: float | None = None
    """The time that the shutdown may take. With it, no state of the cluster is an obstacle."""
    began: float | None = None
    """When that time began, by `time.monotonic`. `None`: at the confirmation."""
