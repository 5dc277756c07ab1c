"""Follow each VM through the scheduler's inputs, and tell which nodes it had to leave. Pure.

A VM is displaced from a node if it ran there when the node failed, went into standby, stopped
Pacemaker or was evacuated, or when the cluster was shut down. That ends when it runs there again.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from msgspec import Struct

from backends.history.inputs.transition import TransitionInput
from backends.model.cluster import LOST, NodeState, Operation
from backends.model.plan import Transition
from backends.pacemaker.cib.parser import VMResource

EMPTIED_WITHIN_S = 24 * 3600.0
"""The single moves that empty a node for its standby are no older than this."""
SETTLED_AFTER_S = 7 * 24 * 3600.0
"""After this time, a displaced VM also belongs to the node that has taken it in."""

_IN_SERVICE = (NodeState.ONLINE, NodeState.MAINTENANCE)
_DEPARTURES = ("migrate_to", "stop")


class Trace(Struct, frozen=True):
    """What the inputs show of one node's VMs."""

    displaced: tuple[str, ...]
    returned: frozenset[str]
    """The VMs that were displaced, and have been back since or have gone to an earlier home."""
    last_absence: int | None
    """The index of the input in which VMs last began to be displaced; `None` if none were."""


class _Home(Struct, frozen=True):
    node: str
    left_at: float
    has_failed: bool = False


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
    return Trace(tuple(sorted(displaced)), frozenset(ever - displaced), last_absence)


def is_in_service(each: TransitionInput, node: str) -> bool:
    return each.nodes.get(node) in _IN_SERVICE and node not in each.node_states.leaving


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
    """Return whether the node's history has neither an arrival nor a stop of the VM."""
    return all(op.task == "monitor" for op in each.cib.history.get(vm, ()) if op.node == node)


def _list_being_left(operations: Iterable[Operation]) -> list[str]:
    return [each.node for each in operations if each.pending and each.task in _DEPARTURES]


class _Tracker:
    """Remembers from one input to the next where each VM is, and where it belongs."""

    def __init__(self) -> None:
        self._places: dict[str, str] = {}
        """Where each VM was last active."""
        self._homes: dict[str, list[_Home]] = {}
        """The nodes that each VM had to leave, the earliest first."""
        self._moved_off: dict[str, dict[str, float]] = {}
        """By node: the VMs that have left it while it was in service, and when."""
        self._expected: dict[str, str] = {}
        self._previous_at = 0.0

    def list_displaced(self, node: str) -> set[str]:
        return {vm for vm in self._homes if self._find_home(vm, node)}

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
        for vm in each.cib.vms:
            if hosts[vm.id]:
                self._take_active(each, vm.id, hosts[vm.id], closed)
            else:
                self._take_inactive(each, vm, closed)
        for mark in each.cib.shutdown.resources:
            if mark.nodes and hosts.get(mark.resource) == []:
                self._displace(mark.resource, _Home(mark.nodes[0], each.at, has_failed=True))
        for node in closed:
            self._take_earlier_moves(each, node)
        self._previous_at = each.at

    def _take_active(
        self, each: TransitionInput, vm: str, hosts: Sequence[str], closed: set[str]
    ) -> None:
        source = self._places.get(vm, hosts[0])
        place = self._places[vm] = source if source in hosts else hosts[0]
        was_started = any(op.node == place and op.task == "start" for op in each.cib.history[vm])
        if place != source and was_started and _is_erased(each, vm, source):
            # One transition has fenced the node and recovered the VM, as after a failed stop.
            self._displace(vm, _Home(source, each.at, has_failed=True))
        is_explained = self._find_home(vm, source) or self._find_home(vm, place)
        if place != source and not is_explained:
            self._moved_off.setdefault(source, {})[vm] = self._previous_at
        is_at_rest = len(hosts) == 1 and not _list_being_left(each.cib.history[vm])
        if place != source or (is_at_rest and place not in closed):
            self._arrive(vm, source, place)
        if place in closed:
            self._displace(vm, _Home(place, each.at, each.nodes.get(place) in LOST))

    def _take_inactive(self, each: TransitionInput, vm: VMResource, closed: set[str]) -> None:
        if _is_disabled(vm):
            self._places.pop(vm.id, None)
            return
        place = self._expected.get(vm.id) or self._places.get(vm.id)
        if place is None:
            return
        self._places[vm.id] = place
        # A fenced node may be back before the next input. Only its empty history tells of that.
        is_erased = _is_erased(each, vm.id, place)
        if place in closed or (is_erased and not vm.maintenance):
            self._displace(vm.id, _Home(place, each.at, has_failed=is_erased))

    def _take_earlier_moves(self, each: TransitionInput, node: str) -> None:
        """Count the moves that have emptied the node for its standby as an evacuation. That is how
        one looks if it was made by hand, or by an earlier release."""
        moved = self._moved_off.pop(node, {})
        is_planned = each.nodes.get(node) is NodeState.STANDBY or node in each.node_states.leaving
        if not moved or not is_planned:
            return
        if any(vm.allow_migrate and self._places.get(vm.id) == node for vm in each.cib.vms):
            return  # Nobody has tried to empty it.
        for vm, at in moved.items():
            if each.at - at <= EMPTIED_WITHIN_S:
                self._displace(vm, _Home(node, at))

    def _find_home(self, vm: str, node: str) -> _Home | None:
        return next((home for home in self._homes.get(vm, ()) if home.node == node), None)

    def _displace(self, vm: str, home: _Home) -> None:
        if not self._find_home(vm, home.node):
            self._homes.setdefault(vm, []).append(home)

    def _arrive(self, vm: str, source: str, node: str) -> None:
        """End the VM's displacement from this node, and from those that took it in meanwhile."""
        home = self._find_home(vm, node)
        if home is None:
            return
        homes = self._homes[vm]
        index = homes.index(home)
        self._homes[vm] = homes[:index]
        for later in homes[index + 1 :]:
            had_settled = later.left_at - home.left_at > SETTLED_AFTER_S
            if later.node == source and (later.has_failed or had_settled):
                self._homes[vm].append(later)  # It is here by accident.
