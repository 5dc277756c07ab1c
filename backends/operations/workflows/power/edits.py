"""The writes of a shutdown and of a start. Each list is empty once it has been written. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

from backends.analysis.hosts import why_no_libvirt
from backends.analysis.power.state import list_services
from backends.model.cluster import LOST, VM, Cluster, NodeKind, VMState
from backends.model.commands import (
    cib_commands,
    constraint_commands,
    edit_marks,
    node_commands,
    resource_commands,
)
from backends.model.plan import Command
from backends.model.record import Record
from backends.model.replace import replace
from backends.model.resources import Resource, ResourceKind
from backends.model.shutdown import SHUTDOWN, STOPPED_BY_SHUTDOWN, NodeMark, ResourceMark, Stamp
from backends.model.text import some_of
from backends.operations.workflows.change.proofs import is_stopped_role
from backends.operations.workflows.change.resources import ROLE
from backends.pacemaker.cib.dependencies import Dependencies
from backends.pacemaker.cib.shared import read_shared

Write = tuple[Command, ...]
"""The commands of one change of the CIB."""


def count_vms(names: Collection[str]) -> str:
    """Return `1 VM`, or `3 VMs`."""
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
    """Return the enabled VMs that a shutdown has to disable, without those that Pacemaker cannot
    stop. A stopped one is among them if it is meant to run, because it might start as soon as the
    others have made room."""
    return [vm for vm in cluster.vms if not vm.is_disabled and not why_unstoppable(cluster, vm)]


def list_services_to_stop(cluster: Cluster) -> list[Resource]:
    """Return the storage and all other resources that are disabled after the VMs. The members of
    a bundle stop with it."""
    return [each for each in list_services(cluster) if not _is_in_bundle(cluster, each)]


def _is_in_bundle(cluster: Cluster, resource: Resource) -> bool:
    """Return whether a bundle contains the resource."""
    return any(each.kind is ResourceKind.BUNDLE for each in _list_parents(cluster, resource))


def is_cloned(cluster: Cluster, resource: Resource) -> bool:
    """Return whether the resource is a clone or a bundle, or part of one."""
    kinds = {each.kind for each in (resource, *_list_parents(cluster, resource))}
    return bool(kinds & {ResourceKind.CLONE, ResourceKind.BUNDLE})


def _list_parents(cluster: Cluster, resource: Resource) -> Iterator[Resource]:
    """Yield the group, clone or bundle that contains the resource, and what contains that."""
    if (parent := cluster.resource(resource.parent or "")) is not None:
        yield parent
        yield from _list_parents(cluster, parent)


def list_following(cib: bytes, services: Iterable[str], vms: Collection[str]) -> list[str]:
    """Return those of the services that cannot run without one of these VMs, such as an address
    after its VM in a group. They stop and start with that VM."""
    found = read_shared(cib).dependencies
    mandatory = Dependencies(found.mandatory_orders, found.colocations)
    return [name for name in services if any(each in vms for each in mandatory.needed_by(name))]


def describe_following(names: Sequence[str], verb: str) -> str:
    """Say that Pacemaker `starts` or `stops` these services with their VMs."""
    vms = "the VMs that they depend on" if names[1:] else "the VM that it depends on"
    return f"Pacemaker {verb} {some_of(names)} together with {vms}"


def _list_due_services(cluster: Cluster) -> Iterator[Resource]:
    """Yield the storage and other non-VM resources that a shutdown has yet to disable, going by
    their own or inherited `target-role`."""
    for each in list_services_to_stop(cluster):
        roles = (one.own_target_role for one in (each, *_list_parents(cluster, each)))
        if not each.orphan and not is_stopped_role(next(filter(None, roles), None)):
            yield each


def stop_vms(
    cluster: Cluster,
    owner: Record,
    *,
    until: str = "",
    starts_by_itself: bool = False,
    vms: Collection[VM] | None = None,
) -> Write:
    """Return the CIB write that disables all VMs in one transition, so that they stop in order and
    none migrates. It saves their nodes and roles for the next start, and those of the other
    resources, since some stop with a VM. `vms`: by default those that Pacemaker can stop."""
    vms = list_due_vms(cluster) if vms is None else vms
    if not vms and cluster.stale_pacemaker():
        return ()
    stamp = _choose_stamp(cluster, owner, until, starts_by_itself, vms)
    marked = {each.resource for each in cluster.shutdown.resources}
    services = [each for each in _list_due_services(cluster) if vms or each.id in marked]
    edits = (
        *_renew_marks(cluster, stamp),
        *_mark_resources(cluster, stamp, (*vms, *services)),
        *(resource_commands.set_meta(vm.id, ROLE, STOPPED_BY_SHUTDOWN) for vm in vms),
        *(constraint_commands.end_start_preference(vm.id) for vm in vms if vm.id in marked),
    )
    if not vms:
        return _join_edits("renew the shutdown markers", edits)
    return _join_edits("stop the VMs, and remember where they ran", edits)


def stop_services(
    cluster: Cluster, owner: Record, *, until: str = "", starts_by_itself: bool = False
) -> Write:
    """Return the CIB write that disables the storage and other non-VM resources, and saves their
    nodes and roles for the next start."""
    due = [*_list_due_services(cluster)]
    marks = _mark_resources(cluster, _choose_stamp(cluster, owner, until, starts_by_itself), due)
    stops = (resource_commands.set_meta(each.id, ROLE, STOPPED_BY_SHUTDOWN) for each in due)
    return _join_edits("stop storage and all other resources", (*marks, *stops))


def mark_nodes(
    cluster: Cluster,
    found: Iterable[NodeMark],
    owner: Record,
    *,
    until: str = "",
    starts_by_itself: bool = False,
) -> list[Command]:
    """Return the commands that save each node's cluster services and guests without a resource
    (`found`) in the CIB for the next start, unless they are saved already."""
    if cluster.stale_pacemaker():
        return []
    stamp = _choose_stamp(cluster, owner, until, starts_by_itself)
    due = []
    for each in found:
        earlier = cluster.shutdown.node(each.node)
        mark = replace(each, stamp=stamp)
        if earlier is not None:
            mark = _merge_node_marks(earlier, mark)
        if mark != earlier and each.node not in cluster.shutdown.unreadable:
            due.append(node_commands.mark_for_shutdown(mark))
    is_missed = any(n.state in LOST and n.kind is NodeKind.MEMBER for n in cluster.nodes)
    if due and is_missed and cluster.quorum and cluster.version:
        # That node may boot first, and count up the epoch of its old CIB until it would win.
        due.append(cib_commands.set_admin_epoch(cluster.version.admin_epoch + 1))
    return due


def _merge_node_marks(earlier: NodeMark, mark: NodeMark) -> NodeMark:
    """Merge a node's state with what an earlier shutdown run has saved of it, since that run may
    have disabled Pacemaker or stopped guests."""
    if earlier.was_enabled or not mark.units:
        mark = replace(mark, units=earlier.units)
    return replace(mark, guests=tuple(dict.fromkeys((*earlier.guests, *mark.guests))))


def _choose_stamp(
    cluster: Cluster, owner: Record, until: str, starts_by_itself: bool, due: Collection[VM] = ()
) -> Stamp:
    """Return the stamp to save in the CIB: who shuts the cluster down, when, and whether it starts
    by itself. A run that continues an earlier shutdown keeps that one's stamp."""
    marks, earlier = cluster.shutdown, cluster.shutdown.stamp
    new = Stamp(owner.by, owner.since, until, starts_by_itself, _list_absent(cluster))
    if not earlier.since and not marks.resources:
        return new
    if earlier.is_resumed or due or list_due_vms(cluster):
        return new
    if starts_by_itself and not marks.starts_by_itself:
        return earlier  # An operator has shut the cluster down, and decides when it starts.
    if marks.starts_by_itself and owner.since > earlier.since:
        return replace(new, absent=earlier.absent)  # This ends a start that has written nothing.
    if marks.starts_by_itself:
        return earlier
    return replace(earlier, until=until or earlier.until)


