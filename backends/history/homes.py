"""Follow each VM through the scheduler's inputs, and tell which nodes it had to leave. Pure.

A VM is displaced from a node if it ran there when the node failed, went into standby, stopped
Pacemaker or was evacuated, or when the cluster was shut down; or if it left because the node could
not keep it. That ends when it runs there again.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from enum import Enum, auto

from msgspec import Struct

from backends.analysis.moves.exclusions import Reason, judge_node
from backends.history.departures import Departure, Stay, judge_departure, list_changed_nodes
from backends.history.inputs.transition import TransitionInput
from backends.model.cluster import LOST, Node, NodeState, Operation
from backends.model.plan import Transition
from backends.model.replace import replace
from backends.pacemaker.cib.parser import VMResource

LIVES_AFTER_S = 3600.0
"""A VM that was moved to a node is only a visitor there until this time has passed."""
EMPTIED_WITHIN_S = 2 * 3600.0
"""The single moves that empty a node for its standby are no older than this."""
SETTLED_AFTER_S = 7 * 24 * 3600.0
"""After this time, a displaced VM also belongs to the node that has taken it in."""

_DEPARTURES = ("migrate_to", "stop")


class Trace(Struct, frozen=True):
    """What the inputs show of one node's VMs."""

    displaced: tuple[str, ...]
    returned: frozenset[str]
    """The VMs that were displaced, and have been back since or have been taken home."""
    last_absence: int | None
    """The index of the input in which VMs last began to be displaced; `None` if none were."""


class _Cause(Enum):
    EVACUATION = auto()
    """Also a standby, or a stop of Pacemaker."""
    MOVES = auto()
    """The node was emptied by hand for its standby."""
    FAILURE = auto()
    OBSTACLE = auto()


class _Home(Struct, frozen=True):
    node: str
    left_at: float
    cause: _Cause
    has_lived: bool
    """Whether the VM was more than a visitor there."""


def trace_vms(
    inputs: Sequence[TransitionInput], node: str, decisions: Mapping[str, Transition]
) -> Trace:
    """Return which VMs are displaced from the node after these inputs.

    `decisions`: by its name, what the scheduler decided on an input before a loss of the node. A
    fencing by hand erases the node's history, so no input shows the VMs that had just arrived.
    """
    tracker = _Tracker()
    displaced: set[str] = set()
    ever: set[str] = set()
    last_absence = None
    for index, each in enumerate(inputs):
        tracker.take(each)
        tracker.expect(decisions.get(each.name, ()))
        before, displaced = displaced, tracker.list_displaced(node)
        if displaced - before:
            last_absence = index
        ever |= displaced
    returned = ever - displaced - tracker.list_diverted(node)
    return Trace(tuple(sorted(displaced)), frozenset(returned), last_absence)


def is_in_service(each: TransitionInput, node: str) -> bool:
    """Return whether the node kept its VMs in this input, as it also does in maintenance mode."""
    state = each.nodes.get(node, NodeState.OFFLINE)
    known = Node(node, node, state, shutting_down=node in each.node_states.leaving)
    return state is not NodeState.UNKNOWN and judge_node(known) in (None, Reason.MAINTENANCE)


def list_hosts(each: TransitionInput, vm: str) -> list[str]:
    """Return the nodes on which the VM is active by their own history. The `migrate_target` of
    another node's operation proves nothing, since it outlasts the fencing of that target."""
    is_active: dict[str, bool] = {}
    for operation in each.cib.history.get(vm, ()):
        if operation.pending:
            continue
        if operation.task == "stop":
            is_active[operation.node] = not operation.succeeded
        elif operation.task == "migrate_to":
            is_active[operation.node] = True  # until its stop
        else:
            is_active[operation.node] = operation.rc == 0
    is_active |= dict.fromkeys(_list_being_left(each.cib.history.get(vm, ())), True)
    return [node for node in is_active if is_active[node]]


def is_missing(each: TransitionInput, vm: VMResource) -> bool:
    """Return whether the VM should run, but is active nowhere."""
    return not _is_disabled(vm) and not list_hosts(each, vm.id)


def _is_disabled(vm: VMResource) -> bool:
    return (vm.target_role or "").lower() == "stopped"


