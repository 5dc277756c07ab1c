"""What really happened, as seen without vmferry."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum
from math import inf
from typing import Any

Document = Mapping[str, Any]
"""One object of vmferry's JSON."""


class Cause(Enum):
    """Why a guest was down."""

    NODE_LOST = "its node died or was fenced"
    CRASHED = "its process ended without Pacemaker's doing"
    STOPPED = "Pacemaker stopped it"
    NOT_STARTED = "it was down already, and its start failed"


@dataclass(slots=True)
class Outage:
    """A guest did not run. `node`: where it had run. `ended`: when it ran again, if it has.
    `wanted`: whether its target role was Stopped; `None` if the witness does not know.
    `unnoticed_s`: for how long the cluster could not know of it, if more than usual.
    `starting_s`: for how long its start went on after its process had appeared."""

    vm: str
    node: str | None
    cause: Cause
    began: float
    ended: float | None = None
    wanted: bool | None = None
    unnoticed_s: float = 0
    starting_s: float = 0


class Kind(Enum):
    """What a fact is about. Each value says which of `vm` and `node` the fact has."""

    RUNS = "the guest of vm runs on node"
    MIGRATES = "vm migrates to node"

    NODE_DOWN = "node is dead, powered off or rebooting"
    PACEMAKER_DOWN = "Pacemaker is stopping, stopped or starting on node"
    LIBVIRT_DOWN = "libvirt does not respond on node"
    UNREACHABLE = "vmferry has no connection to node"
    NO_QUORUM = "the cluster has no quorum"
    FENCED = "node is being fenced, with or without success"
    FAILED = "an operation of vm has failed on node, or its guest has ended there"
    MIGRATION_FAILED = "a migration of vm that had begun has failed, or was aborted"

    STANDBY = "node is in standby"
    MAINTENANCE = "vm, or node, or with neither the cluster, is in maintenance mode"
    UNMANAGED = "vm is not managed"
    DISABLED = "the target role of vm is Stopped"
    BAN = "a constraint bans vm from node"
    PREFER = "a constraint makes vm prefer node"


FAULTS = (
    Kind.NODE_DOWN,
    Kind.PACEMAKER_DOWN,
    Kind.LIBVIRT_DOWN,
    Kind.UNREACHABLE,
    Kind.NO_QUORUM,
    Kind.FENCED,
    Kind.FAILED,
    Kind.MIGRATION_FAILED,
)


@dataclass(slots=True)
class Fact:
    """Something that held from `began` to `ended`, or still holds. For an instant, both are equal.
    If the witness only knows that it happened between two looks, those are the two times.

    `who`: the user who did it, if the witness knows. `planned`: a confirmed operation of vmferry
    has caused it on purpose, such as the reboot of a node. No hook may run for that.
    """

    kind: Kind
    began: float
    ended: float | None = None
    vm: str | None = None
    node: str | None = None
    who: str | None = None
    planned: bool = False


@dataclass(slots=True)
class Record:
    """All that has happened since `began`. Nothing earlier is judged.

    `unseen` has the kinds of fact that this witness does not record. A statement that rests on one
    of them is not judged. Any other fact that is not in the record has not happened.
    """

    nodes: tuple[str, ...]
    vms: tuple[str, ...]
    began: float
    outages: list[Outage] = field(default_factory=list)
    facts: list[Fact] = field(default_factory=list)
    unseen: frozenset[Kind] = frozenset()

    def find(
        self,
        *kinds: Kind,
        start: float,
        end: float,
        vm: str | None = None,
        node: str | None = None,
    ) -> Iterator[Fact]:
        """Yield the facts of these kinds that held at some time from `start` to `end`. A fact
        without a VM or a node is about all of them."""
        for fact in self.facts:
            if fact.kind not in kinds or not overlaps(fact, start, end):
                continue
            if vm is not None and fact.vm not in (None, vm):
                continue
            if node is None or fact.node in (None, node):
                yield fact

    def allows(
        self,
        *kinds: Kind,
        start: float,
        end: float,
        vm: str | None = None,
        node: str | None = None,
    ) -> bool:
        """Return whether such a fact held, or might have without the witness seeing it."""
        if not self.unseen.isdisjoint(kinds):
            return True
        return any(self.find(*kinds, start=start, end=end, vm=vm, node=node))

    def find_outages(self, vm: str | None, start: float, end: float) -> list[Outage]:
        """Return the outages of a VM, or of all, that touch the time from `start` to `end`."""
        return [o for o in self.outages if vm in (None, o.vm) and overlaps(o, start, end)]


def overlaps(span: Fact | Outage, start: float, end: float) -> bool:
    return span.began <= end and start <= (inf if span.ended is None else span.ended)
