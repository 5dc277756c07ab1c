"""What kept a VM from nodes, according to a recorded input, and what of it still does. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from lxml import etree

from backends.history.inputs.transition import TransitionInput
from backends.history.timeline.vm_events import active_on
from backends.model.cluster import ConstraintKind, NodeState, Obstacle
from backends.model.commands import cib_commands, history_commands, node_commands, resource_commands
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
    NodeState.PENDING: "it was still joining",
}
"""Why a node in this state starts no VM."""


def barriers(vm: str, then: TransitionInput) -> tuple[Obstacle, ...]:
    """What kept the VM from each node, as far as the input says."""
    found = [
        each
        for each in then.cib.obstacles.of(vm, _places(then))
        if then.nodes.get(each.node) is not NodeState.OFFLINE
    ]
    found += [
        Obstacle(each.node, f"{each.id} bans it from there")
        for each in then.cib.constraints
        if each.vm == vm and each.kind is ConstraintKind.BAN and each.node is not None
    ]
    found += [
        Obstacle(node, _OF_NODES[state]) for node, state in then.nodes.items() if state in _OF_NODES
    ]
    found += [Obstacle(node, "it was being shut down") for node in sorted(then.node_states.leaving)]
    return tuple(dict.fromkeys(found))


def _places(then: TransitionInput) -> dict[str, tuple[str, ...]]:
    """Where each resource was active, with all instances of a clone under its name."""
    found: dict[str, tuple[str, ...]] = {}
    for instance in then.cib.history:
        name = instance.partition(":")[0]
        found[name] = (*found.get(name, ()), *active_on(then, instance))
    return found


def stopped_needs(vm: str, then: TransitionInput) -> tuple[str, ...]:
    """The resources whose target role is Stopped, and without which the VM cannot run. For a group
    or clone that has this role, its name."""
    if _ROLE not in then.text:
        return ()
    root = parse(then.text, "a recorded input")
    own = next((each for each in then.cib.vms if each.id == vm), None)
    needed = {*(own.after if own is not None else ()), *_together_with(vm, then)}
    needed |= set(_started_before({vm, *needed}, root))
    configured = ResolvedConfig(root, Clock(then.at))
    return tuple(
        dict.fromkeys(
            _stopped(each)
            for each in configured.primitives()
            if each.id in needed and each.meta().get("target-role", "").casefold() == _STOPPED
        )
    )


def _stopped(primitive: Primitive) -> str:
    """Where the target role of a resource is set."""
    above = (each for each in primitive.parents if each.find(_SET_ROLE) is not None)
    own = primitive.own.find(_SET_ROLE) is not None
    return primitive.id if own else next((e.get("id", "") for e in above), primitive.id)


def _together_with(vm: str, then: TransitionInput) -> set[str]:
    """The resources that must run on the same node as the VM, also because others need them."""
    found, left = {vm}, [vm]
    while left:
        colocations = then.cib.obstacles.colocations_by_vm.get(left.pop(), ())
        new = {each.other for each in colocations if not each.apart} - found
        found |= new
        left += new
    return found - {vm}


def _started_before(names: set[str], root: etree._Element) -> Iterator[str]:
    """The resources that mandatory orders put before one of these."""
    members = members_of(root)
    for order in root.iterfind("configuration/constraints/rsc_order[@first]"):
        is_mandatory = order.get("kind", "Mandatory") == "Mandatory" and order.get("score") != "0"
        if is_mandatory and not names.isdisjoint(members.get(order.get("then", ""), ())):
            yield from members.get(order.get("first", ""), ())


def in_words(barriers: Sequence[Obstacle]) -> str:
    """Such as `bravo, charlie: it was in standby`."""
    nodes: dict[str, list[str]] = {}
    for each in barriers:
        nodes.setdefault(each.reason, []).append(each.node)
    return "; ".join(f"{', '.join(names)}: {reason}" for reason, names in nodes.items())


def remainders(vm: str, chain: Sequence[Entry], newest: TransitionInput) -> tuple[Remainder, ...]:
    """What of the causes still stands, according to the newest input, and what removes it."""
    return tuple(_remainders(vm, chain, newest))


def _remainders(vm: str, chain: Sequence[Entry], newest: TransitionInput) -> Iterator[Remainder]:
    moved = [each.vm for each in chain if each.kind in ("ban", "prefer") and each.vm]
    for name in dict.fromkeys([vm, *moved]):
        left = [each.id for each in newest.cib.constraints if each.vm == name]
        if left:
            text = f"{', '.join(left)} {'are' if len(left) > 1 else 'is'} still set"
            yield Remainder(text, f"vmferry clear {name}", "c" if name == vm else None, name)
    for (resource, node), reason in newest.barred.items():
        if resource == vm:
            text = f"{vm} still cannot run on {node}: {reason.partition(': ')[0]}"
            elsewhere = node not in active_on(newest, vm)  # a cleanup would restart it there
            yield Remainder(text, str(history_commands.cleanup(vm, node)) if elsewhere else None)
    named = {each.node for each in chain if each.kind == "standby"}
    for node, state in newest.nodes.items():
        if state is NodeState.STANDBY and (node in named or not active_on(newest, vm)):
            command = str(node_commands.standby(node, on=False))
            yield Remainder(f"{node} is still in standby", command, "b")
    own = next((each for each in newest.cib.vms if each.id == vm), None)
    if own is not None and (own.target_role or "").casefold() == _STOPPED:
        command = str(resource_commands.delete_meta(vm, "target-role"))
        yield Remainder(f"the target role of {vm} is still {own.target_role}", command)
    for each in () if active_on(newest, vm) else stopped_needs(vm, newest):
        command = str(resource_commands.delete_meta(each, "target-role"))
        yield Remainder(f"{vm} needs {each}, whose target role is still Stopped", command)
    if newest.stops_all:
        command = str(cib_commands.set_option("stop-all-resources", "false"))
        yield Remainder("stop-all-resources is still set", command)
    if not active_on(newest, vm):
        yield from _no_room(vm, newest)
    if any(each.kind == "quorum" for each in chain) and newest.quorum is False:
        yield Remainder("the cluster still has no quorum")
    if any(each.kind == "ticket" for each in chain) and _misses_ticket(vm, newest):
        yield Remainder(f"{vm} still lacks a ticket", "crm_ticket --info")


def _no_room(vm: str, newest: TransitionInput) -> Iterator[Remainder]:
    """The nodes that have too little capacity left for a VM that is down."""
    full = in_words(tuple(newest.cib.obstacles.without_room(vm, _places(newest))))
    if full:
        yield Remainder(f"there is no room for {vm}: {full}")


def _misses_ticket(vm: str, newest: TransitionInput) -> bool:
    return any(each.is_of_ticket for each in newest.cib.obstacles.on_nodes.get(vm, ()))
