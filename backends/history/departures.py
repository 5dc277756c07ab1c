"""Tell from the scheduler's inputs why a VM has left a node that was in service. Pure."""

from __future__ import annotations

from enum import Enum, auto

from msgspec import Struct

from backends.analysis.constraints import has_expired
from backends.analysis.moves.exclusions import find_obstacle
from backends.analysis.moves.ties import group_vms
from backends.history.inputs.transition import TransitionInput
from backends.history.why.obstacles import list_obstacles
from backends.model.cluster import ConstraintKind
from backends.pacemaker.cib.parser import VMResource

FOLLOWS_WITHIN_S = 3600.0
"""A migration can wait this long for its turn, after the change that has caused it."""


class Departure(Enum):
    """Why a VM has left a node."""

    BY_HAND = auto()
    """Somebody has moved or banned it, or a resource that it must run with."""
    FORCED = auto()
    """The node could not keep it."""
    PLACED = auto()
    """Pacemaker has preferred another node, as it may after a crash or without stickiness."""


class Stay(Struct, frozen=True):
    """The time that a VM has spent on a node without a break."""

    node: str
    first: TransitionInput
    last: TransitionInput
    """The last input in which the VM was at rest there. Its departure was decided on that one."""
    changed: TransitionInput | None = None
    """The last input in which the node's health, or an attribute that a rule reads, had changed."""


def judge_departure(vm: VMResource, stay: Stay, then: TransitionInput) -> Departure:
    """Return why the VM leaves its node, if it does so in the state of this input."""
    requests = _list_requests(vm, stay.node, then)
    if requests - _list_requests(vm, stay.node, stay.first):
        return Departure.BY_HAND  # An older constraint has not been enough to move it.
    if find_obstacle(list_obstacles(vm.id, then), stay.node) or _follows_change(stay, then):
        return Departure.FORCED
    return Departure.BY_HAND if requests else Departure.PLACED


def list_changed_nodes(before: TransitionInput, after: TransitionInput) -> set[str]:
    """Return the nodes whose health has changed, or an attribute that a rule reads. With finite
    scores that is no obstacle, but it can drive VMs away all the same."""
    changed = set()
    for node, new in after.attributes.items():
        for name, _ in new.items() ^ before.attributes.get(node, {}).items():
            # This finds a `score-attribute` too.
            if name.startswith("#health") or f'attribute="{name}"'.encode() in _rules(after):
                changed.add(node)
    return changed


def _follows_change(stay: Stay, then: TransitionInput) -> bool:
    """Return whether the node's attributes have just changed, and no constraint has since."""
    if stay.changed is None or then.at - stay.changed.at > FOLLOWS_WITHIN_S:
        return False
    return _rules(stay.changed) == _rules(then)


def _rules(each: TransitionInput) -> bytes:
    """Return the text of the constraints."""
    return each.configuration.partition(b"<constraints")[2].partition(b"</constraints>")[0]


def _list_requests(vm: VMResource, node: str, then: TransitionInput) -> set[tuple[str, str | None]]:
    """Return the id and the node of each move or ban that sends the VM away from this node."""
    tied = next((tie for tie in group_vms(then.cib.ties) if vm.id in tie), ())
    names = {vm.id, vm.group, *tied}
    names |= {other.group for other in then.cib.vms if other.id in tied}
    requests = set()
    for each in then.cib.all_constraints:
        is_ban = each.direction is ConstraintKind.BAN
        sends_away = each.node == node if is_ban else each.node != node
        if each.vm in names and sends_away and not has_expired(each, then.at):
            requests.add((each.id, each.node))
    return requests
