"""Tell whether a node can keep a VM, and if not, why. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from enum import Enum, auto

from msgspec import Struct

from backends.analysis.constraints import list_bans_in_force
from backends.analysis.op_history import failed_migration
from backends.model.cluster import VM, Cluster, Node, NodeState, Obstacle
from backends.model.plan import Action, ActionKind

_STOPS = (ActionKind.STOP, ActionKind.RESTART, ActionKind.RECOVER, ActionKind.DEMOTE)


class Reason(Enum):
    """Why a node cannot keep a VM."""

    LOST = auto()
    SILENT = auto()
    """It takes no more of a migration's memory. Only the source's connections show that."""
    PENDING = auto()
    """Its Pacemaker is stopped, or has not joined yet. A change of DC can look like that."""
    SHUTDOWN = auto()
    STANDBY = auto()
    MAINTENANCE = auto()
    BAN = auto()
    OBSTACLE = auto()
    """Its health, a constraint or a rule, a failure there, or a lack of capacity."""
    SERVICE = auto()
    """Pacemaker is about to stop a service there, such as the storage."""


_TEXTS = {
    Reason.LOST: ("{node} has left the cluster", "{node} was lost"),
    Reason.SILENT: ("{node} is not responding", "{node} stopped responding to the migration"),
    Reason.PENDING: ("{node} has left the cluster", "{node} had left the cluster"),
    Reason.SHUTDOWN: ("{node} is leaving the cluster", "{node} was leaving the cluster"),
    Reason.STANDBY: ("{node} is in standby", "{node} was in standby"),
    Reason.MAINTENANCE: ("{node} is in maintenance mode", "{node} was in maintenance mode"),
    Reason.BAN: ("{vm} is banned from {node}", "{vm} was banned from {node}"),
    Reason.OBSTACLE: ("{node} cannot run {vm} ({detail})", "{node} could not run {vm} ({detail})"),
    Reason.SERVICE: ("{detail} has to stop on {node}", "{detail} had to stop on {node}"),
}
"""In the present, and in the past."""


class Exclusion(Struct, frozen=True):
    """One thing that keeps a VM off a node."""

    vm: str
    node: str
    reason: Reason
    detail: str = ""
    """The text of the obstacle, or the id of the service."""

    @property
    def is_certain(self) -> bool:
        """Whether it holds whatever else the scheduler plans. An obstacle may not: the VM that is
        in the way may be leaving, and a move's constraint outweighs a yellow health."""
        return self.reason not in (Reason.OBSTACLE, Reason.SERVICE)

    def describe(self, *, is_past: bool = False) -> str:
        """Return a clause such as `bravo is in standby`."""
        return _TEXTS[self.reason][is_past].format(vm=self.vm, node=self.node, detail=self.detail)


def why_cannot_keep(
    cluster: Cluster,
    vm: VM,
    node: str,
    *,
    tolerated: Collection[Obstacle] = (),
    actions: Collection[Action] = (),
) -> Exclusion | None:
    """Return why Pacemaker would not let the VM run on this node; `None` if nothing is known.

    A certain reason comes before any other. `tolerated`: obstacles in spite of which the scheduler
    has chosen the node. `actions`: what it plans now, if it has been asked.
    """
    if (reason := judge_node(cluster.node(node))) is not None:
        return Exclusion(vm.id, node, reason)
    if any(ban.node == node for ban in list_bans_in_force(cluster, vm)):
        return Exclusion(vm.id, node, Reason.BAN)
    if obstacle := find_obstacle((each for each in vm.obstacles if each not in tolerated), node):
        return Exclusion(vm.id, node, Reason.OBSTACLE, obstacle.reason)
    if services := list_stopping_services(cluster, node, actions):
        return Exclusion(vm.id, node, Reason.SERVICE, services[0])
    return None


def find_obstacle(obstacles: Iterable[Obstacle], node: str) -> Obstacle | None:
    """Return the first of a VM's obstacles because of which this node cannot keep it."""
    return next((each for each in obstacles if each.node == node and not each.is_preference), None)


def list_departing(cluster: Cluster, dependents: Collection[str] = ()) -> list[str]:
    """Return the managed VMs on the target of a running or failed migration, if that node cannot
    keep them for the same reason as the migrating VM. Also return those of the `dependents` whose
    node is in standby or shuts down."""
    targets = {vm.id: failed.target for vm in cluster.vms if (failed := failed_migration(vm))}
    targets |= {each.vm: each.target for each in cluster.migrations}

    def find_cause(vm: VM | None, node: str | None) -> tuple[str, Reason, str] | None:
        found = why_cannot_keep(cluster, vm, node) if vm and node else None
        if found is None or found.reason in (Reason.LOST, Reason.PENDING):
            return None
        return found.node, found.reason, found.detail

    causes = {find_cause(cluster.vm(name), target) for name, target in targets.items()} - {None}
    managed = (vm for vm in cluster.vms if not (vm.maintenance or failed_migration(vm)))
    departing = []
    for vm in managed:
        is_evicted = vm.id in dependents and is_vacated(cluster, vm.node)
        if is_evicted or (causes and find_cause(vm, vm.node) in causes):
            departing.append(vm.id)
    return departing


def is_vacated(cluster: Cluster, node: str | None) -> bool:
    """Return whether Pacemaker takes all resources off this node."""
    return judge_node(cluster.node(node or "")) in (Reason.STANDBY, Reason.SHUTDOWN)


def is_lost(cluster: Cluster, node: str | None) -> bool:
    """Return whether the cluster has lost this node. Only a partition with quorum can tell."""
    known = cluster.node(node or "")
    return known is not None and judge_node(known) is Reason.LOST and cluster.quorum is not False


def judge_node(node: Node | None) -> Reason | None:
    """Return why the node takes no VM at all."""
    if node is None or node.state in (NodeState.UNCLEAN, NodeState.OFFLINE):
        return Reason.LOST
    if node.shutting_down:
        return Reason.SHUTDOWN
    if node.standby or node.state is NodeState.STANDBY:
        return Reason.STANDBY
    if node.maintenance or node.state is NodeState.MAINTENANCE:
        return Reason.MAINTENANCE
    return Reason.PENDING if node.state is NodeState.PENDING else None


def list_stopping_services(cluster: Cluster, node: str, actions: Iterable[Action]) -> list[str]:
    """Return the services that the actions interrupt on this node. One that only moves away with a
    VM, such as its address, is none of them."""
    stops = (a for a in actions if a.kind in _STOPS and (a.source or a.target) == node)
    resources = filter(None, (cluster.resource(each.primitive) for each in stops))
    return [each.id for each in resources if not each.is_fence_device]
