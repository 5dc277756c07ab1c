"""How far a cluster has got between its shutdown and the end of its start."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

SHUTDOWN_RUN, START_RUN = POWER_RUNS = ("shutdown-cluster", "start-cluster")
"""The names of their heartbeats. They are fixed, because no record names these operations."""


class PowerState(StrEnum):
    STOPPING = "stopping"
    INCOMPLETE = "incomplete"
    """Nobody stops or starts the cluster, and something runs or may run."""
    OFF = "off"
    STARTING = "starting"


class Activity(Struct, frozen=True):
    """What runs, or may run."""

    guests: tuple[tuple[str, str], ...] = ()
    """Each with its node, whether it has a resource or not."""
    resources: tuple[str, ...] = ()
    """Storage and all others, except for VMs and fence devices."""
    unknown_nodes: tuple[str, ...] = ()
    """The nodes on which guests may run unseen."""
    are_resources_known: bool = True

    @property
    def has_stopped(self) -> bool:
        is_known = self.are_resources_known and not self.unknown_nodes
        return is_known and not self.guests and not self.resources


class Power(Struct, frozen=True):
    state: PowerState
    activity: Activity
    is_start: bool = False
    """Whether the last operation was a start."""
    pacemaker_nodes: tuple[str, ...] = ()
    """The nodes that are known to run Pacemaker."""
    silent_nodes: tuple[str, ...] = ()
    """The nodes that do not answer at all."""
    occupied_nodes: frozenset[str] = frozenset()
    """The nodes that had guests when they were last seen."""

    @property
    def is_at_rest(self) -> bool:
        """Whether everything has stopped on purpose, so that silence is no fault."""
        return self.activity.has_stopped and self.state is not PowerState.INCOMPLETE

    def describe_node(self, name: str) -> str | None:
        """Return the state of a node that has left the cluster on purpose, or else `None`."""
        if not self.is_at_rest or name in self.pacemaker_nodes:
            return None
        return "off" if name in self.silent_nodes else "powered on"
