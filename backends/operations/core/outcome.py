"""How migrations and operations end, as values from which the last line is made. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

from msgspec import Struct

from backends.analysis.moves.outcome import MoveOutcome
from backends.analysis.op_history import Call
from backends.analysis.states import standing_text
from backends.model.cluster import VM, Cluster, Constraint
from backends.model.errors import VmferryError, WorkflowFailed, join_errors
from backends.model.migration import MigrationResult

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


class Outcome(Struct, frozen=True):
    """How the migration of one VM has ended."""

    vm: str
    end: MoveOutcome
    result: MigrationResult | None = None
    failure: VmferryError | None = None
    """What its rescue, or the check of its data, has to tell the operator."""
    failed_beside: tuple[str, ...] = ()
    """The other VMs whose migration had failed when this one was guarded."""


class Setback(Struct, frozen=True):
    """An error, with the places of the VMs when it was raised."""

    error: VmferryError
    places: Mapping[str, str | None]
    is_past: bool = False
    """Whether a later recovery has changed the state that the error describes."""


class _Concluded(WorkflowFailed):
    """Keeps its setbacks, so that an outer part of the operation can word them again."""

    setbacks: Sequence[Setback] = ()


def list_places(cluster: Cluster) -> dict[str, str | None]:
    """Return the node of each VM; `None` if its guest runs nowhere."""
    return {vm.id: None if vm.missing else vm.node for vm in cluster.vms}


def note_setbacks(error: VmferryError, cluster: Cluster) -> list[Setback]:
    """Return the setbacks of an error that was raised in this cluster state."""
    if isinstance(error, _Concluded):
        return [*error.setbacks]
    return [Setback(error, list_places(cluster))]


def conclude(setbacks: Sequence[Setback], cluster: Cluster) -> VmferryError:
    """Return one error for all setbacks: first what is true now, then what was true before."""
    if not isinstance(only := join_errors([each.error for each in setbacks]), WorkflowFailed):
        return only  # its kind decides the exit code
    present: list[VmferryError] = []
    past: list[VmferryError] = []
    for each in setbacks:
        news = describe_news(each.error.what, each.places, cluster)
        present += map(WorkflowFailed, news)
        (past if news or each.is_past else present).append(each.error)
    if past := [each for each in past if all(each.text != other.text for other in present)]:
        earlier = join_errors(past)
        present.append(WorkflowFailed(f"before that, {earlier.text}", fix=earlier.fix))
    joined = join_errors(present)
    error = _Concluded(joined.what, where=joined.where, fix=joined.fix)
    error.setbacks = setbacks
    return error


def describe_news(text: str, places: Mapping[str, str | None], cluster: Cluster) -> list[str]:
    """Describe each VM of a message that has since started, or left the node named there."""
    names, now = set(re.findall(r"[\w.-]*\w", text)), list_places(cluster)
    return [
        standing_text(vm)
        for vm in cluster.vms
        if vm.id in names and (was := places.get(vm.id, now[vm.id])) != now[vm.id]
        if was is None or was in names
    ]
