"""The three questions that each kind of storage answers. Its module has a `KIND`, which is listed
in `kinds.py`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import Enum, auto

from msgspec import Struct

from backends.doctor.check import ProbeSource
from backends.doctor.checks.storage.disks import Storage
from backends.doctor.context import CheckContext
from backends.model.cluster import VM
from backends.model.findings import Finding, Probe, ProbeResult
from backends.model.replicas import ReplicaSet

Judge = Callable[[CheckContext, Storage], Iterable[Finding]]
Daemons = Mapping[str, Sequence[str]]
"""The command lines of a node's processes, by the name of the program."""
Answers = Mapping[str, ProbeResult]


def _nothing(*_arguments: object) -> tuple[()]:
    return ()


class Question(Struct, frozen=True):
    """What the doctor asks of a kind of storage, and asks again before a move. The rounds of probes
    are those of a `Check`."""

    findings: tuple[str, ...] = ()
    """The names of the findings that the answers before a move replace."""
    judge: Judge = _nothing
    probes: ProbeSource = _nothing
    further_probes: ProbeSource = _nothing
    last_probes: ProbeSource = _nothing


class Spare(Enum):
    """Why storage cannot be said to do without a node."""

    NO = auto()
    """I/O would stop."""
    NOT_YET = auto()
    """It is degraded or recovering. A reboot waits, and the audit has a caveat."""
    UNKNOWN = auto()


class Need(Struct, frozen=True):
    spare: Spare
    reason: str = ""
    lacks_access: bool = False
    """Whether the node that was asked lacks a tool or a key, so that another one may know."""


def _not_examined(_daemons: Daemons, _answers: Answers) -> Need:
    return Need(Spare.UNKNOWN, "vmferry cannot ask that kind of storage")


class Route(Struct, frozen=True):
    """A way in which one node can ask the storage about another."""

    test: Probe
    """Succeeds on the nodes that have this way."""
    wrap: Callable[[Probe], Probe] = lambda probe: probe
    is_costly: bool = False
    """Whether it costs a node too much to be taken every few minutes."""


class Service(Struct, frozen=True):
    """Daemons by which a node serves storage. The functions get those that run on the node."""

    daemons: tuple[str, ...]
    protocols: frozenset[str] = frozenset()
    """The protocols and file systems that need them."""
    probes: Callable[[Daemons], Iterable[Probe]] = _nothing
    judge: Callable[[Daemons, Answers], Need | None] = _not_examined
    """Returns `None` if the node can be spared."""
    status_command: str = ""
    routes: tuple[Route, ...] = ()
    """Tried in this order, if the node itself lacks access."""
    find_client_faults: Callable[[CheckContext, Daemons], Iterable[str]] = _nothing
    """What the guests' own login can tell against stopping these daemons."""
    find_hosts: Callable[[CheckContext, Storage, VM], Iterable[str]] = _nothing
    """The servers of a VM's disks, for storage in which each disk has its own."""


class Kind(Struct, frozen=True):
    name: str
    opens: Question = Question()
    """Can this node open this disk now? A late probe leaves the guests' data in doubt."""
    serves: Question = Question()
    """Does it serve I/O now? It is left out if the findings of `opens` say that too."""
    services: tuple[Service, ...] = ()
    """Can it spare this node? For storage that can be asked."""
    replica_sets: Callable[[CheckContext, Storage], Iterable[ReplicaSet]] = _nothing
    """The same, for storage whose replicas have to be counted."""
    protocols: frozenset[str] = frozenset()
    """The protocols of the network disks that `opens` examines."""