def _list_absent(cluster: Cluster) -> tuple[str, ...]:
    """Return the nodes that are outside the cluster, unless a shutdown has taken them out."""
    marks = cluster.shutdown.nodes
    awaited = {m.node for m in marks if m.node not in m.stamp.absent and not m.stamp.is_resumed}
    # An unclean node has not left on purpose: its battery was probably the first to run out.
    outside = (node.name for node in cluster.nodes if node.state in LOST and not node.unclean)
    return tuple(name for name in outside if name not in awaited)


def _renew_marks(cluster: Cluster, stamp: Stamp) -> Iterator[Command]:
    """Yield the edits that put this shutdown's stamp on the resources that an earlier one keeps
    stopped, and delete the shutdown meta attribute of those that somebody has disabled since."""
    for name in list_stopped_on_purpose(cluster):
        yield resource_commands.delete_meta(name, SHUTDOWN)
        yield constraint_commands.end_start_preference(name)
    for mark in list_disabled(cluster).values():
        waits_for_operator = not mark.stamp.starts_by_itself and not mark.stamp.is_resumed
        if not (stamp.starts_by_itself and waits_for_operator):
            yield from _restamp(cluster, mark, stamp)


def _restamp(cluster: Cluster, mark: ResourceMark, stamp: Stamp) -> Iterator[Command]:
    """Yield the edits that write this stamp (who shut down, when and how) into a resource's
    shutdown meta attribute, unless it is there."""
    if mark.stamp == stamp:
        return
    yield resource_commands.set_meta(mark.resource, SHUTDOWN, replace(mark, stamp=stamp).text)
    if not mark.is_numbered and mark.resource in list_disabled(cluster):
        yield resource_commands.set_meta(mark.resource, ROLE, STOPPED_BY_SHUTDOWN)