def _is_erased(each: TransitionInput, vm: str, node: str) -> bool:
    """Return whether the node's history has nothing of the VM but a probe."""
    own = (op for op in each.cib.history.get(vm, ()) if op.node == node)
    return all(op.task == "monitor" and not op.interval_ms for op in own)


def _list_being_left(operations: Iterable[Operation]) -> list[str]:
    return [each.node for each in operations if each.pending and each.task in _DEPARTURES]


def _is_leaving(operations: Iterable[Operation], node: str) -> bool:
    """Return whether the VM is being stopped on this node, or migrating away from it."""
    own = [each for each in operations if each.node == node and each.task != "monitor"]
    has_migrated = bool(own) and own[-1].task == "migrate_to" and own[-1].succeeded
    return has_migrated or bool(_list_being_left(own))


class _Tracker:
    """Remembers from one input to the next where each VM is, and where it belongs."""

    def __init__(self) -> None:
        self._stays: dict[str, Stay] = {}
        """Where each VM was last active."""
        self._residences: dict[str, str] = {}
        """Where each VM lives. On any other node it is a visitor."""
        self._homes: dict[str, list[_Home]] = {}
        """The nodes that each VM had to leave, the earliest first."""
        self._moved_off: dict[str, dict[str, float]] = {}
        """By node: the VMs that lived there and were moved away by hand, and when."""
        self._diverted: dict[str, set[str]] = {}
        """By node: the VMs that had to leave it, and have happened to land on an earlier home."""
        self._expected: dict[str, str] = {}
        self._previous: TransitionInput | None = None

    def list_displaced(self, node: str) -> set[str]:
        return {vm for vm in self._homes if self._find_home(vm, node)}

    def list_diverted(self, node: str) -> set[str]:
        return self._diverted.get(node, set())

    def expect(self, decided: Transition) -> None:
        """Note where the scheduler has sent VMs after the last input."""
        self._expected = {a.resource: a.target for a in decided if a.target and not a.is_blocked}

    def take(self, each: TransitionInput) -> None:
        hosts = {vm.id: list_hosts(each, vm.id) for vm in each.cib.vms}
        closed = {node for node in each.nodes if not is_in_service(each, node)}
        for record in each.cib.records:
            # An abandoned record stays for long, so it counts only until its VM has left.
            if record.evacuates and record.evacuates in hosts.get(record.resource, ()):
                closed.add(record.evacuates)
        changed = list_changed_nodes(self._previous or each, each)
        for name, stay in self._stays.items():
            if stay.node in changed:
                self._stays[name] = replace(stay, changed=each)
        for vm in each.cib.vms:
            if hosts[vm.id]:
                self._take_active(each, vm, hosts[vm.id], closed)
            else:
                self._take_inactive(each, vm, closed)
        for mark in each.cib.shutdown.resources:
            if mark.nodes and hosts.get(mark.resource) == []:
                self._displace(mark.resource, mark.nodes[0], each.at, _Cause.FAILURE)
        for node in closed:
            self._take_earlier_moves(each, node)
        self._previous = each

    def _take_active(
        self, each: TransitionInput, vm: VMResource, hosts: Sequence[str], closed: set[str]
    ) -> None:
        if vm.id not in self._stays:
            self._stays[vm.id] = Stay(hosts[0], each, each)
            self._residences[vm.id] = hosts[0]
        stay = self._stays[vm.id]
        if stay.node not in hosts:
            self._take_move(each, vm, stay, hosts[0])
            stay = self._stays[vm.id] = Stay(hosts[0], each, each)
        elif len(hosts) == 1 and not _is_leaving(each.cib.history[vm.id], stay.node):
            self._stays[vm.id] = replace(stay, last=each)
            if each.at - stay.first.at >= LIVES_AFTER_S:
                self._residences[vm.id] = stay.node
            if stay.node not in closed:
                self._arrive(vm.id, stay.node, stay.node)
        if stay.node in closed:
            is_lost = each.nodes.get(stay.node) in LOST
            cause = _Cause.FAILURE if is_lost else _Cause.EVACUATION
            self._displace(vm.id, stay.node, each.at, cause)

    def _take_move(self, each: TransitionInput, vm: VMResource, stay: Stay, target: str) -> None:
        """Note that the VM has left the node of its stay, and runs on the target."""
        source, history = stay.node, each.cib.history[vm.id]
        was_started = any(op.node == target and op.task == "start" for op in history)
        departure = judge_departure(vm, stay, stay.last)
        if was_started and _is_erased(each, vm.id, source):
            # One transition has fenced the node and recovered the VM, as after a failed stop.
            self._displace(vm.id, source, each.at, _Cause.FAILURE)
        elif departure is Departure.FORCED:
            self._displace(vm.id, source, each.at, _Cause.OBSTACLE)
        is_explained = self._find_home(vm.id, source) or self._find_home(vm.id, target)
        if not is_explained and departure is Departure.PLACED:
            self._residences[vm.id] = target
        elif not is_explained and self._residences.get(vm.id) == source:
            self._moved_off.setdefault(source, {})[vm.id] = stay.last.at
        self._arrive(vm.id, source, target)

    def _take_inactive(self, each: TransitionInput, vm: VMResource, closed: set[str]) -> None:
        if _is_disabled(vm):
            self._stays.pop(vm.id, None)
            return
        stay, expected = self._stays.get(vm.id), self._expected.get(vm.id)
        if expected and (stay is None or stay.node != expected):
            stay = self._stays[vm.id] = Stay(expected, each, each)
        if stay is None or self._find_home(vm.id, stay.node):
            return
        # A fenced node may be back before the next input. Only its empty history tells of that.
        if _is_erased(each, vm.id, stay.node) and (stay.node in closed or not vm.maintenance):
            self._displace(vm.id, stay.node, each.at, _Cause.FAILURE)
        elif stay.node in closed:
            self._displace(vm.id, stay.node, each.at, _Cause.EVACUATION)
        elif judge_departure(vm, stay, each) is Departure.FORCED:
            self._displace(vm.id, stay.node, each.at, _Cause.OBSTACLE)

    def _take_earlier_moves(self, each: TransitionInput, node: str) -> None:
        """Count the moves that have emptied the node for its standby as an evacuation. That is how
        one looks if it was made by hand, or by an earlier release."""
        moved = self._moved_off.pop(node, {})
        is_planned = each.nodes.get(node) is NodeState.STANDBY or node in each.node_states.leaving
        if not moved or not is_planned:
            return
        there = {vm for vm, stay in self._stays.items() if stay.node == node}
        if any(vm.allow_migrate and vm.id in there for vm in each.cib.vms):
            return  # Nobody has tried to empty it.
        for vm, at in moved.items():
            if each.at - at <= EMPTIED_WITHIN_S and not self._find_home(vm, node):
                self._homes.setdefault(vm, []).append(_Home(node, at, _Cause.MOVES, has_lived=True))

    def _find_home(self, vm: str, node: str) -> _Home | None:
        return next((home for home in self._homes.get(vm, ()) if home.node == node), None)

    def _displace(self, vm: str, node: str, at: float, cause: _Cause) -> None:
        if not self._find_home(vm, node):
            home = _Home(node, at, cause, has_lived=self._residences.get(vm) == node)
            self._homes.setdefault(vm, []).append(home)

    def _arrive(self, vm: str, source: str, node: str) -> None:
        """End the VM's displacement from this node, and from those that took it in meanwhile."""
        self._moved_off.get(node, {}).pop(vm, None)
        self.list_diverted(node).discard(vm)
        home = self._find_home(vm, node)
        if home is None:
            return
        if home.has_lived:
            self._residences[vm] = node
        homes = self._homes[vm]
        index = homes.index(home)
        self._homes[vm] = homes[:index]
        for later in homes[index + 1 :]:
            if later.node != source:
                continue
            had_settled = later.left_at - home.left_at > SETTLED_AFTER_S
            if had_settled or later.cause in (_Cause.FAILURE, _Cause.OBSTACLE):
                self._homes[vm].append(later)  # It is here by accident.
            elif home.cause is not _Cause.EVACUATION:
                self._diverted.setdefault(source, set()).add(vm)
