"""All resources of a cluster as a tree, with state, failures and dependencies. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from enum import StrEnum

from msgspec import Struct

from backends.model.cluster import VM, Cluster, Failure
from backends.model.resources import Dependency, Resource, ResourceSettings
from backends.model.text import moment_text

INFINITY = 1_000_000
_VM = "VM"
_FENCE_DEVICE = "fence device"


class ResourceState(StrEnum):
    """The states of VMs, and one for groups."""

    RUNNING = "running"
    PARTLY = "partly running"
    PAUSED = "paused"
    STARTING = "starting"
    STOPPING = "stopping"
    MIGRATING = "migrating"
    STOPPED = "stopped"
    FAILED = "failed"
    BLOCKED = "blocked"
    UNKNOWN = "unknown"


_WORST_FIRST = (
    ResourceState.BLOCKED,
    ResourceState.FAILED,
    ResourceState.UNKNOWN,
    ResourceState.STOPPING,
    ResourceState.STARTING,
    ResourceState.MIGRATING,
)
"""A group is in the first of these states that a member is in."""
_PENDING = {"Starting": ResourceState.STARTING, "Stopping": ResourceState.STOPPING}
_PLAIN_ROLES = frozenset({"Started", "Unpromoted", "Slave"})
_OLD_ROLES = {"Master": "promoted"}


class FailedOn(Struct, frozen=True):
    """What has failed on one node. `count`: how often since the last cleanup; `None` if Pacemaker
    does not count it. `last`: the last failure, if its operation is still recorded."""

    node: str
    count: int | None
    last: Failure | None

    def text(self, now: float) -> str:
        """Such as `3 times on alpha, last at 18:51:20: monitor: not running`."""
        if self.count is None:
            often = "failed"
        elif self.count >= INFINITY:
            often = "failed permanently"
        else:
            often = "failed once" if self.count == 1 else f"failed {self.count} times"
        if self.last is None:
            return f"{often} on {self.node}"
        reason = self.last.reason or f"exit code {self.last.rc}"
        when = f" at {moment_text(self.last.at, now)}" if self.last.at is not None else ""
        return f"{often} on {self.node}, last{when}: {self.last.task}: {reason}"


class TreeItem(Struct, frozen=True):
    """One resource with everything below it."""

    id: str
    kind: str
    """`VM`, `fence device`, or a `ResourceKind`."""
    agent: str
    state: ResourceState
    places: tuple[tuple[str, str | None], ...] = ()
    """The nodes where it is active, each with the role there if that is a special one."""
    managed: bool = True
    maintenance: bool = False
    orphan: bool = False
    failed_on: tuple[FailedOn, ...] = ()
    needs: tuple[Dependency, ...] = ()
    fences: frozenset[str] | None = None
    """The nodes that a fence device can fence; `None` if only the device itself knows."""
    members: tuple[TreeItem, ...] = ()

    @property
    def is_vm(self) -> bool:
        return self.kind == _VM

    @property
    def is_fence_device(self) -> bool:
        return self.kind == _FENCE_DEVICE

    @property
    def where(self) -> str:
        """Such as `alpha (promoted), bravo`."""
        return ", ".join(f"{node} ({role})" if role else node for node, role in self.places)

    @property
    def description(self) -> str:
        """What it is, such as `fence device for alpha, bravo (stonith:fence_ipmilan)`."""
        targets = ""
        if self.is_fence_device:
            listed = sorted(self.fences) if self.fences is not None else ["the nodes it reports"]
            targets = f" for {', '.join(listed)}"
        agent = f" ({self.agent})" if self.agent and not self.is_vm else ""
        return f"{self.kind}{targets}{agent}"

    def notes(self, now: float) -> tuple[str, ...]:
        """What an operator must know of it, the worst first."""
        found = [each.text(now) for each in self.failed_on]
        if self.orphan:
            found.append("no longer in the configuration")
        if self.maintenance:
            found.append("in maintenance mode")
        elif not self.managed:
            found.append("unmanaged")
        return tuple(found)

    def walk(self, depth: int = 0) -> Iterator[tuple[int, TreeItem]]:
        """It and everything below it, each with its depth."""
        yield depth, self
        for member in self.members:
            yield from member.walk(depth + 1)


def resource_tree(cluster: Cluster, settings: ResourceSettings) -> tuple[TreeItem, ...]:
    """The resources that no other contains, in the order of the configuration."""
    return _Tree(cluster, settings).below(None)


class _Tree:
    def __init__(self, cluster: Cluster, settings: ResourceSettings) -> None:
        self._settings = settings
        self._limitation = cluster.limitation
        self._failed = _failures(cluster)
        self._inside: dict[str | None, list[VM | Resource]] = defaultdict(list)
        known = {resource.id for resource in cluster.resources}
        for vm in cluster.vms:
            self._inside[vm.group if vm.group in known else None].append(vm)
        for resource in cluster.resources:
            self._inside[resource.parent if resource.parent in known else None].append(resource)

    def below(self, parent: str | None) -> tuple[TreeItem, ...]:
        order = self._settings.order
        found = sorted(self._inside[parent], key=lambda each: order.get(each.id, len(order)))
        return tuple(
            self._vm(each) if isinstance(each, VM) else self._other(each) for each in found
        )

    def _vm(self, vm: VM) -> TreeItem:
        return TreeItem(
            id=vm.id,
            kind=_VM,
            agent=vm.agent,
            state=ResourceState(vm.state.value),
            places=tuple((node, None) for node in vm.nodes),
            managed=vm.managed,
            maintenance=vm.maintenance,
            orphan=vm.orphan,
            failed_on=self._failed.get(vm.id, ()),
            needs=self._settings.needs.get(vm.id, ()),
        )

    def _other(self, resource: Resource) -> TreeItem:
        members = self.below(resource.id)
        is_device = resource.is_fence_device
        own_state = ResourceState.UNKNOWN if self._limitation else _state(resource)
        return TreeItem(
            id=resource.id,
            kind=_FENCE_DEVICE if is_device else resource.kind.value,
            agent=resource.agent,
            state=_common_state(members) if members else own_state,
            places=_places(resource) or _places_of(members),
            managed=resource.managed and all(member.managed for member in members),
            maintenance=resource.maintenance,
            orphan=resource.orphan,
            failed_on=self._failed.get(resource.id, ()),
            needs=self._settings.needs.get(resource.id, ()),
            fences=self._settings.fences.get(resource.id) if is_device else None,
            members=members,
        )


def _failures(cluster: Cluster) -> Mapping[str, tuple[FailedOn, ...]]:
    """By resource. The failures of all instances of a clone count together."""
    counts: dict[tuple[str, str], int] = {}
    last: dict[tuple[str, str], Failure] = {}
    for each in cluster.fail_counts:
        key = each.resource.partition(":")[0], each.node
        counts[key] = min(INFINITY, counts.get(key, 0) + each.count)
    for failure in cluster.failures:
        key = failure.resource.partition(":")[0], failure.node
        if key not in last or (last[key].at or 0) <= (failure.at or 0):
            last[key] = failure
    found: dict[str, list[FailedOn]] = defaultdict(list)
    for name, node in dict.fromkeys((*counts, *last)):
        key = name, node
        found[name].append(FailedOn(node, counts.get(key), last.get(key)))
    return {name: tuple(each) for name, each in found.items()}


def _state(resource: Resource) -> ResourceState:
    if resource.blocked:
        return ResourceState.BLOCKED
    if resource.failed:
        return ResourceState.FAILED
    if resource.pending in _PENDING:
        return _PENDING[resource.pending]
    return ResourceState.RUNNING if resource.roles else ResourceState.STOPPED


def _common_state(members: Sequence[TreeItem]) -> ResourceState:
    states = {member.state for member in members}
    for state in _WORST_FIRST:
        if state in states:
            return state
    return states.pop() if len(states) == 1 else ResourceState.PARTLY


def _places(resource: Resource) -> tuple[tuple[str, str | None], ...]:
    return tuple(
        (node, None if role in _PLAIN_ROLES else _OLD_ROLES.get(role, role.lower()))
        for node, role in resource.roles
    )


def _places_of(members: Sequence[TreeItem]) -> tuple[tuple[str, str | None], ...]:
    return tuple(dict.fromkeys(place for member in members for place in member.places))
