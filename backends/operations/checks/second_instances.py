"""Finds out whether commands would have Pacemaker start a second instance of a running guest."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from backends.analysis.health.sightings import advise_on_sighting, contradicts, describe_sighting
from backends.backend import Backend
from backends.model.cluster import LOST, VM, Cluster, HypervisorState, Node, NodeKind
from backends.model.commands import cib_commands, node_commands, power_commands
from backends.model.effects import probed_by
from backends.model.errors import Refused
from backends.model.meaning import Meaning, Verb
from backends.model.plan import Action, Command, Unchecked
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.checks.census import (
    DOMAINS,
    PROCESSES,
    Census,
    list_guests,
    take_census,
    take_quick_census,
)
from backends.pacemaker.xml import truth

Remarks = tuple[tuple[str, ...], tuple[Unchecked, ...]]
"""Warnings, and what could not be checked."""


async def rule_out_copies(
    backend: Backend, commands: Sequence[Command], actions: Sequence[Action]
) -> Remarks:
    """Compare the nodes with Pacemaker's records, for each VM that it is to start or to manage
    again. Raises `Refused`."""
    meanings = {command.meaning for command in commands}
    doubts = [
        doubt
        for node in backend.cluster.nodes
        if power_commands.confirm_fencing(node.name).meaning in meanings
        if (doubt := await _require_powered_off(backend, node.name)) is not None
    ]
    probed = {resource for resource, _ in probed_by(commands)}
    released = set(find_released(backend.cluster, commands)) - probed
    started = {a.resource for a in actions if a.revives and backend.cluster.vm(a.resource)} - probed
    if not released and not started:
        return (), tuple(doubts)
    await backend.settled()  # the names of the domains come after the first state
    nodes = [node for node in backend.cluster.nodes if _is_worth_asking(node, bool(released))]
    census = await take_census(backend, (node.name for node in nodes))
    vms = [vm for vm in backend.cluster.vms if vm.id in released or vm.id in started]
    doubts += (
        replace(
            gap, needs_consent=gap.needs_consent and _may_hide(backend.cluster, node, vms, census)
        )
        for node in nodes
        if (gap := census.gaps.get(node.name)) is not None
    )
    _require_as_recorded(backend.cluster, vms, census)
    missing = [
        vm
        for vm in vms
        if vm.id in released and vm.node in census.domains and not census.nodes_of(vm)
    ]
    doubts += (
        Unchecked(f"where {vm.id} runs", "the name of its domain is not known")
        for vm in missing
        if vm.domain is None
    )
    warnings = (
        f"{vm.id} no longer runs on {vm.node}: Pacemaker will count that as a failure, and start it"
        for vm in missing
        if vm.domain is not None
    )
    return tuple(warnings), tuple(doubts)


async def find_copies(backend: Backend, resources: Collection[str]) -> dict[str, str]:
    """Describe each of these VMs that runs twice. This asks the nodes, because the cluster state
    lags by a few seconds."""
    if not any(map(backend.cluster.vm, resources)):
        return {}
    nodes = (n.name for n in backend.cluster.nodes if n.hypervisor.state is HypervisorState.UP)
    census, cluster = await take_quick_census(backend, nodes), backend.cluster
    return {
        vm.id: describe_sighting(replace(vm, found_on=found_on))
        for vm in cluster.vms
        if vm.id in resources and len(found_on := census.nodes_of(vm)) > 1
        if contradicts(cluster, vm, found_on)
    }


def _is_worth_asking(node: Node, after_maintenance: bool) -> bool:
    """Return whether the node may run guests. A node that left during maintenance keeps them."""
    if node.state not in LOST:
        return node.kind is not NodeKind.GUEST
    if node.hypervisor.state is not HypervisorState.UNKNOWN:
        return True
    return after_maintenance and node.kind is not NodeKind.GUEST and not node.hypervisor.is_silent


def _may_hide(cluster: Cluster, node: Node, vms: Sequence[VM], census: Census) -> bool:
    """Return whether one of these guests may run unseen on a node that has not answered.
    Pacemaker's own probe there is an answer, unless the guest has vanished from where Pacemaker has
    it."""

    def may_be_there(vm: VM) -> bool:
        if vm.node is not None and not vm.failed:
            return vm.node in census.domains and not census.nodes_of(vm)
        return cluster.startup_probes is not True or node.name in vm.settings.unprobed_nodes

    return node.state not in LOST and any(map(may_be_there, vms))


def _require_as_recorded(cluster: Cluster, vms: Sequence[VM], census: Census) -> None:
    located = (replace(vm, found_on=census.nodes_of(vm)) for vm in vms)
    if misplaced := [vm for vm in located if contradicts(cluster, vm, vm.found_on)]:
        raise Refused(
            f"{'; '.join(map(describe_sighting, misplaced))}: two copies would write to one disk",
            fix="; ".join(dict.fromkeys(advise_on_sighting(cluster, vm) for vm in misplaced)),
        )


async def _require_powered_off(backend: Backend, node: str) -> Unchecked | None:
    """Raise `Refused` if the node answers: it must be off before its fencing is confirmed."""
    facts = await backend.collect(node, (DOMAINS, PROCESSES))
    if facts.error is not None:
        doubt = Unchecked(f"whether {node} is off", facts.error, needs_consent=True)
        return doubt if facts.denied or facts.timed_out else None
    guests = list_guests(facts)
    running = f", and runs {all_of(sorted(guests))}" if guests else ""
    raise Refused(f"{node} is not powered off: it answers{running}", fix="cut its power first")


def find_released(cluster: Cluster, commands: Sequence[Command]) -> Iterator[str]:
    """Yield the VMs that Pacemaker leaves alone now, and manages again after these commands."""
    meanings = {command.meaning for command in commands}
    everything = (
        cluster.maintenance and cib_commands.delete_option("maintenance-mode").meaning in meanings
    )
    if cluster.maintenance and not everything:
        return
    nodes = {
        n.name
        for n in cluster.nodes
        if node_commands.end_node_maintenance(n.name).meaning in meanings
    }
    resources = set(map(_name_released, meanings)) - {None}
    for vm in cluster.vms:
        if resources & {vm.id, vm.group}:
            if vm.maintenance or not vm.managed:
                yield vm.id
        elif not truth(vm.own_maintenance) and (everything or nodes & {*vm.nodes, *vm.found_on}):
            yield vm.id


def _name_released(meaning: Meaning) -> str | None:
    """Return the resource that a command takes out of maintenance mode, or makes managed."""
    match meaning:
        case Meaning(Verb.SET_META, [resource], settings=[("maintenance", value)]):
            return None if truth(value) else resource
        case Meaning(Verb.SET_META, [resource], settings=[("is-managed", value)]):
            return None if truth(value) is False else resource
    return None
