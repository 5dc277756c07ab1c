"""Tell whether a shutdown may begin, and what is still active. For plan and run alike. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from backends.analysis.stops import stopped_guests, why_fenced
from backends.model.cluster import Cluster
from backends.model.plan import Action, ActionKind
from backends.model.resources import Resource
from backends.model.text import some_of
from backends.operations.workflows.power import edits
from backends.operations.workflows.power.shutdown.node_survey import Survey
from backends.operations.workflows.power.shutdown.obstacles import Kind, Obstacle
from backends.operations.workflows.power.shutdown.options import Depth, ShutdownOptions


def list_servers(survey: Survey, options: ShutdownOptions) -> Sequence[Obstacle]:
    """Return the obstacles for storage that the nodes serve, unless the operator has prepared
    it."""
    return () if options.is_storage_prepared else survey.servers


def why_cannot_begin(cluster: Cluster, depth: Depth, *, has_writes: bool) -> Obstacle | None:
    """Return what keeps the shutdown from beginning."""
    if why := cluster.shutdown.why_unreadable:
        return Obstacle(Kind.UNREADABLE_MARKS, why)
    silence = cluster.stale_pacemaker()
    if silence is not None and (has_writes or not cluster.shutdown):
        text = f"Pacemaker is not responding on any node ({silence.reason})"
        return Obstacle(Kind.NO_PACEMAKER, text)
    # In maintenance mode, the running VMs are unmanaged, and so there is no write for them.
    active = list_active_vms(cluster)
    if depth >= Depth.STORAGE:
        active += list_active_services(cluster)
    if cluster.maintenance and (has_writes or active):
        text = "the cluster is in maintenance mode, so Pacemaker would stop nothing"
        return Obstacle(Kind.MAINTENANCE_MODE, text)
    if has_writes and cluster.quorum is False and cluster.no_quorum_policy != "ignore":
        text = "the cluster has no quorum, so other nodes might keep running the VMs"
        return Obstacle(Kind.NO_QUORUM, text)
    return None


def why_harmful(cluster: Cluster, actions: Sequence[Action]) -> str | None:
    """Return why the stops are refused, if they would fence a node or move or start a VM."""
    for each in actions:
        is_placed = cluster.vm(each.resource) and each.target and not each.is_blocked
        if each.kind is ActionKind.FENCE or (is_placed and not cluster.migration(each.resource)):
            return f"Pacemaker would {each}{f' ({each.reason})' if each.reason else ''}"
    return why_fenced(cluster, stopped_guests(cluster, actions))


def list_active_vms(cluster: Cluster) -> list[str]:
    """Return the VMs that are active on a node, or that Pacemaker is working on."""
    return [vm.id for vm in cluster.vms if vm.nodes or vm.id in cluster.busy_resources]


def list_active_services(cluster: Cluster) -> list[str]:
    """Return the storage and other non-VM resources to stop that still run, or have a pending
    operation."""
    return [each.id for each in edits.list_services_to_stop(cluster) if each.roles or each.pending]


def describe_active(cluster: Cluster, names: Iterable[str]) -> Iterator[Obstacle]:
    """Yield why these VMs or services stay active, with one obstacle for each reason."""
    groups: dict[tuple[Kind, str | None], list[str]] = {}
    for name in names:
        if (vm := cluster.vm(name)) is not None:
            key = Kind.UNSTOPPABLE_VM, edits.why_unstoppable(cluster, vm)
        else:
            service = cluster.resource(name)
            key = Kind.UNSTOPPABLE_RESOURCE, why_service_stays(service) if service else None
        groups.setdefault(key, []).append(name)
    for (kind, why), group in groups.items():
        fate = f"cannot be stopped ({why})" if why else "did not stop"
        yield Obstacle(kind, f"{some_of(group)} {fate}", tuple(group))


def why_service_stays(service: Resource) -> str | None:
    """Return why Pacemaker cannot stop this active service; `None` if it can."""
    if not service.roles:
        return None
    if not service.managed:
        return "it is unmanaged"
    return "it is blocked" if service.blocked else None


def describe_update(node: str) -> Obstacle:
    """Return the obstacle for a node on which an update still runs."""
    return Obstacle(Kind.UPDATE, f"an update is still running on {node}", nodes=(node,))
