"""The writes of a shutdown and of a start. Each list is empty once it has been written. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from backends.analysis.hosts import why_no_libvirt
from backends.model import commands
from backends.model.cluster import LOST, VM, Cluster, VMState
from backends.model.plan import Command
from backends.model.record import Record
from backends.model.replace import replace
from backends.model.resources import Resource, ResourceKind
from backends.model.shutdown import SHUTDOWN, ResourceMark
from backends.model.text import some_of
from backends.operations.change.proofs import is_stopped_role
from backends.operations.change.resources import ROLE
from backends.operations.reboot.rejoin import list_promoted

Write = tuple[Command, ...]


def count_vms(names: Collection[str]) -> str:
    return "1 VM" if len(names) == 1 else f"{len(names)} VMs"


def why_unstoppable(cluster: Cluster, vm: VM) -> str | None:
    """Return why Pacemaker cannot stop this active VM, or would fence a node if it tried."""
    node = cluster.node(vm.node or "")
    if node is None:
        return None
    if vm.orphan:
        return "it is no longer in the configuration"
    if vm.state is VMState.BLOCKED:
        return "it is blocked"
    if vm.maintenance or node.maintenance:
        return f"{'it' if vm.maintenance else node.name} is in maintenance mode"
    if not vm.managed:
        return "it is unmanaged"
    if node.state not in LOST and why_no_libvirt(cluster, node.name):
        return f"libvirt is down on {node.name}, where a stop would get the node fenced"
    return None


def list_due_vms(cluster: Cluster) -> list[VM]:
    """Return the VMs to disable. A stopped one is among them if it is meant to run, because it
    might start as soon as the others have made room."""
    return [vm for vm in cluster.vms if not vm.is_disabled and not why_unstoppable(cluster, vm)]


def list_services(cluster: Cluster) -> list[Resource]:
    """Return the storage and all other resources that stop after the VMs. Fence devices stay."""
    return [
        each
        for each in cluster.resources
        if each.kind in (ResourceKind.PRIMITIVE, ResourceKind.BUNDLE) and not each.is_fence_device
        if all(above.kind is not ResourceKind.BUNDLE for above in _list_parents(cluster, each))
    ]


def is_cloned(cluster: Cluster, resource: Resource) -> bool:
    kinds = {each.kind for each in (resource, *_list_parents(cluster, resource))}
    return bool(kinds & {ResourceKind.CLONE, ResourceKind.BUNDLE})


def _list_parents(cluster: Cluster, resource: Resource) -> Iterator[Resource]:
    if (parent := cluster.resource(resource.parent or "")) is not None:
        yield parent
        yield from _list_parents(cluster, parent)


def _list_due_services(cluster: Cluster) -> Iterator[Resource]:
    for each in list_services(cluster):
        roles = (one.own_target_role for one in (each, *_list_parents(cluster, each)))
        if not each.orphan and not is_stopped_role(next(filter(None, roles), None)):
            yield each


def stop_vms(cluster: Cluster, owner: Record) -> Write:
    """Disable all VMs in one transition, in which their orders hold and none migrates. The other
    resources are marked now too, because some of them stop with a VM."""
    vms, marked = list_due_vms(cluster), {each.resource for each in cluster.shutdown.resources}
    edits = (
        *_mark(cluster, owner, (*vms, *_list_due_services(cluster)) if vms else ()),
        *(commands.set_meta(vm.id, ROLE, "Stopped") for vm in vms),
        *(commands.end_start_preference(vm.id) for vm in vms if vm.id in marked),
    )
    return _join("stop the VMs, and remember where they ran", edits)


def stop_services(cluster: Cluster, owner: Record) -> Write:
    due = [*_list_due_services(cluster)]
    stops = (commands.set_meta(each.id, ROLE, "Stopped") for each in due)
    return _join("stop storage and all other resources", (*_mark(cluster, owner, due), *stops))


def _mark(cluster: Cluster, owner: Record, enabled: Iterable[VM | Resource]) -> Iterator[Command]:
    """Mark these resources. An earlier mark keeps its nodes, unless its VM runs again."""
    marks = {each.resource: each for each in cluster.shutdown.resources}
    promotions = list_promoted(cluster)
    for each in enabled:
        new = ResourceMark(each.id, by=owner.by, since=owner.since)
        mark = replace(marks.get(each.id, new), role=each.own_target_role)
        if isinstance(each, VM):
            mark = replace(mark, nodes=(each.node,) if each.node else mark.nodes)
        elif each.id not in marks:
            promoted = tuple(node for name, node in promotions if name == each.id)
            mark = replace(mark, nodes=tuple(dict(each.roles)), promoted=promoted)
        if mark != marks.get(each.id):
            yield commands.set_meta(each.id, SHUTDOWN, mark.text)


def list_disabled(cluster: Cluster) -> dict[str, ResourceMark]:
    """Return the marks of the resources that the shutdown still keeps stopped."""
    return {
        mark.resource: mark
        for mark in cluster.shutdown.resources
        if (found := cluster.vm(mark.resource) or cluster.resource(mark.resource))
        if is_stopped_role(found.own_target_role)
    }


def list_homes(cluster: Cluster) -> dict[str, str]:
    """Return the node of each VM that ran before the shutdown."""
    marks = cluster.shutdown.resources
    return {m.resource: m.nodes[0] for m in marks if m.nodes and cluster.vm(m.resource)}


def start_services(cluster: Cluster) -> Write:
    names = [name for name in list_disabled(cluster) if cluster.vm(name) is None]
    return _join("start storage and all other resources", _enable(cluster, names))


def start_vms(names: Collection[str], cluster: Cluster) -> Write:
    return _join(f"start {some_of([*names])}", _enable(cluster, names))


def _enable(cluster: Cluster, names: Iterable[str]) -> Iterator[Command]:
    for mark in filter(None, map(list_disabled(cluster).get, names)):
        yield commands.restore_meta(mark.resource, ROLE, mark.role)
        service = cluster.resource(mark.resource)
        if mark.nodes and not (service and is_cloned(cluster, service)):
            yield commands.prefer_for_start(mark.resource, mark.nodes[0])


def remove_marks(kept: Collection[str], cluster: Cluster) -> Write:
    """Remove the marks and preferences of all resources except `kept`, and restore their roles."""
    marks = [each for each in cluster.shutdown.resources if each.resource not in kept]
    disabled = list_disabled(cluster)
    edits = (
        *_enable(cluster, (m.resource for m in marks if not m.nodes and m.resource in disabled)),
        *(commands.delete_meta(each.resource, SHUTDOWN) for each in marks),
        *(commands.end_start_preference(each.resource) for each in marks),
    )
    return _join("remove the marks of the shutdown", edits)


def _join(purpose: str, edits: Iterable[Command]) -> Write:
    return commands.together(purpose, (replace(each, purpose=purpose) for each in edits))
