"""The obstacles that a shutdown will meet, and what one with a deadline does about them. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from backends.analysis.pauses import stays_paused
from backends.analysis.states import state_text
from backends.model.cluster import Cluster
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.model.text import some_of, span_text
from backends.operations.workflows.power import edits
from backends.operations.workflows.power.deadline.timetable import make_timetable
from backends.operations.workflows.power.shutdown import preconditions
from backends.operations.workflows.power.shutdown.duration import Duration
from backends.operations.workflows.power.shutdown.guests import can_resume
from backends.operations.workflows.power.shutdown.node_survey import Survey
from backends.operations.workflows.power.shutdown.obstacles import Kind, Obstacle
from backends.operations.workflows.power.shutdown.options import ShutdownOptions

_DLM_AGENTS = (":controld", ":Filesystem", ":lvmlockd", ":clvm", ":LVM-activate")
"""Their stop may release a lockspace."""
_THROUGH_LIBVIRT = "vmferry shuts the guests down through libvirt"
_GOES_ON = "the shutdown continues anyway"
_HANDLING = {
    Kind.NO_PACEMAKER: _THROUGH_LIBVIRT,
    Kind.MAINTENANCE_MODE: _THROUGH_LIBVIRT,
    Kind.NO_QUORUM: _THROUGH_LIBVIRT,
    Kind.UNSTOPPABLE_VM: "vmferry uses libvirt instead",
    Kind.GUEST_WITHOUT_RESOURCE: "vmferry shuts it down through libvirt",
    Kind.SANLOCK: "vmferry leaves the lockspace first",
    Kind.MIGRATION: "vmferry aborts the migration",
    Kind.UPDATE: "the node is powered off anyway",
}
_BEYOND_HELP = (Kind.NO_LOGIN, Kind.SILENT_NODE, Kind.NOT_PERMITTED, Kind.TOO_LITTLE_TIME)


def list_obstacles(cluster: Cluster, survey: Survey, options: ShutdownOptions) -> list[Obstacle]:
    """Return the obstacles to a shutdown that the cluster's state and the nodes' answers show,
    without a simulation."""
    vms = [vm.id for vm in cluster.vms if edits.why_unstoppable(cluster, vm)]
    services = [each for each in edits.list_services_to_stop(cluster) if each.roles]
    staying = [*vms, *(each.id for each in services if preconditions.why_service_stays(each))]
    may_release_dlm = any(each.agent.endswith(_DLM_AGENTS) for each in services)
    found = (
        # The cluster's maintenance mode is one obstacle, not one for each resource.
        *preconditions.describe_active(cluster, () if cluster.maintenance else staying),
        *survey.other_guests,
        *survey.leases,
        *(() if may_release_dlm else survey.lockspaces),
        *preconditions.list_servers(survey, options),
        *map(preconditions.describe_update, survey.updating),
        *_list_handled(cluster, survey, options),
    )
    return [each for each in found if each.concerns(options.depth)]


def _list_handled(cluster: Cluster, survey: Survey, options: ShutdownOptions) -> Iterator[Obstacle]:
    """Yield the obstacles that any shutdown deals with by itself: running migrations, paused
    guests, and absent nodes."""
    if names := tuple(each.vm for each in cluster.migrations):
        text = f"the migration of {some_of(names)} is in progress"
        yield Obstacle(Kind.MIGRATION, text, names, handling="the shutdown waits for it to finish")
    for vm in filter(stays_paused, cluster.vms):
        if options.within_s is None and edits.why_unstoppable(cluster, vm):
            continue  # It is left as it is.
        handling = "it cannot shut down, so its power will be cut"
        if can_resume(vm):
            handling = "vmferry resumes it first, so that it can shut down"
        yield Obstacle(Kind.PAUSED_GUEST, f"{vm.id} {state_text(vm)}", (vm.id,), vm.nodes, handling)
    for node in survey.absent:
        text = f"{node} is not responding"
        if survey.nodes:
            yield Obstacle(Kind.ABSENT_NODE, text, nodes=(node,), handling="the shutdown skips it")
        else:
            yield Obstacle(Kind.SILENT_NODE, text, nodes=(node,))


def list_blocked(
    cluster: Cluster, actions: Sequence[Action], known: Iterable[Obstacle]
) -> list[Obstacle]:
    """Return obstacles for the resources whose stops the simulation shows as blocked, unless a
    `known` obstacle names them."""
    kinds = (Kind.UNSTOPPABLE_VM, Kind.UNSTOPPABLE_RESOURCE)
    named = {name for each in known if each.kind in kinds for name in each.names}
    blocked = {e.primitive for e in actions if e.kind is ActionKind.STOP and e.is_blocked} - named
    vms = set(filter(cluster.vm, blocked))
    why = "something else has to stop first, and will not"
    obstacles = []
    for kind, names in ((Kind.UNSTOPPABLE_VM, vms), (Kind.UNSTOPPABLE_RESOURCE, blocked - vms)):
        if names:
            text = f"{some_of(sorted(names))} cannot be stopped ({why})"
            obstacles.append(Obstacle(kind, text, tuple(sorted(names))))
    return obstacles


def judge_time(duration: Duration, within_s: float | None) -> Iterator[Obstacle]:
    """Yield an obstacle if the deadline leaves the guests less time than they may need."""
    if within_s is not None and not duration.fits(within_s):
        yield Obstacle(
            Kind.TOO_LITTLE_TIME,
            f"the guests may need {span_text(duration.guests_s)}, but would be forced off after "
            f"{span_text(make_timetable(within_s).force_s)}",
        )


def apply_deadline(obstacles: Iterable[Obstacle], options: ShutdownOptions) -> Iterator[Obstacle]:
    """Yield each obstacle, with how a shutdown with a deadline gets past it. Without a deadline,
    they are unchanged."""
    for each in obstacles:
        if options.within_s is None or each.kind in _BEYOND_HELP:
            yield each
        else:
            yield replace(each, handling=_HANDLING.get(each.kind) or each.handling or _GOES_ON)
