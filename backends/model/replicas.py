"""The replicas of a DRBD resource, and whether a node keeps its data when others are lost. Pure.

Source: `calc_quorum` in drbd_state.c of DRBD 9. Only hosts with a disk vote; those without break a
tie. A host that leaves in good order marks itself outdated, and then needs no outvoting.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec import Struct

from backends.model.text import all_of


class Replica(Struct, frozen=True):
    """One host of a resource, as a node sees it."""

    host: str
    nodes: frozenset[str]
    """The nodes of the cluster that it may be: none if it is outside, several if its name does not
    tell."""
    current: frozenset[int] = frozenset()
    """The positions of the volumes that it has up to date."""
    has_disk: bool = True
    is_reached: bool = True
    is_outdated: bool = False
    recovers: bool = False
    """Whether it is catching up, or a node that is being dialled."""

    def __str__(self) -> str:
        return next(iter(self.nodes)) if len(self.nodes) == 1 else self.host


class DrbdDisks(Struct, frozen=True):
    """The DRBD devices below the disks of a VM. `configuration`: from `drbdadm dump-xml`."""

    minors: tuple[int, ...]
    configuration: str = ""


class Shortage(Struct, frozen=True):
    """Why a guest has no usable disk. `passes`: it ends by itself, such as a resync."""

    text: str
    passes: bool = False
    by_standby: bool = False
    """Whether it begins with the standby already, in which Pacemaker stops DRBD."""


class ReplicaSet(Struct, frozen=True):
    """A resource as `node` sees it. Its own replica is the first."""

    resource: str
    node: str
    vms: tuple[str, ...]
    volumes: int
    replicas: tuple[Replica, ...]
    quorum: str | None = None
    """`majority`, `all` or a number; `None` if it is off."""
    redundancy: str | None = None
    """The same for `quorum-minimum-redundancy`."""
    is_managed: bool = False
    """Whether Pacemaker takes it down on a node that goes into standby."""

    def depends_on(self, lost: Collection[str]) -> bool:
        return any(each.is_reached and each.nodes & {*lost} for each in self.replicas)

    def shortage(self, lost: Collection[str], *, in_order: bool = False) -> Shortage | None:
        """Why a guest on the node has no usable disk without the `lost` nodes. `in_order`: they are
        put into standby first."""
        others = [each for each in self.replicas if each.nodes.isdisjoint(lost)]
        left = [each for each in others if each.is_reached]
        passes = any(each.recovers for each in others)
        is_stopped = in_order and self.is_managed
        where = f"DRBD resource {self.resource} on {self.node}"
        if not {volume for each in left for volume in each.current} >= {*range(self.volumes)}:
            own = "is not up to date" if self.replicas[0].has_disk else "has no disk"
            holders = [str(each) for each in self.replicas[1:] if each.current and each.is_reached]
            source = (
                f"only {all_of(holders)} has the data"
                if holders
                else "cannot reach an up-to-date replica"
            )
            if is_stopped:
                source += ", where Pacemaker stops DRBD as soon as the standby begins"
            return Shortage(f"{where} {own}, and {source}", passes, is_stopped)
        if not self._has_quorum(others if is_stopped else self.replicas, left):
            absent = [str(each) for each in others if not each.is_reached]
            why = f" because it cannot reach {all_of(absent)}" if absent else ""
            return Shortage(
                f"{where} has no quorum{why}: writes freeze or fail", passes, is_stopped
            )
        return None

    def loses_quorum(self, lost: Collection[str]) -> bool:
        """Whether it has quorum now, and none if these nodes fail."""
        reached = [each for each in self.replicas if each.is_reached]
        left = [each for each in reached if each.nodes.isdisjoint(lost)]
        return self._has_quorum(self.replicas, reached) and not self._has_quorum(
            self.replicas, left
        )

    def _has_quorum(self, counted: Sequence[Replica], left: Sequence[Replica]) -> bool:
        if self.quorum is None:
            return True
        voting = [each for each in left if each.has_disk]
        absent = [each for each in counted if each.has_disk and each not in left]
        is_silent = any(each.is_reached or not each.is_outdated for each in absent)
        voters = len(voting) + (len(absent) if is_silent else 0)
        if sum(bool(each.current) for each in voting) < _needed(self.redundancy, voters):
            return False
        lacking = _needed(self.quorum, voters) - len(voting)
        diskless = sum(not each.has_disk for each in counted)
        breaks_tie = voters % 2 == 0 and 2 * (len(left) - len(voting)) > diskless
        return lacking <= 0 or (lacking == 1 and breaks_tie)


def _needed(setting: str | None, voters: int) -> int:
    if setting is None:
        return 0
    if setting.isdecimal():
        return int(setting)
    return voters if setting == "all" else voters // 2 + 1


class StorageServer(Struct, frozen=True):
    """A node that serves the disks of these VMs."""

    node: str
    system: str
    vms: tuple[str, ...]
    why_needed: str | None = None
    """Why they would freeze without it."""
    doubt: str | None = None
    """Why that is not known."""
    may_be_degraded: bool = False
    """Whether the doubt comes from the storage, and not from a missing key or command."""
    status_command: str = ""
    seen_by_clients: str | None = None
    """The fault that the guests' own login sees, if no node has more access."""
    hosts: frozenset[str] = frozenset()
    """The NFS or iSCSI servers that the VMs use. They may all be other hosts than this node."""
