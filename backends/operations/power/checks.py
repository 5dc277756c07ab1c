"""What the plan and the run of a shutdown both ask of the cluster. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from backends.analysis.stops import stopped_guests, why_fenced
from backends.model import commands
from backends.model.cluster import Cluster
from backends.model.plan import Action, ActionKind, Command
from backends.model.shutdown import NodeMark
from backends.model.text import some_of
from backends.operations.power import edits
from backends.operations.power.obstacles import Survey
from backends.operations.power.options import ShutdownOptions


def list_servers(survey: Survey, options: ShutdownOptions) -> Sequence[str]:
    return () if options.is_storage_prepared else survey.servers


def why_not_now(cluster: Cluster, *, has_writes: bool) -> str | None:
    silence = cluster.stale_pacemaker()
    if silence is not None and (has_writes or not cluster.shutdown):
        return f"Pacemaker does not answer on any node ({silence.reason})"
    if has_writes and cluster.maintenance:
        return "the cluster is in maintenance mode, so Pacemaker would stop nothing"
    if has_writes and cluster.quorum is False and cluster.no_quorum_policy != "ignore":
        return "the cluster has no quorum, so other nodes might keep running the VMs"
    return None


def why_harmful(cluster: Cluster, actions: Sequence[Action]) -> str | None:
    """Return why the stops are refused, if they would fence a node or move or start a VM."""
    for each in actions:
        is_placed = cluster.vm(each.resource) and each.target and not each.is_blocked
        if each.kind is ActionKind.FENCE or (is_placed and not cluster.migration(each.resource)):
            return f"Pacemaker would {each}{f' ({each.reason})' if each.reason else ''}"
    return why_fenced(cluster, stopped_guests(cluster, actions))


def list_active_vms(cluster: Cluster) -> list[str]:
    return [vm.id for vm in cluster.vms if vm.nodes or vm.id in cluster.busy_resources]


def list_active_services(cluster: Cluster) -> list[str]:
    return [each.id for each in edits.list_services(cluster) if each.roles or each.pending]


def describe_active(cluster: Cluster, names: Iterable[str]) -> Iterator[str]:
    by_reason: dict[str | None, list[str]] = {}
    for name in names:
        vm, service = cluster.vm(name), cluster.resource(name)
        why = edits.why_unstoppable(cluster, vm) if vm else None
        by_reason.setdefault(
            "it is unmanaged" if service and not service.managed else why, []
        ).append(name)
    for why, group in by_reason.items():
        listed = some_of(group)
        yield f"{listed} cannot be stopped ({why})" if why else f"{listed} did not stop"


def mark_nodes(marks: Sequence[NodeMark], cluster: Cluster) -> list[Command]:
    known = {each.node for each in cluster.shutdown.nodes}
    due = () if cluster.stale_pacemaker() else (each for each in marks if each.node not in known)
    return [*map(commands.mark_for_shutdown, due)]
