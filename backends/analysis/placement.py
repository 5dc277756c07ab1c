"""Why a VM runs where it does, or nowhere, and what keeps VMs from a node. Pure.

The scores are the scheduler's own. The reasons for them are those that the cluster state contains.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from backends.analysis.constraints import describe_custom, is_in_force
from backends.analysis.health.sightings import advise_on_sighting, describe_sighting
from backends.analysis.hosts import needs_libvirt, why_cannot_host, why_no_libvirt
from backends.analysis.pauses import UNNOTICED, advise_on_pause
from backends.analysis.quorum import without_quorum
from backends.analysis.states import (
    Presence,
    describe_unseen,
    node_state_text,
    presence,
    state_text,
    unmanaged_text,
    why_no_vm_starts,
)
from backends.model.cluster import (
    VM,
    Cluster,
    ConstraintKind,
    HypervisorState,
    Node,
    NodeKind,
    Phase,
)
from backends.model.explanation import INFINITY, Place, PlacementReasons
from backends.model.failures import cite
from backends.model.power import Power
from backends.model.replace import replace
from backends.model.text import all_of, with_reason

_NOT_SIMPLY_RUNNING = {
    Presence.LOST: "{vm} was on {node}, and may still be running there until {node} is fenced",
    Presence.MISSING: "Pacemaker reports {vm} on {node}, but libvirt cannot find its guest there",
    Presence.TWICE: "Pacemaker reports {vm} as active on {nodes}",
    Presence.UNKNOWN: "{vm} {state} on {node}; its guest may or may not be running",
}


def of_vm(cluster: Cluster, vm: VM, scores: Mapping[str, int] | None) -> PlacementReasons:
    """`scores` are by node; `None` if the scheduler could not be asked. Then only nodes are listed
    for which there are other reasons."""
    if cluster.limitation:
        return PlacementReasons(vm.id, f"it is not known whether {vm.id} is running", ())
    failures = (
        with_reason(f"its {each.task} failed on {each.node}", cite(each.reason, vm.id))
        for each in cluster.failures
        if each.resource == vm.id
    )
    return replace(_place_vm(cluster, vm, scores), failures=tuple(failures))


def _place_vm(cluster: Cluster, vm: VM, scores: Mapping[str, int] | None) -> PlacementReasons:
    nodes = [node for node in cluster.nodes if node.kind is not NodeKind.GUEST]
    every = [_place(cluster, vm, node, scores) for node in nodes]
    every.sort(key=lambda place: -_rank(place))
    places = tuple(place for place in every if scores is not None or place.reasons)
    rules = tuple(_rules(cluster, vm))
    if cluster.stale_pacemaker() is not None:
        where = f"was running on {vm.node}" if vm.node is not None else "was not running"
        text = f"{vm.id} {where} when Pacemaker last responded"
        return PlacementReasons(vm.id, text, (*_seen_by_libvirt(cluster, vm), *rules), places)
    if vm.found_on:
        advice = advise_on_sighting(cluster, vm)
        return PlacementReasons(vm.id, describe_sighting(vm), (advice, *rules), places)
    if vm.node is None:
        reasons = rules or tuple(_nowhere(places))
        text = describe_unseen(cluster, vm) or f"{vm.id} is not running"
        return PlacementReasons(vm.id, text, reasons, places)
    guest = Presence.MISSING if vm.missing else presence(cluster, vm)
    if (words := _NOT_SIMPLY_RUNNING.get(guest)) is not None:
        text = words.format(vm=vm.id, node=vm.node, state=state_text(vm), nodes=all_of(vm.nodes))
        return PlacementReasons(vm.id, text, rules, places)
    if guest is Presence.PAUSED:
        rules = (advise_on_pause(vm), UNNOTICED, *rules)
    text = f"{vm.id} {'is running' if guest is Presence.RUNS else state_text(vm)} on {vm.node}"
    migration = cluster.migration(vm.id)
    if migration is not None and migration.phase in (Phase.REQUESTED, Phase.WAITING):
        text += f", and is waiting to migrate to {migration.target}"
    elif migration is not None:
        copied = f", {migration.percent:.0f} % copied" if migration.percent is not None else ""
        text = f"{vm.id} is migrating from {migration.source} to {migration.target}{copied}"
    return PlacementReasons(vm.id, text, rules, places)


def of_node(cluster: Cluster, node: Node, power: Power | None = None) -> PlacementReasons:
    """The state of a node, and what keeps VMs from it."""
    if power is not None and power.is_at_rest:
        state = power.describe_node(node.name) or node_state_text(node.state)
        reason = "no VM can run there until the cluster has been started"
        return PlacementReasons(node.name, f"{node.name} is {state}", (reason,))
    if (there := cluster.count_vms(node.name)) is None:
        return PlacementReasons(node.name, f"{node.name} is {node_state_text(node.state)}", ())
    text = f"{node.name} is {node_state_text(node.state)}, with {there} VM{'s' * (there != 1)}"
    closed = why_no_vm_starts(node.state)
    reasons = [f"{closed}, so nothing is started there"] if closed is not None else []
    if (unfit := why_cannot_host(cluster, node.name)) is not None:
        reasons.append(f"{unfit}, so no VM can run there")
    elif (down := why_no_libvirt(cluster, node.name)) and needs_libvirt(cluster, node):
        reasons.append(f"{down}, so VMs cannot be started there")
        reasons.append("running guests do not need libvirt, but cannot be migrated or stopped")
        units = node.hypervisor.daemons.main or "libvirtd virtqemud"
        reasons.append(f"on {node.name}, check `systemctl status {units}`")
    if node.health is not None:
        reasons.append(f"its health is {node.health}")
    reasons += [
        f"{vm.id}: {obstacle.reason}"
        for vm in cluster.vms
        for obstacle in vm.obstacles
        if obstacle.node == node.name
    ]
    return PlacementReasons(node.name, text, tuple(reasons))


def _rank(place: Place) -> float:
    return float("-inf") if place.score is None else place.score


def _place(cluster: Cluster, vm: VM, node: Node, scores: Mapping[str, int] | None) -> Place:
    score = None if scores is None else scores.get(node.name)
    closed = why_no_vm_starts(node.state)
    reasons = [closed] if closed is not None else []
    reasons += [each.reason for each in vm.obstacles if each.node == node.name]
    brief = list(reasons)
    for constraint in (*vm.constraints, *vm.group_constraints):
        if constraint.node != node.name or not is_in_force(cluster, constraint):
            continue
        if constraint.kind is ConstraintKind.CUSTOM:  # Its id is the site's own.
            reasons.append(f"{constraint.id} {describe_custom(constraint)}")
            brief.append(reasons[-1])
        elif constraint.kind is ConstraintKind.BAN:
            reasons.append(f"{constraint.id} bans it from this node")
            brief.append("it is banned from there")
        else:
            reasons.append(f"{constraint.id} pins it to this node")
            brief.append("it is pinned there")
    return Place(node.name, score, tuple(reasons), tuple(dict.fromkeys(brief)))


def _seen_by_libvirt(cluster: Cluster, vm: VM) -> Iterator[str]:
    node = cluster.node(vm.node) if vm.node is not None else None
    up = node is not None and node.hypervisor.state is HypervisorState.UP
    if node is not None and up and vm.cpu_percent is not None:
        yield f"libvirt on {node.name} reports that its guest is running"


def _rules(cluster: Cluster, vm: VM) -> Iterator[str]:
    """The reasons that take precedence over any score."""
    if (lost := without_quorum(cluster)) is not None:
        yield lost
    if cluster.stops_all:
        yield "stop-all-resources is set, so Pacemaker stops every resource in the cluster"
    if vm.locked_to is not None:
        yield (
            f"it is locked to {vm.locked_to}, which was shut down; because of shutdown-lock, it "
            "will not start elsewhere until that node is back"
        )
    if cluster.maintenance:
        yield "the whole cluster is in maintenance mode, so nothing is started, stopped or moved"
    elif vm.maintenance:
        yield "it is in maintenance mode, so Pacemaker leaves it alone"
    if not vm.managed and not vm.maintenance:
        yield f"it is {unmanaged_text(cluster, vm)}, so Pacemaker leaves it where it is"
    marks = (mark for mark in cluster.shutdown.resources if mark.resource == vm.id)
    if any(mark.has_set(vm.own_target_role) for mark in marks):
        yield "the cluster shutdown set its target role to Stopped"
    elif vm.is_disabled:
        yield "somebody has stopped it (its target role is Stopped)"


def _nowhere(places: tuple[Place, ...]) -> Iterator[str]:
    able = [place for place in places if place.score is not None and place.score > -INFINITY]
    if places and not able and any(place.score is not None or place.reasons for place in places):
        yield "no node can run it"


def in_words(score: int | None) -> str:
    """A score as Pacemaker writes it."""
    if score is None:
        return "no score"
    return f"{'-' * (score < 0)}INFINITY" if abs(score) >= INFINITY else str(score)