def _mark_resources(
    cluster: Cluster, stamp: Stamp, enabled: Iterable[VM | Resource]
) -> Iterator[Command]:
    """Yield the edits that save each resource's `target-role` and nodes in its shutdown meta
    attribute. Nodes that were saved earlier are kept, unless the resource runs again."""
    marks = {each.resource: each for each in cluster.shutdown.resources}
    promotions = cluster.promoted
    # Services follow their VMs, so their places mean little while some VMs are shut down.
    is_all_started = not list_disabled(cluster)
    for each in enabled:
        if each.id in cluster.shutdown.unreadable:
            continue
        mark = marks.get(each.id, ResourceMark(each.id))
        mark = replace(mark, role=each.own_target_role, stamp=stamp, is_numbered=True)
        if isinstance(each, VM):
            mark = replace(mark, nodes=(each.node,) if each.node else mark.nodes)
        elif each.id not in marks or (is_all_started and each.roles):
            promoted = tuple(node for name, node in promotions if name == each.id)
            mark = replace(mark, nodes=tuple(dict(each.roles)), promoted=promoted)
        if mark != marks.get(each.id):
            yield resource_commands.set_meta(each.id, SHUTDOWN, mark.text)


def list_disabled(cluster: Cluster) -> dict[str, ResourceMark]:
    """Return the resources that the cluster's shutdown still keeps stopped, each with its saved
    role and nodes."""
    marks = cluster.shutdown.resources
    return {m.resource: m for m in marks if m.has_set(_read_role(cluster, m.resource))}


def list_stopped_on_purpose(cluster: Cluster) -> list[str]:
    """Return the resources of the shutdown that somebody else has disabled since, and that a start
    therefore leaves stopped."""
    disabled = list_disabled(cluster)
    others = (m.resource for m in cluster.shutdown.resources if m.resource not in disabled)
    return [name for name in others if is_stopped_role(_read_role(cluster, name))]


