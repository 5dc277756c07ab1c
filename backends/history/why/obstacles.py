"""What kept a VM from nodes, according to a recorded input, and what of it still does. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from lxml import etree

from backends.analysis.constraints import has_expired
from backends.history.inputs.transition import TransitionInput
from backends.history.timeline.vm_events import active_on
from backends.model.cluster import ConstraintKind, NodeState, Obstacle
from backends.model.commands import cib_commands, node_commands, resource_commands
from backends.model.event_kind import EventKind
from backends.model.explanation import Remainder
from backends.model.timeline import Entry
from backends.pacemaker.cib.locations import members_of
from backends.pacemaker.config.resolver import Primitive, ResolvedConfig
from backends.pacemaker.dates import Clock
from backends.pacemaker.xml import parse

_STOPPED = "stopped"
_ROLE = b'"target-role"'
_SET_ROLE = "meta_attributes/nvpair[@name='target-role']"
_OF_NODES = {
    NodeState.STANDBY: "it was in standby",
    NodeState.MAINTENANCE: "it was in maintenance mode",
    NodeState.OFFLINE: "it was offline",
    NodeState.UNCLEAN: "it was lost",
    NodeState.PENDING: "its Pacemaker was stopped or still starting",
}
"""Why a node in this state starts no VM."""


def barriers(vm: str, then: TransitionInput) -> tuple[Obstacle, ...]:
    """Return what kept the VM from each node, as far as the input says."""
    found = [
        each
        for each in list_obstacles(vm, then)
        if then.nodes.get(each.node) is not NodeState.OFFLINE
    ]
    found += [
        Obstacle(each.node, f"{each.id} bans it from there")
        for each in then.cib.all_constraints
        if each.vm == vm and each.kind is ConstraintKind.BAN and each.node is not None
        if not has_expired(each, then.at)
    ]
    found += [
        Obstacle(node, _OF_NODES[state]) for node, state in then.nodes.items() if state in _OF_NODES
    ]
    found += [Obstacle(node, "Pacemaker was stopping") for node in sorted(then.node_states.leaving)]
    return tuple(dict.fromkeys(found))


def list_obstacles(vm: str, then: TransitionInput) -> tuple[Obstacle, ...]:
    """Return the obstacles that the VM had in this input, like `VM.obstacles` of the present."""
    return then.cib.obstacles.of(vm, _locate_resources(then))


def _locate_resources(then: TransitionInput) -> dict[str, tuple[str, ...]]:
    """Return where each resource was active, with all instances of a clone under its name."""
    found: dict[str, tuple[str, ...]] = {}
    for instance in then.cib.history:
        name = instance.partition(":")[0]
        found[name] = (*found.get(name, ()), *active_on(then, instance))
    return found


def stopped_needs(vm: str, then: TransitionInput) -> tuple[str, ...]:
    """List the resources whose target role is Stopped, and without which the VM cannot run. For a
    group or clone that has this role, its name."""
    if _ROLE not in then.text:
        return ()
    root = parse(then.text, "a recorded input")
    own = next((each for each in then.cib.vms if each.id == vm), None)
    needed = {*(own.after if own is not None else ()), *_find_colocated(vm, then)}
    needed |= set(_find_started_before({vm, *needed}, root))
    configured = ResolvedConfig(root, Clock(then.at))
    return tuple(
        dict.fromkeys(
            _find_role_owner(each)
            for each in configured.primitives()
            if each.id in needed and each.meta().get("target-role", "").casefold() == _STOPPED
        )
    )


def _find_role_owner(primitive: Primitive) -> str:
    """Return the resource, group or clone on which the target role of a primitive is set."""
    above = (each for each in primitive.parents if each.find(_SET_ROLE) is not None)
    own = primitive.own.find(_SET_ROLE) is not None
    return primitive.id if own else next((e.get("id", "") for e in above), primitive.id)


def _find_colocated(vm: str, then: TransitionInput) -> set[str]:
    """Return the resources that must run on the same node as the VM, also because others need
    them."""
    found, left = {vm}, [vm]
    while left:
        colocations = then.cib.obstacles.colocations_by_vm.get(left.pop(), ())
        new = {each.other for each in colocations if not each.apart} - found
        found |= new
        left += new
    return found - {vm}


def _find_started_before(names: set[str], root: etree._Element) -> Iterator[str]:
    """Yield the resources that mandatory orders put before one of these."""
    members = members_of(root)
    for order in root.iterfind("configuration/constraints/rsc_order[@first]"):
        is_mandatory = order.get("kind", "Mandatory") == "Mandatory" and order.get("score") != "0"
        if is_mandatory and not names.isdisjoint(members.get(order.get("then", ""), ())):
            yield from members.get(order.get("first", ""), ())


def in_words(barriers: Sequence[Obstacle]) -> str:
    """Describe obstacles, grouped by reason, such as `bravo, charlie: it was in standby`."""
    nodes: dict[str, list[str]] = {}
    for each in barriers:
        nodes.setdefault(each.reason, []).append(each.node)
    return "; ".join(f"{', '.join(names)}: {reason}" for reason, names in nodes.items())


def remainders(vm: str, chain: Sequence[Entry], newest: TransitionInput) -> tuple[Remainder, ...]:
    """Return the causes that still apply in the newest input, each with what removes it."""
    return tuple(_find_remainders(vm, chain, newest))


def _find_remainders(
    vm: str, chain: Sequence[Entry], newest: TransitionInput
) -> Iterator[Remainder]:
    """Yield the causes that still apply, in the order in which they are shown."""
    is_down = not active_on(newest, vm)
    causes = {each.kind for each in chain}
    yield from _find_remaining_constraints(vm, chain, newest)
    yield from _find_remaining_failures(vm, newest)
    yield from _find_remaining_standbys(chain, newest, is_down=is_down)
    yield from _find_stopped_roles(vm, newest, is_down=is_down)
    if newest.stops_all:
        command = str(cib_commands.set_option("stop-all-resources", "false"))
        yield Remainder("stop-all-resources is still set; unsetting it starts all VMs", command)
    if is_down:
        yield from _find_full_nodes(vm, newest)
    if EventKind.QUORUM in causes and newest.quorum is False:
        yield Remainder("the cluster still has no quorum")
    if EventKind.TICKET in causes and _lacks_ticket(vm, newest):
        yield Remainder(f"{vm} still lacks a ticket; never grant one that another site holds")


def _find_remaining_constraints(
    vm: str, chain: Sequence[Entry], newest: TransitionInput
) -> Iterator[Remainder]:
    """Yield the bans and preferences of the VM, and of the VMs whose moves are among the causes."""
    moved = [
        each.vm for each in chain if each.kind in (EventKind.BAN, EventKind.PREFER) and each.vm
    ]
    for name in dict.fromkeys([vm, *moved]):
        own = (each for each in newest.cib.all_constraints if each.vm == name)
        is_cause = name in moved  # Otherwise a custom one is just part of the configuration.
        left = [each.id for each in own if is_cause or each.kind is not ConstraintKind.CUSTOM]
        if not left:
            continue
        verb = "are" if len(left) > 1 else "is"
        key = "c" if name == vm else None  # The key acts only on the selected VM.
        text = f"{', '.join(left)} {verb} still set"
        yield Remainder(text, f"vmferry clear {name}", key, name, tuple(left))


def _find_remaining_failures(vm: str, newest: TransitionInput) -> Iterator[Remainder]:
    """Yield the failures that still keep the VM from a node."""
    for (resource, node), reason in newest.barred.items():
        if resource != vm:
            continue
        text = f"{vm} still cannot run on {node}: {reason.partition(': ')[0]}"
        if node in active_on(newest, vm):
            yield Remainder(text)  # A cleanup would restart it there.
        else:
            yield Remainder(text, f"vmferry cleanup {vm}")


def _find_remaining_standbys(
    chain: Sequence[Entry], newest: TransitionInput, *, is_down: bool
) -> Iterator[Remainder]:
    """Yield the standbys among the causes that have not ended; for a VM that is down, all."""
    among_causes = {each.node for each in chain if each.kind is EventKind.STANDBY}
    for node, state in newest.nodes.items():
        if state is NodeState.STANDBY and (node in among_causes or is_down):
            command = str(node_commands.standby(node, on=False))
            price = "ending standby may move VMs there, and reboot those that cannot migrate"
            yield Remainder(f"{node} is still in standby; {price}", command, "b")


def _find_stopped_roles(vm: str, newest: TransitionInput, *, is_down: bool) -> Iterator[Remainder]:
    """Yield a target role Stopped of the VM and, if it is down, of each resource that it needs."""
    own = next((each for each in newest.cib.vms if each.id == vm), None)
    if own is not None and (own.target_role or "").casefold() == _STOPPED:
        command = f"vmferry start {vm}"
        yield Remainder(f"the target role of {vm} is still {own.target_role}", command)
    if is_down:
        for needed in stopped_needs(vm, newest):
            command = str(resource_commands.delete_meta(needed, "target-role"))
            text = f"{vm} needs {needed}, whose target role is still Stopped"
            yield Remainder(f"{text}; find out why before you start it", command)


def _find_full_nodes(vm: str, newest: TransitionInput) -> Iterator[Remainder]:
    """Report the nodes that have too little capacity left for a VM that is down."""
    full = in_words(tuple(newest.cib.obstacles.without_room(vm, _locate_resources(newest))))
    if full:
        yield Remainder(f"there is no room for {vm}: {full}")


def _lacks_ticket(vm: str, newest: TransitionInput) -> bool:
    """Return whether a missing ticket keeps the VM from a node."""
    return any(each.is_of_ticket for each in newest.cib.obstacles.on_nodes.get(vm, ()))
