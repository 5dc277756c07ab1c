"""How migrations and operations end, as values from which the last line is made. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from enum import Enum, auto

from msgspec import Struct

from backends.analysis.moves.outcome import MoveOutcome
from backends.analysis.op_history import Call
from backends.analysis.states import standing_text
from backends.model.cluster import VM, Cluster, Constraint
from backends.model.errors import VmferryError, WorkflowFailed, join_errors
from backends.model.migration import MigrationResult
from backends.model.replace import replace

Goal = Callable[[Cluster], Iterable[str]]
"""Names what a cluster state lacks of an operation's purpose. Exit code 0 needs an empty answer."""


class Claim(Struct, frozen=True, kw_only=True):
    """A migration whose outcome a move or an evacuation awaits."""

    vm: str
    source: str | None
    target: str | None
    calls: tuple[Call, ...]
    """The VM's history when the migration was requested."""
    removed: tuple[Constraint, ...] | None
    """The earlier constraints that a guard removes together with that of the move."""
    confirmed: Collection[str]
    """The guests that may stop."""
    judge: Callable[[Cluster, VM, float], MoveOutcome]
    """Returns the outcome so far, given the seconds for which nothing has happened."""
    is_move: bool = False
    """Whether the VM has a constraint and a journal entry of its own. Its first rescue then goes
    into that entry, and decides the outcome."""
    reboots: bool = False
    """Whether the confirmed plan restarts the guest."""
    may_retry: bool = False
    """Whether the move is repeated, alone, if its copy has to give up the link."""


class AbortCause(Enum):
    """Why the supervisor aborts a migration."""

    TARGET_LOST = auto()
    """It has left the cluster, or no longer answers the migration's connections."""
    TARGET_CLOSED = auto()
    """It can no longer keep the VM, as after a standby."""
    STALE_REPLICA = auto()
    NOT_STARTED = auto()
    """No memory has been sent until shortly before its timeout."""
    SHARED_LINK = auto()
    """It has stalled beside other copies, or they have made it late. It may finish alone."""
    COMPRESSED = auto()
    """It may finish without the compression that vmferry has added."""
    UNTHROTTLED = auto()
    """Its guest is too busy. It may finish with auto-converge."""
    HOPELESS = auto()
    """It has stalled, or would not finish in time."""


class Abort(Struct, frozen=True):
    """A migration that the supervisor has aborted."""

    target: str | None
    cause: AbortCause
    explanation: VmferryError


class Outcome(Struct, frozen=True):
    """How the migration of one VM has ended."""

    vm: str
    end: MoveOutcome
    result: MigrationResult | None = None
    """What libvirt has measured of a live migration."""
    failure: VmferryError | None = None
    """What its rescue, or the check of its data, has to tell the operator."""
    failed_beside: tuple[str, ...] = ()
    """The other VMs whose migration had failed when this one was guarded."""
    abort: Abort | None = None
    """Why the supervisor has aborted it."""
    is_compression_refused: bool = False
    """Whether vmferry has compressed it, and it has failed by itself before any memory was sent."""


class Setback(Struct, frozen=True):
    """An error, with the places of the VMs when it was raised."""

    error: VmferryError
    places: Mapping[str, str | None]
    is_past: bool = False
    """Whether a later recovery has changed the state that the error describes."""
    is_cause: bool = False
    """Whether it only explains the others, and describes no state."""


class _Concluded(WorkflowFailed):
    """Keeps its setbacks, so that an outer part of the operation can word them again."""

    setbacks: Sequence[Setback] = ()


def list_places(cluster: Cluster) -> dict[str, str | None]:
    """Return the node of each VM; `None` if its guest runs nowhere."""
    return {vm.id: None if vm.missing else vm.node for vm in cluster.vms}


def note_setbacks(error: VmferryError, cluster: Cluster, vm: str | None = None) -> list[Setback]:
    """Pair an error with the node of each VM now, so that the final message can tell whether it is
    outdated. `vm`: the only VM that the error is about."""
    if isinstance(error, _Concluded):
        return [*error.setbacks]
    places = list_places(cluster)
    return [Setback(error, places if vm is None else {vm: places.get(vm)})]


class Conclusion(Struct, frozen=True):
    """What the operator is told at the end of an operation that has had setbacks."""

    error: VmferryError
    """The last line, which has what is true now and one cause."""
    further_causes: tuple[str, ...] = ()
    """The causes for which the last line has no room."""


def conclude(setbacks: Sequence[Setback], cluster: Cluster, vms: Collection[str]) -> Conclusion:
    """Combine an operation's errors into its final message: the present state, and one cause."""
    only = join_errors([each.error for each in setbacks])
    if not isinstance(only, WorkflowFailed):
        return Conclusion(only)  # its kind decides the exit code
    states, causes = _divide_setbacks(setbacks, cluster, vms)
    new = (each for each in causes if not any(state.quotes(each.error.text) for state in states))
    worded = [*map(_word_cause, new)]
    joined = join_errors([*states, *worded[:1]])
    error = _Concluded(joined.what, where=joined.where, fix=joined.fix).quoting(joined)
    error.setbacks = setbacks
    distinct_causes = tuple(dict.fromkeys(map(str, worded)))
    return Conclusion(error, further_causes=distinct_causes[1:])


def _divide_setbacks(
    setbacks: Sequence[Setback], cluster: Cluster, vms: Collection[str]
) -> tuple[list[VmferryError], list[Setback]]:
    """Split an operation's errors into those that describe the present state, and those that
    explain it, the best first. An error whose VMs have moved since only explains."""
    states: list[VmferryError] = []
    causes: list[Setback] = []
    for each in setbacks:
        places = {vm: node for vm, node in each.places.items() if vm in vms}
        if news := describe_news(places, cluster):
            states += map(WorkflowFailed, news)
            causes.append(replace(each, is_past=True))
        elif each.is_past or each.is_cause:
            causes.append(each)
        else:
            states.append(each.error)
    causes.sort(key=lambda each: each.is_past)  # An earlier state explains the least.
    return states, causes


def _word_cause(setback: Setback) -> VmferryError:
    """Return the setback's error, which begins with "before that" if it is no longer true."""
    error = setback.error
    if not setback.is_past:
        return error
    return WorkflowFailed(f"before that, {error.text}", fix=error.fix).quoting(error)


def describe_news(places: Mapping[str, str | None], cluster: Cluster) -> list[str]:
    """Describe each of these VMs that has since started, stopped or changed its node."""
    now = list_places(cluster)
    changed = (vm for vm in cluster.vms if vm.id in places and places[vm.id] != now[vm.id])
    return [*map(standing_text, changed)]
