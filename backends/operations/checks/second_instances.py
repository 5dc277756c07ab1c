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


async def rule_out_second_instances(
    backend: Backend, commands: Sequence[Command], actions: Sequence[Action]
) -> Remarks:
    """Raise `Refused` if a VM that Pacemaker is to start, or to manage again, runs elsewhere than
    Pacemaker believes. Return warnings, and what could not be checked."""
    doubts = await _check_confirmed_fencings(backend, commands)
    # With a probe, Pacemaker finds out for itself where the guest runs.
    probed = {resource for resource, _ in probed_by(commands)}
    released = set(find_released(backend.cluster, commands)) - probed
    started = {a.resource for a in actions if a.revives and backend.cluster.vm(a.resource)} - probed
    concerned = released | started
    if not concerned:
        return (), tuple(doubts)

    await backend.settled()  # The names of the domains come after the first state.
    nodes = [node for node in backend.cluster.nodes if _is_worth_asking(node, bool(released))]
    census = await take_census(backend, (node.name for node in nodes))
    vms = [vm for vm in backend.cluster.vms if vm.id in concerned]
    doubts += _list_silent_nodes(backend.cluster, nodes, vms, census)
    _require_as_recorded(backend.cluster, vms, census)
    warnings, unnamed = _describe_vanished([vm for vm in vms if vm.id in released], census)
    return warnings, (*doubts, *unnamed)


async def _check_confirmed_fencings(
    backend: Backend, commands: Sequence[Command]
) -> list[Unchecked]:
    """Raise `Refused` if a node whose fencing these commands confirm still answers. Return a doubt
    for each such node that may be on."""
    meanings = {command.meaning for command in commands}
    doubts = []
    for node in backend.cluster.nodes:
        if power_commands.confirm_fencing(node.name).meaning not in meanings:
            continue
        doubt = await _require_powered_off(backend, node.name)
        if doubt is not None:
            doubts.append(doubt)
    return doubts


def _list_silent_nodes(
    cluster: Cluster, nodes: Sequence[Node], vms: Sequence[VM], census: Census
) -> Iterator[Unchecked]:
    """Yield a "not checked" entry for each node that has not listed its guests. The operator has to
    accept the entry only if one of these VMs may run there."""
    for node in nodes:
        gap = census.gaps.get(node.name)
        if gap is not None:
            needs_consent = gap.needs_consent and _may_hide(cluster, node, vms, census)
            yield replace(gap, needs_consent=needs_consent)


def _describe_vanished(vms: Sequence[VM], census: Census) -> Remarks:
    """Warn of the VMs that Pacemaker has as running, but whose guest no node has listed."""
    warnings, doubts = [], []
    for vm in vms:
        if not _has_vanished(vm, census):
            continue
        if vm.domain is None:
            doubts.append(Unchecked(f"where {vm.id} runs", "its domain name is unknown"))
        else:
            warnings.append(
                f"{vm.id} is no longer running on {vm.node}: "
                "Pacemaker will count that as a failure, and start it"
            )
    return tuple(warnings), tuple(doubts)


def _has_vanished(vm: VM, census: Census) -> bool:
    """Return whether the VM's node has answered, and no node has listed its guest."""
    return vm.node in census.domains and not census.nodes_of(vm)


def warn_of_second_instances(
    cluster: Cluster, commands: Sequence[Command], actions: Sequence[Action]
) -> Iterator[str]:
    """Yield a warning for each VM of these commands and actions that already runs twice."""
    concerned = {action.resource for action in actions}
    concerned.update(name for command in commands for name in command.meaning.resources)
    for vm in cluster.vms:
        if vm.id in concerned and len(vm.found_on) > 1:
            yield f"{describe_sighting(vm)}. First {advise_on_sighting(cluster, vm)}"


async def find_copies(backend: Backend, resources: Collection[str]) -> dict[str, str]:
    """Describe each of these VMs that runs twice. This asks the nodes, because the cluster state
    lags by a few seconds."""
    if not any(map(backend.cluster.vm, resources)):
        return {}
    nodes = (n.name for n in backend.cluster.nodes if n.hypervisor.state is HypervisorState.UP)
    census, cluster = await take_quick_census(backend, nodes), backend.cluster
    descriptions = {}
    for vm in cluster.vms:
        if vm.id not in resources:
            continue
        found_on = census.nodes_of(vm)
        if len(found_on) > 1 and contradicts(cluster, vm, found_on):
            descriptions[vm.id] = describe_sighting(replace(vm, found_on=found_on))
    return descriptions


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
            return _has_vanished(vm, census)
        return cluster.startup_probes is not True or node.name in vm.settings.unprobed_nodes

    return node.state not in LOST and any(map(may_be_there, vms))


def _require_as_recorded(cluster: Cluster, vms: Sequence[VM], census: Census) -> None:
    """Raise `Refused` if the census finds one of these guests where Pacemaker does not have it."""
    located = (replace(vm, found_on=census.nodes_of(vm)) for vm in vms)
    if misplaced := [vm for vm in located if contradicts(cluster, vm, vm.found_on)]:
        raise Refused(
            f"{'; '.join(map(describe_sighting, misplaced))}: "
            "two instances would write to the same disk",
            fix="; ".join(dict.fromkeys(advise_on_sighting(cluster, vm) for vm in misplaced)),
        )


async def _require_powered_off(backend: Backend, node: str) -> Unchecked | None:
    """Raise `Refused` if the node answers: it must be off before its fencing is confirmed."""
    facts = await backend.collect(node, (DOMAINS, PROCESSES))
    if facts.error is not None:
        doubt = Unchecked(f"whether {node} is off", facts.error, needs_consent=True)
        return doubt if facts.denied or facts.timed_out else None
    guests = list_guests(facts)
    running = f" and is running {all_of(sorted(guests))}" if guests else ""
    raise Refused(
        f"{node} is not powered off: it is responding{running}", fix="cut its power first"
    )


def find_released(cluster: Cluster, commands: Sequence[Command]) -> Iterator[str]:
    """Yield the VMs that Pacemaker leaves alone now, and manages again after these commands."""
    meanings = {command.meaning for command in commands}
    if (
        cluster.maintenance
        and cib_commands.delete_option("maintenance-mode").meaning not in meanings
    ):
        return  # The whole cluster stays in maintenance mode.
    releases_cluster = cluster.maintenance
    nodes = set()
    for node in cluster.nodes:
        if node_commands.end_node_maintenance(node.name).meaning in meanings:
            nodes.add(node.name)
    resources = set(map(_find_released_resource, meanings)) - {None}
    for vm in cluster.vms:
        if vm.id in resources or vm.group in resources:
            if vm.maintenance or not vm.managed:
                yield vm.id
        elif truth(vm.own_maintenance):
            continue  # Its own attribute outlasts that of its node or cluster.
        elif releases_cluster or nodes & {*vm.nodes, *vm.found_on}:
            yield vm.id


def _find_released_resource(meaning: Meaning) -> str | None:
    """Return the resource that a command takes out of maintenance mode, or makes managed."""
    match meaning:
        case Meaning(Verb.SET_META, [resource], settings=[("maintenance", value)]):
            return None if truth(value) else resource
        case Meaning(Verb.SET_META, [resource], settings=[("is-managed", value)]):
            return None if truth(value) is False else resource
    return None
