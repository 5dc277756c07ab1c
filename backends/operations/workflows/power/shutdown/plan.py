"""The expected course of a shutdown, and the sentences of its plan. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct

from backends.analysis.stops import has_time_to_shut_down, limits_of
from backends.model.cluster import Cluster
from backends.model.plan import Command
from backends.model.text import all_of, some_of, span_text
from backends.operations.planning.proposal import Level, Remark
from backends.operations.workflows.power.deadline.timetable import make_timetable
from backends.operations.workflows.power.edits import describe_following
from backends.operations.workflows.power.shutdown.duration import Duration
from backends.operations.workflows.power.shutdown.node_survey import Survey
from backends.operations.workflows.power.shutdown.obstacles import (
    EarlyEnd,
    Kind,
    Obstacle,
    find_early_end,
)
from backends.operations.workflows.power.shutdown.options import Depth, ShutdownOptions
from backends.operations.workflows.power.shutdown.preconditions import list_active_services


class ShutdownPlan(Struct, frozen=True):
    """What a shutdown will send, what is in its way, and how long it may take."""

    options: ShutdownOptions
    serves_storage: bool
    """Whether the nodes serve storage that the operator has to prepare."""
    commands: tuple[Command, ...] = ()
    """With edits in place of patches, for the check of permissions."""
    obstacles: tuple[Obstacle, ...] = ()
    duration: Duration | None = None
    can_write: bool = True
    """Whether it may change the CIB."""

    @property
    def unhandled(self) -> list[Obstacle]:
        """The obstacles that the shutdown cannot get past."""
        return [each for each in self.obstacles if each.handling is None]

    @property
    def early_end(self) -> EarlyEnd | None:
        """Where an obstacle will end the shutdown. One with a deadline never ends early."""
        return find_early_end(self.obstacles) if self.options.within_s is None else None

    @property
    def reaches(self) -> Depth | None:
        """The last step (guests, storage, Pacemaker or nodes) that the shutdown will complete on
        all nodes."""
        if self.duration is None:
            return None  # It is refused, or there was no time to plan it.
        # A deadline that is too short is kept all the same, at the cost of the guests.
        end = find_early_end(e for e in self.obstacles if e.kind is not Kind.TOO_LITTLE_TIME)
        return self.options.depth if end is None else end.reached

    @property
    def attempts(self) -> Depth:
        """The last step (guests, storage, Pacemaker or nodes) that the shutdown will begin."""
        end = self.early_end
        if end is None or end is EarlyEnd.AFTER_PACEMAKER:
            return self.options.depth
        return Depth.GUESTS if end <= EarlyEnd.AFTER_GUESTS else Depth.STORAGE

    @property
    def longest_s(self) -> float | None:
        """How long the shutdown takes at most, if that is known."""
        if self.duration is None:
            return None
        if self.options.within_s is not None:
            return self.options.within_s  # Slow guests get all the time that there is.
        return self.duration.total_s(self.attempts)

    @property
    def disables_pacemaker(self) -> bool:
        """Whether the shutdown may disable Pacemaker at boot. That needs a writable CIB and quorum,
        or the note to enable it again could be lost."""
        return self.can_write and all(each.kind is not Kind.NO_QUORUM for each in self.obstacles)

    def list_names(self, kind: Kind) -> list[str]:
        """Return the resources or domains that the obstacles of this kind are about."""
        return [name for each in self.obstacles if each.kind is kind for name in each.names]


def describe_unhandled(plan: ShutdownPlan) -> Iterator[Remark]:
    """Return a remark for each obstacle that the shutdown cannot get past. The first says where the
    shutdown will end."""
    end = plan.early_end
    texts = [each.text for each in sorted(plan.unhandled, key=lambda each: each.end)]
    if end is not None:
        texts[0] += f". The shutdown will end early, {end.text}"
    return (Remark(text, Level.HARM) for text in texts)


def describe_steps(
    cluster: Cluster,
    survey: Survey,
    plan: ShutdownPlan,
    order: Sequence[str],
    following: Sequence[str],
    *,
    has_guests: bool,
) -> Iterator[str]:
    """Yield a sentence for each step that the shutdown will take. `order`: the nodes to power
    off. `following`: the services that stop with a VM."""
    depth = plan.attempts
    if has_guests:
        yield "the guests shut down in the order set by their constraints; nothing is migrated"
    can_stop = plan.can_write and not cluster.maintenance
    staying = plan.list_names(Kind.UNSTOPPABLE_RESOURCE)
    services = [name for name in list_active_services(cluster) if name not in staying]
    if early := [name for name in services if name in following and can_stop]:
        yield describe_following(early, "stops")
    services = [name for name in services if name not in following]
    if depth >= Depth.STORAGE and services and can_stop:
        yield f"once all guests are off, Pacemaker stops {some_of(services)}"
    if depth >= Depth.PACEMAKER:
        yield "vmferry stops Pacemaker on all nodes, and then corosync"
        if plan.disables_pacemaker and any(each.was_enabled for each in survey.nodes):
            yield "Pacemaker is disabled at boot until start-cluster, so no slow node is fenced"
    if order:
        yield f"vmferry powers off {all_of(order)}"


def describe_time(plan: ShutdownPlan) -> Iterator[str]:
    """Yield the sentence on how long the shutdown may take, if that is known."""
    duration, within_s = plan.duration, plan.options.within_s
    if duration is None or not plan.longest_s:
        return
    total, guests = span_text(plan.longest_s), span_text(duration.guests_s)
    if within_s is None:
        is_part = 0 < duration.guests_s < plan.longest_s
        share = f", including {guests} for the guests" if is_part else ""
        yield f"based on the stop timeouts, this may take {total}{share}"
    elif duration.guests_s and duration.fits(within_s):
        force = span_text(make_timetable(within_s).force_s)
        yield f"the shutdown takes at most {total}; the guests may need {guests}, and get {force}"
    else:
        yield f"the shutdown takes at most {total}"


def list_warnings(cluster: Cluster, plan: ShutdownPlan, stopped: Sequence[str]) -> Iterator[str]:
    """Warn of the obstacles that the shutdown gets past, and of guests that get little time or are
    stopped out of order."""
    for each in plan.obstacles:
        if each.handling is not None:
            yield f"{each}; {each.handling}"
    within_s = plan.options.within_s
    hurried = []
    for vm in filter(None, map(cluster.vm, stopped)):
        is_short = not has_time_to_shut_down(vm)
        # A deadline replaces the stop timeouts, but not force_stop.
        if vm.shutdown_limit_s == 0 or (is_short and within_s is None):
            hurried.append(vm.id)
    yield from limits_of(cluster, hurried)
    if within_s is not None and plan.duration is not None:
        ask_all_s = make_timetable(within_s).ask_all_s
        if plan.duration.last_turn_s > ask_all_s:
            yield f"guests still waiting after {span_text(ask_all_s)} are shut down out of order"