def _read_role(cluster: Cluster, name: str) -> str | None:
    """Return the `target-role` that is set on this VM or resource itself."""
    found = cluster.vm(name) or cluster.resource(name)
    return found.own_target_role if found else None


def list_homes(cluster: Cluster) -> dict[str, str]:
    """Return the node of each VM that ran before the shutdown, and is meant to run again."""
    unwanted = list_stopped_on_purpose(cluster)
    marks = (each for each in cluster.shutdown.resources if each.resource not in unwanted)
    return {m.resource: m.nodes[0] for m in marks if m.nodes and cluster.vm(m.resource)}


def note_start(boot_ids: Sequence[str], kept: Collection[str], cluster: Cluster) -> Write:
    """Return the edits that note in the shutdown meta attribute of each resource, except `kept`,
    that a start has begun. A later shutdown removes that note."""
    edits: list[Command] = []
    for mark in cluster.shutdown.resources:
        is_noted = mark.stamp.is_resumed and mark.stamp.boot_id in boot_ids
        if not is_noted and mark.resource not in kept:
            stamp = replace(mark.stamp, is_resumed=True, boot_id=next(iter(boot_ids), ""))
            edits += _restamp(cluster, mark, stamp)
    return _join_edits("record that the start has begun", edits)


def leave_to_operator(names: Collection[str], cluster: Cluster) -> Write:
    """Return the edits that keep a later boot from starting these resources."""
    edits: list[Command] = []
    for mark in cluster.shutdown.resources:
        if mark.resource in names:
            edits += _restamp(cluster, mark, replace(mark.stamp, starts_by_itself=False))
    return _join_edits("leave the rest of the start to an operator", edits)


def start_services(cluster: Cluster, kept: Collection[str] = ()) -> Write:
    """Return the CIB write that enables the storage and other non-VM resources which the shutdown
    disabled, except `kept`."""
    names = [name for name in list_disabled(cluster) if not cluster.vm(name) and name not in kept]
    return _join_edits("start storage and all other resources", _enable(cluster, names))


def start_vms(names: Collection[str], cluster: Cluster) -> Write:
    """Return the write that enables these VMs, each with a preference for its earlier node."""
    return _join_edits(f"start {some_of([*names])}", _enable(cluster, names))


def _enable(cluster: Cluster, names: Iterable[str]) -> Iterator[Command]:
    """Yield the edits that restore the `target-role` of these resources, with a location preference
    for the node where each ran before the shutdown."""
    for mark in filter(None, map(list_disabled(cluster).get, names)):
        yield resource_commands.restore_meta(mark.resource, ROLE, mark.role)
        service = cluster.resource(mark.resource)
        if mark.nodes and not (service and is_cloned(cluster, service)):
            yield constraint_commands.prefer_for_start(mark.resource, mark.nodes[0])


def remove_marks(kept: Collection[str], cluster: Cluster) -> Write:
    """Return the edits that end a start: delete the shutdown meta attribute and temporary location
    preference of all resources except `kept`, and restore the `target-role` of those that ran
    nowhere."""
    marks = [each for each in cluster.shutdown.resources if each.resource not in kept]
    disabled = list_disabled(cluster)
    edits = (
        *_enable(cluster, (m.resource for m in marks if not m.nodes and m.resource in disabled)),
        *(resource_commands.delete_meta(each.resource, SHUTDOWN) for each in marks),
        *(constraint_commands.end_start_preference(each.resource) for each in marks),
    )
    return _join_edits("remove the shutdown markers", edits)


def _join_edits(purpose: str, edits: Iterable[Command]) -> Write:
    """Join these edits into one write with this purpose."""
    return edit_marks.together(purpose, (replace(each, purpose=purpose) for each in edits))
