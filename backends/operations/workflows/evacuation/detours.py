"""Tell whether an evacuation displaces the VMs of other nodes, and which plan does so least. Pure.

The scheduler does not count migrations. It may send a VM to a node that another VM then has to
leave, because of an anti-colocation or of utilization, although a third node would take it.
"""

from __future__ import annotations

from collections.abc import Sequence

from backends.analysis.stops import stopped_guests
from backends.model.plan import Action
from backends.operations.workflows.evacuation.pins import Pins, list_displaced, list_movable
from backends.operations.workflows.evacuation.plan import Departure, EvacuationPlan, EvacuationWay
from backends.operations.workflows.move.planner import list_arrivals

_WAY = EvacuationWay.VM_BY_VM


def list_pushed_aside(plan: EvacuationPlan) -> set[str]:
    """Return the VMs of other nodes that have to give way to the plan's moves."""
    cluster, node = plan.cluster, plan.node
    pushed = list_displaced(cluster, node, plan.by_moves)
    # Pacemaker spreads the VMs without stickiness anew in the end, which no trial would show.
    pinned = {vm.id for vm in cluster.vms if vm.stickiness != 0} & plan.pins.keys()
    if {move.vm for move in plan.moves} & {each.resource for each in plan.by_clearing}:
        return pushed | pinned  # A moved VM gives way instead, and so migrates twice.
    in_the_end = list_displaced(cluster, node, plan.actions(_WAY, standby=True))
    return pushed | (pinned & in_the_end)


def choose_trial_pins(plan: EvacuationPlan) -> Pins:
    """Return the pins with which other targets are simulated. Without them, the VMs that only drift
    to the emptied node would count against every target."""
    cluster = plan.cluster
    loose = {vm.id for vm in cluster.vms if vm.stickiness == 0 and vm.node != plan.node}
    held = plan.pins.keys() - list_pushed_aside(plan)
    return {vm.id: vm.nodes[0] for vm in list_movable(cluster, loose | held)}


def why_displacing(plan: EvacuationPlan, actions: Sequence[Action]) -> str | None:
    """Return an objection if these actions move or stop any VM of another node."""
    if list_displaced(plan.cluster, plan.node, actions):
        return "it would displace another VM"
    return _why_more_harmful(plan, actions)


def why_refilling(plan: EvacuationPlan, actions: Sequence[Action]) -> str | None:
    """Return an objection if these actions send a VM to the node that is being emptied."""
    if _list_incoming(plan, actions):
        return f"it would send another VM to {plan.node}"
    return _why_more_harmful(plan, actions)


def _why_more_harmful(plan: EvacuationPlan, actions: Sequence[Action]) -> str | None:
    """Return an objection if these actions stop a guest, or disturb a service on another node, that
    the plan's own moves leave alone."""
    cluster = plan.cluster
    if {*stopped_guests(cluster, actions)} - {*stopped_guests(cluster, plan.by_moves)}:
        return "it would stop a guest"
    elsewhere = {each.resource for each in actions if each.source not in (None, plan.node)}
    disturbed = elsewhere - {each.resource for each in plan.by_moves}
    if any(cluster.vm(name) is None for name in disturbed):
        return "it would displace another resource"
    return None


def _list_incoming(plan: EvacuationPlan, actions: Sequence[Action]) -> set[str]:
    """Return the VMs of other nodes that these actions send to the node that is being emptied."""
    return list_displaced(plan.cluster, plan.node, [a for a in actions if a.target == plan.node])


def is_gentler(plan: EvacuationPlan, than: EvacuationPlan) -> bool:
    """Return whether a plan disturbs the cluster less than another, and is worse for no guest."""
    arrivals = list_arrivals(plan.by_moves)
    if any(arrivals.get(move.vm) != move.node for move in plan.moves):
        return False  # These moves need pins that cannot be set.
    if not {*plan.interrupted(_WAY)} <= {*than.interrupted(_WAY)}:
        return False
    if not {*plan.having(_WAY, Departure.STAY)} <= {*than.having(_WAY, Departure.STAY)}:
        return False
    if len(plan.misfits) > len(than.misfits):
        return False
    return _measure_disturbance(plan) < _measure_disturbance(than)


def _measure_disturbance(plan: EvacuationPlan) -> tuple[int, ...]:
    """Count what a plan costs, the worst first."""
    actions = plan.actions(_WAY, standby=True)
    incoming = _list_incoming(plan, plan.by_moves)
    without_move = [each for each in plan.vms if each.target is None and not each.is_elsewhere]
    return (
        len(plan.interrupted(_WAY)),
        # The standby has to move these, and does not wait for a migration that fails.
        len(incoming) + len(without_move),
        len(incoming),
        len(list_displaced(plan.cluster, plan.node, actions)),
        len(actions),
    )
