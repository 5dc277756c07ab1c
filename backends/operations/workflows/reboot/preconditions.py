"""Tell from Pacemaker's state whether the cluster can spare a node. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from backends.analysis.blame import has_found_no_guest
from backends.analysis.op_history import failed_migration, is_failure_over
from backends.analysis.preconditions import why_unsupported
from backends.analysis.quorum import without_quorum
from backends.analysis.states import node_state_text
from backends.model.cluster import (
    LOST,
    Cluster,
    Failure,
    HypervisorState,
    Node,
    NodeKind,
    NodeState,
)
from backends.model.commands import node_commands
from backends.model.reboot import RollingReboot
from backends.operations.workflows.evacuation.plan import (
    list_vms_on,
)


def list_members(cluster: Cluster) -> tuple[str, ...]:
    """Return the names of the full cluster nodes, without remote and guest nodes."""
    return tuple(node.name for node in cluster.nodes if node.kind is NodeKind.MEMBER)


def list_rebootable(cluster: Cluster) -> tuple[str, ...]:
    """Return the nodes of a rolling reboot that names none: the members, and the remote nodes that
    are hypervisors and online. One that runs VMs is a hypervisor, whatever its libvirt says."""
    remote = (n for n in cluster.nodes if n.kind is NodeKind.REMOTE and n.state not in LOST)
    hosts = {name for vm in cluster.vms for name in (vm.node, *vm.nodes, *vm.found_on)}
    hosts |= {node.name for node in cluster.nodes if node.hypervisor.state is HypervisorState.UP}
    return (*list_members(cluster), *(node.name for node in remote if node.name in hosts))


def list_standby_voters(cluster: Cluster) -> tuple[str, ...]:
    """Return the members that are in standby and empty. They still vote."""
    standby = (node.name for node in cluster.nodes if node.state is NodeState.STANDBY)
    return tuple(
        name for name in standby if name in list_members(cluster) and not list_vms_on(cluster, name)
    )


def why_cannot_leave_service(
    cluster: Cluster, name: str, mark: str, standby: Collection[str] = ()
) -> str | None:
    """Return why this node must not leave service now; `None` if it may. `mark`: the value of the
    node attribute that identifies the caller's own rolling reboot. `standby`: the other nodes that
    may be in standby."""
    if (reason := why_unsupported(cluster)) is not None:
        return reason
    if (stale := cluster.stale_pacemaker()) is not None:
        return f"Pacemaker is not responding on any node: {stale.reason}"
    if cluster.maintenance:
        return "the cluster is in maintenance mode"
    if (lost := without_quorum(cluster)) is not None:
        return lost
    return next(_list_objections(cluster, name, mark, standby), None)


def _list_objections(
    cluster: Cluster, name: str, mark: str, standby: Collection[str]
) -> Iterator[str]:
    """Yield what keeps the node in service: another rolling reboot, absent nodes, a pending
    fencing, or a failure."""
    for node in cluster.nodes:
        if node.rolling_reboot not in (None, mark):
            yield (
                f"another rolling reboot is in progress: {node.rolling_reboot} ({node.name}). If "
                f"it is over, remove its marker with {node_commands.unmark_for_reboot(node.name)}"
            )
    yield from _describe_absences(cluster, name, standby)
    for event in cluster.fencing:
        if event.status == "pending":
            yield f"{event.node} is being fenced"
    for failure in cluster.failures:
        if not is_failure_over(cluster, failure):
            yield describe_failure(cluster, failure)


def list_absent(cluster: Cluster, name: str) -> list[Node]:
    """List the nodes other than this one that are out of service, or shutting down."""
    others = (n for n in cluster.nodes if n.name != name and n.kind is not NodeKind.GUEST)
    return [node for node in others if node.shutting_down or not node.can_host]


def _describe_absences(cluster: Cluster, name: str, standby: Collection[str]) -> Iterator[str]:
    """Describe the absent nodes that the cluster cannot spare together with this one.

    Whoever took a node out of service may switch it off at any moment, so its vote counts only if
    the operator has confirmed that it stays up. `judge_shutdowns` checks the actual votes.
    """
    absent = [
        node
        for node in list_absent(cluster, name)
        if node.shutting_down or not (node.name in standby and node.state is NodeState.STANDBY)
    ]
    members = list_members(cluster)
    remaining = set(members) - {name, *(node.name for node in absent)}
    has_majority = 2 * len(remaining) > len(members)
    for node in absent:
        state = f"{node.name} is {node_state_text(node.state)}"
        if node.shutting_down and node.state is not NodeState.OFFLINE:
            state = f"{node.name} is leaving the cluster"
        if not has_majority and name in members and node.name in members:
            yield f"{state}, and taking {name} out of service too would put quorum at risk"
        elif node.state in (NodeState.UNCLEAN, NodeState.PENDING):
            yield f"{state}, so vmferry cannot tell what is running there"


def why_reboots_harm(cluster: Cluster, reboot: RollingReboot, node: str) -> str | None:
    """Describe a failure on a node that was rebooted before this one, if any, as a reason not to go
    on. Even if Pacemaker has recovered from it, an update may be its cause, and the guests of
    `node` are about to move there."""
    if not reboot.command:
        return None  # Only a reboot erases the older failures.
    done = reboot.nodes[: reboot.nodes.index(node)]
    for absent in list_absent(cluster, node):
        if absent.name in done and absent.state is NodeState.OFFLINE:
            return f"{absent.name} has gone offline since its reboot"
    for earlier in done:
        failures = [each for each in cluster.failures if each.node == earlier]
        if failures and not _is_one_shutdown(cluster, failures):
            return describe_failure(cluster, failures[0])
    return None


def _is_one_shutdown(cluster: Cluster, failures: Sequence[Failure]) -> bool:
    """Return whether these failures only show that one guest was found not running, as after a
    shutdown from within. Several such guests would suggest that QEMU crashes on the node."""
    first, *others = {each.resource for each in failures}
    if others or cluster.vm(first) is None:
        return False
    return all(map(has_found_no_guest, failures))


def describe_failure(cluster: Cluster, failure: Failure) -> str:
    """Say which operation has failed where, and which command clears that."""
    name, vm = failure.resource, cluster.vm(failure.resource)
    is_of_migration = vm is not None and failed_migration(vm) is not None
    return (
        f"{failure.task} of {name} has failed on {failure.node}: fix that, then run "
        f"`vmferry {'abort' if is_of_migration else 'cleanup'} {name}`"
    )
